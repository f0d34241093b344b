import EventLoop
import Glibc

/// The file of `SAVE` while it is being written. It may share a disk with the WAL, which it must neither fill nor stall.
final class SavedRDBFile: ExportOutput {
    private static let reserveByteCount = 64 << 20
    private static let dirtyByteLimit = 4 << 20

    private let file: File
    private var cleanByteCount = 0

    init(creating path: String) throws(BackupFailure) {
        try onDisk { () throws(SystemError) in try FileSystem.remove(path) }
        do throws(SystemError) {
            file = try File(path, O_WRONLY | O_CREAT | O_EXCL)
        } catch {
            throw .refused(error.description)
        }
    }

    var canRestart: Bool { true }

    func write(_ bytes: [UInt8], at offset: Int) throws(BackupFailure) {
        try onDisk { () throws(SystemError) in try file.write(bytes, at: offset) }
        cleanByteCount = min(cleanByteCount, offset)
        let end = offset + bytes.count
        guard end - cleanByteCount >= Self.dirtyByteLimit else { return }
        file.writeOut(cleanByteCount..<end)
        cleanByteCount = end
        let free = try onDisk { () throws(SystemError) in
            try FileSystem.freeByteCount(at: file.path)
        }
        guard free >= Self.reserveByteCount else {
            throw .refused("its disk has less than \(Self.reserveByteCount >> 20) MiB free")
        }
    }

    func passOn(through end: Int) {}

    func finish(at end: Int) throws(BackupFailure) {
        try onDisk { () throws(SystemError) in
            try file.truncate(end)
            try file.sync()
        }
    }
}
