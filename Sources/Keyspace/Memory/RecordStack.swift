/// A stack of variable-sized records in chunks of memory, so that growth never copies them.
///
/// ```
/// bytes, padded to 8 | value, padded to 8 | UInt64: byte count << 24 | value size << 8 | tag
/// ```
///
/// Safe because it owns its chunks, and a value is only read as the type whose tag it was pushed with.
@safe struct RecordStack: ~Copyable {
    /// A record on the stack; valid until it is removed.
    @safe struct Record {
        fileprivate let end: UnsafeMutableRawPointer

        private var trailer: Int { unsafe (end - 8).load(as: Int.self) }
        private var valueStart: UnsafeMutableRawPointer { unsafe end - 8 - (trailer >> 8 & 0xFFFF) }
        fileprivate var start: UnsafeMutableRawPointer { unsafe valueStart - padded(trailer >> 24) }

        /// The record's value; `nil` if it has another type.
        func value<Value: StackRecord>(as _: Value.Type) -> Value? {
            guard UInt8(truncatingIfNeeded: trailer) == Value.tag.rawValue else { return nil }
            return unsafe valueStart.load(as: Value.self)
        }

        var bytes: Span<UInt8> {
            @_lifetime(borrow self)
            get {
                let span = unsafe Span<UInt8>(
                    _unsafeStart: start.assumingMemoryBound(to: UInt8.self), count: trailer >> 24)
                return unsafe _overrideLifetime(span, borrowing: self)
            }
        }
    }

    @safe private struct Chunk {
        let start: UnsafeMutableRawPointer
        let capacity: Int
        var count = 0

        init(capacity: Int) {
            unsafe start = .allocate(byteCount: capacity, alignment: 8)
            self.capacity = capacity
        }

        func free() { unsafe start.deallocate() }

        func last(where matches: (Record) -> Bool) -> Record? {
            var end = unsafe start + count
            while unsafe end > start {
                let record = unsafe Record(end: end)
                if matches(record) { return record }
                unsafe end = record.start
            }
            return nil
        }
    }

    private static var chunkByteCount: Int { 64 << 10 }

    /// Only the first chunk can be empty, and only it outlives its records.
    private var top = Chunk(capacity: 16 << 10)
    private var below: [Chunk] = []

    deinit {
        top.free()
        for chunk in below { chunk.free() }
    }

    // MARK: Hot path

    /// Pushes a value together with the concatenation of `head` and `tail`.
    @inline(__always)
    mutating func push<Value: StackRecord>(_ value: Value, _ head: Span<UInt8>, _ tail: Span<UInt8>)
    {
        assert(_isPOD(Value.self), "\(Value.self) holds references")
        let (byteCount, valueSize) = (head.count &+ tail.count, padded(MemoryLayout<Value>.size))
        let size = padded(byteCount) &+ valueSize &+ 8
        if top.count &+ size > top.capacity { addChunk(for: size) }
        let start = unsafe top.start + top.count
        top.count &+= size
        unsafe (start + padded(byteCount)).initializeMemory(as: Value.self, to: value)
        unsafe (start + (size &- 8)).storeBytes(
            of: byteCount << 24 | valueSize << 8 | Int(Value.tag.rawValue), as: Int.self)
        unsafe Self.write(head, to: start)
        unsafe Self.write(tail, to: start + head.count)
    }

    @inline(__always)
    private static func write(_ bytes: Span<UInt8>, to target: UnsafeMutableRawPointer) {
        unsafe bytes.withUnsafeBytes { source in
            guard let start = source.baseAddress else { return }
            unsafe target.copyMemory(from: start, byteCount: source.count)
        }
    }

    /// A chunk has room for more than a large record, so that small ones in between don't each open another.
    @inline(never) private mutating func addChunk(for size: Int) {
        below.append(top)
        top = Chunk(capacity: max(Self.chunkByteCount, min(size * 8, size + 1 << 20)))
    }

    var last: Record? { unsafe top.count == 0 ? nil : Record(end: top.start + top.count) }

    /// The newest record that matches.
    func last(where matches: (Record) -> Bool) -> Record? {
        if let record = top.last(where: matches) { return record }
        for chunk in below.reversed() {
            if let record = chunk.last(where: matches) { return record }
        }
        return nil
    }

    mutating func removeLast() {
        guard let last else { preconditionFailure("removal from an empty stack") }
        top.count = unsafe last.start - top.start
        if top.count == 0, !below.isEmpty { removeChunk() }
    }

    mutating func removeAll() {
        while !below.isEmpty { removeChunk() }
        top.count = 0
    }

    @inline(never) private mutating func removeChunk() {
        top.free()
        top = below.removeLast()
        if below.isEmpty { below = [] }
    }
}

/// A type without references that a ``RecordStack`` can hold. No two types share a tag.
protocol StackRecord {
    static var tag: UndoTag { get }
}

@inline(__always) private func padded(_ byteCount: Int) -> Int { (byteCount &+ 7) & ~7 }
