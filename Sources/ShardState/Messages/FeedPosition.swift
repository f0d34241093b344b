import Primitives

/// A point in a shard's sequence of messages and keyspace events, equal on all replicas.
///
/// The term is compared first, so positions also grow when a quorum's power failure has shortened the log.
package struct FeedPosition: Comparable, Sendable {
    package static let zero = FeedPosition(term: .zero, index: .zero, ordinal: 0)

    package var term: Term
    package var index: LogIndex
    /// How many of the entry's records precede this point; the maximum once the entry is applied.
    package var ordinal: UInt64

    package init(term: Term, index: LogIndex, ordinal: UInt64 = .max) {
        (self.term, self.index, self.ordinal) = (term, index, ordinal)
    }

    /// Decodes ``bytes``.
    package init?(_ bytes: Span<UInt8>) {
        guard bytes.count == 24 else { return nil }
        term = Term(bytes.littleEndian(UInt64.self, at: 0))
        index = LogIndex(bytes.littleEndian(UInt64.self, at: 8))
        ordinal = bytes.littleEndian(UInt64.self, at: 16)
    }

    package var bytes: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(addingCapacity: 24) { output in
            output.append(littleEndian: term.rawValue)
            output.append(littleEndian: index.rawValue)
            output.append(littleEndian: ordinal)
        }
        return bytes
    }

    /// The point before the record that has this position.
    var previous: FeedPosition {
        FeedPosition(term: term, index: index, ordinal: max(ordinal, 1) - 1)
    }

    package static func < (left: FeedPosition, right: FeedPosition) -> Bool {
        (left.term, left.index, left.ordinal) < (right.term, right.index, right.ordinal)
    }
}
