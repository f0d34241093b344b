import Primitives

/// The cluster's secret, from which a key is derived for each purpose.
package struct ClusterSecret: Equatable, Sendable {
    private let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// The same secret with a byte-order mark, or without the one that it has. Other nodes may have it so in their files, and
    /// nobody sees the difference.
    var twin: ClusterSecret {
        let markByteCount = ByteOrderMark.byteCount(in: bytes.span)
        return ClusterSecret(
            markByteCount > 0 ? Array(bytes.dropFirst(markByteCount)) : ByteOrderMark.bytes + bytes)
    }

    /// As people see it: the same for twins.
    private var visible: [UInt8] { Self.visible(bytes) }

    private static func visible(_ text: [UInt8]) -> [UInt8] {
        Array(text.dropFirst(ByteOrderMark.byteCount(in: text.span)))
    }

    /// Tells operators which secret a node has, and no more.
    package var mark: UInt16 {
        let digest = Crypto.deriveKey(secret: visible, salt: [], purpose: "martlet secret mark 1")
        return UInt16(digest[0]) << 8 | UInt16(digest[1])
    }

    /// Shows the other end of an encrypted link that this one has the secret. Only these two know `binding`.
    func proof(for binding: [UInt8]) -> [UInt8] {
        Crypto.deriveKey(secret: visible, salt: binding, purpose: "martlet link proof 1")
    }

    /// Proves the secret in the handshake of peer links.
    var linkKey: [UInt8] {
        Crypto.deriveKey(secret: bytes, salt: [], purpose: "martlet peer link 1")
    }

    /// The same for equal passwords, as people see them; without the secret, no guess can be tried on it. Never 0.
    func mark(ofPassword password: [UInt8]?) -> UInt64 {
        let key = Crypto.deriveKey(
            secret: visible, salt: [], purpose: "martlet password mark 1")
        let digest = Crypto.authenticate(Self.visible(password ?? []), key: key)
        return max(1, digest.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }

    /// Encrypts the gossip packets of the process that drew `salt`.
    func gossipKey(salt: [UInt8]) -> [UInt8] {
        Crypto.deriveKey(secret: bytes, salt: salt, purpose: "martlet gossip 1")
    }
}
