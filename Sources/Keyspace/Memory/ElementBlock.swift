import CPrimitives
import Glibc

/// The elements of a small list, set or sorted set, as the value of their key's entry.
///
/// ```
/// element 0, element 1, ..., end 0, end 1, ..., count        (ends and count: UInt16)
/// ```
///
/// Safe because it only reaches the entry's value, and checks each position and the room.
@safe struct ElementBlock {
    /// Of a block without elements, and what each element takes beside its own bytes.
    static let numberByteCount = 2

    private let entry: Entry
    private let start: UnsafeMutableRawPointer
    let count: Int
    /// Of all elements: where their ends begin.
    private let byteCount: Int

    /// Good until the entry changes.
    init(_ entry: Entry) {
        self.entry = entry
        unsafe start = entry.valueStart
        let end = entry.valueByteCount - 2
        count = Int(unsafe start.loadUnaligned(fromByteOffset: end, as: UInt16.self))
        byteCount = end - 2 * count
    }

    /// A key without elements, and with room for so many bytes more.
    static func allocate(key: Span<UInt8>, _ type: ValueType, room: Int, era: UInt32) -> Entry {
        let entry = Entry.allocate(
            key: key, type: type, valueByteCount: 2, capacity: 2 + room, hasLinks: false, era: era)
        entry.clear(0..<2)
        return entry
    }

    // MARK: Hot path

    /// Asks for all of a small block at once, of which a search would ask for one part after the other.
    func prefetch() {
        guard entry.valueByteCount <= 2048 else { return }
        for offset in stride(from: 0, to: entry.valueByteCount, by: 128) {
            unsafe martlet_prefetch_two(start + offset)
        }
    }

    private func offset(of position: Int) -> Int {
        guard position > 0 else { return 0 }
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

    /// Adds an element that is made of two parts; the entry must have room for it.
    func insert(_ head: Span<UInt8>, _ tail: Span<UInt8>, at position: Int) {
        let added = head.count + tail.count
        precondition(
            position >= 0 && position <= count && byteCount + added <= UInt16.max
                && entry.valueByteCount + added + 2 <= entry.valueCapacity,
            "\(added) bytes at \(position) of \(count) elements")
        let (offset, place) = (offset(of: position), byteCount + 2 * position)
        move(place..<byteCount + 2 * count, by: added + 2)
        move(offset..<place, by: added)
        entry.write(head, at: offset)
        entry.write(tail, at: offset + head.count)
        unsafe start.storeBytes(of: UInt16(offset), toByteOffset: place + added, as: UInt16.self)
        unsafe (start + place + added).add(added, toNumbers: count + 1 - position)
        end(count: count + 1, byteCount: byteCount + added)
    }

    func remove(at positions: Range<Int>) {
        precondition(
            positions.lowerBound >= 0 && positions.upperBound <= count,
            "elements \(positions) of \(count)")
        let behind = offset(of: positions.upperBound)
        let removed = behind - offset(of: positions.lowerBound)
        let place = byteCount + 2 * positions.upperBound
        unsafe (start + place).add(-removed, toNumbers: count - positions.upperBound)
        move(behind..<byteCount + 2 * positions.lowerBound, by: -removed)
        move(place..<byteCount + 2 * count, by: -removed - 2 * positions.count)
        end(count: count - positions.count, byteCount: byteCount - removed)
    }

    private func move(_ bytes: Range<Int>, by distance: Int) {
        unsafe memmove(start + bytes.lowerBound + distance, start + bytes.lowerBound, bytes.count)
    }

    private func end(count: Int, byteCount: Int) {
        let place = byteCount + 2 * count
        unsafe start.storeBytes(of: UInt16(count), toByteOffset: place, as: UInt16.self)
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
