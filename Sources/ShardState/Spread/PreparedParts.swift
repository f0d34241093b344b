import Commands
import Primitives

/// An owner's replicated record of the shipped writes that await their loan's decision (docs/internals/spread.md).
///
/// Invariants:
/// - The ``KeyLedger`` has the keys of every part as lent for the part's loan.
/// - A loan gets no further part once it has had a `commit`, so no write runs twice.
package struct PreparedParts {
    struct Write {
        /// The transaction's number within the loan.
        let number: UInt32
        let slot: SlotID
        let seed: UInt64
        let isCounted: Bool
        let request: [UInt8]
    }

    struct Part {
        let loan: UInt64
        /// What the writes depend on besides their keys and seeds, as it was in the trial run.
        let time: Int64
        let featureVersion: UInt16
        let streamNodeSize: StreamNodeSize
        /// Covers all keys.
        let slots: ClosedRange<SlotID>
        /// Of the writes that need memory.
        let storedByteCount: Int
        var keys: [[UInt8]]
        var writes: [Write]
    }

    private var parts: [Part] = []
    /// No loan below this ID is still being prepared. Loans overlap, so later ones that have ended are listed.
    private var oldestLoan: UInt64 = 0
    private var endedLoans: [UInt64] = []

    init() {}

    var isUnused: Bool { parts.isEmpty && oldestLoan == 0 && endedLoans.isEmpty }

    /// About what the writes will store. It counts toward `maxmemory` until they have.
    package var storedByteCount: Int { parts.reduce(0) { $0 + $1.storedByteCount } }

    func accepts(_ loan: UInt64) -> Bool { loan >= oldestLoan && !endedLoans.contains(loan) }

    mutating func add(_ part: Part) { parts.append(part) }

    /// Refuses further parts of the loan, and of all loans below `oldest`.
    mutating func end(_ loan: UInt64, oldest: UInt64) {
        if accepts(loan) { endedLoans.append(loan) }
        oldestLoan = max(oldestLoan, oldest)
        endedLoans.removeAll { [oldestLoan] in $0 < oldestLoan }
    }

    /// Removes and returns the keys and writes in these slots, of one loan or of all.
    mutating func remove(of loan: UInt64?, in slots: ClosedRange<SlotID>) -> [Part] {
        var removed: [Part] = []
        for index in parts.indices
        where (loan == nil || parts[index].loan == loan) && parts[index].slots.overlaps(slots) {
            var taken = parts[index]
            if taken.slots.clamped(to: slots) == taken.slots {
                (parts[index].keys, parts[index].writes) = ([], [])
            } else {
                taken.keys.removeAll { !slots.contains(SlotID(key: $0.span)) }
                taken.writes.removeAll { !slots.contains($0.slot) }
                parts[index].keys.removeAll { slots.contains(SlotID(key: $0.span)) }
                parts[index].writes.removeAll { slots.contains($0.slot) }
            }
            if !taken.keys.isEmpty || !taken.writes.isEmpty { removed.append(taken) }
        }
        parts.removeAll { $0.keys.isEmpty && $0.writes.isEmpty }
        return removed
    }

    mutating func removeAll(where isAbandoned: (_ loan: UInt64) -> Bool) {
        parts.removeAll { isAbandoned($0.loan) }
    }

    /// Moves the parts of a split's child into its record.
    mutating func split(off ranges: [ClosedRange<SlotID>]) -> Self {
        var child = self
        child.parts = ranges.flatMap { remove(of: nil, in: $0) }
        return child
    }

    // MARK: Format

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: oldestLoan)
        bytes.append(littleEndian: UInt32(endedLoans.count))
        for loan in endedLoans { bytes.append(littleEndian: loan) }
        bytes.append(littleEndian: UInt32(parts.count))
        for part in parts {
            bytes.append(littleEndian: part.loan)
            bytes.append(littleEndian: part.time)
            bytes.append(littleEndian: part.featureVersion)
            bytes.append(sized: part.streamNodeSize.bytes)
            part.slots.encode(into: &bytes)
            bytes.append(littleEndian: UInt32(part.storedByteCount))
            bytes.append(littleEndian: UInt32(part.keys.count))
            for key in part.keys { bytes.append(sized: key) }
            bytes.append(littleEndian: UInt32(part.writes.count))
            for write in part.writes {
                bytes.append(littleEndian: write.number)
                bytes.append(littleEndian: write.slot.rawValue)
                bytes.append(littleEndian: write.seed)
                bytes.append(write.isCounted ? 1 : 0)
                bytes.append(sized: write.request)
            }
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        oldestLoan = try reader.read(UInt64.self, "oldest loan")
        for _ in 0..<(try reader.read(UInt32.self, "count of ended loans")) {
            endedLoans.append(try reader.read(UInt64.self, "loan"))
        }
        for _ in 0..<(try reader.read(UInt32.self, "count of prepared parts")) {
            let loan = try reader.read(UInt64.self, "loan")
            let time = try reader.read(Int64.self, "time")
            let featureVersion = try reader.read(UInt16.self, "feature version")
            let sizeBytes = try reader.readSized("node size")
            guard let streamNodeSize = StreamNodeSize(sizeBytes.span) else {
                throw DecodingFailure(what: "node size", offset: reader.offset)
            }
            var part = Part(
                loan: loan, time: time, featureVersion: featureVersion,
                streamNodeSize: streamNodeSize, slots: try ClosedRange(reading: &reader),
                storedByteCount: Int(try reader.read(UInt32.self, "size")), keys: [],
                writes: [])
            for _ in 0..<(try reader.read(UInt32.self, "count of prepared keys")) {
                part.keys.append(try reader.readSized("key"))
            }
            for _ in 0..<(try reader.read(UInt32.self, "count of prepared writes")) {
                part.writes.append(
                    Write(
                        number: try reader.read(UInt32.self, "number of a transaction"),
                        slot: SlotID(try reader.read(UInt16.self, "slot")),
                        seed: try reader.read(UInt64.self, "seed"),
                        isCounted: try reader.read(UInt8.self, "flag") == 1,
                        request: try reader.readSized("write")))
            }
            parts.append(part)
        }
    }
}
