/// The fields of an entry that is to be added.
package struct StreamFields: ~Copyable {
    fileprivate(set) var count = 0
    /// Each with its short byte count.
    fileprivate var names = InlineBytes()
    /// The same, behind one byte for ``StreamNames``.
    fileprivate var values = PackedBytes(capacity: Self.usualByteCount)

    package init() { values.append(0) }

    /// With so many bytes nothing has to grow.
    private static let usualByteCount = 120

    package mutating func append(_ name: Span<UInt8>, _ value: Span<UInt8>) {
        names.append(shortCounted: name)
        values.append(shortCounted: value)
        count += 1
    }

    /// A hash of a field, the same on every platform.
    package static func hash(of name: Span<UInt8>, _ value: Span<UInt8>, seed: UInt64) -> UInt64 {
        Entry.hash(of: value, secret: Entry.hash(of: name, secret: seed))
    }
}

/// The fields of a captured event. Their constant names are packed in advance.
extension StreamFields {
    package init(event: Span<UInt8>, key: Span<UInt8>, sequence: Span<UInt8>) {
        self.init()
        let packed: StaticString = "\u{5}event\u{3}key\u{3}seq"
        names.append(packed.bytes)
        values.append(shortCounted: event)
        values.append(shortCounted: key)
        values.append(shortCounted: sequence)
        count = 3
    }

    mutating func append(string value: Span<UInt8>) {
        let (packed, type): (StaticString, StaticString) = ("\u{4}type\u{5}value", "\u{6}string")
        names.append(packed.bytes)
        values.append(type.bytes)
        values.append(shortCounted: value)
        count += 2
    }

    /// Names and values in turn, each with its short byte count.
    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(names.count + values.count)
        var (nameOffset, valueOffset) = (0, 1)
        while let name = ShortNumber.readRange(names.span, at: &nameOffset),
            let value = ShortNumber.readRange(values.span, at: &valueOffset)
        {
            bytes.append(shortCounted: names.span.extracting(name))
            bytes.append(shortCounted: values.span.extracting(value))
        }
        return bytes
    }

    /// Where an ``encoded`` event has its key: behind `event`, the event's name and `key`.
    package static func rangeOfKey(inEvent event: Span<UInt8>) -> Range<Int> {
        var offset = 0
        for _ in 0..<3 { _ = ShortNumber.readRange(event, at: &offset) }
        guard let range = ShortNumber.readRange(event, at: &offset) else {
            preconditionFailure("an event without a key")
        }
        return range
    }
}

/// An entry's fields, while it is visited.
package struct StreamEntry: ~Escapable {
    package let fieldCount: Int
    /// The only group that the entry is for; empty if it is for all.
    fileprivate let addressee: Span<UInt8>
    private let names: Span<UInt8>
    private let values: Span<UInt8>

    /// - Parameters:
    ///   - payload: The entry as the stream keeps it.
    ///   - table: The names that the stream keeps once for many entries.
    @_lifetime(copy payload, copy table)
    init(_ payload: Span<UInt8>, table: Span<UInt8>) {
        var payload = payload
        if payload[0] == StreamNames.addressed {
            var offset = 1
            guard let group = ShortNumber.readRange(payload, at: &offset) else {
                preconditionFailure("the group that an entry is for is broken")
            }
            addressee = payload.extracting(group)
            payload = payload.extracting(offset...)
        } else {
            addressee = payload.extracting(0..<0)
        }
        let isInTable = payload[0] != StreamNames.notInTable
        var offset = isInTable ? Int(payload[0]) * StreamNames.granule : 1
        let list = isInTable ? table : payload
        guard let count = ShortNumber.read(list, at: &offset),
            let names = ShortNumber.readRange(list, at: &offset)
        else { preconditionFailure("the names of an entry's fields are broken") }
        fieldCount = Int(count)
        self.names = list.extracting(names)
        values = payload.extracting((isInTable ? 1 : offset)...)
    }

    /// About how many bytes a reply with the fields takes.
    package var byteCount: Int { names.count + values.count + fieldCount * 16 }

    /// Whether the entry is for the group with this name.
    package func isFor(_ group: Span<UInt8>) -> Bool {
        addressee.isEmpty || addressee.isSame(as: group)
    }

    package func forEachField(_ visit: (Span<UInt8>, Span<UInt8>) -> Void) {
        var (nameOffset, valueOffset) = (0, 0)
        for _ in 0..<fieldCount {
            guard let name = ShortNumber.readRange(names, at: &nameOffset),
                let value = ShortNumber.readRange(values, at: &valueOffset)
            else { preconditionFailure("an entry with \(fieldCount) fields is broken") }
            visit(names.extracting(name), values.extracting(value))
        }
    }
}

