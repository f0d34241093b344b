import Keyspace
import Primitives

/// A shard's replicated record of loans (docs/internals/spread.md): an owner's lent keys and prepared writes, or the home shard's
/// borrowed keys and decisions.
///
/// Invariants: a key is in at most one loan, and no shard both lends and borrows.
package struct KeyLedger {
    struct Borrowed {
        /// Which side had a value when the key was taken.
        enum Source: UInt8 {
            case neither = 0
            case owner = 1
            case home = 2
        }

        enum State: UInt8 {
            case open = 0
            /// The owner keeps what it has.
            case unchanged = 1
            /// The owner gets the home shard's value.
            case changed = 2
            /// The home shard keeps the key, and the owner deletes it.
            case stays = 3
        }

        let loan: UInt64
        let source: Source
        var state = State.open
        let atOwner: ForeignVersion
        /// Its version here for as long as it is unchanged.
        let version: UInt32
        /// Milliseconds by which the home shard's clock was ahead of the owner's.
        let shift: Int64
        /// Whether clients are blocked on the key at its owner. They keep their turn for a lock.
        let hasBlockedClients: Bool
        /// From the owner's ``KeyArrivals``: the value's version here, before it moved.
        let origin: ForeignVersion?
        /// Its part of ``KeyLedger/copiedByteCount``.
        fileprivate(set) var copiedByteCount = 0
    }

    /// A loan's ID is its generation, followed by a number of so many bits.
    package static var numberBitCount: Int { 20 }

    /// The loan of each lent key.
    private(set) var lent = NameTable<UInt64>()
    /// No loan up to this ID can begin any more.
    private var floor: UInt64 = 0
    private(set) var borrowed = NameTable<Borrowed>()
    private(set) var generation: UInt64 = 0
    /// How many keys were ever borrowed, and loans with shipped commands opened.
    package private(set) var takenCount: UInt64 = 0
    var arrivals = KeyArrivals()
    package internal(set) var prepared = PreparedParts()
    package var decisions = LoanDecisions()
    /// An owner's are for lent keys, and the home shard's for keys that it has yet to take.
    var staged = StagedValues()
    /// The memory of the borrowed values that their owners account for. It is not replicated.
    private(set) var copiedByteCount = 0
    /// The last entry in which this replica has frozen keys. It is not replicated.
    var frozenAt: UInt64 = 0

    init() {}

    package var isEmpty: Bool { lent.isEmpty && borrowed.isEmpty && decisions.isEmpty }
    var hasOpenLoan: Bool { borrowed.items.contains { $0.value.state == .open } }

    /// For planted bugs.
    var withoutLoans: Self {
        var copy = self
        (copy.lent, copy.borrowed, copy.decisions) = (NameTable(), NameTable(), LoanDecisions())
        copy.prepared.removeAll { _ in true }
        copy.staged = StagedValues()
        return copy
    }

    var frozenKeys: [[UInt8]] {
        lent.items.map(\.name) + borrowed.items.filter { $0.value.state != .open }.map(\.name)
    }

    func custody(of key: Span<UInt8>) -> Custody? {
        if lent.index(of: key) != nil { return .frozen }
        return record(of: key).map { $0.state == .open ? .borrowed : .frozen }
    }

    // MARK: Owners

    func loan(ofLent key: Span<UInt8>) -> UInt64? { lent.index(of: key).map { lent[valueAt: $0] } }

    func isLent(_ key: Span<UInt8>, for loan: UInt64) -> Bool { self.loan(ofLent: key) == loan }

    /// Returns `false`, and changes nothing, if the loan is over or another one has a key.
    mutating func lend(_ keys: [[UInt8]], for loan: UInt64) -> Bool {
        precondition(borrowed.isEmpty, "the home shard lends keys")
        guard loan > floor, keys.allSatisfy({ lent.index(of: $0.span) == nil }) else {
            return false
        }
        for key in keys { lent.insert(key.span, loan) }
        return true
    }

    /// Unlike `lend`, it may follow the end of a later loan, because a large transaction is prepared part by part.
    func mayPrepare(_ loan: UInt64) -> Bool {
        loan >> Self.numberBitCount >= floor >> Self.numberBitCount && prepared.accepts(loan)
    }

    mutating func prepare(_ part: PreparedParts.Part) {
        precondition(
            borrowed.isEmpty && mayPrepare(part.loan), "loan \(part.loan) can't be prepared")
        for key in part.keys { lent.insert(key.span, part.loan) }
        prepared.add(part)
    }

    mutating func release(_ key: Span<UInt8>) { lent.remove(key) }

    mutating func refuseLoans(through loan: UInt64) { floor = max(floor, loan) }

    /// The keys that a `void` releases.
    func abandonedKeys(by void: KeyLoanRequest) -> [[UInt8]] {
        let isAbandoned = void.isAbandoned
        return lent.items.filter { isAbandoned($0.value) }.map(\.name)
    }

    package func isAffected(by void: KeyLoanRequest) -> Bool {
        floor < void.generationStart || !abandonedKeys(by: void).isEmpty
    }

    /// Moves the keys of a split's child into its ledger.
    mutating func split(off upper: ServedSlots) -> Self {
        var child = Self()
        (child.floor, child.lent, child.arrivals) = (floor, lent, arrivals)
        child.lent.removeAll { !upper.serves(SlotID(key: $0.name.span)) }
        lent.removeAll { upper.serves(SlotID(key: $0.name.span)) }
        child.prepared = prepared.split(off: upper.ranges.map { $0.first...$0.last })
        if !lent.isEmpty || !child.lent.isEmpty { child.staged = staged.split(off: upper) }
        return child
    }

    // MARK: The home shard

    package func isBorrowed(_ key: Span<UInt8>) -> Bool { borrowed.index(of: key) != nil }

    func record(of key: Span<UInt8>) -> Borrowed? {
        borrowed.index(of: key).map { borrowed[valueAt: $0] }
    }

    /// The borrowed keys of one loan, or of all.
    package func keys(of loan: UInt64?) -> [[UInt8]] {
        borrowed.items.filter { loan == nil || $0.value.loan == loan }.map(\.name)
    }

    /// The time keeps IDs increasing even if the shard was recovered from an outdated replica.
    mutating func beginGeneration(now: Int64) {
        generation = max(generation + 1, UInt64(clamping: now))
    }

    mutating func take(_ key: Span<UInt8>, _ record: Borrowed) {
        precondition(lent.isEmpty, "an owner borrows keys")
        let isNew = borrowed.insert(key, record).isNew
        precondition(isNew, "loan \(record.loan) takes a borrowed key")
        takenCount += 1
    }

    mutating func open(_ loan: UInt64, _ parts: [LoanDecisions.PreparedRange]) {
        decisions.open(loan, parts)
        takenCount += 1
    }

    mutating func close(_ key: Span<UInt8>, as state: Borrowed.State) {
        guard let index = borrowed.index(of: key), borrowed[valueAt: index].state == .open else {
            preconditionFailure("a key is closed outside an open loan")
        }
        borrowed[valueAt: index].state = state
    }

    mutating func setCopiedByteCount(_ byteCount: Int, of key: Span<UInt8>) {
        guard let index = borrowed.index(of: key) else { return }
        copiedByteCount += byteCount - borrowed[valueAt: index].copiedByteCount
        borrowed[valueAt: index].copiedByteCount = byteCount
    }

    mutating func forget(_ key: Span<UInt8>) {
        setCopiedByteCount(0, of: key)
        borrowed.remove(key)
        assert(!borrowed.isEmpty || copiedByteCount == 0, "a copy outlives its loan")
    }

    // MARK: Format

    private static var blockedClientsBit: UInt8 { 0x80 }
    private static var originBit: UInt8 { 0x40 }

    var stateHash: UInt64 {
        var bytes: [UInt8] = []
        encode(into: &bytes)
        return Keyspace.hash(of: bytes.span) ^ staged.stateHash
    }

    /// Leaves out ``staged``, which has blocks of its own.
    func encode(into bytes: inout [UInt8]) {
        for number in [floor, generation, takenCount] { bytes.append(littleEndian: number) }
        bytes.append(littleEndian: UInt32(lent.count))
        for item in lent.items {
            bytes.append(sized: item.name)
            bytes.append(littleEndian: item.value)
        }
        bytes.append(littleEndian: UInt32(borrowed.count))
        for item in borrowed.items {
            bytes.append(sized: item.name)
            var flags = item.value.source.rawValue
            if item.value.hasBlockedClients { flags |= Self.blockedClientsBit }
            if item.value.origin != nil { flags |= Self.originBit }
            bytes += [flags, item.value.state.rawValue]
            bytes.append(littleEndian: item.value.loan)
            item.value.atOwner.encode(into: &bytes)
            bytes.append(littleEndian: item.value.version)
            bytes.append(littleEndian: item.value.shift)
            item.value.origin?.encode(into: &bytes)
        }
        arrivals.encode(into: &bytes)
        guard !prepared.isUnused || !decisions.isEmpty else { return }
        bytes.append(ShardHead.shippedCommandsMark)
        prepared.encode(into: &bytes)
        decisions.encode(into: &bytes)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        floor = try reader.read(UInt64.self, "floor of loans")
        generation = try reader.read(UInt64.self, "generation of loans")
        takenCount = try reader.read(UInt64.self, "count of taken keys")
        for _ in 0..<(try reader.read(UInt32.self, "count of lent keys")) {
            let (key, loan) = (try reader.readSized("key"), try reader.read(UInt64.self, "loan"))
            lent.insert(key.span, loan)
        }
        for _ in 0..<(try reader.read(UInt32.self, "count of borrowed keys")) {
            let key = try reader.readSized("key")
            let flags = try reader.read(UInt8.self, "source")
            guard
                let source = Borrowed.Source(
                    rawValue: flags & ~(Self.blockedClientsBit | Self.originBit)),
                let state = Borrowed.State(rawValue: try reader.read(UInt8.self, "state"))
            else { throw DecodingFailure(what: "borrowed key", offset: reader.offset) }
            let record = Borrowed(
                loan: try reader.read(UInt64.self, "loan"), source: source, state: state,
                atOwner: try ForeignVersion(reading: &reader),
                version: try reader.read(UInt32.self, "version"),
                shift: try reader.read(Int64.self, "shift"),
                hasBlockedClients: flags & Self.blockedClientsBit != 0,
                origin: flags & Self.originBit == 0 ? nil : try ForeignVersion(reading: &reader))
            borrowed.insert(key.span, record)
        }
        arrivals = try KeyArrivals(reading: &reader)
        guard reader.skip(mark: ShardHead.shippedCommandsMark) else { return }
        prepared = try PreparedParts(reading: &reader)
        decisions = try LoanDecisions(reading: &reader)
    }
}
