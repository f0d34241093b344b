/// Memory for a large value that is on its way in parts. The kernel may take a tenth of a second to hand out 64 MiB, so it
/// is asked for a little with each part.
///
/// Safe because it alone has the address, until it gives the block away.
@safe package struct SpareBlock: ~Copyable {
    /// A smaller block isn't worth the trouble.
    static let smallestByteCount = 256 << 10
    /// The smallest page size of any platform, so this stride touches every page.
    private static let pageByteCount = 4096

    private var base: UnsafeMutableRawPointer?
    private var byteCount = 0
    private var usableByteCount = 0

    package init() { unsafe base = nil }

    deinit { unsafe base?.deallocate() }

    /// Gets memory for the next part.
    ///
    /// - Parameters:
    ///   - byteCount: How long all parts are together. When it changes, they are those of another value.
    ///   - end: How many bytes have come.
    package mutating func prepare(byteCount: Int, upTo end: Int) {
        if byteCount != self.byteCount {
            self = SpareBlock()
            unsafe base = .allocate(byteCount: byteCount, alignment: 16)
            self.byteCount = byteCount
        }
        while usableByteCount < min(end, byteCount) {
            unsafe base?.storeBytes(of: 0, toByteOffset: usableByteCount, as: UInt8.self)
            usableByteCount += Self.pageByteCount
        }
    }

    /// Gives the block away if it has `needed` bytes, and not many more.
    mutating func take(_ needed: Int) -> UnsafeMutableRawPointer? {
        guard needed <= byteCount, needed >= byteCount - byteCount / 8 else { return nil }
        let block = unsafe base
        unsafe base = nil
        self = SpareBlock()
        return unsafe block
    }
}
