import Expectations
import Node
import Primitives
import Testing

@testable import NodeProtocol

@Suite("Full disks") struct FullDiskTests {
    private static let value = String(repeating: "v", count: 2000)

    private func isRefused(_ reply: String) -> Bool {
        reply.hasPrefix("-MISCONF Errors writing to the journal: No space left on device")
    }

    // MARK: A node alone

    /// A single node that has refused a write because there was no room, and how many writes it accepted
    /// before.
    private func full(
        _ adjust: (inout LoopSettings) -> Void = { _ in }
    ) throws -> (rig: LoopRig, client: (loop: Int, id: ConnectionID), count: Int) {
        let rig = try LoopRig(adjust: adjust)
        rig.found()
        let client = rig.connect()
        rig.isDiskFull = true
        // Where a file system can't set room aside.
        rig.directories[0].reservedByteCount = 0
        for count in 0..<60 {
            let reply = rig.run([["SET", "{b}\(count)", Self.value]], on: client)
            if isRefused(reply) { return (rig, client, count) }
            expect(reply, equals: "+OK\r\n")
        }
        Issue.record("60 writes of 2000 bytes fit on a full disk")
        return (rig, client, 60)
    }

    @Test("refuse writes, let reads go on, and end by themselves")
    func alone() throws {
        let (rig, client, count) = try full()
        expect(count, above: 10)
        expect(isRefused(rig.run([["DEL", "{b}0"]], on: client)))
        expect(isRefused(rig.run([["FLUSHALL"]], on: client)))
        expect(rig.run([["STRLEN", "{b}0"]], on: client), equals: ":2000\r\n")
        // A write that changes nothing needs no room.
        expect(rig.run([["SET", "{b}0", "x", "NX"]], on: client), equals: "$-1\r\n")
        expect(rig.run([["INFO", "persistence"]], on: client).contains("martlet_disk:full\r\n"))
        rig.advance(milliseconds: 5000)
        expect(isRefused(rig.run([["SET", "{b}", "x"]], on: client)))
        rig.isDiskFull = false
        rig.advance(milliseconds: 300)
        expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
        expect(rig.run([["INFO", "persistence"]], on: client).contains("martlet_disk:ok\r\n"))
    }

