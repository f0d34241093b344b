import Expectations
import Node
import Primitives
import Testing

@testable import NodeProtocol

@Suite("A single node's loops") struct SingleNodeTests {
    private func bootstrapped(loops: Int = 1, durability: Durability = .sync) throws -> LoopRig {
        let rig = try LoopRig(
            directories: (0..<loops).map { _ in MemoryDirectory() }, durability: durability)
        rig.found()
        return rig
    }

    @Test("serves a write and a read", arguments: [1, 2], [Durability.sync, .periodic])
    func writeAndRead(loops: Int, durability: Durability) throws {
        let rig = try bootstrapped(loops: loops, durability: durability)
        let client = rig.connect()
        expect(rig.run([["SET", "a", "1"]], on: client), equals: "+OK\r\n")
        expect(rig.run([["GET", "a"], ["GET", "b"]], on: client), equals: "$1\r\n1\r\n$-1\r\n")
    }

    @Test("refuse clients while another cluster may have this node's keys", arguments: [1, 2])
    func standing(loops: Int) throws {
        let rig = try bootstrapped(loops: loops)
        let listeners = [ListenerKind.cluster, .plain]
        func replies(to request: [String]) -> [String] {
            listeners.map { listener in
                let client = rig.connect(loop: loops - 1, listener)
                return String(rig.run([request], on: client).prefix { $0 != " " && $0 != "\r\n" })
            }
        }
        for index in 0..<loops { rig.post(.standing(.unsure), to: index) }
        expect(replies(to: ["SET", "a", "1"]), equals: ["-LOADING", "-LOADING"])
        for index in 0..<loops { rig.post(.standing(.yields), to: index) }
        for request in [["SET", "a", "1"], ["GET", "a"], ["DBSIZE"], ["PING"]] {
            expect(replies(to: request), equals: ["-CLUSTERDOWN", "-CLUSTERDOWN"], "\(request)")
        }
        expect(replies(to: ["ECHO", "a"]), equals: ["$1", "$1"])
        for index in 0..<loops { rig.post(.standing(.serves), to: index) }
        expect(replies(to: ["GET", "a"]), equals: ["$-1", "$-1"])
    }

    @Test("a read in a pipeline sees the writes before it, and none after it", arguments: [1, 2])
    func ownPlace(loops: Int) throws {
        let rig = try bootstrapped(loops: loops)
        let client = rig.connect()
        let replies = rig.run(
            [
                ["SET", "k", "1"], ["GET", "k"], ["SET", "k", "2"], ["GET", "other"],
                ["GET", "k"], ["INCR", "k"], ["GET", "k"],
            ], on: client)
        expect(replies, equals: "+OK\r\n$1\r\n1\r\n+OK\r\n$-1\r\n$1\r\n2\r\n:3\r\n$1\r\n3\r\n")
    }

    @Test("keeps no entries in memory, as there is nobody to send them to", arguments: [1, 2])
    func unshared(loops: Int) throws {
        let rig = try bootstrapped(loops: loops)
        let client = rig.connect()
        rig.isDiskSlow = true
        _ = rig.run((0..<20).map { ["SET", "k\($0)", "v"] }, on: client)
        expect(rig.heldByteCount, above: 0)
        rig.isDiskSlow = false
        rig.finishDisk()
        rig.advance(milliseconds: 10)
        expect(rig.heldByteCount, equals: 0)
        _ = rig.takeReceived(client.id)
        let replies = rig.run([["INCRBY", "n", "2"], ["GET", "k7"]], on: client)
        expect(replies, equals: ":2\r\n$1\r\nv\r\n")
    }

