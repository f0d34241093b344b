import Commands
import Primitives
import RESP

/// A command such as `MGET` or `DEL` with keys in several hash slots, as one *share* for each shipped key and one for the other keys.
///
/// In the transaction's remainder, the owners' results follow the home shard's share within its word:
///
/// ```
/// UInt8 1 · Int64 the sum of their replies
/// UInt8 2 · for each key: UInt32 size · its value, or nothing if it is in the home shard's share
/// ```
package struct SplitCommand {
    private enum Mark: UInt8 {
        case sum = 1
        case values = 2
    }

    private static let oneValue = Array("*1\r\n".utf8)

    let splitting: Splitting
    /// For each key, the part that has its share; `nil` if it isn't shipped.
    let parts: [UInt16?]
    /// The command for the keys that aren't shipped; empty without any.
    let homeShare: [UInt8]

    /// The command with only some of its keys. Each begins `wordCount` words, and the words from `sharedStart` on are kept.
    package static func share(
        of command: borrowing Request, keys: [Int], wordCount: Int, sharedStart: Int
    ) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(header: "*", Int64(1 + keys.count * wordCount + command.count - sharedStart))
        bytes.append(bulk: command[0])
        for key in keys {
            for index in key..<key + wordCount { bytes.append(bulk: command[index]) }
        }
        for index in sharedStart..<command.count { bytes.append(bulk: command[index]) }
        return bytes
    }

    /// The owners' results, or `nil` if one has failed: the whole command would then have had no effect.
    func results(nextReply: (_ part: UInt16) -> [UInt8]) -> [UInt8]? {
        var (results, sum): ([UInt8], Int64) = (
            splitting == .values ? [Mark.values.rawValue] : [], 0
        )
        for part in parts {
            let reply = part.map(nextReply) ?? []
            guard reply.first != UInt8(ascii: "-") else { return nil }
            if splitting == .values {
                results.append(sized: Array(reply.dropFirst(Self.oneValue.count)))
            } else if splitting == .sum {
                sum += Self.integer(in: reply.span)
            }
        }
        if splitting == .sum {
            results.append(Mark.sum.rawValue)
            results.append(littleEndian: sum)
        }
        return results
    }

    /// Merges the owners' results into the reply that the home shard's share has just written, if its word has any.
    package static func merge(resultsIn command: borrowing Request, into reply: inout ReplyWriter) {
        let last = command.arguments[command.count - 1]
        let end = Int(last.offset) + Int(last.byteCount) + 2
        guard end < command.bytes.count, !reply.isDiscarding, !reply.isError else { return }
        let own = reply.takeReply()
        reply.raw(merged([UInt8](copying: command.bytes.extracting(end...)), with: own))
    }

    /// The whole command's reply from those to the shares of all its keys; `nil` if one has failed.
    package static func merged(_ replies: [[UInt8]], by splitting: Splitting) -> [UInt8]? {
        let parts = replies.indices.map { UInt16?(UInt16($0)) }
        return Self(splitting: splitting, parts: parts, homeShare: [])
            .results { replies[Int($0)] }.map { merged($0, with: []) }
    }

    /// The whole command's reply. `own` is that of the home shard's share, or empty.
    static func merged(_ results: [UInt8], with own: [UInt8]) -> [UInt8] {
        var reply: [UInt8] = []
        switch results.first.flatMap(Mark.init) {
        case nil: return Array("+OK\r\n".utf8)
        case .sum?:
            let sum = results.span.littleEndian(Int64.self, at: 1)
            reply.append(header: ":", sum + integer(in: own.span))
        case .values?:
            let values = Array(results.dropFirst()).sizedWords ?? []
            var offset = own.firstIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? 0
            reply.append(header: "*", Int64(values.count))
            for value in values {
                let start = offset
                if value.isEmpty { _ = try? ReplyDecoder.decode(own.span, at: &offset) }
                reply += value + own[start..<offset]
            }
        }
        return reply
    }

    private static func integer(in reply: Span<UInt8>) -> Int64 {
        reply.count < 4 ? 0 : reply.extracting(1..<reply.count - 2).decimalInteger() ?? 0
    }
}
