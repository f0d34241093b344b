import Keyspace
import Primitives
import RESP

/// Collects the keys that the running script, or the scripts of a transaction, need from other shards.
///
/// From its first missing key on, the script is certain to be rolled back, and continues only to reveal more keys. Replicas needn't agree
/// on how far it gets.
package struct KeyDiscovery {
    private static let standInByteLimit = 64 << 10
    /// So many calls in a row without a new key suggest a loop that only real values would end.
    private static let repetitionLimit = 1000

    /// The borrowed and the missing keys that the script has used.
    private var used = NameTable<Void>()
    /// By row: the last reply for a borrowed key.
    private var standIns = SortedMap<Int, [UInt8]>()
    private var repetitionCount = 0
    private var keyLimit = 0
    /// Whether the present call's reply becomes a stand-in.
    private(set) var awaitsReply = false
    /// Set at the first missing key. `isReplicated`: whether all replicas have come to it, as they do in a script that may write.
    package private(set) var miss: (isReplicated: Bool, lastToken: UInt64)?

    package init() {}

    package var keys: [[UInt8]] { used.items.map(\.name) }
    var isExhausted: Bool {
        miss != nil && (used.count > keyLimit || repetitionCount > Self.repetitionLimit)
    }

    /// Records a call, and returns its reply if it must not be executed.
    mutating func note(
        _ call: KeyOwnership, row: Int, isWrite: Bool, mayWrite: Bool, lastToken: UInt64
    ) -> [UInt8]? {
        let before = used.count
        for key in call.otherKeys { used.insert(key.span, ()) }
        awaitsReply = call.hasBorrowedKey && !call.lacksKeys
        guard call.lacksKeys else { return nil }
        if miss == nil {
            (miss, keyLimit) = (
                (mayWrite, lastToken), min(KeyLoanRequest.keyLimit, max(4096, 4 * before))
            )
        }
        repetitionCount = used.count > before ? 0 : repetitionCount + 1
        return standIns[row] ?? (isWrite ? Array(":1\r\n".utf8) : nil)
    }

    mutating func forgetMiss() { miss = nil }

    mutating func keep(_ reply: borrowing ReplyWriter, row: Int) {
        awaitsReply = false
        guard 1...Self.standInByteLimit ~= reply.replyByteCount, !reply.isTooLong else { return }
        standIns[row] = [UInt8](copying: reply.buffer.span.extracting(reply.replyStart...))
    }
}
