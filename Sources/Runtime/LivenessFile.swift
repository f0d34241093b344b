import ControlPlane
import EventLoop
import Glibc

/// The file of a ``LivenessRecord``. It is overwritten in place, which needs neither free space nor a file system journal commit.
struct LivenessFile: Sendable {
    private let path: String

    init(directory: String) { path = directory + "/" + LivenessRecord.fileName }

    /// A file that is missing or unreadable counts as empty, so peers that know the node won't vouch for it.
    func read() -> LivenessRecord { LivenessRecord(file: (try? FileSystem.read(path)) ?? []) }

    func write(_ bytes: [UInt8], at offset: Int) throws(SystemError) {
        if (try? File(path, O_RDONLY).byteCount()) != LivenessRecord.fileByteCount {
            try FileSystem.replace(
                path, with: Array(repeating: 0, count: LivenessRecord.fileByteCount))
        }
        let file = try File(path, O_WRONLY)
        try file.write(bytes, at: offset)
        try file.syncData()
    }
}
