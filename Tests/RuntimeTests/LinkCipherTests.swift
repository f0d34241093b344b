import Expectations
import Primitives
import Testing

@testable import Runtime

@Suite struct LinkCipherTests {
    private static let (old, new) = (
        ClusterSecret(Array("old".utf8)), ClusterSecret(Array("new".utf8))
    )

    private static func end(
        _ role: LinkHandshake.Role, keyByteLimit: Int = LinkCipher.keyByteLimit
    ) -> LinkCipher {
        LinkCipher(
            key: [UInt8](repeating: 7, count: 32), role: role, secret: old,
            keyByteLimit: keyByteLimit)
    }

    private static func records(_ texts: [[UInt8]], by end: LinkCipher = end(.initiator))
        -> [[UInt8]]
    {
        texts.map { text in
            var record: [UInt8] = []
            end.encrypt(text.span, into: &record)
            return record
        }
    }

    private static func open(
        _ pieces: [[UInt8]], by end: LinkCipher = end(.acceptor)
    ) -> (plain: [UInt8], failure: FrameFailure?) {
        var plain: [UInt8] = []
        for piece in pieces {
            do throws(FrameFailure) {
                try end.open(piece.span) { plain.append(copying: $0) }
            } catch {
                return (plain, error)
            }
        }
        return (plain, nil)
    }

    @Test("records open wherever they are cut") func cuts() {
        let stream = Array(Self.records([[1, 2, 3], [4], [5, 6]]).joined())
        for cut in 0...stream.count {
            let outcome = Self.open([Array(stream[..<cut]), Array(stream[cut...])])
            expect(outcome.plain == [1, 2, 3, 4, 5, 6] && outcome.failure == nil, "at \(cut)")
        }
    }

    @Test("a long text takes several records, and is not to be seen in them") func long() {
        let text = [UInt8](repeating: 0x41, count: 2 * LinkCipher.recordByteLimit + 1)
        let stream = Self.records([text])[0]
        expect(stream.count, equals: text.count + 3 * 20)
        expectNil(stream.firstRange(of: text.prefix(8)))
        expect(Self.open([stream]).plain, equals: text)
    }

    @Test("nothing of a record with a changed bit is handed on") func changed() {
        let records = Self.records([[1, 2, 3], [4, 5, 6]])
        for place in records[1].indices {
            for bit in 0..<8 {
                var second = records[1]
                second[place] ^= 1 << bit
                let outcome = Self.open([records[0], second, [UInt8](repeating: 0, count: 1 << 16)])
                expect(
                    outcome.plain == [1, 2, 3] && outcome.failure == .forged, "\(place), \(bit)")
            }
        }
    }

    @Test("a record that is repeated, left out, swapped or sent back ends the link") func order() {
        let records = Self.records([[1], [2], [3]])
        for order in [[0, 0], [0, 2], [1, 0]] {
            expect(Self.open(order.map { records[$0] }).failure, equals: .forged, "\(order)")
        }
        expect(Self.open(records, by: Self.end(.initiator)).failure, equals: .forged)
    }

    @Test("both ends go on to the next key at the same record") func nextKey() {
        let texts = (0..<10).map { [UInt8($0)] }
        let records = Self.records(texts, by: Self.end(.initiator, keyByteLimit: 10_000))
        expect(
            Self.open(records, by: Self.end(.acceptor, keyByteLimit: 10_000)).plain,
            equals: Array(0..<10)
        )
        let stale = Self.open(records)
        expect(stale.plain == [0, 1, 2] && stale.failure == .forged)
    }

    @Test("a link counts for the secrets that its other end has shown last") func proofs() {
        let (initiator, acceptor) = (Self.end(.initiator), Self.end(.acceptor))
        func show(_ secrets: [ClusterSecret]) -> [Bool] {
            var record: [UInt8] = []
            initiator.prove(secrets, into: &record)
            expect(Self.open([record], by: acceptor) == ([], nil))
            return [Self.old, Self.new].map { acceptor.isProven(by: [$0]) }
        }
        expect(acceptor.isProven(by: [Self.old]) && !acceptor.isProven(by: [Self.new]))
        expect(show([Self.old, Self.new]), equals: [true, true])
        expect(show([Self.new.twin]), equals: [false, true])
        expect(!initiator.isProven(by: [Self.new]))
    }
}
