import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// How the replies of one round become the client's reply, or the next round.
package enum ReplyMerger {
    /// `OK`, if every subrequest succeeded.
    case allOK
    /// The sum of the replies, which say how much was changed.
    case changes
    /// The sum of the replies, which say how much was found.
    case sum
    /// Arrays, one behind the other.
    case concatenation
    /// One array of the values of all keys. For each value of the replies: its position in that array.
    case values([Int])
    /// One key of all shards, as for `RANDOMKEY`: each shard says how many keys it has and names one, and
    /// each key has the same chance.
    case oneOf(SeededGenerator)
    /// A page of `SCAN`, from the shard that has these slots.
    case page(ClosedRange<SlotID>)
    /// A page of a ``SpreadScan``.
    case spreadPage(hashSecret: UInt64)
    /// `OK`: the connection watches each subrequest's keys from now on.
    case watch([(keys: [[UInt8]], location: KeyLocation)])
    /// The only reply, as it is.
    case same
    /// The replies go to the continuation of the step that asked for them.
    case step(PartitionStep)

    /// Whether the round may take indefinitely long.
    var mayBlock: Bool {
        switch self {
        case .same, .step(.awaitOne): true
        default: false
        }
    }

    /// Whether subrequests that are done stay done when others fail.
    private var isWrite: Bool {
        switch self {
        case .allOK, .changes: true
        case .sum, .concatenation, .values, .oneOf, .page, .spreadPage, .watch, .same, .step: false
        }
    }

    /// The step that follows from the output of the round's carrier at `position`.
    func step(after output: [UInt8], from position: Int, now: Instant) -> PartitionStep {
        let replies = Self.decode(output)
        switch self {
        case .step(.ask(_, let then)): return then(replies, now.wholeMilliseconds)
        case .step(.awaitOne(_, let then)):
            return then(position, replies.first ?? .null, now.wholeMilliseconds)
        default: preconditionFailure("\(self) has no continuation")
        }
    }

    static func decode(_ output: [UInt8]) -> [Reply] {
        var replies: [Reply] = []
        var offset = 0
        while offset < output.count {
            guard let reply = try? ReplyDecoder.decode(output.span, at: &offset) else {
                preconditionFailure("a reply at \(offset) of a subrequest can't be read")
            }
            replies.append(reply)
        }
        return replies
    }

    func write(_ replies: SubrequestReplies, into writer: inout ReplyWriter) {
        if case .same = self { return writer.raw(replies.output) }
        if let error = replies.error(isWrite: isWrite) { return writer.error(error) }
        switch self {
        case .allOK, .watch, .same, .step: writer.ok()
        case .changes, .sum: writer.integer(replies.sum)
        case .concatenation:
            let elements = replies.elements
            writer.array(elements.count)
            writer.raw(elements.bytes)
        case .values(let order):
            writer.array(order.count)
            writer.raw(replies.elements(inOrder: order))
        case .oneOf(var generator):
            guard let drawn = replies.draw(from: &generator) else { return writer.null() }
            writer.raw(drawn)
        case .spreadPage(let secret): SpreadScan.merge(replies, hashSecret: secret, into: &writer)
        case .page(let slots):
            let page = replies.page
            var next = page.cursor
            if next == 0 || ScanCursor(rawValue: next).slot > slots.upperBound {
                let slot = Int(slots.upperBound.rawValue) + 1
                next = slot < SlotID.count ? ScanCursor(slot: SlotID(UInt16(slot))).rawValue : 0
            }
            writer.array(2)
            writer.bulk(String(next))
            writer.raw(page.keys)
        }
    }
}