    @Test("each random read draws again, behind a write of its own too", arguments: [false, true])
    func draws(behindWrite: Bool) throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        _ = rig.run([["HSET", "h", "a", "1", "b", "2"]], on: client)
        var requests = (0..<40).map { _ in ["HRANDFIELD", "h"] }
        if behindWrite { requests.insert(["HSET", "h", "a", "1"], at: 0) }
        let replies = rig.run(requests, on: client)
        expect(replies.contains("$1\r\na\r\n"))
        expect(replies.contains("$1\r\nb\r\n"))
    }

    @Test("nothing is acknowledged before the disk has it") func waitsForDisk() throws {
        let rig = try bootstrapped()
        rig.isDiskSlow = true
        let client = rig.connect()
        expect(rig.run([["SET", "a", "1"], ["PING"]], on: client), equals: "")
        rig.finishDisk()
        expect(rig.takeReceived(client.id), equals: "+OK\r\n+PONG\r\n")
    }

    @Test("what was acknowledged is there after a restart") func restart() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        for number in 0..<200 {
            expect(rig.run([["SET", "key:\(number)", "\(number)"]], on: client), equals: "+OK\r\n")
        }
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 1000)
        let reader = again.connect()
        for number in 0..<200 {
            let digits = "\(number)"
            expect(
                again.run([["GET", "key:\(number)"]], on: reader),
                equals: "$\(digits.count)\r\n\(digits)\r\n")
        }
    }

    @Test("a log that is snapshotted restarts with the same state") func snapshots() throws {
        let rig = try LoopRig { $0.limits.snapshotLogByteCount = 4096 }
        rig.found()
        let client = rig.connect()
        for number in 0..<500 {
            _ = rig.run([["SET", "key:\(number % 50)", "\(number)"]], on: client)
            if number % 50 == 0 { rig.advance(milliseconds: 20) }
        }
        rig.advance(milliseconds: 200)
        expect(rig.counters().snapshotsTaken, above: 2)
        let hashes = [1, 2].map { rig.stateHash(of: $0) }
        let again = try LoopRig(directories: rig.directories) {
            $0.limits.snapshotLogByteCount = 4096
        }
        again.advance(milliseconds: 1000)
        expect([1, 2].map { again.stateHash(of: $0) }, equals: hashes)
    }

    @Test("a snapshot whose record waits to be written is not taken again")
    func snapshotOnce() throws {
        let rig = try LoopRig { $0.limits.snapshotLogByteCount = 4096 }
        rig.found()
        let client = rig.connect()
        rig.isDiskSlow = true
        let value = String(repeating: "v", count: 5000)
        for _ in 0..<9 {
            _ = rig.run([["SET", "{b}", value]], on: client)
            rig.finishDisk()
        }
        _ = rig.run([["SET", "{b}", "1"]], on: client)
        let before = rig.counters().snapshotsTaken
        rig.advance(milliseconds: 10)
        expect(rig.waitingSnapshotRequestCount, above: 0)
        _ = rig.run([["SET", "{b}", "2"]], on: client)
        // The write that was in flight, then the snapshot's file; the next write is in flight.
        rig.finishDiskRequest()
        rig.finishSnapshotRequests()
        expect(rig.counters().snapshotsTaken, equals: before + 1)
        rig.advance(milliseconds: 50)
        expect(rig.waitingSnapshotRequestCount, equals: 0)
    }

    @Test("a malformed request closes that connection only") func malformed() throws {
        let rig = try bootstrapped()
        let bad = rig.connect()
        let good = rig.connect()
        expect(
            rig.send("*1\r\nPING\r\n", on: bad),
            equals: "-ERR Protocol error: expected '$', got 'P'\r\n")
        expect(rig.closed, equals: [bad.id])
        expect(rig.run([["PING"]], on: good), equals: "+PONG\r\n")
    }

    @Test("FLUSHALL and DBSIZE reach every shard", arguments: [1, 2]) func flush(loops: Int) throws
    {
        let rig = try bootstrapped(loops: loops)
        let client = rig.connect()
        for number in 0..<20 { _ = rig.run([["SET", "k\(number)", "v"]], on: client) }
        expect(rig.run([["DBSIZE"]], on: client), equals: ":20\r\n")
        expect(
            rig.run([["FLUSHALL"], ["GET", "k1"], ["DBSIZE"]], on: client),
            equals: "+OK\r\n$-1\r\n:0\r\n")
    }

    @Test("SCAN answers every key", arguments: [1, 2]) func scan(loops: Int) throws {
        let rig = try bootstrapped(loops: loops)
        let client = rig.connect()
        for number in 0..<100 { _ = rig.run([["SET", "key\(number)", "v"]], on: client) }
        var cursor = "0"
        var found: [String] = []
        repeat {
            let lines = rig.run([["SCAN", cursor]], on: client).split(separator: "\r\n")
            cursor = String(lines[2])
            found += lines.filter { $0.hasPrefix("key") }.map(String.init)
        } while cursor != "0"
        expect(found.sorted(), equals: (0..<100).map { "key\($0)" }.sorted())
    }

    @Test("SCAN goes on over shards until it has looked at enough keys") func scanAll() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        for number in 0..<100 { _ = rig.run([["SET", "key\(number)", "v"]], on: client) }
        let reply = rig.run([["SCAN", "0", "COUNT", "1000"]], on: client)
        expect(reply.hasPrefix("*2\r\n$1\r\n0\r\n*100\r\n"))
    }

    @Test("writes drain an expiry backlog between two ticks") func expiryKeepsUp() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        for batch in 0..<6 {
            _ = rig.run(
                (0..<500).map { ["SET", "{a}\(batch):\($0)", "1", "PX", "50"] }, on: client)
        }
        for _ in 0..<30 where rig.counters().expiredKeys == 0 { rig.advance(milliseconds: 10) }
        expect(rig.counters().expiredKeys, equals: 500)
        for _ in 0..<3 {
            _ = rig.run(Array(repeating: ["SET", "{a}", "1"], count: 500), on: client)
        }
        expect(rig.counters().expiredKeys, equals: 3000)
    }

    @Test("an idle shard takes more expiry steps while it has a backlog") func idleBacklog() throws
    {
        let rig = try bootstrapped()
        let client = rig.connect()
        for batch in 0..<9 {
            _ = rig.run(
                (0..<500).map { ["SET", "{a}\(batch):\($0)", "1", "PX", "50"] }, on: client)
        }
        for _ in 0..<30 where rig.counters().expiredKeys == 0 { rig.advance(milliseconds: 10) }
        rig.advance(milliseconds: 20)
        expect(rig.counters().expiredKeys, equals: 4500)
    }

    @Test("an expired key is gone, and so is its memory") func expiry() throws {
        let rig = try bootstrapped()
        let client = rig.connect()
        expect(rig.run([["SET", "a", "1", "PX", "50"]], on: client), equals: "+OK\r\n")
        expect(rig.run([["GET", "a"]], on: client), equals: "$1\r\n1\r\n")
        rig.advance(milliseconds: 60)
        expect(rig.run([["GET", "a"]], on: client), equals: "$-1\r\n")
        rig.advance(milliseconds: 300)
        expect(rig.run([["DBSIZE"]], on: client), equals: ":0\r\n")
    }
}
