/// What `MAXCOUNT` and `MAXSIZE` leave for the rest of a reply, across its streams.
///
/// A size is that of the RESP2 reply, rounded up, so it is the same on replicas that build no reply.
///
/// Invariants: the first entry always fits, and once an entry has not fitted, no other does. So earlier streams keep their priority.
package struct StreamReadBudget: Sendable {
    /// How many more entries may be taken.
    package private(set) var count: Int
    private var byteCount: Int
    /// What the next entry costs besides itself, if it is the first of its stream.
    private var headerByteCount = 0
    private let extraByteCount: Int
    private var isFirst = true
    package let limitsSize: Bool

    /// `extraIntegerCount` numbers follow each entry, such as its idle time and delivery count.
    package init(count: Int = .max, byteCount: Int = .max, extraIntegerCount: Int = 0) {
        (self.count, self.byteCount, limitsSize) = (count, byteCount - 8, byteCount < .max)
        extraByteCount = 22 * extraIntegerCount
    }

    package mutating func beginStream(keyByteCount: Int) {
        if limitsSize { headerByteCount = 16 + Self.byteCount(ofString: keyByteCount) }
    }

    /// Takes an entry, if it fits.
    @inline(__always)
    package mutating func admit(_ id: StreamID, _ entry: borrowing StreamEntry) -> Bool {
        admit(byteCount: limitsSize ? Self.byteCount(of: id, entry) : 0)
    }

    /// The same for an entry of `stream`, which may have been deleted.
    @inline(__always)
    package mutating func admit(_ id: StreamID, of stream: borrowing Stream) -> Bool {
        admit(id, among: stream.entries, names: stream.names.bytes.span)
    }

    @inline(__always)
    mutating func admit(_ id: StreamID, among entries: borrowing BlockTree, names: Span<UInt8>)
        -> Bool
    {
        guard limitsSize else { return admit(byteCount: 0) }
        guard let payload = entries.find(BlockTreeKey(id)) else {
            return admit(byteCount: Self.byteCount(of: id) + 5)
        }
        return admit(id, StreamEntry(payload, table: names))
    }

    /// The same for an entry that takes so many bytes in a reply.
    @inline(__always)
    package mutating func admit(byteCount size: Int) -> Bool {
        let cost = limitsSize ? size + extraByteCount + headerByteCount : 0
        guard count > 0, isFirst || cost <= byteCount else {
            count = 0
            return false
        }
        (count, byteCount, headerByteCount, isFirst) = (count - 1, byteCount - cost, 0, false)
        return true
    }

    /// What a string of this length takes in a reply.
    package static func byteCount(ofString length: Int) -> Int {
        length + digitCount(UInt64(length)) + 5
    }

    @inline(never)
    private static func byteCount(of id: StreamID, _ entry: borrowing StreamEntry) -> Int {
        var sum = byteCount(of: id) + digitCount(UInt64(2 * entry.fieldCount)) + 3
        entry.forEachField { sum += byteCount(ofString: $0.count) + byteCount(ofString: $1.count) }
        return sum
    }

    private static func byteCount(of id: StreamID) -> Int {
        4 + byteCount(ofString: digitCount(id.milliseconds) + 1 + digitCount(id.sequence))
    }

    private static func digitCount(_ number: UInt64) -> Int {
        number < 10 ? 1 : 1 + digitCount(number / 10)
    }
}
