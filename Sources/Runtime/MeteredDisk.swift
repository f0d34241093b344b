import Journal

/// A journal's directory whose reads count toward the progress of the node's start.
struct MeteredDisk: JournalDisk {
    let folder: JournalFolder
    let meter: RecoveryMeter

    func files() throws(DiskFailure) -> [JournalFile] { try folder.files() }

    func read(_ file: JournalFile) throws(DiskFailure) -> [UInt8] {
        let bytes = try folder.read(file)
        record(file, byteCount: bytes.count)
        return bytes
    }

    func read(_ file: JournalFile, into bytes: inout [UInt8]) throws(DiskFailure) {
        try folder.read(file, into: &bytes)
        record(file, byteCount: bytes.count)
    }

    func scan(_ file: JournalFile, byteCount: Int, _ body: ([UInt8]) -> Void) throws(DiskFailure) {
        var offset = 0
        try folder.scan(file, byteCount: byteCount) { chunk in
            body(chunk)
            offset += chunk.count
            record(file, byteCount: offset)
        }
    }

    func beginning(of file: JournalFile, byteCount: Int) throws(DiskFailure) -> FileBeginning {
        try folder.beginning(of: file, byteCount: byteCount)
    }

    func hasAllBlocks(_ file: JournalFile) -> Bool { folder.hasAllBlocks(file) }

    /// Records that the first `byteCount` bytes of the file have been read.
    private func record(_ file: JournalFile, byteCount: Int) {
        guard file != .head else { return }
        meter.record(path: folder.path + "/" + file.name, byteCount: byteCount)
    }
}
