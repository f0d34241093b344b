import EventLoop
import Glibc

/// The bytes of a backup, from a file or a pipe. A pipe is copied to a temporary file as it is read, so that it can be read again.
package final class BackupInput {
    /// The backup, or the bytes that the pipe has delivered so far.
    private var file: File?
    private var pipe: Int32?
    private var receivedByteCount = 0

    /// - Parameters:
    ///   - path: A file, a named pipe, or `-` for standard input.
    ///   - directory: Where a pipe is copied. With `nil`, a pipe can be read only once.
    /// - Throws: ``BackupFailure/file(_:)``.
    package init(_ path: String, spoolingIn directory: String? = nil) throws(BackupFailure) {
        var status = stat()
        let exists = unsafe stat(path, &status) == 0
        guard path == "-" || exists && status.st_mode & S_IFMT == S_IFIFO else {
            file = try onDisk { () throws(SystemError) in try File(path, O_RDONLY) }
            return
        }
        let descriptor = path == "-" ? dup(STDIN_FILENO) : unsafe open(path, O_RDONLY)
        guard descriptor >= 0 else { throw .file(SystemError.last("open \(path)").description) }
        pipe = descriptor
        if let directory { file = try BackupOutput.temporaryFile(in: directory) }
    }

    deinit { if let pipe { close(pipe) } }

    /// Returns fewer bytes only at the end. A pipe must be read in order until then.
    func read(_ byteCount: Int, at offset: Int) throws(BackupFailure) -> [UInt8] {
        guard let pipe else {
            return try onDisk { () throws(SystemError) in
                try file?.read(byteCount, at: offset) ?? []
            }
        }
        precondition(
            offset == receivedByteCount, "byte \(offset) of a pipe at \(receivedByteCount)")
        let bytes = try Self.receive(byteCount, from: pipe)
        guard offset > 0 || !bytes.isEmpty else { throw .corrupt("the input is empty") }
        do throws(SystemError) {
            try file?.write(bytes, at: offset)
        } catch {
            throw .file(
                "nothing was restored: \(error). A piped backup is stored until it is verified: set TMPDIR to a directory with enough space"
            )
        }
        receivedByteCount += bytes.count
        if bytes.count < byteCount {
            close(pipe)
            self.pipe = nil
        }
        return bytes
    }

    private static func receive(_ byteCount: Int, from pipe: Int32) throws(BackupFailure) -> [UInt8]
    {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: min(byteCount, 64 << 10))
        while bytes.count < byteCount {
            let wanted = min(chunk.count, byteCount - bytes.count)
            let count = unsafe Glibc.read(pipe, &chunk, wanted)
            if count == 0 { break }
            if count > 0 {
                bytes += chunk[..<count]
            } else if errno == EAGAIN {
                var request = pollfd(fd: pipe, events: Int16(POLLIN), revents: 0)
                _ = unsafe poll(&request, 1, -1)
            } else if errno != EINTR {
                throw .file(SystemError.last("read the backup").description)
            }
        }
        return bytes
    }
}
