import Glibc

/// To free 64 MiB at once takes 10 to 25 ms. So the last pages of a dead block are given back before, a part at a time.
enum LargeBlocks {
    private static let partByteCount = 1 << 20
    /// What a part counts for among the entries or elements that are freed at once.
    static let elementsForPart = 250

    /// Gives back the memory of the last part of a block that nobody uses any more.
    ///
    /// - Returns: How many bytes at its beginning still have memory; `nil` when the block is small enough to be freed.
    static func releaseEnd(of block: UnsafeMutableRawPointer, byteCount: Int) -> Int? {
        guard byteCount > 2 * partByteCount else { return nil }
        let end = (UInt(bitPattern: block) + UInt(byteCount)) & ~UInt(getpagesize() - 1)
        let rest = Int(end - UInt(bitPattern: block)) - partByteCount
        unsafe madvise(block + rest, partByteCount, MADV_DONTNEED)
        return rest
    }
}
