import Commands
import Primitives

/// The home shard's replicated record of which shipped transactions have committed, from a loan's `open` to its `forget`.
///
/// Invariants: a closed record never changes, and a transaction commits only after its predecessors.
package struct LoanDecisions {
    /// A part that its owner has prepared. The payload of `open` is a sequence of these.
    package struct PreparedRange {
        package let slots: ClosedRange<SlotID>
        /// The entry of its `prepare`.
        let index: UInt64

        package init(slots: ClosedRange<SlotID>, index: UInt64) {
            (self.slots, self.index) = (slots, index)
        }

        package func encode(into bytes: inout [UInt8]) {
            slots.encode(into: &bytes)
            bytes.append(littleEndian: index)
        }

        static func all(in payload: [UInt8]) throws(DecodingFailure) -> [Self] {
            var (reader, all) = (ByteReader(payload), [Self]())
            while !reader.isAtEnd {
                let slots = try ClosedRange(reading: &reader)
                all.append(Self(slots: slots, index: try reader.read(UInt64.self, "index")))
            }
            return all
        }
    }

    /// What the owners must do. The payload of `commit` is a range of slots and one of these.
    package struct Outcome {
        /// The entry that closed the loan; 0 while it is open, or if it never was.
        package fileprivate(set) var closedAt: UInt64 = 0
        /// Sorted.
        fileprivate var committed: [UInt32] = []

        /// Aborts all transactions.
        package init() {}

        package func hasCommitted(_ number: UInt32) -> Bool {
            let position = committed.partitionPoint { $0 < number }
            return position < committed.count && committed[position] == number
        }

        package func payload(for slots: ClosedRange<SlotID>) -> [UInt8] {
            var bytes: [UInt8] = []
            slots.encode(into: &bytes)
            encode(into: &bytes)
            return bytes
        }

        static func decode(payload: [UInt8]) throws(DecodingFailure) -> (
            slots: ClosedRange<SlotID>, outcome: Self
        ) {
            var reader = ByteReader(payload)
            return (try ClosedRange(reading: &reader), try Self(reading: &reader))
        }

        fileprivate func encode(into bytes: inout [UInt8]) {
            bytes.append(littleEndian: closedAt)
            bytes.append(littleEndian: UInt32(committed.count))
            for number in committed { bytes.append(littleEndian: number) }
        }

        fileprivate init(reading reader: inout ByteReader) throws(DecodingFailure) {
            closedAt = try reader.read(UInt64.self, "index")
            for _ in 0..<(try reader.read(UInt32.self, "count of commits")) {
                committed.append(try reader.read(UInt32.self, "number of a transaction"))
            }
        }
    }

    private var records = SortedMap<UInt64, (ranges: [ClosedRange<SlotID>], outcome: Outcome)>()

    package init() {}

    var isEmpty: Bool { records.isEmpty }
    package var loans: [UInt64] { records.keys }

    package func ranges(of loan: UInt64) -> [ClosedRange<SlotID>] { records[loan]?.ranges ?? [] }
    package func outcome(of loan: UInt64) -> Outcome? { records[loan]?.outcome }
    func isOpen(_ loan: UInt64) -> Bool { outcome(of: loan)?.closedAt == 0 }

    mutating func open(_ loan: UInt64, _ parts: [PreparedRange]) {
        precondition(records[loan] == nil, "loan \(loan) is opened twice")
        records[loan] = (parts.map(\.slots), Outcome())
    }

    func permits(_ decision: TransactionDecision) -> Bool {
        guard let outcome = outcome(of: decision.loan), outcome.closedAt == 0 else { return false }
        return decision.predecessors.allSatisfy(outcome.hasCommitted)
    }

    mutating func commit(_ decision: TransactionDecision) {
        guard let index = records.index(of: decision.loan), isOpen(decision.loan) else {
            preconditionFailure("a transaction commits outside the open loan \(decision.loan)")
        }
        let position = records[valueAt: index].outcome.committed.partitionPoint {
            $0 < decision.number
        }
        records[valueAt: index].outcome.committed.insert(decision.number, at: position)
    }

    /// Closes one loan, or all.
    mutating func close(_ loan: UInt64?, at entry: UInt64) {
        for id in loans where (loan == nil || id == loan) && isOpen(id) {
            records[id]?.outcome.closedAt = entry
        }
    }

    mutating func forget(_ loan: UInt64) {
        precondition(!isOpen(loan), "the open loan \(loan) is forgotten")
        records[loan] = nil
    }

    // MARK: Format

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(records.count))
        for (loan, record) in records {
            bytes.append(littleEndian: loan)
            bytes.append(littleEndian: UInt32(record.ranges.count))
            for range in record.ranges { range.encode(into: &bytes) }
            record.outcome.encode(into: &bytes)
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "count of decisions")) {
            let loan = try reader.read(UInt64.self, "loan")
            var ranges: [ClosedRange<SlotID>] = []
            for _ in 0..<(try reader.read(UInt32.self, "count of ranges")) {
                ranges.append(try ClosedRange(reading: &reader))
            }
            records[loan] = (ranges, try Outcome(reading: &reader))
        }
    }
}
