import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import ControlPlane
@testable import NodeProtocol
@testable import Runtime

@Suite struct LinkHandshakeTests {
    private static let secret = ClusterSecret(Array("a secret".utf8))

    private static func identity(
        node: UInt64, cluster: UInt64? = 77, protocols: ClosedRange<UInt16> = 1...1,
        featureVersions: ClosedRange<UInt16> = 1...1, kind: LinkKind = .consensus
    ) -> LinkIdentity {
        var starts = StartHistory()
        starts.begin(node * 1000)
        return LinkIdentity(
            protocols: protocols, featureVersions: featureVersions,
            cluster: cluster.map { ClusterID($0) }, node: NodeID(node), starts: starts, loop: 3,
            kind: kind)
    }

    private static func initiator(
        _ identity: LinkIdentity = identity(node: 1), expecting node: UInt64 = 2,
        secret: ClusterSecret = secret, challenge: UInt8 = 0x11
    ) -> LinkHandshake {
        LinkHandshake(
            role: .initiator, identity: identity, expectedNode: NodeID(node), secrets: [secret],
            privateKey: [UInt8](repeating: challenge, count: 32))
    }

    private static func acceptor(
        _ identity: LinkIdentity = identity(node: 2), secret: ClusterSecret = secret,
        challenge: UInt8 = 0x22
    ) -> LinkHandshake {
        LinkHandshake(
            role: .acceptor, identity: identity, expectedNode: nil, secrets: [secret],
            privateKey: [UInt8](repeating: challenge, count: 32))
    }

    private struct Outcome {
        var initiator: Result<LinkAgreement, HandshakeFailure>?
        var acceptor: Result<LinkAgreement, HandshakeFailure>?
        /// All that each of them sent.
        var sentByInitiator: [UInt8] = []
        var sentByAcceptor: [UInt8] = []
        var ciphers: [LinkCipher?] = []
    }

    private static func receive(
        _ bytes: [UInt8], by end: inout LinkHandshake, chunk: Int, into output: inout [UInt8]
    ) -> Result<LinkAgreement, HandshakeFailure>? {
        var offset = 0
        while offset < bytes.count {
            let part = Array(bytes[offset..<min(offset + chunk, bytes.count)])
            offset += part.count
            do throws(HandshakeFailure) {
                if let agreement = try end.receive(part.span, into: &output) {
                    return .success(agreement)
                }
            } catch {
                return .failure(error)
            }
        }
        return nil
    }

    /// Passes bytes to and fro, `chunk` at a time, until neither has any left or both are done.
    private static func run(
        _ initiator: LinkHandshake, _ acceptor: LinkHandshake, chunk: Int = .max / 2,
        refusal: LinkRefusal? = nil
    ) -> Outcome {
        var (initiator, acceptor) = (initiator, acceptor)
        var outcome = Outcome()
        var toAcceptor: [UInt8] = []
        initiator.start(into: &toAcceptor)
        while !toAcceptor.isEmpty {
            outcome.sentByInitiator += toAcceptor
            var toInitiator: [UInt8] = []
            if outcome.acceptor == nil {
                outcome.acceptor = receive(
                    toAcceptor, by: &acceptor, chunk: chunk, into: &toInitiator)
                if case .success? = outcome.acceptor {
                    switch refusal {
                    case nil: acceptor.admit(into: &toInitiator)
                    case let reason?: acceptor.refuse(.unwelcome(reason), into: &toInitiator)
                    }
                }
            }
            outcome.sentByAcceptor += toInitiator
            toAcceptor = []
            if outcome.initiator == nil {
                outcome.initiator = receive(
                    toInitiator, by: &initiator, chunk: chunk, into: &toAcceptor)
            }
        }
        outcome.ciphers = [initiator.makeCipher(), acceptor.makeCipher()]
        return outcome
    }

