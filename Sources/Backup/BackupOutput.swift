import EventLoop
import Glibc

/// Where a backup or an export goes: into a file, or by way of one to standard output.
struct BackupOutput: ~Copyable {
    private static let chunkByteCount = 1 << 20
    /// One fsync of the whole backup would stall the WAL of a node on the same disk, for about a second per gigabyte.
    private static let syncIntervalByteCount = 8 << 20

    /// `nil` if the bytes go straight to standard output.
    private var file: File?
    /// Whether the backup leaves the file for standard output.
    private let isStream: Bool
    private let isDirect: Bool
    /// How much of the backup has left the file.
    private var passedByteCount = 0

    /// - Parameters:
    ///   - path: The file to make.
    ///   - overwrites: Whether it may exist.
    /// - Throws: ``BackupFailure/file(_:)``.
    init(path: String, overwrites: Bool = true) throws(BackupFailure) {
        file = try onDisk { () throws(SystemError) in
            try File(path, O_WRONLY | O_CREAT | (overwrites ? O_TRUNC : O_EXCL))
        }
        isStream = false
        isDirect = false
    }

    /// Writes to standard output.
    ///
    /// - Parameter directory: Where what may still change is kept. With `nil`, nothing can be rewritten.
    /// - Throws: ``BackupFailure/file(_:)``.
    init(streamingBy directory: String?) throws(BackupFailure) {
        if let directory { file = try Self.temporaryFile(in: directory) }
        isDirect = directory == nil
        isStream = true
    }

    static func temporaryFile(in directory: String) throws(BackupFailure) -> File {
        let path = "\(directory)/martlet-backup-\(getpid())-\(UInt32.random(in: 0...UInt32.max))"
        do throws(SystemError) {
            let file = try File(path, O_RDWR | O_CREAT | O_EXCL)
            // It goes away with the process, however that ends.
            try FileSystem.remove(path)
            return file
        } catch {
            throw .file(
                "no temporary file can be created in \(directory): \(error.reason). Set TMPDIR to a writable directory"
            )
        }
    }

    func canRewrite(from offset: Int) -> Bool { offset >= passedByteCount }

    /// Writes at a place of the backup that has not been passed on.
    mutating func write(_ bytes: [UInt8], at offset: Int) throws(BackupFailure) {
        if isDirect {
            guard offset == passedByteCount else {
                throw .file(
                    "the output is incomplete: a shard's snapshot was lost while it was being copied. Try again, "
                        + "or set TMPDIR to a writable directory so that a shard can restart")
            }
            try onDisk { () throws(SystemError) in try FileSystem.writeToStandardOutput(bytes) }
            return passedByteCount += bytes.count
        }
        try onDisk { () throws(SystemError) in
            try file?.write(bytes, at: offset - passedByteCount)
            let interval = Self.syncIntervalByteCount
            if !isStream, offset % interval + bytes.count >= interval { try file?.syncData() }
        }
    }

    /// The backup up to `end` changes no more.
    mutating func passOn(through end: Int) throws(BackupFailure) {
        guard isStream, !isDirect else { return }
        try onDisk { () throws(SystemError) in
            var offset = 0
            while offset < end - passedByteCount {
                let bytes = try file?.read(
                    min(Self.chunkByteCount, end - passedByteCount - offset), at: offset)
                guard let bytes, !bytes.isEmpty else {
                    throw SystemError(code: EIO, operation: "read the temporary file")
                }
                try FileSystem.writeToStandardOutput(bytes)
                offset += bytes.count
            }
            try file?.truncate(0)
        }
        passedByteCount = end
    }

    /// The backup is whole, and ends at `end`.
    mutating func finish(at end: Int) throws(BackupFailure) {
        try passOn(through: end)
        guard !isStream else { return }
        try onDisk { () throws(SystemError) in
            // A shard that was begun again may have been longer.
            try file?.truncate(end)
            try file?.sync()
        }
    }
}
