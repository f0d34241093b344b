import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import Sessions
@testable import ShardState

@Suite("WAIT") struct ReplicaWaitTests {
    private let connection = NodeConnection(
        loop: 0, connection: ConnectionID(index: 1, generation: 0))

    private func wait(deadline: Instant? = nil) -> ReplicaWait {
        ReplicaWait(
            options: WaitOptions(connection: connection, count: 1, milliseconds: 0), written: [],
            deadline: deadline)
    }

    @Test("a wait is looked at when its followers have the entry, or its time has come") func due()
    {
        var waits = ReplicaWaits()
        let now = ComponentRig.now.boot
        waits.add(wait(), number: 1)
        waits.watch(LogIndex(10), of: ShardIndex(2), followers: 2, number: 1)
        waits.add(wait(deadline: now.advanced(milliseconds: 50)), number: 2)
        func due(_ milliseconds: Int, _ index: UInt64) -> [UInt64] {
            waits.takeDue(now: now.advanced(milliseconds: milliseconds)) { shard, followers in
                shard == ShardIndex(2) && followers == 2 ? LogIndex(index) : .zero
            }
        }
        expect(due(0, 9), equals: [])
        expect(due(0, 10), equals: [1])
        expect(due(49, 99), equals: [])
        expect(due(50, 99), equals: [2])
    }

    @Test("all are looked at when a shard has other members") func members() {
        var waits = ReplicaWaits()
        waits.add(wait(), number: 1)
        waits.add(wait(), number: 2)
        waits.shardChanged()
        let now = ComponentRig.now.boot
        expect(waits.takeDue(now: now) { _, _ in .zero }, equals: [1, 2])
        expect(waits.takeDue(now: now) { _, _ in .zero }, equals: [])
    }

    @Test("a wait that ended leaves nothing that a later one would find") func ended() {
        var waits = ReplicaWaits()
        let now = ComponentRig.now.boot
        for number: UInt64 in 1...1000 {
            waits.add(wait(deadline: now.advanced(milliseconds: 10)), number: number)
            waits.remove(number)
        }
        waits.add(wait(), number: 1001)
        expect(waits.takeDue(now: now.advanced(milliseconds: 20)) { _, _ in .zero }, equals: [])
    }

    @Test("a time-out longer than a life is no short one") func longTimeout() throws {
        let rig = try LoopRig()
        rig.found()
        let client = rig.connect()
        expect(rig.run([["WAIT", "1", "9223372036854775807"]], on: client), equals: "")
        rig.advance(milliseconds: 1000)
        expect(rig.takeReceived(client.id), equals: "")
    }

    @Test("10,000 clients in WAIT cost nothing in turns that don't concern them") func crowd()
        throws
    {
        let rig = try LoopRig()
        rig.found()
        let waiting = (0..<10_000).map { number in
            let client = rig.connect()
            rig.receive(resp(["SET", "key\(number)", "value"]), on: client)
            return client
        }
        _ = rig.send("PING\r\n", on: waiting[0])
        // A node alone has no followers: these wait until they are unblocked or gone.
        for client in waiting { rig.receive(resp(["WAIT", "1", "0"]), on: client) }
        let other = rig.connect()
        _ = rig.run([["SET", "a", "1"]], on: other)
        let before = rig.counters()
        for number in 0..<100 { _ = rig.run([["SET", "a", "\(number)"]], on: other) }
        let after = rig.counters()
        expect(after.waitChecks, equals: before.waitChecks)
        expect(after.resumptions, equals: before.resumptions)
        expect(rig.takeReceived(waiting[5].id), equals: "+OK\r\n")
        rig.disconnect(waiting[5])
        expect(rig.run([["INFO", "clients"]], on: other).contains("blocked_clients:9999\r\n"))
    }
}
