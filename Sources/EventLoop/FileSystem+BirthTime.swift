import CLibuv
import Glibc

extension FileSystem {
    /// When the file was created, in nanoseconds since 1970. Renaming it or changing its owner doesn't affect that, and no
    /// system call can set it.
    ///
    /// - Parameter path: Of an existing file.
    /// - Returns: `nil` if the file system has no birth times, or a sandbox forbids `statx`.
    /// - Throws: Any other failure of `statx`.
    package static func birthTime(of path: String) throws(SystemError) -> UInt64? {
        var nanoseconds: UInt64 = 0
        guard unsafe martlet_birth_time(path, &nanoseconds) == 0 else {
            guard errno == ENOSYS || errno == EPERM else { throw .last("stat \(path)") }
            return nil
        }
        return nanoseconds == 0 ? nil : nanoseconds
    }
}
