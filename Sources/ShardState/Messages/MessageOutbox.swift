import DequeModule
import Primitives

/// The messages of committed transactions and scripts whose channels belong to other shards, until those have logged them.
/// Replicated state, so any later leader can relay them.
///
/// Invariant: message numbers grow, also across batches that have been removed.
package struct MessageOutbox {
    /// The messages of one request, numbered consecutively.
    package struct Batch: Sendable {
        package let term: Term
        package let firstNumber: UInt64
        package let messages: [LoggedMessage]
        fileprivate let byteCount: Int

        package var lastNumber: UInt64 { firstNumber + UInt64(messages.count - 1) }

        fileprivate init(term: Term, firstNumber: UInt64, messages: [LoggedMessage]) {
            (self.term, self.firstNumber, self.messages) = (term, firstNumber, messages)
            byteCount = messages.reduce(0) { $0 + $1.byteCount }
        }
    }

    /// It must fit into a snapshot's first block, beside the largest request.
    static let byteLimit = 100 << 20

    private var batches = Deque<Batch>()
    private var lastNumber: UInt64 = 0
    package private(set) var byteCount = 0

    var stateHash: UInt64 {
        lastNumber == 0 ? 0 : SplitMix64.mix(SplitMix64.mix(lastNumber) &+ UInt64(byteCount))
    }

    /// Returns the last message's number. Numbers follow the clock, so a shard that has lost the end of its log reuses none.
    package mutating func append(_ messages: [LoggedMessage], term: Term, stamp: Int64) -> UInt64 {
        precondition(!messages.isEmpty, "an empty batch has no number")
        let first = max(lastNumber + 1, UInt64(clamping: min(stamp, 1 << 43)) << 20)
        let batch = Batch(term: term, firstNumber: first, messages: messages)
        batches.append(batch)
        (lastNumber, byteCount) = (batch.lastNumber, byteCount + batch.byteCount)
        return lastNumber
    }

    package mutating func remove(through number: UInt64) {
        while let last = batches.first?.lastNumber, last <= number {
            byteCount -= batches.removeFirst().byteCount
        }
        if batches.isEmpty { batches = [] }
        assert(
            batches.isEmpty == (byteCount == 0), "\(byteCount) bytes in \(batches.count) batches")
    }

    func batches(after number: UInt64) -> [Batch] {
        let start = batches.lastIndex { $0.lastNumber <= number }.map { $0 + 1 } ?? 0
        return Array(batches[start...])
    }
}

/// ```
/// UInt64 last number · UInt32 batches · for each: UInt64 term · UInt64 first number · UInt32 messages · the messages
/// ```
extension MessageOutbox {
    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        lastNumber = try reader.read(UInt64.self, "last outbox number")
        guard lastNumber < 3 << 62 else {
            throw DecodingFailure(what: "last outbox number", offset: reader.offset)
        }
        for _ in 0..<(try reader.read(UInt32.self, "outbox batch count")) {
            let term = Term(try reader.read(UInt64.self, "outbox term"))
            let first = try reader.read(UInt64.self, "outbox number")
            var messages: [LoggedMessage] = []
            for _ in 0..<(try reader.read(UInt32.self, "outbox message count")) {
                messages.append(try LoggedMessage(reading: &reader))
            }
            guard !messages.isEmpty, first <= lastNumber else {
                throw DecodingFailure(what: "outbox batch", offset: reader.offset)
            }
            let batch = Batch(term: term, firstNumber: first, messages: messages)
            batches.append(batch)
            byteCount += batch.byteCount
        }
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: lastNumber)
        bytes.append(littleEndian: UInt32(batches.count))
        for batch in batches {
            bytes.append(littleEndian: batch.term.rawValue)
            bytes.append(littleEndian: batch.firstNumber)
            bytes.append(littleEndian: UInt32(batch.messages.count))
            for message in batch.messages { message.encode(into: &bytes) }
        }
    }
}