    @Test(
        "ends of this release agree on a seal that no other handshake has, and earlier ones on none"
    )
    func cipher() throws {
        func run(_ protocols: ClosedRange<UInt16>, challenge: UInt8 = 0x11) -> [LinkCipher?] {
            Self.run(
                Self.initiator(Self.identity(node: 1, protocols: 1...2), challenge: challenge),
                Self.acceptor(Self.identity(node: 2, protocols: protocols))
            ).ciphers
        }
        expect(run(1...1).allSatisfy { $0 == nil })
        let ciphers = run(1...2)
        var (record, opened): ([UInt8], [UInt8]) = ([], [])
        let text = Array("text".utf8)
        try require(ciphers[0]).encrypt(text.span, into: &record)
        let sent = record
        try require(ciphers[1]).open(sent.span) { opened.append(copying: $0) }
        expect(opened, equals: text)
        let other = try require(run(1...2, challenge: 0x55)[1])
        #expect(throws: FrameFailure.forged) { try other.open(sent.span) { _ in } }
    }

    @Test(
        "nodes of different architectures refuse each other, but accept a release that doesn't tell"
    )
    func architectures() throws {
        func run(_ theirs: Architecture?) -> Outcome {
            var (dialer, listener) = (Self.identity(node: 1), Self.identity(node: 2))
            (dialer.passwordMark, dialer.architecture, listener.architecture) = (7, theirs, .amd64)
            return Self.run(Self.initiator(dialer), Self.acceptor(listener))
        }
        expect(
            run(.arm64).acceptor, equals: .failure(.otherArchitecture(ours: .amd64, theirs: .arm64))
        )
        expect(run(.arm64).initiator, equals: .failure(.refused(21)))
        try expect(run(.amd64).acceptor?.get().peer.passwordMark, equals: 7)
        try expect(run(nil).acceptor?.get().peer.passwordMark, equals: 7)
    }

    @Test("an acceptor takes each of its secrets, and an initiator proves only its first")
    func severalSecrets() throws {
        let other = ClusterSecret(Array("another".utf8))
        func end(_ role: LinkHandshake.Role, _ secrets: [ClusterSecret]) -> LinkHandshake {
            LinkHandshake(
                role: role, identity: Self.identity(node: UInt64(role.rawValue)), expectedNode: nil,
                secrets: secrets, privateKey: [UInt8](repeating: role.rawValue, count: 32))
        }
        let taken = Self.run(end(.initiator, [other]), end(.acceptor, [Self.secret, other]))
        try expect(taken.initiator?.get().peer.node, equals: NodeID(2))
        let refused = Self.run(end(.initiator, [Self.secret, other]), end(.acceptor, [other]))
        expect(refused.acceptor, equals: .failure(.wrongSecret))
    }

    @Test("both ends learn who the other is", arguments: [1, 2, 7, 1000])
    func agreement(chunk: Int) throws {
        let outcome = Self.run(
            Self.initiator(Self.identity(node: 1, protocols: 1...4, kind: .bulk)),
            Self.acceptor(Self.identity(node: 2, cluster: nil, protocols: 2...3)), chunk: chunk)
        let seen = try require(outcome.initiator).get()
        expect(seen.peer.node, equals: NodeID(2))
        expectNil(seen.peer.cluster)
        expect(seen.peer.kind, equals: .bulk)
        let accepted = try require(outcome.acceptor).get()
        expect(accepted.peer.node, equals: NodeID(1))
        expect(accepted.peer.cluster, equals: ClusterID(77))
        expect(accepted.peer.starts.latest, equals: ProcessStart(ordinal: 1, number: 1000))
        expect(accepted.peer.loop, equals: 3)
        expect(accepted.peer.kind, equals: .bulk)
        expect(accepted.protocolVersion == 3 && seen.protocolVersion == 3)
    }

    @Test(
        "the acceptor learns whether both want the same password, and a hello without a mark is as before"
    )
    func passwordMark() throws {
        var identity = Self.identity(node: 1)
        let before = Self.run(Self.initiator(identity), Self.acceptor())
        identity.passwordMark = Self.secret.mark(ofPassword: Array("a".utf8))
        let outcome = Self.run(Self.initiator(identity), Self.acceptor())
        let accepted = try require(outcome.acceptor).get()
        expect(accepted.peer.passwordMark, equals: identity.passwordMark)
        try expect(require(before.acceptor).get().peer.passwordMark, equals: 0)
        expect(outcome.sentByInitiator.count, equals: before.sentByInitiator.count + 8)
        let marks = [nil, "a", "b"].map { Self.secret.mark(ofPassword: $0.map { Array($0.utf8) }) }
        expect(
            Self.secret.twin.mark(ofPassword: ByteOrderMark.bytes + Array("a".utf8)),
            equals: marks[1])
        expect(Set(marks + [ClusterSecret([1]).mark(ofPassword: Array("a".utf8))]).count, equals: 4)
    }

