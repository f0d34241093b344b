import EventLoop
import Glibc

/// The service manager that started this process, if one did and wants to know (systemd: `Type=notify`, sd_notify(3)).
enum ServiceManager {
    /// Whether it takes the process that it has started for the service.
    static var awaitsNotice: Bool { unsafe getenv("NOTIFY_SOCKET") != nil }

    /// Whether systemd has started the process with a system call filter. What a filter forbids can't be asked, only tried, which may kill.
    static var filtersSystemCalls: Bool {
        guard unsafe getenv("INVOCATION_ID") != nil else { return false }
        let status = try? FileSystem.read("/proc/self/status")
        return status?.firstRange(of: "Seccomp:\t0".utf8) == nil
    }

    /// Tells it that the service works from now on.
    static func notifyReady() {
        guard let value = unsafe getenv("NOTIFY_SOCKET") else { return }
        var path = unsafe Array(String(cString: value).utf8)
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        guard !path.isEmpty, path.count < MemoryLayout.size(ofValue: address.sun_path) else {
            return
        }
        // A name that is no file begins with a zero.
        if path[0] == UInt8(ascii: "@") { path[0] = 0 }
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { unsafe $0.copyBytes(from: path) }
        let byteCount = MemoryLayout.size(ofValue: address.sun_family) + path.count
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        let message = Array("READY=1".utf8)
        unsafe withUnsafePointer(to: address) { address in
            _ = unsafe address.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe sendto(
                    descriptor, message, message.count, Int32(MSG_NOSIGNAL), $0,
                    socklen_t(byteCount))
            }
        }
    }
}
