import Expectations
import Node
import Primitives
import Testing

@testable import Replication

/// Shard 1 lives on the second of two loops, shard 2 on the first; `{b}` is in shard 1, `{a}` in
/// shard 2.
@Suite("Commands that concern all of a node's shards") struct AllShardsTests {
    private static let reached = ["SET", "{a}", "1"]
    private static let other = ["SET", "{b}", "1"]

    // MARK: WAIT

    /// A cluster of three whose last node gets nothing, and a client of the first, which leads.
    private func clusterWithSilentFollower(_ loops: Int) throws -> (
        ClusterRig, ClusterRig.Client
    ) {
        let rig = try ClusterRig(loops: loops)
        rig.delivers = { _, to, _ in to != 2 }
        return (rig, rig.connect(0))
    }

    @Test("WAIT counts the followers that have the connection's writes", arguments: [1, 2])
    func waitCounts(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        expect(
            rig.run([Self.reached, Self.other, ["WAIT", "2", "0"]], on: client),
            equals: "+OK\r\n+OK\r\n:2\r\n")
    }

    @Test(
        "WAIT waits for the writes on every shard, whatever loop it is on", arguments: [1, 2],
        [Self.reached, Self.other])
    func waitWaits(loops: Int, write: [String]) throws {
        let (rig, client) = try clusterWithSilentFollower(loops)
        expect(rig.run([write], on: client), equals: "+OK\r\n")
        expect(rig.run([["WAIT", "2", "0"], ["PING"]], on: client), equals: "")
        rig.advance(milliseconds: 200)
        expect(rig.take(client), equals: "")
        expect(rig.run([["WAIT", "1", "0"]], on: rig.connect(0)), equals: ":2\r\n")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.take(client), equals: ":2\r\n+PONG\r\n")
    }

    @Test("WAIT ends after its time with the number it has", arguments: [1, 2])
    func waitEnds(loops: Int) throws {
        let (rig, client) = try clusterWithSilentFollower(loops)
        expect(
            rig.run([Self.reached, Self.other, ["WAIT", "2", "100"]], on: client),
            equals: "+OK\r\n+OK\r\n")
        rig.advance(milliseconds: 90)
        expect(rig.take(client), equals: "")
        rig.advance(milliseconds: 20)
        expect(rig.take(client), equals: ":1\r\n")
        expect(rig.run([["WAIT", "1", "0"]], on: client), equals: ":1\r\n")
    }

    @Test("WAIT does not wait for what others write later", arguments: [1, 2])
    func waitForOwn(loops: Int) throws {
        let (rig, client) = try clusterWithSilentFollower(loops)
        expect(rig.run([Self.other, ["WAIT", "2", "0"]], on: client), equals: "+OK\r\n")
        let own = try require(rig.inspect(0)?.appliedIndex)
        expect(rig.run([Self.other], on: rig.connect(0)), equals: "+OK\r\n")
        // The follower gets all but the last entry, which is the other client's.
        rig.alters = { to, message in
            guard to == 2, case .append(var append) = message.body else { return }
            append.entries.removeAll { $0.index > own }
            message.body = .append(append)
        }
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        expect(rig.take(client), equals: ":2\r\n")
    }

    @Test("WAIT on a shard whose leadership is lost is told so", arguments: [1, 2])
    func waitUnblocked(loops: Int) throws {
        let (rig, client) = try clusterWithSilentFollower(loops)
        expect(rig.run([Self.other, ["WAIT", "2", "0"]], on: client), equals: "+OK\r\n")
        rig.lead(1)
        rig.advance(milliseconds: 500)
        expect(rig.take(client).hasPrefix("-UNBLOCKED "))
        // What was acknowledged is on a majority for good.
        expect(rig.run([["WAIT", "1", "0"]], on: client), equals: ":1\r\n")
    }

    @Test("a client that leaves while it waits leaves nothing behind", arguments: [1, 2])
    func waitAbandoned(loops: Int) throws {
        let (rig, client) = try clusterWithSilentFollower(loops)
        expect(rig.run([Self.other, ["WAIT", "2", "0"]], on: client), equals: "+OK\r\n")
        expect(rig.unfinishedPartCount(0), above: 0)
        rig.disconnect(client)
        expect(rig.unfinishedPartCount(0), equals: 0)
    }

    // MARK: DBSIZE

    @Test("DBSIZE counts no shard that is led without a lease", arguments: [1, 2])
    func sizeWithoutLease(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        expect(rig.run([Self.other, ["DBSIZE"]], on: client), equals: "+OK\r\n:1\r\n")
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        rig.advance(milliseconds: 290)
        // It still takes itself for the leader; another may be.
        expect(rig.inspect(0)?.role, equals: .leader)
        expect(rig.run([["DBSIZE"]], on: client), equals: "")
        rig.advance(milliseconds: 1500)
        expect(rig.inspect(0)?.role, differsFrom: .leader)
        expect(rig.take(client), equals: "-CLUSTERDOWN The cluster is down\r\n")
    }

    @Test(
        "without a majority it isn't known who has to do what concerns all keys",
        arguments: ["FLUSHALL", "DBSIZE", "SCAN 0", "KEYS *"])
    func noMajority(command: String) throws {
        let rig = try ClusterRig(loops: 2)
        let client = rig.connect(0)
        expect(rig.run([Self.other], on: client), equals: "+OK\r\n")
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        rig.advance(milliseconds: 1000)
        expect(rig.inspect(0)?.role, differsFrom: .leader)
        expect(rig.run([command.split(separator: " ").map(String.init)], on: client), equals: "")
        rig.advance(milliseconds: 1500)
        expect(rig.take(client), equals: "-CLUSTERDOWN The cluster is down\r\n")
    }

    @Test("DBSIZE waits until its leadership is confirmed", arguments: [1, 2])
    func sizeConfirmed(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        expect(rig.run([Self.reached, Self.other], on: client), equals: "+OK\r\n+OK\r\n")
        // The followers hear the leader, and their answers are lost.
        rig.delivers = { _, to, _ in to != 0 }
        rig.advance(milliseconds: 290)
        expect(rig.run([["DBSIZE"], Self.other], on: client), equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 100)
        expect(rig.take(client), equals: ":2\r\n+OK\r\n")
    }

    // MARK: SCAN

    /// All the keys that a scan of a node answers.
    private func scan(_ rig: ClusterRig, _ client: ClusterRig.Client, count: Int) -> [String] {
        var cursor = "0"
        var found: [String] = []
        repeat {
            let lines = rig.run([["SCAN", cursor, "COUNT", "\(count)"]], on: client)
                .split(separator: "\r\n")
            guard lines.count > 2 else { return ["no page: \(lines)"] }
            cursor = String(lines[2])
            found += lines.filter { $0.hasPrefix("key") }.map(String.init)
        } while cursor != "0"
        return found.sorted()
    }

    @Test("SCAN gives every key once, on whatever loop", arguments: [1, 2], [1, 7, 1000])
    func scanAll(loops: Int, count: Int) throws {
        let rig = try ClusterRig(loops: loops)
        for loop in 0..<loops {
            let client = rig.connect(0, loop: loop)
            for number in 0..<100 { _ = rig.run([["SET", "key\(number)", "v"]], on: client) }
            expect(scan(rig, client, count: count), equals: (0..<100).map { "key\($0)" }.sorted())
        }
    }

    @Test("a page of SCAN goes on over the shards of all loops", arguments: [1, 2])
    func scanPage(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        for number in 0..<100 { _ = rig.run([["SET", "key\(number)", "v"]], on: client) }
        let page = rig.run([["SCAN", "0", "COUNT", "1000"]], on: client)
        expect(page.hasPrefix("*2\r\n$1\r\n0\r\n*100\r\n"))
    }

    @Test("SCAN gives the keys of each shard's first and last slot", arguments: [1, 2], [1, 10])
    func scanEdges(loops: Int, count: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        // In slots 0, 8191, 8192 and 16383.
        let keys = [3444, 42889, 28500, 7487].map { "key\($0)" }
        for key in keys { expect(rig.run([["SET", key, "v"]], on: client), equals: "+OK\r\n") }
        expect(scan(rig, client, count: count), equals: keys.sorted())
    }

    @Test("SCAN asks each shard's own loop whether it leads", arguments: [1, 2])
    func scanStale(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        for number in 0..<20 { _ = rig.run([["SET", "key\(number)", "v"]], on: client) }
        for group: UInt32 in [1, 2] { rig.lead(1, group: group) }
        rig.advance(milliseconds: 1500)
        rig.deliversStatusBetweenLoops = false
        for group: UInt32 in [1, 2] { rig.lead(0, group: group) }
        expect(scan(rig, client, count: 10), equals: (0..<20).map { "key\($0)" }.sorted())
    }

    @Test(
        "SCAN covers a shard that has left the node, unless it was empty", arguments: [1, 2],
        [1, 7, 1000])
    func scanFormerShard(loops: Int, count: Int) throws {
        for group: UInt32 in [1, 2] {
            let rig = try ClusterRig(loops: loops)
            let keys = (0..<40).map { "key\($0)" }.sorted()
            for node in [1, 0] {
                rig.lead(node, group: group)
                rig.advance(milliseconds: 1500)
            }
            rig.link()
            let client = rig.connect(0)
            for key in keys { try require(rig.run([["SET", key, "v"]], on: client) == "+OK\r\n") }
            expect(scan(rig, rig.connect(1), count: count), equals: [])
            rig.lead(2, group: group)
            rig.advance(milliseconds: 1500)
            for loop in 0..<loops {
                expect(scan(rig, rig.connect(0, loop: loop), count: count), equals: keys)
            }
        }
    }

    @Test("a node's epoch changes when it gains a shard") func epochAfterElection() throws {
        let rig = try ClusterRig(loops: 1)
        let client = rig.connect(1)
        func epoch() -> [Substring] {
            rig.run([["CLUSTER", "INFO"]], on: client).split(separator: "\r\n").filter {
                $0.hasPrefix("cluster_my_epoch:")
            }
        }
        let before = epoch()
        rig.lead(1, group: 1)
        rig.advance(milliseconds: 1500)
        expect(epoch() != before)
    }

    @Test("SCAN covers former slots for ten minutes") func formerSlotsEnd() {
        func at(_ minutes: Int) -> Instant { .zero.advanced(milliseconds: minutes * 60_000) }
        var former = FormerSlots()
        func covers(_ slot: UInt16, isReplicatedHere: Bool = false, minute: Int) -> Bool {
            former.overlaps(
                SlotID(slot)...SlotID(slot), isReplicatedHere: isReplicatedHere, now: at(minute))
        }
        former.noteRestart(now: at(0))
        for minute in [1, 5] { former.noteLoss(of: [10...19], now: at(minute)) }
        expect([9, 10, 19, 20].map { covers($0, minute: 5) }, equals: [false, true, true, false])
        expect([14, 15].map { covers(10, minute: $0) }, equals: [true, false])
        expect(
            [9, 10].map { covers(0, isReplicatedHere: true, minute: $0) }, equals: [true, false])
    }

    @Test("SCAN sees the connection's own writes and not its later ones", arguments: [1, 2])
    func scanOrder(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        expect(rig.run([Self.reached, Self.other], on: client), equals: "")
        expect(rig.run([["SCAN", "0"], ["SET", "{b}late", "1"]], on: client), equals: "")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 200)
        let replies = rig.take(client)
        expect(replies.contains("*2\r\n$1\r\n0\r\n*2\r\n"), "\(replies)")
    }

    @Test("SCAN does not answer from a shard that is led without a lease", arguments: [1, 2])
    func scanWithoutLease(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        expect(rig.run([Self.other], on: client), equals: "+OK\r\n")
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        rig.advance(milliseconds: 290)
        expect(rig.run([["SCAN", "0"]], on: client), equals: "")
        rig.advance(milliseconds: 1000)
        expect(rig.take(client), equals: "-CLUSTERDOWN The cluster is down\r\n")
    }
}