    @Test("what comes behind the handshake is kept for the frames")
    func remainder() throws {
        var initiator = Self.initiator()
        var acceptor = Self.acceptor()
        var toAcceptor: [UInt8] = []
        initiator.start(into: &toAcceptor)
        var toInitiator: [UInt8] = []
        try expectNil(acceptor.receive(toAcceptor.span, into: &toInitiator))
        toAcceptor = []
        try expectNil(initiator.receive(toInitiator.span, into: &toAcceptor))
        toAcceptor += [9, 8, 7]
        expect(try acceptor.receive(toAcceptor.span, into: &toInitiator) != nil)
        expect(acceptor.remainder, equals: [9, 8, 7])
    }

    @Test("an end with another secret proves nothing, and is told")
    func wrongSecret() {
        let other = ClusterSecret(Array("another".utf8))
        let outcome = Self.run(Self.initiator(secret: other), Self.acceptor())
        expect(outcome.acceptor, equals: .failure(.wrongSecret))
        expect(outcome.initiator, equals: .failure(.refused(7)))
    }

    @Test("a byte-order mark before the secret of one end makes no difference")
    func mark() throws {
        let marked = ClusterSecret([0xEF, 0xBB, 0xBF] + Array("a secret".utf8))
        for (first, second) in [(marked, Self.secret), (Self.secret, marked), (marked, marked)] {
            let outcome = Self.run(Self.initiator(secret: first), Self.acceptor(secret: second))
            try expect(outcome.initiator?.get().peer.node, equals: NodeID(2))
            try expect(outcome.acceptor?.get().peer.node, equals: NodeID(1))
        }
    }

    @Test("an initiator that the node doesn't let in learns why, and gets no proof")
    func unwelcome() {
        let outcome = Self.run(Self.initiator(), Self.acceptor(), refusal: .oldCopy)
        expect(outcome.initiator, equals: .failure(.turnedAway(.oldCopy)))
    }

