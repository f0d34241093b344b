import CCrypto
import Primitives

/// The SHA-256 of a password, which is all that is kept of it.
package struct PasswordDigest: Equatable, Sendable {
    private let bytes: [UInt8]

    package init(of password: [UInt8]) {
        bytes = unsafe Array(unsafeUninitializedCapacity: Self.byteCount) { digest, count in
            let done = unsafe SHA256(password, password.count, digest.baseAddress)
            precondition(unsafe done != nil, "libcrypto refuses SHA-256")
            count = Self.byteCount
        }
    }

    init?(digits: some Collection<UInt8>) {
        guard digits.count == 2 * Self.byteCount, let bytes = [UInt8](hexadecimalDigits: digits)
        else {
            return nil
        }
        self.bytes = bytes
    }

    var digits: [UInt8] { bytes.hexadecimalDigits }

    /// Takes the same time wherever the two differ.
    package static func == (left: Self, right: Self) -> Bool {
        unsafe CRYPTO_memcmp(left.bytes, right.bytes, byteCount) == 0
    }

    private static let byteCount = 32
}
