/// Bytes that never change, in a block of memory that they may share with others. A block is freed with the last of them.
///
/// Safe and sendable because only a ``ByteArena`` writes to a block, and only behind all that it has handed out.
@safe package struct SharedBytes: @unchecked Sendable {
    fileprivate typealias Block = ManagedBuffer<Void, UInt8>

    private let block: Block
    private let start: UInt32
    private let byteCount: UInt32

    /// A copy in a block of its own.
    package init(copying bytes: Span<UInt8>) {
        self.init(copying: bytes, to: Block.create(minimumCapacity: bytes.count) { _ in }, at: 0)
    }

    package init(_ bytes: [UInt8]) { self.init(copying: bytes.span) }

    /// The block must have room there.
    fileprivate init(copying bytes: Span<UInt8>, to block: Block, at start: Int) {
        (self.block, self.start, byteCount) = (block, UInt32(start), UInt32(bytes.count))
        unsafe bytes.withUnsafeBufferPointer { source in
            guard let first = source.baseAddress else { return }
            unsafe block.withUnsafeMutablePointerToElements {
                unsafe ($0 + start).initialize(from: first, count: source.count)
            }
        }
    }

    package var count: Int { Int(byteCount) }

    package var span: Span<UInt8> {
        @_lifetime(borrow self) @inline(__always)
        borrowing get {
            let first = unsafe block.withUnsafeMutablePointerToElements { unsafe $0 } + Int(start)
            let bytes = unsafe UnsafeBufferPointer(start: first, count: count)
            return unsafe _overrideLifetime(Span(_unsafeElements: bytes), borrowing: self)
        }
    }

    /// A copy.
    package var array: [UInt8] { [UInt8](copying: span) }
}

extension SharedBytes: Equatable {
    package static func == (left: Self, right: Self) -> Bool { left.array == right.array }
}

/// Puts short runs of bytes one behind the other into blocks of 64 KiB: for what is freed in about the order in which it has
/// come (docs/decisions/0059).
///
/// Less than an eighth of such a block stays unused. The first blocks are smaller, so an arena that gets little takes little.
package struct ByteArena: ~Copyable, @unchecked Sendable {
    static let blockByteCount = 64 << 10
    /// What is longer gets a block of its own.
    static let sharedByteCount = blockByteCount / 8

    private var block: SharedBytes.Block?
    private var capacity = 0
    private var usedCount = 0

    package init() {}

    /// A copy of `bytes`.
    package mutating func keep(_ bytes: Span<UInt8>) -> SharedBytes {
        let count = bytes.count
        guard count <= Self.sharedByteCount else { return SharedBytes(copying: bytes) }
        let target = (count <= capacity - usedCount ? block : nil) ?? beginBlock(for: count)
        defer { usedCount += count }
        return SharedBytes(copying: bytes, to: target, at: usedCount)
    }

    private mutating func beginBlock(for count: Int) -> SharedBytes.Block {
        (capacity, usedCount) = (min(Self.blockByteCount, 2 * max(capacity, count)), 0)
        let new = SharedBytes.Block.create(minimumCapacity: capacity) { _ in }
        block = new
        return new
    }
}