    @Test("what a stranger gives as a reason counts for nothing")
    func falseReason() throws {
        var initiator = Self.initiator()
        var acceptor = Self.acceptor()
        var (hello, answer, proof): ([UInt8], [UInt8], [UInt8]) = ([], [], [])
        initiator.start(into: &hello)
        _ = try acceptor.receive(hello.span, into: &answer)
        _ = try initiator.receive(answer.span, into: &proof)
        let refusal: [UInt8] = [33, 0, 3, 9] + [UInt8](repeating: 7, count: 32)
        #expect(throws: HandshakeFailure.refused(9)) {
            try initiator.receive(refusal.span, into: &proof)
        }
    }

    @Test("an acceptor that sends the initiator's own proof back proves nothing")
    func reflection() throws {
        var initiator = Self.initiator()
        var acceptor = Self.acceptor()
        var hello: [UInt8] = []
        initiator.start(into: &hello)
        var answer: [UInt8] = []
        _ = try acceptor.receive(hello.span, into: &answer)
        var proof: [UInt8] = []
        _ = try initiator.receive(answer.span, into: &proof)
        var output: [UInt8] = []
        #expect(throws: HandshakeFailure.wrongSecret) {
            try initiator.receive(proof.span, into: &output)
        }
    }

    @Test("a recorded handshake is refused when it is played again")
    func replay() throws {
        let recorded = Self.run(Self.initiator(), Self.acceptor())
        expect(recorded.acceptor.map { (try? $0.get()) != nil }, equals: true)
        var victim = Self.acceptor(challenge: 0x23)
        var output: [UInt8] = []
        #expect(throws: HandshakeFailure.wrongSecret) {
            try victim.receive(recorded.sentByInitiator.span, into: &output)
        }
        var other = Self.initiator(challenge: 0x12)
        other.start(into: &output)
        #expect(throws: HandshakeFailure.wrongSecret) {
            try other.receive(recorded.sentByAcceptor.span, into: &output)
        }
    }

    private static let mismatches: [(LinkIdentity, UInt8)] = [
        (identity(node: 2, cluster: 78), 4), (identity(node: 3), 5), (identity(node: 1), 6),
        (identity(node: 2, protocols: 2...9), 2), (identity(node: 2, featureVersions: 4...4), 3),
    ]

    @Test("mismatches end it on both sides, with their reason", arguments: mismatches)
    func mismatch(acceptor: LinkIdentity, code: UInt8) throws {
        let outcome = Self.run(Self.initiator(), Self.acceptor(acceptor))
        let failures = [outcome.initiator, outcome.acceptor].map { result in
            if case .failure(let failure)? = result { failure.code } else { 0 as UInt8 }
        }
        // The end that notices gives the code; the other one hears of it.
        expect(failures.contains(code))
        expect(failures.allSatisfy { $0 == code || $0 == 8 })
    }

    @Test("nothing is agreed on before the last byte has come")
    func truncated() throws {
        let whole = Self.run(Self.initiator(), Self.acceptor())
        for byteCount in 0..<whole.sentByInitiator.count {
            var acceptor = Self.acceptor()
            var output: [UInt8] = []
            let part = Array(whole.sentByInitiator.prefix(byteCount))
            try expectNil(acceptor.receive(part.span, into: &output))
        }
    }

    @Test("garbage of any kind ends it, and never with an agreement")
    func garbage() {
        var generator = SeededGenerator(seed: 5)
        let whole = Self.run(Self.initiator(), Self.acceptor())
        for _ in 0..<2000 {
            var bytes = whole.sentByInitiator
            for _ in 0...generator.below(3) {
                bytes[generator.below(bytes.count)] ^= UInt8(1 + generator.below(255))
            }
            guard bytes != whole.sentByInitiator else { continue }
            var acceptor = Self.acceptor()
            var output: [UInt8] = []
            let agreement = try? acceptor.receive(bytes.span, into: &output)
            expectNil(agreement)
        }
        var acceptor = Self.acceptor()
        var output: [UInt8] = []
        #expect(throws: HandshakeFailure.self) {
            try acceptor.receive(Array("GET / HTTP/1.1\r\n\r\n".utf8).span, into: &output)
        }
    }

    @Test("the hello's form is fixed")
    func golden() {
        var output: [UInt8] = []
        var initiator = Self.initiator()
        initiator.start(into: &output)
        // The public X25519 key of 32 bytes 0x11, by `openssl pkey`.
        let challenge: [UInt8] = [
            123, 78, 144, 155, 190, 127, 254, 68, 196, 101, 162, 32, 3, 125, 96, 142,
            227, 88, 151, 211, 30, 249, 114, 240, 127, 116, 137, 44, 176, 247, 63, 19,
        ]
        let expected: [UInt8] =
            [84, 0, 1, 0x4D, 0x54, 0x4C, 0x4B, 1, 1, 0, 1, 0, 1, 0, 1, 0]
            + [77, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]
            + [1, 0, 0, 0, 0, 0, 0, 0, 0xE8, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 1]
            + challenge
        expect(output, equals: expected)
    }

    @Test(
        "the proxy secret admits only proxies, and the cluster secret only nodes",
        arguments: [false, true], [false, true])
    func proxySecret(isProxy: Bool, provesProxySecret: Bool) {
        let proxySecret = ClusterSecret(Array("a proxy secret".utf8))
        var identity = Self.identity(node: 1)
        identity.isProxy = isProxy
        let outcome = Self.run(
            Self.initiator(identity, secret: provesProxySecret ? proxySecret : Self.secret),
            LinkHandshake(
                role: .acceptor, identity: Self.identity(node: 2), expectedNode: nil,
                secrets: [Self.secret], proxySecrets: [proxySecret],
                privateKey: [UInt8](repeating: 0x22, count: 32)))
        let failure: HandshakeFailure = isProxy ? .proxy(.wrongSecret) : .wrongSecret
        let expected: Result<LinkIdentity, HandshakeFailure> =
            isProxy == provesProxySecret ? .success(identity) : .failure(failure)
        expect(outcome.acceptor?.map(\.peer), equals: expected)
    }
}
