import CLibuv
import Glibc

/// Has `write` take all of `bytes`, however many calls that needs. It gets what is left, and how much is done.
///
/// - Returns: 0, or why it failed.
func writeAll(
    _ bytes: Span<UInt8>, _ write: (UnsafeBufferPointer<UInt8>, Int) -> Int
) -> Int32 {
    unsafe bytes.withUnsafeBufferPointer { bytes in
        var done = 0
        while done < bytes.count {
            let rest = unsafe UnsafeBufferPointer(rebasing: bytes[done...])
            let count = uninterrupted { unsafe write(rest, done) }
            guard count > 0 else { return count == 0 ? EIO : errno }
            done += count
        }
        return 0
    }
}

/// An open file; closed when it goes out of scope.
package struct File: ~Copyable {
    package let path: String
    let descriptor: Int32

    /// Opens with `flags` of `open(2)`; a new file can be read and written by its user only.
    package init(_ path: String, _ flags: Int32) throws(SystemError) {
        self.path = path
        descriptor = uninterrupted { unsafe open(path, flags | O_CLOEXEC, 0o640) }
        guard descriptor >= 0 else { throw .last("open \(path)") }
    }

    deinit { Glibc.close(descriptor) }

    package func write(_ bytes: [UInt8], at offset: Int) throws(SystemError) {
        try write(bytes.span, at: offset)
    }

    /// Writes all of `bytes`, or fails.
    package func write(_ bytes: Span<UInt8>, at offset: Int) throws(SystemError) {
        let code = unsafe writeAll(bytes) { rest, done in
            unsafe pwrite(descriptor, rest.baseAddress, rest.count, off_t(offset + done))
        }
        guard code == 0 else {
            throw SystemError(code: code, operation: "write \(path) at \(offset)")
        }
    }

    /// How many bytes the file has.
    package func byteCount() throws(SystemError) -> Int {
        var status = stat()
        guard unsafe fstat(descriptor, &status) == 0 else { throw .last("stat \(path)") }
        return Int(status.st_size)
    }

    /// Whether the disk has set blocks aside for all of the file.
    package func hasAllBlocks() throws(SystemError) -> Bool {
        var status = stat()
        guard unsafe fstat(descriptor, &status) == 0 else { throw .last("stat \(path)") }
        return status.st_blocks * 512 >= status.st_size
    }

    /// Up to `byteCount` bytes from `offset` on; fewer at the file's end.
    package func read(_ byteCount: Int, at offset: Int) throws(SystemError) -> [UInt8] {
        var code: Int32 = 0
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { buffer, done in
            unsafe (done, code) = fill(buffer, from: offset)
        }
        guard code == 0 else {
            throw SystemError(code: code, operation: "read \(path) at \(offset)")
        }
        return bytes
    }

    /// Reads the file's first `byteCount` bytes over those of `bytes`, which has as many.
    ///
    /// - Returns: How many there were.
    package func read(into bytes: inout [UInt8], byteCount: Int) throws(SystemError) -> Int {
        let (done, code) = unsafe bytes.withUnsafeMutableBufferPointer { buffer in
            unsafe fill(UnsafeMutableBufferPointer(rebasing: buffer[..<byteCount]), from: 0)
        }
        guard code == 0 else { throw SystemError(code: code, operation: "read \(path)") }
        return done
    }

    /// Reads as much as `buffer` holds or the file has from `offset` on.
    private func fill(
        _ buffer: UnsafeMutableBufferPointer<UInt8>, from offset: Int
    ) -> (byteCount: Int, code: Int32) {
        var done = 0
        while done < buffer.count {
            let count = uninterrupted {
                unsafe pread(
                    descriptor, buffer.baseAddress.map { unsafe $0 + done }, buffer.count - done,
                    off_t(offset + done))
            }
            guard count >= 0 else { return (done, errno) }
            if count == 0 { break }
            done += count
        }
        return (done, 0)
    }

    /// Makes the file `byteCount` zeros long, and writes them: blocks that exist make later syncs cheaper.
    package func fillWithZeros(_ byteCount: Int) throws(SystemError) {
        try truncate(byteCount)
        var appender = DirectAppender()
        var offset = 0
        while offset < byteCount {
            let count = min(128 << 10, byteCount - offset)
            try appender.write(zeroCount: count, at: offset, to: self)
            // Little by little, so that other files' syncs don't wait for all of it.
            writeOut(offset..<offset + count)
            offset += count
            if offset % (4 << 20) == 0 { try syncData() }
        }
        appender.finish(self)
    }

    /// Waits until a range has been written to disk. It makes nothing durable, and does nothing on a file system that doesn't
    /// support it.
    package func writeOut(_ range: Range<Int>) {
        _ = martlet_write_out(descriptor, off_t(range.lowerBound), off_t(range.count))
    }

    /// Asks the system to begin writing a range to disk, so that a later sync has less to wait for. A hint:
    /// it makes nothing durable, and does nothing on a file system that doesn't support it.
    package func beginWriting(_ range: Range<Int>) {
        _ = martlet_begin_writing(descriptor, off_t(range.lowerBound), off_t(range.count))
    }

    /// Makes the file's contents durable, with what is needed to read them (`fdatasync`).
    package func syncData() throws(SystemError) {
        guard uninterrupted({ fdatasync(descriptor) }) == 0 else { throw .last("sync \(path)") }
    }

    /// Makes the file's contents and attributes durable (`fsync`).
    package func sync() throws(SystemError) {
        guard uninterrupted({ fsync(descriptor) }) == 0 else { throw .last("sync \(path)") }
    }

    /// Takes the file's exclusive lock for as long as this value lives; false when another has it.
    package func lock() throws(SystemError) -> Bool {
        if uninterrupted({ flock(descriptor, LOCK_EX | LOCK_NB) }) == 0 { return true }
        guard errno == EWOULDBLOCK else { throw .last("lock \(path)") }
        return false
    }

    /// Releases the lock now. Closing the file doesn't while a child process that is being spawned shares it.
    package func unlock() { _ = flock(descriptor, LOCK_UN) }

    /// Reserves disk blocks for a range of the file, which is extended if need be.
    ///
    /// - Returns: Whether it could: there may be no room, or the file system may not support it.
    package func allocate(_ range: Range<Int>) -> Bool {
        uninterrupted {
            martlet_allocate(descriptor, off_t(range.lowerBound), off_t(range.count))
        } == 0
    }

    /// Gives the disk blocks of a range back, which reads as zeros then. The file keeps its size.
    ///
    /// - Returns: Whether it could: the file system may not support it.
    package func release(_ range: Range<Int>) -> Bool {
        uninterrupted {
            martlet_release(descriptor, off_t(range.lowerBound), off_t(range.count))
        } == 0
    }

    package func truncate(_ byteCount: Int) throws(SystemError) {
        guard uninterrupted({ ftruncate(descriptor, off_t(byteCount)) }) == 0 else {
            throw .last("cut \(path)")
        }
    }
}
