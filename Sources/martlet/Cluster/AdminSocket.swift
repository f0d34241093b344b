import CommandLineSupport
import EventLoop
import Glibc
import Primitives
import Settings

/// A connection to an admin listener, for one request.
///
/// It waits in the system's calls: use it on a thread that may be blocked.
struct AdminSocket: ~Copyable {
    /// Who was asked for, as errors name it.
    private let name: String
    /// The numeric address that was found for it.
    let address: Address
    private let descriptor: Int32

    /// Connects to the first address of a host that somebody listens on.
    ///
    /// - Parameters:
    ///   - address: Its host may be a name.
    ///   - timeoutSeconds: How long this, and each later call, waits for the other end.
    /// - Throws: ``CommandFailure`` with the reason.
    init(to address: Address, timeoutSeconds: Double) throws {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let status = unsafe getaddrinfo(address.host, "\(address.port)", &hints, &list)
        guard status == 0 else {
            let reason = unsafe String(cString: gai_strerror(status))
            throw CommandFailure(.unavailable, "\(address.host) can't be resolved: \(reason)")
        }
        defer { unsafe freeaddrinfo(list) }
        var failure = EADDRNOTAVAIL
        var rest = unsafe list
        while let place = unsafe rest?.pointee {
            if let descriptor = unsafe Self.connect(to: place, timeoutSeconds) {
                name = "\(address)"
                self.address = Address(host: unsafe Self.text(of: place), port: address.port)
                self.descriptor = descriptor
                return
            }
            failure = errno
            unsafe rest = place.ai_next
        }
        let reason =
            failure == ECONNREFUSED
            ? "connection refused" : unsafe String(cString: strerror(failure))
        throw CommandFailure(.unavailable, "\(address) can't be reached: \(reason)")
    }

    /// Takes over a connection to the operator socket of the listener at `address`.
    init(_ descriptor: Int32, of address: Address, timeoutSeconds: Double) {
        Self.limitWaits(on: descriptor, to: timeoutSeconds)
        name = "\(address)"
        self.address = address
        self.descriptor = descriptor
    }

    deinit { close(descriptor) }

    /// Whether the listener is on this machine. A connection to one of its own addresses also originates there.
    var isLocal: Bool {
        if [.loopback, .wildcard].contains(HostKind(address.host)) { return true }
        var storage = sockaddr_storage()
        var byteCount = socklen_t(MemoryLayout<sockaddr_storage>.size)
        return unsafe withUnsafeMutablePointer(to: &storage) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { own in
                guard unsafe getsockname(descriptor, own, &byteCount) == 0 else { return false }
                var place = unsafe addrinfo()
                unsafe place.ai_addr = own
                unsafe place.ai_addrlen = byteCount
                return unsafe Self.text(of: place) == address.host
            }
        }
    }

    private static func limitWaits(on descriptor: Int32, to timeoutSeconds: Double) {
        var limit = timeval(
            tv_sec: Int(timeoutSeconds), tv_usec: Int(timeoutSeconds * 1e6) % 1_000_000)
        let byteCount = socklen_t(MemoryLayout<timeval>.size)
        unsafe setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &limit, byteCount)
        unsafe setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &limit, byteCount)
    }

    /// `nil` when the system refuses, and `errno` says why.
    private static func connect(to place: addrinfo, _ timeoutSeconds: Double) -> Int32? {
        let descriptor = unsafe socket(
            place.ai_family, place.ai_socktype | Int32(SOCK_CLOEXEC.rawValue), place.ai_protocol)
        guard descriptor >= 0 else { return nil }
        limitWaits(on: descriptor, to: timeoutSeconds)
        guard unsafe Glibc.connect(descriptor, place.ai_addr, place.ai_addrlen) == 0 else {
            // What a connection that takes too long is called here.
            let reason = errno == EINPROGRESS ? ETIMEDOUT : errno
            close(descriptor)
            errno = reason
            return nil
        }
        return descriptor
    }

    private static func text(of place: addrinfo) -> String {
        var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
        unsafe getnameinfo(
            place.ai_addr, place.ai_addrlen, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST)
        return String(
            decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    /// Sends `request` and reads until the other end closes the connection.
    ///
    /// - Throws: ``CommandFailure`` with the reason.
    func exchange(_ request: [UInt8], through session: TLSSession?) throws -> [UInt8] {
        var answer: [UInt8] = []
        guard let session else {
            try send(request)
            while let bytes = try receive() { answer += bytes }
            return answer
        }
        var (next, hasAsked): ([UInt8]?, Bool) = ([], false)
        while let bytes = next {
            do throws(TLSFailure) {
                try session.receive(bytes.span, into: &answer)
                if session.isEstablished, !hasAsked { try session.send(request.span) }
                hasAsked = session.isEstablished
            } catch {
                try? send(session.output)
                throw CommandFailure(.unavailable, "\(name) can't be reached: TLS: \(error)")
            }
            try send(session.output)
            session.output = []
            next = session.isAtEnd ? nil : try receive()
        }
        return answer
    }

    private func send(_ bytes: [UInt8]) throws {
        var sent = 0
        while sent < bytes.count {
            let count = unsafe bytes.withUnsafeBytes { bytes in
                unsafe Glibc.send(
                    descriptor, bytes.baseAddress?.advanced(by: sent), bytes.count - sent,
                    Int32(MSG_NOSIGNAL))
            }
            guard count >= 0 else { throw failure() }
            sent += count
        }
    }

    /// `nil` at the end.
    private func receive() throws -> [UInt8]? {
        var buffer = [UInt8](repeating: 0, count: 65536)
        let count = unsafe buffer.withUnsafeMutableBytes { bytes in
            unsafe recv(descriptor, bytes.baseAddress, bytes.count, 0)
        }
        guard count >= 0 else { throw failure() }
        return count > 0 ? Array(buffer[..<count]) : nil
    }

    private func failure() -> CommandFailure {
        errno == EAGAIN
            ? CommandFailure(.unavailable, "\(name) accepted the connection but is not responding")
            : CommandFailure(
                .unavailable,
                "\(name) ended the connection: \(unsafe String(cString: strerror(errno)))")
    }
}
