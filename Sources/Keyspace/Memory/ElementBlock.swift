import CPrimitives
import Glibc

/// The elements of a small list, set or sorted set, as the value of their key's entry.
///
/// ```
/// gap, element 0, element 1, ..., end 0, end 1, ..., has a gap << 15 | count        (ends and count: UInt16)
/// ```
///
/// A longer block may have its spare room as a gap in front, so that elements come and go there without all others being moved. The
/// gap begins with its byte count, a `UInt16`.
///
/// Safe because it only reaches the entry's value, and checks each position and the room.
@safe struct ElementBlock {
    /// Of a block without elements, and what each element takes beside its own bytes.
    static let numberByteCount = 2
    /// With fewer bytes of elements there is no gap.
    private static let longByteCount = 256
    private static let gapBit = 1 << 15

    private let entry: Entry
    private let start: UnsafeMutableRawPointer
    let count: Int
    private let gap: Int
    /// Of the gap and all elements: where their ends begin.
    private let byteCount: Int

    /// Good until the entry changes.
    @inline(__always)
    init(_ entry: Entry) {
        self.entry = entry
        unsafe start = entry.valueStart
        let end = entry.valueByteCount &- 2
        let last = Int(unsafe start.loadUnaligned(fromByteOffset: end, as: UInt16.self))
        count = last & ~Self.gapBit
        gap = last & Self.gapBit == 0 ? 0 : Int(unsafe start.loadUnaligned(as: UInt16.self))
        byteCount = end &- 2 &* count
    }

    /// A key without elements, and with room for so many bytes more.
    static func allocate(key: Span<UInt8>, _ type: ValueType, room: Int, era: UInt32) -> Entry {
        let entry = Entry.allocate(
            key: key, type: type, valueByteCount: 2, capacity: 2 + room, hasLinks: false, era: era)
        entry.clear(0..<2)
        return entry
    }

    // MARK: Hot path

    /// Of the entry's value, without the gap.
    var usedByteCount: Int { entry.valueByteCount &- gap }

    /// Asks for all of a small block at once, of which a search would ask for one part after the other.
    func prefetch() {
        guard entry.valueByteCount <= 2048 else { return }
        for offset in stride(from: 0, to: entry.valueByteCount, by: 128) {
            unsafe martlet_prefetch_two(start + offset)
        }
    }

    private func offset(of position: Int) -> Int {
        guard position > 0 else { return gap }
        let place = byteCount &+ 2 &* (position &- 1)
        return Int(unsafe start.loadUnaligned(fromByteOffset: place, as: UInt16.self))
    }

    subscript(position: Int) -> Span<UInt8> {
        @_lifetime(borrow self)
        get {
            precondition(position >= 0 && position < count, "element \(position) of \(count)")
            let offset = offset(of: position)
            let span = unsafe Span<UInt8>(
                _unsafeStart: (start + offset).assumingMemoryBound(to: UInt8.self),
                count: self.offset(of: position &+ 1) &- offset)
            return unsafe _overrideLifetime(span, borrowing: self)
        }
    }

    /// Adds an element, with its ``ShortOrder`` if there is one. The entry must have room for it beside ``usedByteCount``.
    func insert(_ element: Span<UInt8>, order: UInt64?, at position: Int) {
        let head = order.map(ShortOrder.byteCount) ?? 0
        let added = head + element.count
        let spare = entry.valueCapacity - usedByteCount - added - 2
        precondition(
            position >= 0 && position <= count && spare >= 0 && entry.valueCapacity <= UInt16.max,
            "\(added) bytes at \(position) of \(count) elements")
        let offset: Int
        if position == 0, entry.type == .list, byteCount - gap >= Self.longByteCount {
            // Each further one of this size needs room for its end too.
            let left = spare / (added + 2) * added
            offset = (mayFillGap(with: added) ? self : withGap(added + (left < 2 ? 0 : left)))
                .fillGap(with: added)
        } else {
            offset = (gap > spare ? withGap(0) : self).makeRoom(for: added, at: position)
        }
        if let order { write(ShortOrder(order), at: offset) }
        entry.write(element, at: offset + head)
    }

