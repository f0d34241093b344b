import Primitives

/// How far the home shard's leader has returned its loans, including those of earlier leaders.
package struct LoanProgress: Sendable {
    package let term: Term
    /// The newest loan.
    package let lastID: UInt64
    /// The owners have committed all that was written so far in the loans up to this one.
    package let returnedID: UInt64

    package init(term: Term, lastID: UInt64, returnedID: UInt64) {
        (self.term, self.lastID, self.returnedID) = (term, lastID, returnedID)
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        term = try reader.readTerm("term")
        lastID = try reader.read(UInt64.self, "last loan")
        returnedID = try reader.read(UInt64.self, "returned loan")
    }

    package func encode(into bytes: inout [UInt8]) {
        for number in [term.rawValue, lastID, returnedID] { bytes.append(littleEndian: number) }
    }
}