/// The names of fields that a stream's entries share, each list of them once.
///
/// ```
/// list     short count of fields, short byte count of the names, names; in the table it begins at a
///          multiple of 16 bytes, with zeros before it
/// entry    UInt8 place of its list in the table, by 16 bytes; or 255, and the list
///          values; if it is for one group only, 254 and the counted name of the group are before it
/// ```
///
/// Lists are only added, as long as there is room, so that the same history leads to the same table.
struct StreamNames {
    static let granule = 16
    /// Stands in an entry that has its names itself.
    static let notInTable: UInt8 = 255
    /// The name of the only group that the entry is for comes first.
    static let addressed: UInt8 = 254
    private static let largestByteCount = Int(addressed) * granule

    private(set) var bytes: [UInt8] = []
    /// The list that was used last: most streams have one.
    private var latest: UInt8 = 0

    /// Forgets the lists that were added since the table had `byteCount` bytes.
    mutating func truncate(to byteCount: Int) {
        bytes.removeLast(bytes.count - byteCount)
        latest = 0
    }

    /// What the stream keeps of an entry.
    ///
    /// - Parameters:
    ///   - fields: The entry's.
    ///   - group: The only one that it is for; empty: it is for all.
    /// - Returns: The bytes.
    mutating func payload(
        of fields: consuming StreamFields, for group: Span<UInt8>
    ) -> PackedBytes {
        guard !group.isEmpty else { return payload(of: fields) }
        let payload = payload(of: fields)
        var addressed = PackedBytes(capacity: payload.count + group.count + 12)
        addressed.append(Self.addressed)
        addressed.append(shortCounted: group)
        addressed.append(payload.span)
        return addressed
    }

    /// The same for an entry of another stream.
    mutating func payload(copying entry: borrowing StreamEntry) -> PackedBytes {
        var fields = StreamFields()
        entry.forEachField { fields.append($0, $1) }
        return payload(of: fields, for: entry.addressee)
    }

    /// The same for all groups.
    mutating func payload(of fields: consuming StreamFields) -> PackedBytes {
        precondition(fields.count > 0, "an entry without fields")
        let number = number(of: fields.count, fields.names.span)
        if number != Self.notInTable {
            fields.values.replaceFirst(with: number)
            return fields.values
        }
        var payload = PackedBytes(capacity: fields.names.count + fields.values.count + 20)
        payload.append(number)
        payload.append(short: UInt64(fields.count))
        payload.append(shortCounted: fields.names.span)
        payload.append(fields.values.span.extracting(1...))
        return payload
    }

    /// The number of a list, which is added if it isn't there and there is room.
    private mutating func number(of count: Int, _ names: Span<UInt8>) -> UInt8 {
        if !bytes.isEmpty, self[latest].isSame(count, names) { return latest }
        let place = place(of: count, names)
        guard place < bytes.count else { return add(count, names, at: place) }
        latest = UInt8(place / Self.granule)
        return latest
    }

    /// Where a list is, or where it would be added.
    private func place(of count: Int, _ names: Span<UInt8>) -> Int {
        var place = 0
        while place < bytes.count {
            let list = self[UInt8(place / Self.granule)]
            if list.isSame(count, names) { return place }
            place = Self.placeBehind(list.end)
        }
        return place
    }

    private static func placeBehind(_ end: Int) -> Int { (end + granule - 1) / granule * granule }

