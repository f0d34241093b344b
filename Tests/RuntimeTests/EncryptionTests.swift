import EventLoop
import Expectations
import Primitives
import Testing

@testable import Runtime

@Suite struct EncryptionTests {
    private static let secret = ClusterSecret(Array("a secret".utf8))

    private static func cipher(
        salt: UInt8, secret: ClusterSecret = secret, packetCount: UInt64 = 0
    ) -> GossipCipher {
        GossipCipher(secrets: [secret], packetCount: packetCount) {
            [UInt8](repeating: salt, count: GossipCipher.saltByteCount)
        }
    }

    @Test("what one node seals, another opens", arguments: [0, 1, 15, 16, 1350])
    func roundTrip(byteCount: Int) {
        var sender = Self.cipher(salt: 1)
        var receiver = Self.cipher(salt: 2)
        let plain = (0..<byteCount).map { UInt8(truncatingIfNeeded: $0) }
        for _ in 0..<3 {
            let packet = sender.encrypt(plain, context: [5])
            expect(packet.count, equals: byteCount + 40)
            expect(receiver.open(packet, context: [5]), equals: plain)
        }
    }

    @Test("no packet opens with another secret or context")
    func wrongKey() {
        var sender = Self.cipher(salt: 1)
        var stranger = Self.cipher(salt: 2, secret: ClusterSecret(Array("another".utf8)))
        var receiver = Self.cipher(salt: 2)
        let packet = sender.encrypt([1, 2, 3], context: [5])
        expectNil(stranger.open(packet, context: [5]))
        expectNil(receiver.open(packet, context: [6]))
        expectNil(receiver.open(packet, context: []))
    }

    @Test("a node seals with its first secret, and opens with all")
    func severalSecrets() {
        let other = ClusterSecret(Array("another".utf8))
        var both = GossipCipher(secrets: [other, Self.secret])
        var old = Self.cipher(salt: 1)
        expect(both.open(old.encrypt([1], context: []), context: []), equals: [1])
        expectNil(old.open(both.encrypt([2], context: []), context: []))
    }

    @Test("a byte-order mark before the secret makes no difference")
    func mark() {
        let marked = ClusterSecret([0xEF, 0xBB, 0xBF] + Array("a secret".utf8))
        var plain = Self.cipher(salt: 1)
        var other = Self.cipher(salt: 2, secret: marked)
        expect(other.open(plain.encrypt([1, 2], context: []), context: []), equals: [1, 2])
        expect(plain.open(other.encrypt([3, 4], context: []), context: []), equals: [3, 4])
    }

    @Test("a byte changed or cut off anywhere is noticed")
    func corruption() {
        var sender = Self.cipher(salt: 1)
        var receiver = Self.cipher(salt: 2)
        let packet = sender.encrypt([1, 2, 3], context: [5])
        for place in packet.indices {
            var corrupt = packet
            corrupt[place] ^= 1
            expectNil(receiver.open(corrupt, context: [5]))
            expectNil(receiver.open(Array(packet[..<place]), context: [5]))
        }
        expect(receiver.open(packet, context: [5]), equals: [1, 2, 3])
    }

    @Test("equal packets look different each time, and in each life of a process")
    func restart() {
        var first = GossipCipher(secrets: [Self.secret])
        var second = GossipCipher(secrets: [Self.secret])
        let packets = [
            first.encrypt([1, 2, 3, 4], context: []), first.encrypt([1, 2, 3, 4], context: []),
            second.encrypt([1, 2, 3, 4], context: []),
        ]
        // Salt, count and ciphertext; the first of each life has count 0, so the keys differ.
        expect(packets[0][16..<24], equals: packets[2][16..<24])
        expect(packets[0][..<16], differsFrom: packets[2][..<16])
        expect(packets[0][24...], differsFrom: packets[2][24...])
        expect(packets[0][24...], differsFrom: packets[1][24...])
    }

    @Test("a salt is given up before its counts are used up")
    func rollover() {
        var generator = SeededGenerator(seed: 1)
        let salts = (0..<2).map { _ in (0..<16).map { _ in UInt8(generator.below(256)) } }
        let drawn = Drawn(salts)
        var sender = GossipCipher(
            secrets: [Self.secret], packetCount: GossipCipher.packetLimit - 1,
            drawSalt: { drawn.next() })
        var receiver = Self.cipher(salt: 9)
        let last = sender.encrypt([1], context: [])
        let next = sender.encrypt([1], context: [])
        expect(Array(last[..<16]), equals: salts[0])
        expect(Array(next[..<24]), equals: salts[1] + [0, 0, 0, 0, 0, 0, 0, 0])
        expect(receiver.open(last, context: []), equals: [1])
        expect(receiver.open(next, context: []), equals: [1])
    }

    @Test("opens packets of more senders than it keeps keys of")
    func manySenders() {
        var receiver = Self.cipher(salt: 0)
        for _ in 0..<2 {
            for salt in 1...UInt8(GossipCipher.cacheLimit + 10) {
                var sender = Self.cipher(salt: salt)
                expect(
                    receiver.open(sender.encrypt([salt], context: []), context: []), equals: [salt])
            }
        }
    }

    /// Sendable: its state is only touched under the lock.
    private final class Drawn: @unchecked Sendable {
        private let lock = Lock()
        private var salts: [[UInt8]]
        init(_ salts: [[UInt8]]) { self.salts = salts }
        func next() -> [UInt8] { lock.withLock { salts.removeFirst() } }
    }
}

@Suite struct CryptoTests {
    private func bytes(_ hexadecimal: String) -> [UInt8] {
        let digits = Array(hexadecimal.utf8).map { UInt8($0 > 57 ? $0 - 87 : $0 - 48) }
        return stride(from: 0, to: digits.count, by: 2).map { digits[$0] << 4 | digits[$0 + 1] }
    }

    @Test("HMAC-SHA256 gives RFC 4231's test case 2")
    func hmac() {
        let digest = Crypto.authenticate(
            Array("what do ya want for nothing?".utf8), key: Array("Jefe".utf8))
        expect(
            digest,
            equals: bytes("5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"))
    }

    @Test("HKDF-SHA256 gives the first block of RFC 5869's test case 1")
    func hkdf() {
        let purpose = "any purpose"
        let secret = [UInt8](repeating: 0x0B, count: 22)
        let salt = (0..<13).map { UInt8($0) }
        let extracted = Crypto.authenticate(secret, key: salt)
        expect(
            extracted,
            equals: bytes("077709362c2e32df0ddc3f0dc47bba6390b6c73bb50f9c3122ec844ad7c2b3e5"))
        let expanded = Crypto.authenticate(
            (0xF0..<0xFA).map { UInt8($0) } + [1], key: extracted)
        expect(
            expanded,
            equals: bytes("3cb25f25faacd57a90434f64d0362f2a2d2d0a90cf1a5a4c5db02d56ecc4c5bf"))
        expect(
            Crypto.deriveKey(secret: secret, salt: salt, purpose: purpose),
            equals: Crypto.authenticate(Array(purpose.utf8) + [1], key: extracted))
    }

    @Test("AES-256-GCM gives test case 14 of its specification")
    func gcm() {
        let encrypted = Crypto.encrypt(
            [UInt8](repeating: 0, count: 16), key: [UInt8](repeating: 0, count: 32),
            nonce: [UInt8](repeating: 0, count: 12), context: [])
        expect(
            encrypted,
            equals: bytes("cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919"))
    }
}
