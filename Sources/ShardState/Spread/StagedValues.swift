import Keyspace
import Primitives

/// The large values that a shard is receiving for its loans, by key. They are outside the keyspace, so that clients, eviction
/// and backups never see them.
///
/// In a snapshot each slice is a block: ``blockMark``, `UInt64` loan, the key behind its length, and the ``ValueSlice``.
package struct StagedValues {
    private struct Item {
        let loan: UInt64
        var value = StagedValue()
    }

    package static var blockMark: UInt8 { 254 }

    private var items = NameTable<Item>()

    var isEmpty: Bool { items.isEmpty }

    func value(of key: [UInt8], for loan: UInt64) -> StagedValue? {
        guard let index = items.index(of: key.span), items[valueAt: index].loan == loan else {
            return nil
        }
        return items[valueAt: index].value
    }

    func keys(of loan: UInt64?) -> [[UInt8]] {
        items.items.filter { loan == nil || $0.value.loan == loan }.map(\.name)
    }

    /// Adds a slice, without decoding it. Returns `false`, and changes nothing, unless it continues the key's value or begins one.
    mutating func append(_ slice: ValueSlice, to key: [UInt8], for loan: UInt64) -> Bool {
        guard let index = items.index(of: key.span) else {
            guard slice.start == .start else { return false }
            var item = Item(loan: loan)
            item.value.append(slice)
            return items.insert(key.span, item).isNew
        }
        guard value(of: key, for: loan)?.isContinued(by: slice) == true else { return false }
        items[valueAt: index].value.append(slice)
        return true
    }

    mutating func decode(_ key: [UInt8], for keyspace: borrowing Keyspace) throws(DecodingFailure) {
        guard let index = items.index(of: key.span) else { return }
        try items[valueAt: index].value.decode(for: keyspace)
    }

    mutating func remove(_ key: [UInt8]) -> StagedValue? {
        guard let index = items.index(of: key.span) else { return nil }
        defer { items.remove(key.span) }
        return items[valueAt: index].value
    }

    /// Hands over the values of a split's child.
    mutating func split(off upper: ServedSlots) -> Self {
        var child = self
        child.items.removeAll { !upper.serves(SlotID(key: $0.name.span)) }
        items.removeAll { upper.serves(SlotID(key: $0.name.span)) }
        return child
    }

    // MARK: Format

    /// Independent of the order of the keys, and 0 without any.
    var stateHash: UInt64 {
        items.items.reduce(0) { hash, item in
            var bytes = item.name
            bytes.append(littleEndian: item.value.loan)
            for slice in item.value.value.slices {
                bytes.append(littleEndian: UInt64(slice.bytes.count))
            }
            return hash ^ Keyspace.hash(of: bytes.span)
        }
    }

    /// Writes the slices that a shard had when a snapshot began.
    struct Walk {
        /// In reverse order.
        private var rest: [(key: [UInt8], loan: UInt64, slice: ValueSlice)]

        init(_ staged: StagedValues) {
            rest = staged.items.items.flatMap { item in
                item.value.value.slices.map { (item.name, item.value.loan, $0) }
            }.reversed()
        }

        /// `nil` at the end.
        mutating func nextBlock() -> [UInt8]? {
            guard let (key, loan, slice) = rest.popLast() else { return nil }
            var bytes = [StagedValues.blockMark]
            bytes.append(littleEndian: loan)
            bytes.append(sized: key)
            return bytes + slice.bytes
        }
    }

    mutating func readBlock(_ bytes: [UInt8], in block: Range<Int>) throws(DecodingFailure) {
        var reader = ByteReader(bytes, in: block.dropFirst())
        let (loan, key) = (try reader.read(UInt64.self, "loan"), try reader.readSized("key"))
        let slice = try ValueSlice(decoding: Array(bytes[reader.offset..<block.upperBound]))
        guard append(slice, to: key, for: loan) else {
            throw DecodingFailure(what: "slice of a value", offset: block.lowerBound)
        }
    }
}
