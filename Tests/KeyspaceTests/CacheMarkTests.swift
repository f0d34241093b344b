import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Marks of cached strings") struct CacheMarkTests {
    /// A key whose value somebody computes until 500.
    enum Form: CaseIterable {
        case missing
        /// Its value was fresh until 50 and ends at 300.
        case stale
        /// The same, too long for one record of a snapshot.
        case large
    }

    private static let key = [UInt8]("k".utf8)

    private static func make(_ form: Form) -> Keyspace {
        var keyspace = Keyspace(hashSecret: 1)
        if form != .missing {
            let value = [UInt8](repeating: 7, count: form == .large ? 40_000 : 3)
            change(&keyspace) {
                $0.setCached(
                    value.span, CacheMark(staleTime: 50), of: key.span, at: &$1, deadline: 300)
            }
        }
        change(&keyspace) { $0.lease(7, until: 500, of: key.span, at: &$1) }
        return keyspace
    }

    private static func change(
        _ keyspace: inout Keyspace, _ body: (inout Keyspace, inout Place) -> Void
    ) {
        var place = keyspace.locate(key.span, now: 100)
        body(&keyspace, &place)
    }

    private static func token(in keyspace: borrowing Keyspace) -> UInt64? {
        keyspace.mark(at: keyspace.locate(key.span, now: 100))?.token
    }

    @Test("a missing key stays missing, whatever the time") func missing() {
        let keyspace = Self.make(.missing)
        for now in [Int64.min, 0, 100, 900] {
            let isPresent = keyspace.locate(Self.key.span, now: now).isPresent
            expect(!isPresent)
        }
        expect(keyspace.shownKeyCount, equals: 0)
        expect(keyspace.deadlineCount, equals: 0)
        expect(Self.token(in: keyspace), equals: 7)
    }

    @Test("a lease outlives its value, and ends in time", arguments: Form.allCases)
    func end(form: Form) {
        var keyspace = Self.make(form)
        expect(keyspace.expireStep(now: 499, limit: 9), equals: 0)
        expect(Self.token(in: keyspace), equals: 7)
        expect(keyspace.expireStep(now: 500, limit: 9), equals: 1)
        expect(keyspace.keyCount, equals: 0)
        expect(keyspace.deadlineCount, equals: 0)
    }

    @Test("every change takes the mark away", arguments: Form.allCases) func changes(form: Form) {
        let changes: [(inout Keyspace, inout Place) -> Void] = [
            { $0.setString([1].span, of: Self.key.span, at: &$1, deadline: Keyspace.noDeadline) },
            {
                // Commands refuse to make a string a hash.
                if $1.isPresent { $0.remove(&$1) }
                $0.setField([1].span, to: [2].span, of: Self.key.span, at: &$1)
            },
            { $0.remove(&$1) },
            { if $1.isPresent { $0.setDeadline(900, at: &$1) } else { $0.remove(&$1) } },
            {
                if $1.isPresent {
                    $0.append([1].span, to: Self.key.span, at: &$1)
                } else {
                    $0.remove(&$1)
                }
            },
        ]
        for (number, body) in changes.enumerated() {
            var keyspace = Self.make(form)
            Self.change(&keyspace, body)
            expectNil(Self.token(in: keyspace), "change \(number)")
            expect(keyspace.shownKeyCount, equals: keyspace.keyCount, "change \(number)")
        }
    }

    @Test("snapshots hold marks, as they were when they began", arguments: Form.allCases)
    func snapshots(form: Form) throws {
        var keyspace = Self.make(form)
        let hash = keyspace.stateHash()
        keyspace.beginSnapshot()
        Self.change(&keyspace) { $0.lease(8, until: 600, of: Self.key.span, at: &$1) }
        expect(keyspace.stateHash(), differsFrom: hash)
        while !keyspace.continueSnapshot(byteBudget: 1000) {}
        let bytes = keyspace.takeSnapshotOutput()
        var copy = try restored(bytes, hashSecret: 2)
        expect(copy.stateHash(), equals: hash)
        expect(copy.shownKeyCount, equals: (form == .missing ? 0 : 1))
        var (digest, other) = (SnapshotDigest(seed: 1), SnapshotDigest(seed: 1))
        try digest.take(bytes)
        try other.take(snapshot(of: &copy))
        expect(digest.value, equals: other.value)
        expect(copy.expireStep(now: 500, limit: 9), equals: 1)
    }

    @Test("their bytes never change: old snapshots must be readable") func golden() {
        var keyspace = Self.make(.stale)
        let hex = snapshot(of: &keyspace).map { hexadecimal(UInt64($0), digitCount: 2) }.joined()
        let expected = [
            "01", "a1010000006b", "2c01000000000000",
            "3200000000000000", "0700000000000000", "f401000000000000", "03000000070707",
            "08", "0100000000000000",
        ]
        expect(hex, equals: expected.joined())
    }
}
