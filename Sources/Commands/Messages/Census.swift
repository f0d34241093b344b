import Keyspace
import Primitives
import RESP

/// A question of `PUBSUB`. Each shard, or each loop, answers it with a list of ``Count``s, and the reply is made of all lists.
package struct Census: Sendable {
    /// How many clients listen to a name.
    package struct Count: Sendable {
        package var name: [UInt8]
        package var count: Int

        package init(name: [UInt8], count: Int) {
            self.name = name
            self.count = count
        }
    }

    package enum Form: Sendable {
        /// The names that match; without a pattern, all.
        case names(GlobPattern?)
        case counts(of: [[UInt8]])
        case nameCount
    }

    static let requestName = "PUBSUB-READ"

    package let kind: TopicKind
    package let form: Form
    /// Those of the request, from the subcommand on.
    private let words: [[UInt8]]

    /// - Parameter request: Of `PUBSUB`, or what a node has made of it for a shard.
    /// - Throws: The error to answer.
    package init(_ request: borrowing Request) throws(CommandError) {
        words = Array(request.words.dropFirst())
        let name = String(decoding: words[0], as: UTF8.self).lowercased()
        kind = name == "numpat" ? .pattern : name.hasPrefix("shard") ? .shardChannel : .channel
        if name.hasSuffix("numsub") {
            form = .counts(of: Array(words.dropFirst()))
        } else if name == "numpat" {
            form = .nameCount
        } else if request.count > 3 {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "pubsub")
        } else {
            form = .names(request.count == 3 ? try GlobPattern(argument: request[2]) : nil)
        }
    }

    /// Asks the homes. `slots` has one of each shard; `hub` owns all ordinary channels.
    package func step(slots: [SlotID], hub: SlotID?) -> PartitionStep {
        let first = [Array(Self.requestName.utf8)]
        let owner = kind == .channel ? hub : nil
        let requests: [PartitionRequest] =
            switch form {
            case .names:
                (owner.map { [$0] } ?? slots).map {
                    PartitionRequest(slot: $0, words: first + words)
                }
            // Each shard knows all patterns.
            case .nameCount: [PartitionRequest(slot: SlotID(0), words: first + words)]
            case .counts(let names):
                Self.sum(names.map { Count(name: $0, count: 0) }).map {
                    PartitionRequest(
                        slot: owner ?? SlotID(key: $0.name.span),
                        words: first + [words[0], $0.name])
                }
            }
        return .ask(requests) { replies, _ in
            if let failure = replies.first(where: { $0.elements == nil }) {
                return .answer(failure)
            }
            let items = replies.flatMap { $0.elements ?? [] }
            let counts = stride(from: 1, to: items.count, by: 2).compactMap { index -> Count? in
                guard case .bulk(let name) = items[index - 1] else { return nil }
                return Count(name: name, count: Int(items[index].number ?? 0))
            }
            return .answer(reply(to: counts))
        }
    }

    /// Writes a shard's answer.
    package static func write(_ counts: [Count], into reply: inout ReplyWriter) {
        reply.array(counts.count * 2)
        for count in counts {
            reply.bulk(count.name)
            reply.integer(count.count)
        }
    }

    /// The client's reply. A name may be in `counts` several times.
    package func reply(to counts: [Count]) -> Reply {
        let sums = Self.sum(counts)
        switch form {
        case .names: return .array(sums.map { .bulk($0.name) })
        case .nameCount: return .integer(Int64(sums.count))
        case .counts(let names):
            return .array(
                names.flatMap { [.bulk($0), .integer(Int64(Self.count(of: $0, in: sums)))] })
        }
    }

    /// One count for each name, sorted by names.
    private static func sum(_ counts: [Count]) -> [Count] {
        var sums: [Count] = []
        for count in counts.sorted(by: { $0.name.lexicographicallyPrecedes($1.name) }) {
            if sums.last?.name == count.name {
                sums[sums.count - 1].count += count.count
            } else {
                sums.append(count)
            }
        }
        return sums
    }

    private static func count(of name: [UInt8], in sums: [Count]) -> Int {
        let low = sums.partitionPoint(by: { $0.name.lexicographicallyPrecedes(name) })
        return low < sums.count && sums[low].name == name ? sums[low].count : 0
    }
}