    private mutating func add(_ count: Int, _ names: Span<UInt8>, at place: Int) -> UInt8 {
        let byteCount =
            ShortNumber.byteCount(UInt64(count)) + ShortNumber.byteCount(UInt64(names.count))
            + names.count
        guard place + byteCount <= Self.largestByteCount else { return Self.notInTable }
        // Most streams need no more.
        if bytes.isEmpty { bytes.reserveCapacity(byteCount) }
        while bytes.count < place { bytes.append(0) }
        bytes.append(short: UInt64(count))
        bytes.append(shortCounted: names)
        latest = UInt8(place / Self.granule)
        return latest
    }

    private struct List: ~Escapable {
        let count: Int
        let names: Span<UInt8>
        let end: Int

        @_lifetime(copy names)
        init(count: Int, names: Span<UInt8>, end: Int) {
            self.count = count
            self.names = names
            self.end = end
        }

        func isSame(_ count: Int, _ names: Span<UInt8>) -> Bool {
            self.count == count && self.names.isSame(as: names)
        }
    }

    private subscript(number: UInt8) -> List {
        @_lifetime(borrow self)
        get {
            let table = bytes.span
            var offset = Int(number) * Self.granule
            guard let count = ShortNumber.read(table, at: &offset),
                let names = ShortNumber.readRange(table, at: &offset)
            else { preconditionFailure("list \(number) of the names of fields is broken") }
            return List(count: Int(count), names: table.extracting(names), end: offset)
        }
    }

    /// Bytes of memory, with an array's header.
    var memoryByteCount: Int { bytes.isEmpty ? 0 : 32 + bytes.count }

    // MARK: Read snapshots

    /// The table that `bytes` hold, if a stream can have made it.
    init?(checking bytes: Span<UInt8>) {
        var offset = 0
        while offset < bytes.count {
            let count = Self.checkedList(of: bytes, at: &offset)
            guard let count else { return nil }
            // Adds nothing that is there already, so that the comparison below fails.
            _ = number(of: count.fields, bytes.extracting(count.names))
            offset = min(Self.placeBehind(offset), bytes.count)
        }
        guard self.bytes.span.isSame(as: bytes) else { return nil }
    }

    init() {}

    /// A list whose names are as many as it says.
    private static func checkedList(
        of bytes: Span<UInt8>, at offset: inout Int
    ) -> (fields: Int, names: Range<Int>)? {
        guard let count = ShortNumber.read(bytes, at: &offset),
            let names = ShortNumber.readRange(bytes, at: &offset),
            hold(bytes.extracting(names), count)
        else { return nil }
        return (Int(count), names)
    }

    /// Whether `payload` is an entry that a stream with this table can have.
    func admit(_ payload: Span<UInt8>) -> Bool {
        guard payload.count > 0 else { return false }
        var offset = 1
        if payload[0] == Self.addressed {
            guard let group = ShortNumber.readRange(payload, at: &offset), !group.isEmpty,
                case let rest = payload.extracting(offset...), rest.count > 0,
                rest[0] != Self.addressed
            else { return false }
            return admit(rest)
        }
        if payload[0] == Self.notInTable {
            guard let list = Self.checkedList(of: payload, at: &offset) else { return false }
            return Self.hold(payload.extracting(offset...), UInt64(list.fields))
        }
        var place = 0
        while place < bytes.count {
            let list = self[UInt8(place / Self.granule)]
            if place == Int(payload[0]) * Self.granule {
                return Self.hold(payload.extracting(offset...), UInt64(list.count))
            }
            place = Self.placeBehind(list.end)
        }
        return false
    }

    /// Whether `bytes` are just `count` times a short byte count and as many bytes.
    private static func hold(_ bytes: Span<UInt8>, _ count: UInt64) -> Bool {
        var (offset, found) = (0, UInt64(0))
        while offset < bytes.count {
            guard ShortNumber.readRange(bytes, at: &offset) != nil else { return false }
            found += 1
        }
        return found == count && count > 0
    }
}
