import Primitives

/// The fields of a hash or members of a set that one expiry step has removed, for the key's `hexpired` or `sexpired` event.
///
/// They are in the order of their removal, by deadline and then by name, which is the same on all replicas. Names take priority over
/// values, so that a large value can't hide which field has expired.
package struct ExpiredElements: Sendable {
    /// What an element counts besides its bytes, as in ``CapturedValue/size``.
    private static var overheadByteCount: Int { 16 }
    private static var prefix: StaticString { "expired:" }

    /// The greatest limit of the key's rules. Nothing beyond it is copied.
    private let byteLimit: Int
    private var count = 0
    /// What `VALUES` limits.
    private var size = 0
    /// The same without the values.
    private var sizeOfNames = 0
    /// Stream field names and values in turn, each with its short byte count.
    private var fields: [UInt8] = []

    init(byteLimit: Int) { self.byteLimit = byteLimit }

    /// Adds an element, and returns how many bytes were copied. A member's value is empty.
    mutating func add(_ name: Span<UInt8>, _ value: Span<UInt8>) -> Int {
        count += 1
        sizeOfNames += Self.overheadByteCount + name.count
        size += Self.overheadByteCount + name.count + value.count
        guard sizeOfNames <= byteLimit else { return 0 }
        let (start, before) = (Self.prefix, fields.count)
        fields.append(short: UInt64(start.utf8CodeUnitCount + name.count))
        fields.append(copying: start.bytes)
        fields.append(copying: name)
        fields.append(shortCounted: value.extracting(first: size <= byteLimit ? value.count : 0))
        return fields.count - before
    }

    /// Appends `expired:name` for each element.
    ///
    /// Above `limit`, the values are empty and `expired-omitted` gives the size. `expired-unnamed` counts the names that don't fit either.
    ///
    /// - Returns: The size that was stored.
    package func append(to event: inout StreamFields, byteLimit limit: Int) -> Int {
        precondition(limit <= byteLimit, "a limit of \(limit) for elements kept up to \(byteLimit)")
        let (bytes, hasValues) = (fields.span, size <= limit)
        var (offset, namedCount, storedSize) = (0, 0, 0)
        while offset < bytes.count, let name = ShortNumber.readRange(bytes, at: &offset),
            let stored = ShortNumber.readRange(bytes, at: &offset)
        {
            let value = hasValues ? stored : 0..<0
            let nameByteCount = name.count - Self.prefix.utf8CodeUnitCount
            let elementSize = Self.overheadByteCount + nameByteCount + value.count
            guard storedSize + elementSize <= limit else { break }
            event.append(bytes.extracting(name), bytes.extracting(value))
            namedCount += 1
            storedSize += elementSize
        }
        if !hasValues {
            let text = DecimalText(Int64(size))
            event.append("expired-omitted", text.bytes)
        }
        if namedCount < count {
            let text = DecimalText(Int64(count - namedCount))
            event.append("expired-unnamed", text.bytes)
        }
        return storedSize
    }
}
