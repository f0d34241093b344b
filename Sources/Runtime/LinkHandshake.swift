import ControlPlane
package import Primitives

/// What is agreed on once a handshake is over.
package struct LinkAgreement: Equatable, Sendable {
    package var peer: LinkIdentity
    /// The highest that both ends speak.
    package var protocolVersion: UInt16
    /// The highest that both ends can run.
    package var featureVersion: UInt16
}

/// The handshake of a peer link: bytes in, bytes out.
///
/// ```
/// initiator                                             acceptor
///     hello: identity, challenge            →
///                                           ←           hello: identity, challenge
///     proof: HMAC(key, "initiator" + hellos) →
///                                           ←           proof: HMAC(key, "acceptor" + hellos)
/// ```
/// Before its proof, the acceptor has the node decide whether it lets the initiator in.
///
/// A message is a byte count (u16), a type (u8) and a body. A hello may end in more than its receiver
/// knows. Each proof covers both hellos completely, and so both challenges. The role in it keeps one end's
/// proof from being sent back as the other's. The initiator proves first: a stranger who connects gets no
/// proof that guessed secrets could be tried on.
///
/// A challenge is the public half of a fresh X25519 key. From ``encryptedProtocol`` on, all that follows on the connection is
/// encrypted with what the two keys agree on: who learns the secret later can't read it.
package struct LinkHandshake: Sendable {
    package enum Role: UInt8, Sendable {
        case initiator = 1
        case acceptor = 2
    }

    private enum MessageType: UInt8 {
        case hello = 1
        case proof = 2
        case refusal = 3
    }

    private enum Phase {
        case awaitingHello
        case awaitingProof(peer: LinkIdentity, peerHello: [UInt8])
        /// The initiator has proven that it knows the secret, and waits for the acceptor's proof.
        case awaitingAdmission(peerHello: [UInt8])
        case over
    }

    static let challengeByteCount = 32
    static let encryptedProtocol: UInt16 = 2
    /// Far above what a hello has, with room for later versions' additions.
    static let bodyLimit = 8192
    private static let magic: UInt32 = 0x4B4C_544D

    private let role: Role
    private var identity: LinkIdentity
    private let expectedNode: NodeID?
    /// Those that the other end may prove; once it has, that one is the first.
    private var secrets: [ClusterSecret]
    /// They replace ``secrets`` if the other end is a proxy.
    private let proxySecrets: [ClusterSecret]
    private let privateKey: [UInt8]
    private var peerKey: [UInt8] = []
    /// Once both have proven the secret, unless the link is not to be encrypted.
    private var encryptionKey: [UInt8]?
    private var ownHello: [UInt8] = []
    private var phase = Phase.awaitingHello
    /// Who the other end says that it is, proven or not.
    private(set) var claimedNode: NodeID?
    private var input: [UInt8] = []

    /// `privateKey`: 32 random bytes, drawn for this handshake. An initiator proves the first of `secrets`. An acceptor takes
    /// on the link kind that the initiator names, and which of the secrets or their twins it uses.
    package init(
        role: Role, identity: LinkIdentity, expectedNode: NodeID?, secrets: [ClusterSecret],
        proxySecrets: [ClusterSecret] = [], privateKey: [UInt8]
    ) {
        precondition(privateKey.count == Self.challengeByteCount, "\(privateKey.count) bytes")
        self.role = role
        self.identity = identity
        self.expectedNode = expectedNode
        self.secrets = role == .initiator ? [secrets[0]] : secrets + secrets.map(\.twin)
        self.proxySecrets = role == .acceptor ? proxySecrets : []
        self.privateKey = privateKey
    }

    /// Appends the initiator's first message; an acceptor waits for it.
    package mutating func start(into output: inout [UInt8]) {
        guard role == .initiator else { return }
        sendHello(into: &output)
    }

    /// Handles what has arrived, and appends what must be sent, also when it fails.
    ///
    /// - Parameters:
    ///   - bytes: Any part of what the other end sends.
    ///   - output: Appended to.
    /// - Returns: What was agreed on, once both ends have said who they are and the other end has proven that it knows
    ///   the secret. An acceptor must then ``admit(into:)`` or ``refuse(_:into:)`` it. ``remainder`` is what came
    ///   after it.
    /// - Throws: ``HandshakeFailure``: the connection must be closed once `output` was sent.
    package mutating func receive(_ bytes: Span<UInt8>, into output: inout [UInt8])
        throws(HandshakeFailure) -> LinkAgreement?
    {
        input.append(copying: bytes)
        do {
            while case let (type, body)? = try nextMessage() {
                if let agreement = try handle(type, body, into: &output) { return agreement }
            }
            return nil
        } catch {
            switch error {
            case .refused, .turnedAway: phase = .over
            default: refuse(error, into: &output)
            }
            throw error
        }
    }

    /// What arrived after the handshake's last message: the first bytes of the frames.
    package var remainder: [UInt8] { input }

    /// For what follows an agreement; `nil` with an earlier release. Call it once.
    package func makeCipher() -> LinkCipher? {
        encryptionKey.map { LinkCipher(key: $0, role: role, secret: secrets[0]) }
    }

    /// Lets the initiator in.
    package mutating func admit(into output: inout [UInt8]) {
        guard case .awaitingAdmission(let peerHello) = phase else {
            preconditionFailure("admitted before it has proven anything")
        }
        phase = .over
        send(.proof, proof(by: .acceptor, peerHello: peerHello), into: &output)
    }

    /// Ends the handshake, and tells the other end why; with a proof, if that one has proven that it knows the secret.
    package mutating func refuse(_ failure: HandshakeFailure, into output: inout [UInt8]) {
        var body = [failure.code]
        if case .awaitingAdmission(let peerHello) = phase {
            body += proof(by: .acceptor, peerHello: peerHello)
        }
        phase = .over
        send(.refusal, body, into: &output)
    }

    private mutating func nextMessage() throws(HandshakeFailure) -> (MessageType, [UInt8])? {
        guard input.count >= 3 else { return nil }
        let byteCount = Int(input[0]) | Int(input[1]) << 8
        guard byteCount <= Self.bodyLimit, let type = MessageType(rawValue: input[2]) else {
            throw .malformed("a message of type \(input[2]) and \(byteCount) bytes")
        }
        guard input.count >= 3 + byteCount else { return nil }
        let body = Array(input[3..<3 + byteCount])
        input.removeFirst(3 + byteCount)
        return (type, body)
    }

    private mutating func handle(
        _ type: MessageType, _ body: [UInt8], into output: inout [UInt8]
    ) throws(HandshakeFailure) -> LinkAgreement? {
        switch (phase, type) {
        case (.awaitingHello, .hello):
            let peer = try checkedIdentity(hello: body)
            if peer.isProxy {
                guard !proxySecrets.isEmpty else { throw .proxy(.disabled) }
                secrets = proxySecrets + proxySecrets.map(\.twin)
            }
            phase = .awaitingProof(peer: peer, peerHello: body)
            if role == .acceptor {
                identity.kind = peer.kind
                sendHello(into: &output)
            } else {
                send(.proof, proof(by: .initiator, peerHello: body), into: &output)
            }
            return nil
        case (.awaitingProof(let peer, let peerHello), .proof):
            let prover: Role = role == .initiator ? .acceptor : .initiator
            while !Crypto.areEqual(body, proof(by: prover, peerHello: peerHello)) {
                guard secrets.count > 1 else {
                    throw peer.isProxy ? .proxy(.wrongSecret) : .wrongSecret
                }
                secrets.removeFirst()
            }
            let version = min(identity.protocols.upperBound, peer.protocols.upperBound)
            if version >= Self.encryptedProtocol {
                encryptionKey = try agreeOnKey(peerHello: peerHello)
            }
            phase = role == .acceptor ? .awaitingAdmission(peerHello: peerHello) : .over
            return LinkAgreement(
                peer: peer, protocolVersion: version,
                featureVersion: min(
                    identity.featureVersions.upperBound, peer.featureVersions.upperBound))
        case (.awaitingProof(_, let peerHello), .refusal):
            let code = body.first ?? 0
            guard role == .initiator, let reason = LinkRefusal(rawValue: code),
                Crypto.areEqual(
                    Array(body.dropFirst()), proof(by: .acceptor, peerHello: peerHello))
            else { throw .refused(code) }
            throw .turnedAway(reason)
        case (.awaitingHello, .refusal): throw .refused(body.first ?? 0)
        case (.awaitingHello, .proof), (.awaitingProof, .hello), (.awaitingAdmission, _),
            (.over, _):
            throw .malformed("an out-of-order message")
        }
    }

    private mutating func checkedIdentity(
        hello: [UInt8]
    ) throws(HandshakeFailure) -> LinkIdentity {
        let peer: LinkIdentity
        do throws(DecodingFailure) {
            var reader = ByteReader(hello)
            let magic = try reader.read(UInt32.self, "magic number")
            let role = try reader.read(UInt8.self, "role")
            guard magic == Self.magic, role != self.role.rawValue else {
                throw DecodingFailure(what: "magic number and role", offset: 0)
            }
            var identity = try LinkIdentity(reading: &reader)
            peerKey = try reader.readBytes(Self.challengeByteCount, "challenge")
            if reader.remainingByteCount >= 8 {
                identity.passwordMark = try reader.read(UInt64.self, "password mark")
            }
            if !reader.isAtEnd {
                identity.architecture = Architecture(
                    rawValue: try reader.read(UInt8.self, "architecture"))
            }
            peer = identity
            claimedNode = identity.isProxy ? nil : identity.node
        } catch {
            throw .malformed(error.what)
        }
        guard identity.protocols.overlaps(peer.protocols) else {
            throw .noCommonProtocol(ours: identity.protocols, theirs: peer.protocols)
        }
        guard identity.featureVersions.overlaps(peer.featureVersions) else {
            throw .noCommonFeatureVersion(
                ours: identity.featureVersions, theirs: peer.featureVersions)
        }
        guard peer.node != identity.node else { throw .ourselves }
        if let expectedNode, peer.node != expectedNode {
            throw .otherNode(expected: expectedNode, found: peer.node)
        }
        if let ours = identity.cluster, let theirs = peer.cluster, ours != theirs {
            throw .otherCluster(ours: ours, theirs: theirs)
        }
        // A proxy runs no scripts.
        if let ours = identity.architecture, let theirs = peer.architecture, ours != theirs,
            !peer.isProxy
        {
            throw .otherArchitecture(ours: ours, theirs: theirs)
        }
        return peer
    }

    private mutating func sendHello(into output: inout [UInt8]) {
        ownHello = []
        ownHello.append(littleEndian: Self.magic)
        ownHello.append(role.rawValue)
        identity.encode(into: &ownHello)
        ownHello += Crypto.publicKey(of: privateKey)
        if role == .initiator, identity.passwordMark != 0 {
            ownHello.append(littleEndian: identity.passwordMark)
            if let architecture = identity.architecture { ownHello.append(architecture.rawValue) }
        }
        send(.hello, ownHello, into: &output)
    }

    private func proof(by prover: Role, peerHello: [UInt8]) -> [UInt8] {
        let said = transcript(prover == .initiator ? "initiator" : "acceptor", peerHello: peerHello)
        return Crypto.authenticate(said, key: secrets[0].linkKey)
    }

    private func agreeOnKey(peerHello: [UInt8]) throws(HandshakeFailure) -> [UInt8] {
        guard let agreed = Crypto.agree(privateKey: privateKey, with: peerKey) else {
            throw .malformed("a weak key")
        }
        return Crypto.deriveKey(
            secret: agreed + secrets[0].linkKey, salt: transcript("seal", peerHello: peerHello),
            purpose: "martlet link seal 1")
    }

    private func transcript(_ purpose: String, peerHello: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(sized: purpose)
        for hello in role == .initiator ? [ownHello, peerHello] : [peerHello, ownHello] {
            bytes.append(sized: hello)
        }
        return bytes
    }

    private func send(_ type: MessageType, _ body: [UInt8], into output: inout [UInt8]) {
        output.append(littleEndian: UInt16(body.count))
        output.append(type.rawValue)
        output += body
    }
}
