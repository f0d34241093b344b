import Primitives
import RESP

/// Marks a ``TransactionRequest`` in which the replies of other shards have replaced their commands (docs/internals/spread.md). If it
/// runs on the home shard, the whole transaction commits.
///
/// It follows the count of watched keys: `UInt64` loan, `UInt32` number, `UInt8` 1 if aborted plus 2 with a home share, and a `UInt32` for each predecessor.
package struct TransactionDecision {
    private static var start: Int { TransactionRequest.headerByteCount }
    private static var fixedByteCount: Int { 13 }

    package let loan: UInt64
    /// The transaction's number within its loan.
    package let number: UInt32
    /// Whether an owner has found a watched key changed.
    package let isAborted: Bool
    /// Whether the home shard executes a part of a command, which must not fail.
    package let hasHomeShare: Bool
    /// The transactions of the same loan that the owners have tried before it on the same keys. The replies hold only if they commit.
    package let predecessors: [UInt32]

    package init(
        loan: UInt64, number: UInt32, isAborted: Bool, hasHomeShare: Bool, predecessors: [UInt32]
    ) {
        (self.loan, self.number) = (loan, number)
        (self.isAborted, self.hasHomeShare, self.predecessors) = (
            isAborted, hasHomeShare, predecessors
        )
    }

    package init?(in request: borrowing Request) {
        guard request.count > 1, request[1].count >= Self.start + Self.fixedByteCount else {
            return nil
        }
        let bytes = request[1].extracting(Self.start...)
        var predecessors: [UInt32] = []
        for offset in stride(from: Self.fixedByteCount, through: bytes.count - 4, by: 4) {
            predecessors.append(bytes.littleEndian(UInt32.self, at: offset))
        }
        self.init(
            loan: bytes.littleEndian(UInt64.self, at: 0),
            number: bytes.littleEndian(UInt32.self, at: 8), isAborted: bytes[12] & 1 != 0,
            hasHomeShare: bytes[12] & 2 != 0,
            predecessors: predecessors)
    }

    /// Whether the bytes are the start of a transaction that has one.
    package static func isIn(encoded bytes: Span<UInt8>) -> Bool {
        // The lines have the count of words, the name's size, the name and the header's size.
        var starts = [0]
        for index in 0..<min(bytes.count, 64) where bytes[index] == UInt8(ascii: "\n") {
            starts.append(index + 1)
        }
        guard starts.count > 4, starts[3] - starts[2] > 2, starts[4] - starts[3] > 3,
            TransactionRequest.Name(bytes.extracting(starts[2]..<starts[3] - 2))?.isWrite == true
        else { return false }
        return bytes.extracting(starts[3] + 1..<starts[4] - 2).decimalInteger() ?? 0 > start
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: loan)
        bytes.append(littleEndian: number)
        bytes.append((isAborted ? 1 : 0) | (hasHomeShare ? 2 : 0))
        for predecessor in predecessors { bytes.append(littleEndian: predecessor) }
    }
}
