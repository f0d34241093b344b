import Primitives

/// Encrypts what one end of a link sends, and opens what it gets (docs/decisions/0054). Confined to one thread.
///
/// ```
/// | byte count, u32; its highest bit for a record of proofs | AES-256-GCM ciphertext | tag, 16 |
/// ```
/// Records of data carry the frames, cut anywhere. A record of proofs shows which secrets its sender has now: so a link
/// outlasts a change of the cluster's secret, and ends when its two ends have none in common.
package final class LinkCipher {
    package static let recordByteLimit = 64 << 10
    /// Far below what AES-GCM may encrypt with one key (RFC 8446, 5.5).
    package static let keyByteLimit = 64 << 30
    private static let proofsBit: UInt32 = 1 << 31
    private static let headerByteCount = 4

    private let cipher: RecordCipher
    private let opener: RecordCipher
    /// What the proofs of this end are for, and those of the other.
    private let bindings: (own: [UInt8], other: [UInt8])
    /// The other end's last proofs.
    private var proofs: [[UInt8]]
    /// Whether there are others since this was last set to `false`.
    package var hasNewProofs = false

    // The record that is coming.
    private var header: UInt32?
    /// Its header or its tag, as far as it has come.
    private var edge: [UInt8] = []
    private var plain: [UInt8] = []

    /// - Parameters:
    ///   - key: What the handshake has come to.
    ///   - role: Of this end.
    ///   - secret: The one that the handshake has proven.
    ///   - keyByteLimit: After how many bytes the next key follows.
    package init(
        key: [UInt8], role: LinkHandshake.Role, secret: ClusterSecret,
        keyByteLimit: Int = keyByteLimit
    ) {
        let (own, other) =
            role == .initiator ? ("initiator", "acceptor") : ("acceptor", "initiator")
        func derive(_ what: String, of end: String) -> [UInt8] {
            Crypto.deriveKey(secret: key, salt: [], purpose: "martlet \(what) of the \(end) 1")
        }
        cipher = RecordCipher(
            key: derive("records", of: own), encrypts: true, keyByteLimit: keyByteLimit)
        opener = RecordCipher(
            key: derive("records", of: other), encrypts: false, keyByteLimit: keyByteLimit)
        bindings = (derive("proofs", of: own), derive("proofs", of: other))
        proofs = [secret.proof(for: bindings.other)]
    }

    // MARK: Secrets

    /// Appends the record that shows which secrets this end has.
    package func prove(_ secrets: [ClusterSecret], into output: inout [UInt8]) {
        let proofs = secrets.flatMap { $0.proof(for: bindings.own) }
        append(proofs.span, as: Self.proofsBit, to: &output)
    }

    /// Whether the other end has one of these.
    package func isProven(by secrets: [ClusterSecret]) -> Bool {
        secrets.contains { secret in
            let wanted = secret.proof(for: bindings.other)
            return proofs.contains { Crypto.areEqual($0, wanted) }
        }
    }

    // MARK: Hot path

    /// Appends records with all of `bytes`.
    package func encrypt(_ bytes: Span<UInt8>, into output: inout [UInt8]) {
        var rest = bytes
        while !rest.isEmpty {
            append(rest.extracting(first: Self.recordByteLimit), as: 0, to: &output)
            rest = rest.extracting(droppingFirst: Self.recordByteLimit)
        }
    }

    private func append(_ bytes: Span<UInt8>, as kind: UInt32, to output: inout [UInt8]) {
        let header = kind | UInt32(bytes.count)
        cipher.begin(header: header, count: bytes.count)
        output.append(littleEndian: header)
        cipher.convert(bytes, into: &output)
        cipher.appendTag(to: &output)
    }

    /// Takes any part of what the other end sends, and hands on the data of each record that is whole and genuine.
    ///
    /// - Throws: ``FrameFailure``: the link must be closed.
    package func open(
        _ bytes: Span<UInt8>, _ take: (Span<UInt8>) throws(FrameFailure) -> Void
    ) throws(FrameFailure) {
        var rest = bytes
        while !rest.isEmpty {
            guard let header else {
                if edge.isEmpty, rest.count >= Self.headerByteCount {
                    try begin(rest.littleEndianWord(at: 0))
                    rest = rest.extracting(droppingFirst: Self.headerByteCount)
                    continue
                }
                guard fillEdge(to: Self.headerByteCount, from: &rest) else { return }
                try begin(edge.reversed().reduce(0) { $0 << 8 | UInt32($1) })
                continue
            }
            let missing = Int(header & ~Self.proofsBit) - plain.count
            if missing > 0 {
                opener.convert(rest.extracting(first: missing), into: &plain)
                rest = rest.extracting(droppingFirst: missing)
            }
            guard fillEdge(to: Crypto.tagByteCount, from: &rest) else { return }
            guard opener.isGenuine(tag: &edge) else { throw .forged }
            self.header = nil
            edge.removeAll(keepingCapacity: true)
            let record = plain
            if header & Self.proofsBit == 0 { try take(record.span) } else { keep(proofs: record) }
        }
    }

    private func fillEdge(to byteCount: Int, from rest: inout Span<UInt8>) -> Bool {
        let missing = byteCount - edge.count
        edge.append(copying: rest.extracting(first: missing))
        rest = rest.extracting(droppingFirst: missing)
        return edge.count == byteCount
    }

    private func begin(_ header: UInt32) throws(FrameFailure) {
        let count = Int(header & ~Self.proofsBit)
        guard 1...Self.recordByteLimit ~= count else { throw .forged }
        opener.begin(header: header, count: count)
        self.header = header
        if !edge.isEmpty { edge.removeAll(keepingCapacity: true) }
        plain.removeAll(keepingCapacity: true)
    }

    private func keep(proofs bytes: [UInt8]) {
        proofs = stride(from: 0, to: bytes.count, by: Crypto.digestByteCount).map {
            Array(bytes[$0...].prefix(Crypto.digestByteCount))
        }
        hasNewProofs = true
    }
}
