import Glibc

/// A Unix stream socket in Linux's abstract namespace (unix(7)).
///
/// It has no file and no permissions: any process of the network namespace may take a free name, or connect. So both ends must
/// check ``peerUser(of:)``.
package struct AbstractSocket {
    private let name: String
    private var address = sockaddr_un()

    package init(name: String) throws(SystemError) {
        self.name = name
        guard name.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else {
            throw SystemError(code: ENAMETOOLONG, operation: "use the socket @\(name)")
        }
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) {
            unsafe $0.copyBytes(from: [0] + name.utf8)
        }
    }

    /// Returns a listening descriptor that doesn't block.
    func listen() throws(SystemError) -> Int32 {
        try open("listen on") { unsafe call(bind, $0) && Glibc.listen($0, 1024) == 0 }
    }

    /// Returns a connected descriptor that blocks. It fails at once if the listener's queue is full.
    package func connect() throws(SystemError) -> Int32 {
        try open("connect to") { unsafe call(Glibc.connect, $0) && fcntl($0, F_SETFL, 0) == 0 }
    }

    /// The effective user ID of the process that connected or listened at the other end; `nil` if it is uncertain.
    package static func peerUser(of descriptor: Int32) -> UInt32? {
        // `struct ucred`, which glibc declares only under _GNU_SOURCE.
        var peer: [UInt32] = [0, .max, .max]
        var byteCount = socklen_t(3 * MemoryLayout<UInt32>.size)
        guard unsafe getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &peer, &byteCount) == 0,
            peer[1] != unmappedUser
        else { return nil }
        return peer[1]
    }

    /// The ID that stands for every user outside this process's user namespace; `nil` if the namespace maps all users.
    private static let unmappedUser: UInt32? = {
        func numbers(in path: String) -> [UInt32] {
            let descriptor = unsafe Glibc.open(path, O_RDONLY | O_CLOEXEC)
            guard descriptor >= 0 else { return [] }
            defer { close(descriptor) }
            var bytes = [UInt8](repeating: 0, count: 256)
            let count = unsafe read(descriptor, &bytes, 256)
            return String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
                .split(whereSeparator: \.isWhitespace).compactMap { UInt32($0) }
        }
        guard numbers(in: "/proc/self/uid_map") != [0, 0, .max] else { return nil }
        return numbers(in: "/proc/sys/kernel/overflowuid").first ?? 65534
    }()

    private func open(_ operation: String, _ prepare: (Int32) -> Bool) throws(SystemError) -> Int32
    {
        let type = SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue
        let descriptor = socket(AF_UNIX, Int32(type), 0)
        guard descriptor >= 0 else { throw .last("make a socket") }
        guard prepare(descriptor) else {
            let error = SystemError.last("\(operation) @\(name)")
            close(descriptor)
            throw error
        }
        return descriptor
    }

    private func call(
        _ function: (Int32, UnsafePointer<sockaddr>?, socklen_t) -> Int32, _ descriptor: Int32
    ) -> Bool {
        // The length delimits the name.
        let byteCount = MemoryLayout<sa_family_t>.size + 1 + name.utf8.count
        return unsafe withUnsafePointer(to: address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe function(descriptor, $0, socklen_t(byteCount)) == 0
            }
        }
    }
}