    private func write(_ order: borrowing ShortOrder, at offset: Int) {
        entry.write(order.bytes, at: offset)
    }

    /// Whether an element can be the first one without others being moved: what is left of the gap must hold its byte count.
    private func mayFillGap(with added: Int) -> Bool {
        (gap == added || gap >= added + 2) && entry.valueByteCount + 2 <= entry.valueCapacity
    }

    /// Makes the end of the gap the first element, and returns where that begins.
    private func fillGap(with added: Int) -> Int {
        move(byteCount..<byteCount + 2 * count, by: 2)
        store(gap, at: byteCount)
        end(count: count + 1, byteCount: byteCount, gap: gap - added)
        return gap - added
    }

    /// Moves the elements from `position` on, and returns where the new one begins.
    private func makeRoom(for added: Int, at position: Int) -> Int {
        let (offset, place) = (offset(of: position), byteCount + 2 * position)
        move(place..<byteCount + 2 * count, by: added + 2)
        move(offset..<place, by: added)
        store(offset, at: place + added)
        unsafe (start + place + added).add(added, toNumbers: count + 1 - position)
        end(count: count + 1, byteCount: byteCount + added, gap: gap)
        return offset
    }

    func remove(at positions: Range<Int>) {
        precondition(
            positions.lowerBound >= 0 && positions.upperBound <= count,
            "elements \(positions) of \(count)")
        let behind = offset(of: positions.upperBound)
        let place = byteCount + 2 * positions.upperBound
        if positions.lowerBound == 0, behind >= 2, byteCount - behind >= Self.longByteCount {
            move(place..<byteCount + 2 * count, by: -2 * positions.count)
            return end(count: count - positions.count, byteCount: byteCount, gap: behind)
        }
        let removed = behind - offset(of: positions.lowerBound)
        unsafe (start + place).add(-removed, toNumbers: count - positions.upperBound)
        move(behind..<byteCount + 2 * positions.lowerBound, by: -removed)
        move(place..<byteCount + 2 * count, by: -removed - 2 * positions.count)
        end(count: count - positions.count, byteCount: byteCount - removed, gap: gap)
    }

    /// Makes the entry's value as short as ``usedByteCount``.
    func closeGap() { if gap > 0 { _ = withGap(0) } }

    /// Moves all elements, so that there is a gap of another size.
    private func withGap(_ size: Int) -> ElementBlock {
        let distance = size - gap
        unsafe (start + byteCount).add(distance, toNumbers: count)
        move(gap..<byteCount + 2 * count, by: distance)
        // A gap of one byte is about to be filled.
        if size != 1 { end(count: count, byteCount: byteCount + distance, gap: size) }
        return ElementBlock(self, gap: size)
    }

    private init(_ moved: ElementBlock, gap: Int) {
        (entry, count, self.gap) = (moved.entry, moved.count, gap)
        unsafe start = moved.start
        byteCount = moved.byteCount + gap - moved.gap
    }

    private func move(_ bytes: Range<Int>, by distance: Int) {
        unsafe memmove(start + bytes.lowerBound + distance, start + bytes.lowerBound, bytes.count)
    }

    private func store(_ number: Int, at offset: Int) {
        unsafe start.storeBytes(of: UInt16(number), toByteOffset: offset, as: UInt16.self)
    }

    private func end(count: Int, byteCount: Int, gap: Int) {
        let place = byteCount + 2 * count
        if gap > 0 { store(gap, at: 0) }
        store(gap > 0 ? count | Self.gapBit : count, at: place)
        entry.valueByteCount = place + 2
    }
}

extension UnsafeMutableRawPointer {
    /// Adds to each of `count` numbers of 16 bits that begin here. The compiler has several done at once.
    func add(_ difference: Int, toNumbers count: Int) {
        let difference = UInt16(truncatingIfNeeded: difference)
        for index in 0..<count {
            let place = unsafe self + index &* 2
            unsafe place.storeBytes(
                of: place.loadUnaligned(as: UInt16.self) &+ difference, as: UInt16.self)
        }
    }
}
