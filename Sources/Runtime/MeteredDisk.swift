import Journal

/// A WAL's directory whose reads count toward the progress of the node's start.
struct MeteredDisk: WALDisk {
    let directory: WALDirectory
    let meter: RecoveryMeter

    func files() throws(DiskFailure) -> [WALFile] { try directory.files() }

    func read(_ file: WALFile) throws(DiskFailure) -> [UInt8] {
        let bytes = try directory.read(file)
        record(file, byteCount: bytes.count)
        return bytes
    }

    func read(_ file: WALFile, into bytes: inout [UInt8]) throws(DiskFailure) {
        try directory.read(file, into: &bytes)
        record(file, byteCount: bytes.count)
    }

    func scan(_ file: WALFile, byteCount: Int, _ body: ([UInt8]) -> Void) throws(DiskFailure) {
        var offset = 0
        try directory.scan(file, byteCount: byteCount) { chunk in
            body(chunk)
            offset += chunk.count
            record(file, byteCount: offset)
        }
    }

    func beginning(of file: WALFile, byteCount: Int) throws(DiskFailure) -> FileBeginning {
        try directory.beginning(of: file, byteCount: byteCount)
    }

    func hasAllBlocks(_ file: WALFile) -> Bool { directory.hasAllBlocks(file) }

    /// Records that the first `byteCount` bytes of the file have been read.
    private func record(_ file: WALFile, byteCount: Int) {
        guard file != .head else { return }
        meter.record(path: directory.path + "/" + file.name, byteCount: byteCount)
    }
}
