import CLibuv
import Glibc

/// The file of a Unix stream socket.
struct UnixSocket {
    private let path: String
    private var address = sockaddr_un()

    init(path: String) throws(SystemError) {
        self.path = path
        guard path.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else {
            throw SystemError(code: ENAMETOOLONG, operation: "listen on \(path)")
        }
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) {
            unsafe $0.copyBytes(from: path.utf8)
        }
    }

    /// Returns a listening descriptor. Replaces the socket of a dead process, but no live one and no other file.
    func listen(mode: UInt32) throws(SystemError) -> Int32 {
        if try isStale() { unsafe unlink(path) }
        let descriptor = try Self.open()
        // Nobody can connect before `listen`, so the umask's permissions never apply.
        guard unsafe call(bind, descriptor), unsafe chmod(path, mode) == 0,
            Glibc.listen(descriptor, 1024) == 0
        else {
            let error = SystemError.last("listen on \(path)")
            close(descriptor)
            throw error
        }
        return descriptor
    }

    private func isStale() throws(SystemError) -> Bool {
        var facts = stat()
        guard unsafe lstat(path, &facts) == 0 else { return false }
        guard facts.st_mode & S_IFMT == S_IFSOCK else {
            throw SystemError(code: EEXIST, operation: "listen on \(path)")
        }
        let probe = try Self.open()
        defer { close(probe) }
        return unsafe !call(connect, probe) && errno == ECONNREFUSED
    }

    private static func open() throws(SystemError) -> Int32 {
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = socket(AF_UNIX, Int32(type), 0)
        guard descriptor >= 0 else { throw .last("make a socket") }
        return descriptor
    }

    private func call(
        _ function: (Int32, UnsafePointer<sockaddr>?, socklen_t) -> Int32, _ descriptor: Int32
    ) -> Bool {
        unsafe withUnsafePointer(to: address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe function(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size)) == 0
            }
        }
    }
}
