import DequeModule
import Primitives

/// A flow's replies to writes that needed no log entry, such as a failed `SETNX`, until its client's node has them.
///
/// They are logged before the flow's next logged command. Once that is done they can't be repeated: in `SETNX k; DEL k`,
/// the first would recreate the key.
package struct UnloggedReplies: Sendable {
    private var replies = Deque<(number: UInt32, bytes: [UInt8])>()
    private var byteCount = 0
    /// The sequence of the write that is being admitted.
    private var admitted: UInt64?

    package var isEmpty: Bool { replies.isEmpty }

    /// The longest reply with which a script's trial may answer the write that is being admitted. Half of the space is left to other commands.
    package var trialByteLimit: Int { admitted == nil ? .max : max(0, byteLimit / 2 - byteCount) }

    /// - Parameters:
    ///   - number: The request that is about to be admitted.
    ///   - isWrite: Whether a reply during its admission must be kept.
    ///   - unanswered: At most so many requests before it were unanswered when it was sent.
    @inline(__always)
    package mutating func beginAdmission(
        of number: ForwardNumber, isWrite: Bool, unanswered: UInt16
    ) {
        admitted = isWrite ? number.sequence : nil
        if byteCount > 0 { forget(before: Int(number.number) - Int(unanswered)) }
    }

    package mutating func endAdmission() { admitted = nil }

    @inline(__always)
    package mutating func note(_ reply: borrowing ByteBuffer, sequence: UInt64) {
        if admitted == sequence {
            keep(reply.span, number: ForwardNumber(sequence: sequence).number)
        }
    }

    package mutating func take() -> Deque<(number: UInt32, bytes: [UInt8])> {
        byteCount = 0
        return exchange(&replies, with: [])
    }

    @inline(never)
    private mutating func keep(_ reply: Span<UInt8>, number: UInt32) {
        guard byteCount + reply.count <= byteLimit else { return }
        byteCount += reply.count
        replies.append((number, [UInt8](copying: reply)))
    }

    @inline(never)
    private mutating func forget(before number: Int) {
        while let first = replies.first?.number, first < number {
            byteCount -= replies.removeFirst().bytes.count
        }
    }
}

private let byteLimit = 256 << 10
