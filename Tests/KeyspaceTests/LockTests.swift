import Expectations
import Keyspace
import Testing

@Suite("Locks") struct LockTests {
    private static let key = [UInt8]("lock".utf8)

    /// A lock whose holders end at these times.
    private static func make(ends: [Int64]) -> Keyspace {
        var keyspace = Keyspace(hashSecret: 1)
        var lock = LockValue()
        for (index, end) in ends.enumerated() {
            lock.add(
                [UInt8](repeating: 97, count: index).span, token: UInt64(index + 1), end: end,
                limit: 9)
        }
        var place = keyspace.locate(key.span, now: 0)
        keyspace.setBytes(lock.bytes.span, .lock, of: key.span, at: &place, deadline: lock.end)
        return keyspace
    }

    private static func tokens(_ keyspace: borrowing Keyspace) -> [UInt64] {
        let place = keyspace.locate(key.span, now: 0)
        var tokens: [UInt64] = []
        if place.isPresent {
            LockValue(keyspace.bytes(at: place)).forEachHolder { tokens.append($0.token) }
        }
        return tokens
    }

    @Test(
        "holders go when their time ends, each of which is a change of the key, and the key goes last"
    )
    func expiry() {
        var keyspace = Self.make(ends: [300, 100, 200, 100])
        keyspace.changes.areHeard = true
        for (now, left) in [(99, [1, 2, 3, 4]), (100, [1, 3]), (250, [1]), (300, [])]
            as [(Int64, [UInt64])]
        {
            let before = Self.tokens(keyspace)
            keyspace.expireStep(now: now, limit: 10)
            expect(Self.tokens(keyspace), equals: left)
            expect(
                takeChanges(of: &keyspace).map(\.key), equals: (left == before ? [] : [Self.key]))
        }
        expect(keyspace.keyCount, equals: 0)
        expect(keyspace.deadlineCount, equals: 0)
    }

    @Test("a holder that was renewed goes when its new time ends", arguments: [50, 300] as [Int64])
    func renewal(end: Int64) throws {
        var keyspace = Self.make(ends: [100, 200])
        var place = keyspace.locate(Self.key.span, now: 0)
        var lock = LockValue(keyspace.bytes(at: place))
        lock.setEnd(end, of: try require(lock.summary(for: Span()).own))
        keyspace.setBytes(
            lock.bytes.span, .lock, of: Self.key.span, at: &place, deadline: lock.end)
        for now in [49, 50, 100, 200, 300] as [Int64] {
            keyspace.expireStep(now: now, limit: 10)
            expect(
                Self.tokens(keyspace), equals: (now < end ? [1] : []) + (now < 200 ? [2] : []),
                "\(now)")
        }
    }

    @Test("a snapshot holds them") func snapshots() throws {
        var keyspace = Self.make(ends: [300, 100])
        var copy = try restored(snapshot(of: &keyspace), hashSecret: 1)
        expect(copy.stateHash(), equals: keyspace.stateHash())
        copy.expireStep(now: 100, limit: 10)
        expect(Self.tokens(copy), equals: [1])
    }
}
