import CLibuv
import Glibc

/// Writes a file from its start on, past the page cache (`O_DIRECT`): for what is synced at once, and not read again soon
/// (docs/decisions/0057).
///
/// It writes whole blocks: the last one again with each append, and zeros behind what it was given. So nothing may be
/// needed of what the file had there.
///
/// Safe because it alone has the buffer, and copies no more into it than there is room for.
@safe package struct DirectAppender: ~Copyable {
    fileprivate static let blockByteCount = 4096
    /// The most that one call of the system gets.
    private static let chunkByteCount = 1 << 20

    private let buffer = UnsafeMutableRawBufferPointer.allocate(
        byteCount: chunkByteCount, alignment: blockByteCount)
    /// Where the next append goes; `nil` when the file's flag is off.
    private var end: Int?
    /// What the file has of the block in which ``end`` lies.
    private var lastBlock: [UInt8] = []
    /// Where the file's last whole block ends: it must not grow.
    private var limit = 0
    /// With how many zeros the buffer is known to begin.
    private var zeroCount = 0

    package init() {}

    deinit { unsafe buffer.deallocate() }

    /// Writes `bytes` at `offset`, or fails; then it can be tried again. They go through the page cache unless they are the
    /// file's first, or follow the last ones that went past it; and where the file system can do no other.
    package mutating func write(_ bytes: Span<UInt8>, at offset: Int, to file: borrowing File)
        throws(SystemError)
    {
        if offset == 0 { try begin(file) }
        if end == offset, offset + bytes.count <= limit, try append(bytes, at: offset, to: file) {
            return
        }
        finish(file)
        try file.write(bytes, at: offset)
    }

    /// The same for zeros. Whole blocks of them are not copied to the buffer again and again.
    mutating func write(zeroCount count: Int, at offset: Int, to file: borrowing File)
        throws(SystemError)
    {
        if offset == 0 { try begin(file) }
        if end == offset, lastBlock.isEmpty, count.isMultiple(of: Self.blockByteCount),
            count <= Self.chunkByteCount, offset + count <= limit
        {
            if zeroCount < count {
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[..<count])
                    .initializeMemory(as: UInt8.self, repeating: 0)
                zeroCount = count
            }
            if try writeBlocks(count, at: offset, to: file) { return end = offset + count }
        }
        let zeros = [UInt8](repeating: 0, count: count)
        try write(zeros.span, at: offset, to: file)
    }

    private mutating func begin(_ file: borrowing File) throws(SystemError) {
        guard martlet_set_direct(file.descriptor, 1) == 0 else { return }
        (end, lastBlock) = (0, [])
        limit = try file.byteCount() / Self.blockByteCount * Self.blockByteCount
    }

    /// Has the file use the page cache again.
    package mutating func finish(_ file: borrowing File) {
        if end.take() != nil { _ = martlet_set_direct(file.descriptor, 0) }
    }

    /// - Returns: `false` when the file system wants other blocks than these.
    private mutating func append(_ bytes: Span<UInt8>, at offset: Int, to file: borrowing File)
        throws(SystemError) -> Bool
    {
        let start = offset - lastBlock.count
        zeroCount = 0
        unsafe buffer.copyBytes(from: lastBlock)
        var (written, filled) = (0, lastBlock.count)
        var rest = bytes
        while true {
            let part = rest.extracting(first: Self.chunkByteCount - filled)
            unsafe part.withUnsafeBytes {
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[filled...]).copyMemory(
                    from: $0)
            }
            filled += part.count
            rest = rest.extracting(droppingFirst: part.count)
            guard try writeBlocks(filled, at: start + written, to: file) else { return false }
            if rest.isEmpty { break }
            (written, filled) = (written + filled, 0)
        }
        lastBlock.removeAll(keepingCapacity: true)
        unsafe lastBlock.append(contentsOf: buffer[filled - filled % Self.blockByteCount..<filled])
        end = offset + bytes.count
        return true
    }

    /// Writes the blocks in which the first `byteCount` bytes of the buffer lie.
    private func writeBlocks(_ byteCount: Int, at offset: Int, to file: borrowing File)
        throws(SystemError) -> Bool
    {
        let whole =
            (byteCount + Self.blockByteCount - 1) / Self.blockByteCount * Self.blockByteCount
        unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[byteCount..<whole])
            .initializeMemory(as: UInt8.self, repeating: 0)
        let descriptor = file.descriptor
        let count = uninterrupted {
            unsafe pwrite(descriptor, buffer.baseAddress, whole, off_t(offset))
        }
        guard count >= 0 || errno == EINVAL else {
            throw .last("write \(file.path) at \(offset)")
        }
        return count == whole
    }
}

extension File {
    /// Writes `bytes` at the start of a block, with zeros up to the end of the last one, past the page cache where that is possible. The
    /// descriptor is then only good for such writes.
    package func overwriteBlocks(with bytes: Span<UInt8>, at offset: Int) throws(SystemError) {
        let block = DirectAppender.blockByteCount
        precondition(offset % block == 0, "offset \(offset) is within a block")
        let whole = (bytes.count + block - 1) / block * block
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: whole, alignment: block)
        defer { unsafe buffer.deallocate() }
        unsafe buffer.initializeMemory(as: UInt8.self, repeating: 0)
        unsafe bytes.withUnsafeBytes { unsafe buffer.copyMemory(from: $0) }
        let descriptor = descriptor
        if martlet_set_direct(descriptor, 1) == 0 {
            let count = uninterrupted {
                unsafe pwrite(descriptor, buffer.baseAddress, whole, off_t(offset))
            }
            if count == whole { return }
            guard count >= 0 || errno == EINVAL else { throw .last("write \(path) at \(offset)") }
            _ = martlet_set_direct(descriptor, 0)
        }
        try write(bytes, at: offset)
    }
}