    @Test("refuse writes while the one before them waits for room, which is no sign of a hung disk")
    func refusedWrite() throws {
        let rig = try LoopRig()
        rig.found()
        let (first, second) = (rig.connect(), rig.connect())
        expect(rig.run([["SET", "{b}", "0"]], on: first), equals: "+OK\r\n")
        rig.isDiskSlow = true
        expect(rig.run([["SET", "{b}", "1"]], on: first), equals: "")
        rig.noteRefusalOfWrite(code: 28)
        rig.advance(milliseconds: 1000)
        expect(isRefused(rig.run([["SET", "{b}", "2"]], on: second)))
        expect(rig.run([["GET", "{b}"]], on: second), equals: "$1\r\n0\r\n")
        expect(rig.counters().hungDisks == 0 && rig.counters().fullDisks == 1)
        rig.noteRefusalOfWrite(code: 0)
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(first.id), equals: "+OK\r\n")
        rig.advance(milliseconds: 300)
        expect(rig.run([["SET", "{b}", "2"]], on: second), equals: "+OK\r\n")
    }

    @Test("lose nothing that was acknowledged, also when the node restarts while full")
    func restart() throws {
        let (rig, _, count) = try full()
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 2000)
        let client = again.connect()
        for number in 0..<count {
            expect(again.run([["STRLEN", "{b}\(number)"]], on: client), equals: ":2000\r\n")
        }
    }

    @Test("a node that starts on one waits for room, if it has kept none", arguments: [0, 1 << 20])
    func start(reservedByteCount: Int) throws {
        let (rig, _, count) = try full()
        rig.directories[0].reservedByteCount = reservedByteCount
        let again = try LoopRig(directories: rig.directories, isDiskFull: true) {
            $0.parkMilliseconds = 100
        }
        expect(again.run([["PING"]], on: again.connect()), equals: "+PONG\r\n")
        again.advance(milliseconds: 2000)
        let client = again.connect()
        var reply = again.run([["STRLEN", "{b}0"]], on: client)
        again.advance(milliseconds: 200)
        reply += again.takeReceived(client.id)
        let reason = "can't begin its log: No space left on device"
        expect(
            reply,
            equals: (reservedByteCount > 0
                ? ":2000\r\n" : "-LOADING the node has just started, and \(reason)\r\n"))
        let isReported = again.controlPlanePosts.contains { message in
            guard case .groupStatus(let reports) = message else { return false }
            return reports.contains { $0.impairment == .noRoom }
        }
        expect(isReported, "or others would take the node for ready")
        again.isDiskFull = false
        again.advance(milliseconds: 2000)
        expect(
            again.run([["STRLEN", "{b}\(count - 1)"]], on: again.connect()), equals: ":2000\r\n")
    }

    @Test("what was taken in before is answered: done, unknown, or not done") func fates() throws {
        let rig = try LoopRig()
        rig.found()
        let client = rig.connect()
        let large = String(repeating: "w", count: 70_000)
        rig.directories[0].reservedByteCount = 0
        rig.isDiskSlow = true
        expect(rig.run([["SET", "{b}1", "done"], ["GET", "{b}1"]], on: client), equals: "")
        // An entry that needs a file of its own, and one that waits for it.
        rig.finishDiskRequest()
        expect(rig.takeReceived(client.id), equals: "+OK\r\n$4\r\ndone\r\n")
        expect(rig.run([["SET", "{b}2", large]], on: client), equals: "")
        expect(rig.run([["SET", "{b}3", "open"], ["GET", "{b}3"]], on: client), equals: "")
        rig.isDiskFull = true
        rig.isDiskSlow = false
        rig.finishDisk()
        rig.advance(milliseconds: 4000)
        expect(rig.takeReceived(client.id), equals: "")
        rig.advance(milliseconds: 2000)
        let replies = rig.takeReceived(client.id)
        expect(replies.hasPrefix("-UNCERTAIN "))
        expect(replies.split(separator: "\r\n").dropFirst().allSatisfy { isRefused(String($0)) })
        expect(replies.split(separator: "\r\n").count, equals: 3)
        rig.isDiskFull = false
        rig.advance(milliseconds: 300)
        let reads = [["STRLEN", "{b}2"], ["EXISTS", "{b}3"]]
        expect(rig.run(reads, on: client), equals: ":70000\r\n:0\r\n")
    }

    @Test("a snapshot that has no room is given up, and taken when there is some")
    func snapshot() throws {
        let rig = try LoopRig { settings in
            settings.limits.snapshotLogByteCount = 4096
            settings.snapshotChunkByteCount = 256
            settings.snapshotSliceByteCount = 64
        }
        rig.found()
        let client = rig.connect()
        for number in 0..<20 {
            _ = rig.run([["SET", "{b}\(number)", "before"]], on: client)
        }
        rig.advance(milliseconds: 1500)
        let before = rig.counters().snapshotsTaken
        rig.isDiskFull = true
        // Where a file system can't set room aside.
        rig.directories[0].reservedByteCount = 0
        for number in 0..<10 {
            expect(rig.run([["SET", "{b}\(number)", Self.value]], on: client), equals: "+OK\r\n")
        }
        rig.advance(milliseconds: 3000)
        expect(rig.counters().snapshotsTaken, equals: before)
        expect(rig.directories[0].contents.keys.allSatisfy { !$0.name.hasSuffix(".part") })
        expect(
            rig.run([["SET", "{b}1", "after"]], on: client), equals: "+OK\r\n", "the log has room")
        rig.isDiskFull = false
        rig.advance(milliseconds: 1500)
        expect(rig.counters().snapshotsTaken, above: before)
        let hash = rig.stateHash(of: 1)
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 2000)
        expect(again.stateHash(of: 1), equals: hash)
    }

    /// A node alone that has written four segments, and has no room since.
    private func longFull() throws -> (rig: LoopRig, client: (loop: Int, id: ConnectionID)) {
        let rig = try LoopRig { $0.snapshotSliceByteCount = 512 }
        rig.found()
        let client = rig.connect()
        for number in 0..<130 {
            expect(
                rig.run([["SET", "{b}\(number % 9)", Self.value]], on: client), equals: "+OK\r\n")
        }
        rig.advance(milliseconds: 2000)
        rig.isDiskFull = true
        return (rig, client)
    }

    /// Writes 50 times a second.
    ///
    /// - Returns: How many of them were done.
    private func write(
        _ rig: LoopRig, on client: (loop: Int, id: ConnectionID), count: Int
    ) -> Int {
        (0..<count).count { number in
            rig.advance(milliseconds: 20)
            let reply = rig.run([["SET", "{b}\(number % 9)", Self.value]], on: client)
            expect(reply == "+OK\r\n" || isRefused(reply))
            return reply == "+OK\r\n"
        }
    }

    @Test("leave room for snapshots, which make room for the log") func reserve() throws {
        let (rig, client) = try longFull()
        expect(rig.directories[0].reservedByteCount, above: 20_000)
        expect(rig.counters().snapshotsTaken, equals: 0)
        // Many times what there is in segments.
        expect(write(rig, on: client, count: 500), above: 450)
        expect(rig.counters().snapshotsTaken, above: 3)
        expect(
            rig.directories[0].contents.keys.count, below: 12, "\(rig.directories[0].contents.keys)"
        )
        let hash = rig.stateHash(of: 1)
        let again = try LoopRig(directories: rig.directories)
        again.advance(milliseconds: 2000)
        expect(again.stateHash(of: 1), equals: hash)
    }

    @Test("a batch that no segment has room for gets one of its size from what is kept")
    func makeshift() throws {
        let (rig, client) = try longFull()
        for count in 1...3 {
            let value = String(repeating: "w", count: 40_000 + count)
            _ = rig.run([["SET", "{b}large", value]], on: client)
            rig.advance(milliseconds: 2000)
        }
        _ = rig.takeReceived(client.id)
        expect(rig.run([["STRLEN", "{b}large"]], on: client), equals: ":40003\r\n")
        expect(rig.counters().snapshotsTaken, above: 0)
        for _ in 0..<20 {
            rig.advance(milliseconds: 3000)
            expect(write(rig, on: client, count: 5), above: 0, "an only segment gets free, too")
        }
    }

    @Test("refuse writes when that room is used up, and it is kept again when there is some")
    func usedUp() throws {
        let (rig, client) = try longFull()
        let kept = rig.directories[0].reservedByteCount
        rig.directories[0].reservedByteCount = 0
        expect(write(rig, on: client, count: 300), below: 40)
        expect(rig.counters().snapshotsTaken, equals: 0)
        rig.isDiskFull = false
        rig.advance(milliseconds: 12_000)
        expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
        expect(rig.directories[0].reservedByteCount, atLeast: kept / 2)
        let info = rig.run([["INFO", "persistence"]], on: client)
        expect(
            info.contains("martlet_snapshots_reserve:\(rig.directories[0].reservedByteCount)\r\n"))
    }

    // MARK: A node among others

    /// Three nodes with small segments, the first of which leads.
    private func cluster(_ adjust: @escaping (inout LoopSettings) -> Void = { _ in }) throws
        -> ClusterRig
    {
        let rig = try ClusterRig(segmentByteCount: 1 << 16) { _, settings in adjust(&settings) }
        rig.lead(0)
        return rig
    }

    /// Writes until a reply is an error.
    private func fill(_ rig: ClusterRig, on client: ClusterRig.Client, limit: Int = 200) -> String {
        for count in 0..<limit {
            let reply = rig.run([["SET", "{b}\(count)", Self.value]], on: client)
            if reply != "+OK\r\n" { return reply }
        }
        return "+OK\r\n"
    }

    @Test("hand leaderships over, at once, and get none while full") func handover() throws {
        let rig = try cluster()
        rig.link(featureVersion: FeatureVersion.first)
        rig.setDisk(of: 0, isFull: true)
        let client = rig.connect(0)
        _ = fill(rig, on: client)
        rig.advance(milliseconds: 50)
        _ = rig.take(client)
        let next = try require(rig.leader(of: 1))
        expect(next, differsFrom: 0)
        expect(rig.run([["SET", "{b}", "x"]], on: client).hasPrefix("-MOVED "))
        expect(rig.run([["SET", "{b}", "x"]], on: rig.connect(next)), equals: "+OK\r\n")
        expect(rig.log(0).contains { $0.contains("the disk is full: make a segment: No space") })
        // The next leader is not the full node.
        rig.crash(next)
        rig.advance(milliseconds: 3000)
        expect(rig.leader(of: 1), equals: 3 - next)
        rig.setDisk(of: 0)
        rig.advance(milliseconds: 500)
        rig.lead(0)
        expect(rig.leader(of: 1), equals: 0)
        expect(rig.run([["GET", "{b}"]], on: rig.connect(0)), equals: "$1\r\nx\r\n")
    }

    @Test("keep a follower from acknowledging, and it catches up when there is room")
    func follower() throws {
        let rig = try cluster { $0.limits.entryCacheByteCount = 1 << 16 }
        rig.readsLog = { _ in nil }
        rig.setDisk(of: 2, isFull: true)
        let client = rig.connect(0)
        expect(fill(rig, on: client, limit: 150), equals: "+OK\r\n")
        // Soon it has made room by snapshots.
        rig.advance(milliseconds: 100)
        let behind = try require(rig.matchIndex(of: 2))
        let last = try require(rig.matchIndex(of: 1))
        expect(last - behind, above: 100)
        expect(rig.inspect(2)?.term, equals: rig.inspect(0)?.term)
        rig.setDisk(of: 2)
        rig.advance(milliseconds: 6000)
        expect(rig.matchIndex(of: 2), equals: rig.matchIndex(of: 1))
        expect(rig.stateHash(2), equals: rig.stateHash(0))
    }

    @Test("of a majority make the leader refuse writes, though it has room itself")
    func majority() throws {
        let rig = try cluster()
        rig.setDisk(of: 1, isFull: true)
        rig.setDisk(of: 2, isFull: true)
        let client = rig.connect(0)
        var reply = ""
        for count in 0..<200 where !reply.hasPrefix("-") {
            reply = rig.run([["SET", "{b}\(count)", Self.value]], on: client)
            rig.advance(milliseconds: 60)
        }
        expect(isRefused(reply))
        expect(rig.leader(of: 1), equals: 0)
        expect(rig.run([["STRLEN", "{b}0"]], on: client), equals: ":2000\r\n")
        rig.setDisk(of: 1)
        rig.advance(milliseconds: 500)
        expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
    }

    @Test("everywhere leave a cluster that can be read, with a new leader when one dies")
    func everywhere() throws {
        let rig = try cluster()
        for node in 0..<3 {
            rig.setDisk(of: node, isFull: true)
            rig.emptyReserve(of: node)
        }
        let client = rig.connect(0)
        _ = fill(rig, on: client)
        rig.advance(milliseconds: 2000)
        _ = rig.take(client)
        let leader = try require(rig.leader(of: 1))
        let reader = rig.connect(leader)
        expect(isRefused(rig.run([["SET", "{b}", "x"]], on: reader)))
        expect(rig.run([["STRLEN", "{b}0"]], on: reader), equals: ":2000\r\n")
        rig.crash(leader)
        rig.advance(milliseconds: 6000)
        let next = try require(rig.leader(of: 1))
        expect(next, differsFrom: leader)
        expect(rig.run([["STRLEN", "{b}0"]], on: rig.connect(next)), equals: ":2000\r\n")
        expect(isRefused(rig.run([["SET", "{b}", "x"]], on: rig.connect(next))))
        for node in 0..<3 { rig.setDisk(of: node) }
        rig.advance(milliseconds: 1000)
        let last = try require(rig.leader(of: 1))
        expect(rig.run([["SET", "{b}", "x"]], on: rig.connect(last)), equals: "+OK\r\n")
    }
}
