/// Bytes that are appended to, for what is written for each request.
///
/// An array calls the runtime with each change, to ask whether it is shared. This can't be shared, so an append is a
/// comparison and a store. Its memory is an array's all the same: long replies become arrays without a copy.
///
/// Safe because nobody else has that array, and `room` is set whenever it changes.
@safe package struct ByteBuffer: ~Copyable, @unchecked Sendable {
    /// All of its capacity counts as elements; none, or at least eight.
    private var storage: [UInt8] = []
    private var room = unsafe UnsafeMutableBufferPointer<UInt8>(start: nil, count: 0)
    package private(set) var count = 0
    /// How much it had when it gave its memory back: it will probably need as much again.
    private var formerCount = 0

    package init() {}

    package init(_ bytes: consuming [UInt8]) { adopt(&bytes) }

    /// Replaces the contents with an array's, and empties that. Nothing is copied, whereas the compiler may keep a second
    /// reference to an array that is passed by value.
    @inline(never)
    package mutating func adopt(_ bytes: inout [UInt8]) {
        count = bytes.count
        swap(&storage, &bytes)
        bytes = []
        claimStorage()
    }

    package var capacity: Int { unsafe room.count }
    package var isEmpty: Bool { count == 0 }

    package var span: Span<UInt8> {
        @_lifetime(borrow self) @inline(__always)
        borrowing get {
            let bytes = unsafe UnsafeBufferPointer(start: room.baseAddress, count: count)
            return unsafe _overrideLifetime(Span(_unsafeElements: bytes), borrowing: self)
        }
    }

    package subscript(index: Int) -> UInt8 {
        @inline(__always) get { span[index] }
        set {
            precondition(index >= 0 && index < count, "a byte beyond the buffer")
            unsafe room[index] = newValue
        }
    }

    /// Hands out the bytes with their memory, and is empty then.
    package mutating func take() -> [UInt8] {
        var bytes: [UInt8] = []
        swap(&bytes, &storage)
        bytes.removeLast(bytes.count - count)
        self = ByteBuffer()
        return bytes
    }

    /// Makes room for so many bytes in all.
    package mutating func reserveCapacity(_ byteCount: Int) {
        guard byteCount > capacity else { return }
        storage.removeLast(storage.count - count)
        storage.reserveCapacity(byteCount)
        claimStorage()
    }

    private mutating func claimStorage() {
        storage.reserveCapacity(8)
        let spare = storage.capacity - storage.count
        storage.append(addingCapacity: spare) { output in
            unsafe output.withUnsafeMutableBufferPointer { _, count in count = spare }
        }
        unsafe room = storage.withUnsafeMutableBufferPointer { unsafe $0 }
    }

    /// A large buffer moves the rest to a block of its size, so that ``count`` stays a measure of its memory.
    package mutating func removeFirst(_ byteCount: Int) {
        precondition(byteCount >= 0 && byteCount <= count, "more bytes than the buffer has")
        if capacity > 1 << 17 {
            var rest = ByteBuffer()
            rest.append(copying: span.extracting(droppingFirst: byteCount))
            self = rest
            return
        }
        count -= byteCount
        guard let start = unsafe room.baseAddress else { return }
        unsafe UnsafeMutableRawPointer(start).copyMemory(from: start + byteCount, byteCount: count)
    }

    // MARK: Hot path

    /// The first eight bytes, the first in the lowest place; of fewer, the rest is anything.
    package var firstWord: UInt64 {
        @inline(__always) get {
            guard capacity > 0 else { return 0 }
            let start = unsafe UnsafeRawPointer(room.baseAddress.unsafelyUnwrapped)
            return UInt64(littleEndian: unsafe start.loadUnaligned(as: UInt64.self))
        }
    }

    /// Keeps the first `byteCount` bytes.
    @inline(__always)
    package mutating func truncate(to byteCount: Int) {
        precondition(byteCount >= 0 && byteCount <= count, "more bytes than the buffer has")
        count = byteCount
    }

    /// Removes all bytes. The memory is kept unless it was needed for more than 64 KiB, or is twice as much.
    @inline(__always)
    package mutating func removeAll() {
        if count > 1 << 16 || capacity > 1 << 17 { giveBackMemory() } else { count = 0 }
    }

    @inline(never)
    private mutating func giveBackMemory() {
        let former = min(count, 1 << 20)
        self = ByteBuffer()
        formerCount = former
    }

    /// Makes room for so many more bytes.
    @inline(__always)
    package mutating func makeRoom(for byteCount: Int) {
        if byteCount > capacity &- count { grow(by: byteCount) }
    }

    @inline(never)
    private mutating func grow(by byteCount: Int) {
        reserveCapacity(max(count + byteCount, 2 * capacity, formerCount))
    }

    /// Appends up to eight bytes of a word, the lowest first.
    @inline(__always)
    package mutating func append(_ byteCount: Int, of word: UInt64) {
        precondition(byteCount >= 0 && byteCount <= 8, "more bytes than a word has")
        makeRoom(for: 8)
        unsafe end.storeBytes(of: word.littleEndian, as: UInt64.self)
        count &+= byteCount
    }

    @inline(__always)
    package mutating func append(_ byte: UInt8) { append(1, of: UInt64(byte)) }

    @inline(__always)
    package mutating func append(copying bytes: Span<UInt8>) {
        guard !bytes.isEmpty else { return }
        makeRoom(for: bytes.count)
        unsafe bytes.withUnsafeBytes {
            unsafe end.copyMemory(from: $0.baseAddress.unsafelyUnwrapped, byteCount: $0.count)
        }
        count &+= bytes.count
    }

    /// Appends bytes between two words, with one look at the room.
    @inline(__always)
    package mutating func append(
        _ head: ShortBytes, _ bytes: Span<UInt8>, _ tail: ShortBytes = .none
    ) {
        makeRoom(for: bytes.count &+ 16)
        let start = unsafe end
        unsafe start.storeBytes(of: head.word.littleEndian, as: UInt64.self)
        let middle = unsafe start + head.count
        unsafe bytes.withUnsafeBytes {
            guard let first = $0.baseAddress else { return }
            unsafe middle.copyMemory(from: first, byteCount: $0.count)
        }
        unsafe (middle + bytes.count).storeBytes(of: tail.word.littleEndian, as: UInt64.self)
        count &+= head.count &+ bytes.count &+ tail.count
    }

    /// Overwrites the bytes at `offset` with `value`, the lowest byte first.
    @inlinable
    package mutating func store(littleEndian value: some FixedWidthInteger, at offset: Int) {
        for place in 0..<value.bitWidth / 8 {
            self[offset + place] = UInt8(truncatingIfNeeded: value >> (8 * place))
        }
    }

    package mutating func append(contentsOf other: borrowing ByteBuffer) {
        append(copying: other.span)
    }

    /// There must be room.
    private var end: UnsafeMutableRawPointer {
        @inline(__always) get {
            unsafe UnsafeMutableRawPointer(room.baseAddress.unsafelyUnwrapped + count)
        }
    }
}

/// Up to eight bytes in a word, the first in the lowest place.
package struct ShortBytes: Sendable {
    package let word: UInt64
    package let count: Int

    package static var none: ShortBytes { ShortBytes(0, count: 0) }

    @inline(__always)
    package init(_ word: UInt64, count: Int = 8) {
        precondition(count >= 0 && count <= 8, "more bytes than a word has")
        (self.word, self.count) = (word, count)
    }
}
