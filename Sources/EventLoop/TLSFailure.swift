import CCrypto

/// Why a certificate can't be used, or why a TLS connection has ended.
package struct TLSFailure: Error, Equatable, Sendable, CustomStringConvertible {
    package let description: String

    /// How it begins when asking again won't help.
    package static let refusedCertificate = "certificate verification failed"

    package init(_ description: String) { self.description = description }

    /// OpenSSL's reason for the first error of this thread, which then has none.
    static func takeReason() -> String {
        let code = ERR_get_error()
        ERR_clear_error()
        return unsafe ERR_reason_error_string(code).map { unsafe String(cString: $0) }
            ?? "no reason is given"
    }
}
