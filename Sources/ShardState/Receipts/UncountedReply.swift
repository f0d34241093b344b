import Commands
import Primitives
import RESP

/// A follower's receipt for a `PUBLISH`. Only a leader knows the subscribers, so it names the channel in place of their number.
///
/// ```
/// UInt8 0, which starts no RESP reply · UInt8 kind · channel
/// ```
package enum UncountedReply {
    static func write(_ kind: TopicKind, channel: Span<UInt8>, into reply: inout ReplyWriter) {
        reply.buffer.append(2, of: UInt64(kind.rawValue) << 8)
        reply.raw(channel)
    }

    /// Replaces each such receipt with its reply.
    package static func resolve(in verdict: inout Verdict, by audience: borrowing Audience) {
        let listeners = audience.formerTopics
        var work = 0
        for case (let number, .reply(let bytes)) in verdict.receipts where bytes.first == 0 {
            let kind = TopicKind(rawValue: bytes[1]) ?? .channel
            let count = listeners.reduce(0) {
                $0 + $1.receivers(of: bytes.span.extracting(2...), kind, work: &work)
            }
            verdict.receipts[number] = .reply(Array(":\(count)\r\n".utf8))
        }
    }
}
