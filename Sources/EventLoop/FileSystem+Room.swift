import CLibuv
import Glibc

/// How much of a disk is taken.
extension FileSystem {
    /// The size of the file system that `path` is on, and what a process without privileges may still take of it.
    package static func room(
        at path: String
    ) throws(SystemError) -> (byteCount: Int, availableByteCount: Int) {
        let status = try status(at: path)
        return (byteCount(of: status.f_blocks, status), byteCount(of: status.f_bavail, status))
    }

    /// At most how many bytes this process can write to the file system that `path` is on.
    ///
    /// Not all that is free is for everybody. ext4 keeps a twentieth of the disk for root, and up to 4096 blocks for itself.
    package static func freeByteCount(at path: String) throws(SystemError) -> Int {
        let status = try status(at: path)
        // ramfs, and a tmpfs without a limit, say that they have no blocks at all.
        guard status.f_blocks > 0 else { return .max }
        guard isRoot, unsafe martlet_keeps_room_for_root(path) != 0 else {
            return byteCount(of: status.f_bavail, status)
        }
        // On a small disk it is a fiftieth for itself, which nobody is told of (`ext4_calculate_resv_clusters`).
        let kept = min(status.f_blocks / 32, 4096)
        let free = max(status.f_bavail, status.f_bfree - min(status.f_bfree, kept))
        return byteCount(of: free, status)
    }

    /// Whether this process is root for the disks too: root of a container may be somebody else outside.
    private static let isRoot: Bool = {
        guard geteuid() == 0, let map = try? read("/proc/self/uid_map") else { return false }
        // Of its user, and of the one that this is outside.
        return String(decoding: map, as: UTF8.self).split(separator: " ").prefix(2) == ["0", "0"]
    }()

    private static func byteCount(of blockCount: fsblkcnt_t, _ status: statvfs) -> Int {
        Int(clamping: UInt64(blockCount) * UInt64(status.f_frsize))
    }

    private static func status(at path: String) throws(SystemError) -> statvfs {
        var status = statvfs()
        guard uninterrupted({ unsafe statvfs(path, &status) }) == 0 else {
            throw .last("look for room at \(path)")
        }
        return status
    }

    /// A file's disk usage, and its modification time in milliseconds since the epoch.
    package static func usage(of path: String) throws(SystemError) -> (
        byteCount: Int, modifiedAt: Int64
    ) {
        var status = stat()
        guard unsafe lstat(path, &status) == 0 else { throw .last("look at \(path)") }
        let time = status.st_mtim
        return (Int(status.st_blocks) * 512, Int64(time.tv_sec * 1000 + time.tv_nsec / 1_000_000))
    }

    /// What a directory with all that is in it takes of the disk. Files that go away meanwhile don't count, nor
    /// does what is in directories that the process may not read, such as `lost+found`.
    package static func occupiedByteCount(of path: String) throws(SystemError) -> Int {
        var status = stat()
        guard unsafe lstat(path, &status) == 0 else {
            if errno == ENOENT { return 0 }
            throw .last("look at \(path)")
        }
        var byteCount = Int(status.st_blocks) * 512
        guard status.st_mode & S_IFMT == S_IFDIR else { return byteCount }
        let names: [String]
        do throws(SystemError) {
            names = try self.names(in: path)
        } catch {
            guard error.code == EACCES else { throw error }
            return byteCount
        }
        for name in names {
            byteCount += try occupiedByteCount(of: path + "/" + name)
        }
        return byteCount
    }
}
