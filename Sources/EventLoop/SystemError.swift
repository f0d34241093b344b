import CLibuv
import Glibc

/// The operating system refused an operation.
package struct SystemError: Error, Equatable, Sendable, CustomStringConvertible {
    /// An `errno` value; name lookup and end of file have values of their own (libuv, negated).
    package let code: Int32
    /// What was tried, with the file or address that it concerns.
    package let operation: String

    /// What has ended a connection, where that is not the system.
    package private(set) var tlsFailure: TLSFailure?

    package init(code: Int32, operation: String) {
        self.code = code
        self.operation = operation
    }

    init(_ failure: TLSFailure) {
        self.init(code: EPROTO, operation: "TLS")
        tlsFailure = failure
    }

    /// The error that the system call just before has left in `errno`.
    package static func last(_ operation: String) -> SystemError {
        SystemError(code: errno, operation: operation)
    }

    /// The system's text for ``code``.
    package var reason: String {
        if let tlsFailure {
            "TLS: \(tlsFailure)"
        } else {
            unsafe String(cString: uv_strerror(-code))
        }
    }

    /// Whether there was no room for what was to be written.
    package var isFull: Bool { code == ENOSPC || code == EDQUOT }

    /// Whether the process, or the whole machine, had no file descriptor left. Nothing is wrong with the disk or the
    /// network then: the same can be tried later.
    package var isOutOfDescriptors: Bool { code == EMFILE || code == ENFILE }

    /// Whether the disk has lost what was to be read. After any other error it may be readable later, or by another user.
    package var isDamage: Bool { [EIO, EUCLEAN, EBADMSG, ENODATA].contains(code) }

    package var isAddressInUse: Bool { code == EADDRINUSE }

    package var isRefused: Bool { code == ECONNREFUSED }

    package var description: String { "\(operation): \(reason)" }
}

extension SystemError {
    /// Fails when `status`, as libuv returns it, is negative.
    static func check(_ status: Int32, _ operation: @autoclosure () -> String)
        throws(SystemError)
    {
        guard status < 0 else { return }
        throw SystemError(code: -status, operation: operation())
    }
}

/// Makes a system call again for as long as a signal interrupts it: it has done nothing then.
func uninterrupted<Status: SignedInteger>(_ call: () -> Status) -> Status {
    while true {
        let status = call()
        if status != -1 || errno != EINTR { return status }
    }
}
