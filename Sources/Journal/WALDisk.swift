/// A WAL's directory as recovery reads it, at start-up only.
package protocol WALDisk {
    /// The files whose names are a ``WALFile``'s, in any order; others are not the WAL's.
    func files() throws(DiskFailure) -> [WALFile]
    /// A whole file.
    func read(_ file: WALFile) throws(DiskFailure) -> [UInt8]
    /// Replaces the contents of `bytes` by a whole file; the memory may be reused.
    func read(_ file: WALFile, into bytes: inout [UInt8]) throws(DiskFailure)
    /// Passes a whole file to `body`, in chunks of `byteCount`.
    func scan(_ file: WALFile, byteCount: Int, _ body: ([UInt8]) -> Void) throws(DiskFailure)
    /// The first bytes of a file: at most `byteCount` of them, perhaps fewer.
    func beginning(
        of file: WALFile, byteCount: Int
    ) throws(DiskFailure) -> FileBeginning
    /// Whether a file can be written over without more room. One that was trimmed can't.
    func hasAllBlocks(_ file: WALFile) -> Bool
}

/// The first bytes of a file, and how many the whole of it has.
package struct FileBeginning: Sendable {
    package var bytes: [UInt8]
    package var fileByteCount: Int

    package init(bytes: [UInt8], fileByteCount: Int) {
        self.bytes = bytes
        self.fileByteCount = fileByteCount
    }
}

/// For disks in memory, where a whole file costs nothing.
extension WALDisk {
    package func hasAllBlocks(_ file: WALFile) -> Bool { true }

    package func read(_ file: WALFile, into bytes: inout [UInt8]) throws(DiskFailure) {
        bytes = try read(file)
    }

    package func scan(_ file: WALFile, byteCount: Int, _ body: ([UInt8]) -> Void)
        throws(DiskFailure)
    {
        let bytes = try read(file)
        for start in stride(from: 0, to: bytes.count, by: byteCount) {
            body(Array(bytes[start...].prefix(byteCount)))
        }
    }

    package func beginning(
        of file: WALFile, byteCount: Int
    ) throws(DiskFailure) -> FileBeginning {
        let bytes = try read(file)
        return FileBeginning(bytes: Array(bytes.prefix(byteCount)), fileByteCount: bytes.count)
    }
}

/// The disk refused an operation at start-up.
package struct DiskFailure: Error, Equatable, Sendable {
    /// What was tried, and on which file.
    package let operation: String
    /// The system's error number.
    package let code: Int32
    /// Whether the disk has lost what was to be read. Otherwise nothing may be concluded from the failure: the file may be
    /// readable later, or by another user.
    package let isDamage: Bool

    package init(operation: String, code: Int32, isDamage: Bool = true) {
        self.operation = operation
        self.code = code
        self.isDamage = isDamage
    }
}
