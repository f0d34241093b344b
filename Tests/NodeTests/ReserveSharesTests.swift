import Expectations
import Primitives
import Testing

@testable import ShardState

@Suite("The shares of the queue reserve") struct ReserveSharesTests {
    private var shares = ReserveShares()

    private mutating func charge(_ byteCount: Int, to key: String, operation: UInt64 = 1) {
        shares.charge(byteCount, to: [Array(key.utf8)], in: .whole(0), operation: operation) { _ in
            50
        }
    }

    private func taken(_ key: String, in database: DatabaseID = .whole(0), shardCount: Int = 1)
        -> Int
    {
        shares.taken(by: [Array(key.utf8)], in: database) { _ in shardCount }.onNode
    }

    @Test(
        "count keys together up to the last separator before a digit",
        arguments: [
            ("session:1", "session:abc", true), ("app:session:1", "app:jobs:1", false),
            ("user:1:cart", "user:2:name", true), ("8f14e45f", "c9f0f895", true),
            ("unacked", "results", false), ("meta-17", "meta-4f", true),
        ])
    mutating func prefixes(first: String, second: String, areTogether: Bool) {
        charge(100, to: first)
        expect([taken(second), taken(first, in: .whole(1))], equals: [areTogether ? 100 : 0, 0])
    }

    @Test("take a write's size until it is applied, and then its key's growth")
    mutating func growth() {
        charge(100, to: "running", operation: 5)
        for (applied, size, expected) in [(4, 50, 100), (5, 80, 30), (5, 50, 0)] {
            shares.measure(through: UInt64(applied)) { _ in
                true
            } size: { _, _ in
                (size, false)
            }
            expect(taken("running"), equals: expected)
        }
        shares.measure(through: 5) { _ in
            false
        } size: { _, _ in
            (0, false)
        }
        expect(shares.isEmpty)
    }

    @Test("keep measuring a worker's key beside a flood") mutating func flood() {
        charge(100, to: "running")
        for number in 0..<1000 { charge(10, to: "session:\(number)") }
        shares.measure(through: 1) { _ in
            true
        } size: { key, _ in
            (key.count == 7 ? 50 : 60, false)
        }
        expect([taken("running"), taken("session:new")], equals: [0, 10_000])
    }

    @Test("charge a long queue to no other key") mutating func longQueue() {
        charge(100, to: "shop:retry")
        shares.measure(through: 1) { _ in
            true
        } size: { _, _ in
            (1050, true)
        }
        expect([taken("shop:retry"), taken("shop:queues")], equals: [1000, 0])
    }

    @Test("count a flood that has a prefix for each key") mutating func scattered() {
        let letters = "abcdefghijklmnopqrstuvwxyz"
        for first in letters {
            for second in letters { charge(10, to: "user:\(first)\(second):cart") }
        }
        expect([taken("user:new:cart"), taken("running")], equals: [10 * (26 * 26 - 32), 0])
    }

    @Test("assume that spread keys have grown on every shard") mutating func spread() {
        charge(100, to: "job:1")
        expect([taken("job:1", shardCount: 8), taken("job:2", shardCount: 8)], equals: [100, 800])
    }
}
