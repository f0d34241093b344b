import Expectations
import Primitives
import Testing

@testable import Keyspace

/// Snapshots, backups and `SCAN` have the keys in the order of their hashes.
@Suite("Tables that are changed in the order of the hashes") struct TableOrderTests {
    private static let count = 30_000

    private static func set(_ key: [UInt8], in keyspace: inout Keyspace) {
        var place = keyspace.locate(key.span, now: 0)
        keyspace.setString(key.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
    }

    /// Keys in the order of a walk, which the keyspace gets.
    private static func fill(_ keyspace: inout Keyspace) -> [[UInt8]] {
        for number in 0..<count { set(Array("key:\(number)".utf8), in: &keyspace) }
        var keys: [[UInt8]] = []
        var budget = ScanBudget(keyCount: .max)
        _ = keyspace.scan(
            from: .beginning, in: SlotID(0)...SlotID(0), budget: &budget, filter: ScanFilter(),
            now: 0, into: &keys)
        expect(keys.count, equals: count)
        return keys
    }

    /// The most buckets in a row that aren't empty: what one search may have to look at.
    private static func longestRun(_ keyspace: borrowing Keyspace) -> Int {
        guard let block = keyspace.tables[0].block else { return 0 }
        var (longest, run) = (0, 0)
        for index in 0..<block.capacity {
            run = block[index] == 0 ? 0 : run + 1
            longest = max(longest, run)
        }
        return longest
    }

    @Test("keys that come in that order don't pile up", arguments: [1, 2, 3] as [UInt64])
    func insertion(secret: UInt64) {
        var source = Keyspace(hashSecret: secret, isWhole: true)
        var copy = Keyspace(hashSecret: secret, isWhole: true)
        var longest = 0
        for (number, key) in Self.fill(&source).enumerated() {
            Self.set(key, in: &copy)
            if number % 500 == 0 { longest = max(longest, Self.longestRun(copy)) }
        }
        expect(longest, below: 1000)
    }

    @Test("a resize ends without further changes, and loses no key") func backgroundResize() {
        var keyspace = Keyspace(hashSecret: 1, isWhole: true)
        let keys = (0...3072).map { Array("key:\($0)".utf8) }
        for key in keys { Self.set(key, in: &keyspace) }
        let before = keyspace.tables[0].bucketCount
        for _ in 0..<4 { keyspace.continueResize(bucketCount: 1024) }
        let after = keyspace.tables[0].bucketCount
        let foundCount = keys.count { keyspace.locate($0.span, now: 0).isPresent }
        expect(before == 4096 + 8192 && after == 8192 && foundCount == keys.count)
    }

    @Test("nor do those that are left when a table shrinks", arguments: [false, true])
    func removal(isBackwards: Bool) {
        var keyspace = Keyspace(hashSecret: 1, isWhole: true)
        let keys = Self.fill(&keyspace)
        var longest = 0
        for (number, key) in (isBackwards ? keys.reversed() : keys).enumerated() {
            var place = keyspace.locate(key.span, now: 0)
            keyspace.remove(&place)
            if number % 100 == 0 { longest = max(longest, Self.longestRun(keyspace)) }
        }
        expect(longest, below: 1000)
    }
}
