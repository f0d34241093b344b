import EventLoop
import Glibc

/// The file `copy-marker` of a data directory. It contains its own birth time, which a copy doesn't preserve.
///
/// Inode and device numbers are not used: a restore often reuses the former, and both can change when a volume is mounted again.
struct CopyMarker: Sendable {
    let path: String

    init(directory: String) { path = directory + "/copy-marker" }

    /// Whether the file was created by something other than ``renew()``. A directory without one, as older releases write, is
    /// trusted.
    func isCopied() throws(SystemError) -> Bool {
        guard try FileSystem.exists(path), let birthTime = try FileSystem.birthTime(of: path) else {
            return false
        }
        return try FileSystem.read(path) != Self.contents(birthTime)
    }

    /// Atomically replaces the file with a new one, so that earlier contents don't match even if they are restored in place.
    ///
    /// - Returns: Whether the file system has birth times. If not, no marker is left.
    func renew() throws(SystemError) -> Bool {
        let temporary = path + ".tmp"
        try FileSystem.remove(temporary)
        do {
            let file = try File(temporary, O_WRONLY | O_CREAT | O_EXCL)
            guard let birthTime = try FileSystem.birthTime(of: temporary) else {
                try FileSystem.remove(temporary)
                try FileSystem.remove(path)
                return false
            }
            try file.write(Self.contents(birthTime), at: 0)
            try file.sync()
        }
        try FileSystem.renameDurably(temporary, to: path)
        return true
    }

    private static func contents(_ birthTime: UInt64) -> [UInt8] { Array("\(birthTime)\n".utf8) }
}
