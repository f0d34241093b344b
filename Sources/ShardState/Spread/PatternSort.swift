import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// The options of a `SORT` that only reads, and whose patterns name other keys. The command itself checks their syntax.
package struct PatternSort {
    /// What a pattern after `BY` or `GET` gives for an element.
    package enum Source {
        case element
        case nothing
        /// The string at `prefix + element + suffix`, or a field of the hash there.
        case lookup(prefix: [UInt8], suffix: [UInt8], field: [UInt8]?)

        fileprivate init(_ text: Span<UInt8>) {
            guard let parts = SortPattern(text) else {
                self = text.equalsIgnoringCase(text: "#") ? .element : .nothing
                return
            }
            let field = text.extracting(droppingFirst: parts.keyEnd + 2)
            self = .lookup(
                prefix: [UInt8](copying: text.extracting(first: parts.star)),
                suffix: [UInt8](copying: text.extracting(parts.star + 1..<parts.keyEnd)),
                field: field.isEmpty ? nil : [UInt8](copying: field))
        }

        /// The request that reads its value for an element; `nil` if it names no client's key.
        package func request(for element: [UInt8]) -> [[UInt8]]? {
            guard case .lookup(let prefix, let suffix, let field) = self,
                case let key = prefix + element + suffix, !PartitionKey.isOne(key.span)
            else { return nil }
            return field.map { [Array("HGET".utf8), key, $0] } ?? [Array("MGET".utf8), key]
        }

        fileprivate var prefix: [UInt8]? {
            if case .lookup(let prefix, _, _) = self { prefix } else { nil }
        }
    }

    package let key: [UInt8]
    /// `.element` without `BY`, and `.nothing` if the elements keep their order.
    package private(set) var weight = Source.element
    package private(set) var outputs: [Source] = []
    /// The other words, such as `DESC` and `LIMIT` with its numbers.
    package private(set) var order: [[UInt8]] = []
    /// Of all patterns with a star. A shard also checks one that another `BY` overrides.
    private var prefixes: [[UInt8]] = []

    /// `nil` for another command, with `STORE`, or if no pattern has a star.
    package init?(_ request: borrowing Request, _ command: Command) {
        guard command.isSort, request.count > 3 else { return nil }
        key = request.copy(1)
        var (index, sorts) = (2, true)
        while index < request.count {
            let (word, rest) = (request[index], request.count - index - 1)
            var count = 2
            if rest >= 1, word.equalsIgnoringCase(text: "by") {
                weight = Source(request[index + 1])
                if let prefix = weight.prefix { prefixes.append(prefix) } else { sorts = false }
            } else if rest >= 1, word.equalsIgnoringCase(text: "get") {
                outputs.append(Source(request[index + 1]))
            } else if rest >= 1, word.equalsIgnoringCase(text: "store"),
                command.flags.contains(.write)
            {
                return nil
            } else {
                count = rest >= 2 && word.equalsIgnoringCase(text: "limit") ? 3 : 1
                for position in index..<index + count { order.append(request.copy(position)) }
            }
            index += count
        }
        prefixes += outputs.compactMap(\.prefix)
        guard !prefixes.isEmpty else { return nil }
        if !sorts { weight = .nothing }
    }

    /// Whether the keys of its patterns are all on the home shard, or all with the sorted key, whatever the elements are.
    package func staysOnOneShard(by rules: SpreadRules) -> Bool {
        let placements = prefixes.map { rules.placement(ofKeysBeginning: $0.span) }
        return placements.allSatisfy { $0 == .home }
            || placements.allSatisfy { $0 == rules.placement(of: key.span) }
    }

    /// The ``order``, changed so that it chooses at most `count` elements.
    package func order(limitedTo count: Int) -> [[UInt8]] {
        var words = Self.limit(count) + order
        for index in words.indices.dropLast(2) {
            let (option, number) = (words[index], words[index + 2])
            guard option.span.equalsIgnoringCase(text: "limit"),
                let own = number.span.decimalInteger(), own < 0 || own > count
            else { continue }
            words[index + 2] = Array(String(count).utf8)
        }
        return words
    }

    /// The option that chooses the first elements.
    package static func limit(_ count: Int) -> [[UInt8]] {
        ["LIMIT", "0", String(count)].map { Array($0.utf8) }
    }
}

extension Command {
    /// Whether it is `SORT` or `SORT_RO`.
    var isSort: Bool { behavior.reach == .anyKeys && categories.contains(.list) }
}
