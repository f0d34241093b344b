import Commands
import Expectations
import Keyspace
import Primitives
import Testing
import Topology

@testable import Consensus
@testable import Node
@testable import Replication
@testable import ShardState

/// Node 0 leads the home shard. Node 1 leads group 2, which has the hash slot of `{a}`.
@Suite("Progress with spread keys") struct SpreadProgressTests {
    private func makeRig(rules: String, usesFastPaths: Bool = true, hasLeases: Bool = false) throws
        -> ClusterRig
    {
        let rig = try ClusterRig { _, settings in
            (settings.takesFastPath, settings.partByteCount) = (usesFastPaths, 4000)
            if hasLeases { settings.raft.leaseMilliseconds = 270 }
        }
        rig.link()
        rig.lead(1, group: 2)
        try setRules(rules, on: rig)
        return rig
    }

    /// Without a control plane, a move's window never advances.
    private func setRules(_ text: String, on rig: ClusterRig) throws {
        let rules = try require(SpreadRules(text: text))
        let change = ParameterChange(
            node: ClusterRig.nodeID(0),
            mark: ParameterChangeMark(process: 1, number: rules.version),
            values: [ParameterValue(SpreadRules.parameter, text)])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 1000)
        try require(rig.metadata(1).spreadRules == rules)
    }

    private func enableNotifications(on rig: ClusterRig) {
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 9),
            values: [ParameterValue("notify-keyspace-events", "KA")])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 200)
    }

    private func ask(_ rig: ClusterRig, _ words: String...) -> String {
        let client = rig.connect(1, .plain)
        rig.receive([words], on: client)
        rig.advance(milliseconds: 200)
        return rig.take(client)
    }

    @Test("a loan waits for the captured events of its own keys, and for no earlier loan")
    func barriers() throws {
        let rig = try makeRig(rules: "2 0 =user:")
        try require(ask(rig, "STREAM.SET", "log", "CAPTURE", "user:") == "+OK\r\n")
        rig.deliversBulk = { _, _ in false }
        for key in ["user:{a}1", "user:{a}2"] { _ = ask(rig, "SET", key, "v") }
        var outbox = try require(
            rig.withReplica(on: 1, group: 2) { $0.replicas.shards[$1].ownedMachine.captureOutbox })
        let events = try require(outbox.queues.first).items.map(\.number)
        try require(events.count == 2)
        // The return of an earlier loan leaves this.
        outbox.append(
            .barrier(OutboxPosition(source: SpreadRules.homeSlot, number: 1)), to: 0, now: 0)
        let barriers = try (1...3).map { number in
            let handover = CaptureHandover(
                outbox.queues[0], of: SlotID(8192), inheritedNumber: outbox.inheritedNumber,
                for: [Array("user:{a}\(number)".utf8)])
            return try require(handover).barrier?.number
        }
        expect(barriers, equals: [events[0], events[1], nil])
    }

    @Test("captured events reach a moving stream without a loan", arguments: [false, true])
    func movingStream(movesHome: Bool) throws {
        let rig = try makeRig(rules: movesHome ? "2 0 =log: =user:" : "2 0 =user:")
        func borrowedCount() throws -> UInt64 {
            try require(
                rig.withReplica(on: 0) { $0.replicas.shards[$1].ownedMachine.ledger.takenCount })
        }
        try require(ask(rig, "STREAM.SET", "log:{a}", "CAPTURE", "user:") == "+OK\r\n")
        // Endless loans would keep the rig from settling.
        var frameCount = 0
        rig.deliversBulk = { _, _ in
            frameCount += 1
            return frameCount < 1000
        }
        try setRules("4 0>16384 \(movesHome ? "-" : "+")log: =user:", on: rig)
        let before = try borrowedCount()
        try require(frameCount < 1000, "the idle stream was borrowed \(before) times")
        for key in ["user:{a}", "user:{b}", "user:{a}"] { _ = ask(rig, "SET", key, "v") }
        try expect(borrowedCount(), equals: before)
        expect(ask(rig, "XLEN", "log:{a}"), equals: ":3\r\n")
        try expect(borrowedCount(), above: before, "other requests borrow the stream")
    }

    @Test(
        "a lock that changes shards lasts for its lease, whichever clock is ahead",
        arguments: [0, 1])
    func lease(nodeAhead: Int) throws {
        let rig = try makeRig(rules: "2 0 =user:")
        let now = rig.now
        _ = rig.withReplica(on: nodeAhead, group: UInt32(nodeAhead + 1)) { core, index in
            let stamp = core.replicas.shards[index].raft.clock.stamp(now: now)
            core.replicas.shards[index].raft.clock.observe(
                stamp: stamp + 19, of: Term(99), now: now)
        }
        let client = rig.connect(1, .plain)
        /// Asks the home shard if `isBorrowed`, and else the key's owner.
        func acquires(_ holder: String, isBorrowed: Bool) throws -> Bool {
            let request = ["LOCK.ACQUIRE", "user:{a}", holder, "PX", "1000"]
            let reply = rig.run(
                isBorrowed ? [["MULTI"], ["INCR", "home"], request, ["EXEC"]] : [request],
                on: client)
            let last = try require(reply.split(separator: "\r\n").last)
            try require(last.hasPrefix(":") || last == "$-1", "\(reply)")
            return last != "$-1"
        }
        // The first holder asks the slower clock, and the second the faster.
        try require(acquires("first", isBorrowed: nodeAhead == 1))
        rig.advance(milliseconds: 990)
        try expect(!acquires("second", isBorrowed: nodeAhead == 0))
        rig.advance(milliseconds: 30)
        try expect(acquires("second", isBorrowed: nodeAhead == 0))
    }

    @Test("a blocked read that times out behind an unapplied loan is not refused")
    func timedOutRead() throws {
        let rig = try makeRig(rules: "2 0 =user:")
        let (reader, borrower) = (rig.connect(1, .plain), rig.connect(0, .plain))
        let loan = [["MULTI"], ["INCR", "home"], ["EXISTS", "user:{a}"], ["EXEC"]]
        _ = rig.run(loan, on: borrower)
        _ = ask(rig, "XADD", "user:{a}", "1-0", "field", "value")
        // Only an entry decides about this deadline, so the read's last try has to wait for one.
        try require(rig.run([["PEXPIRE", "user:{a}", "100"]], on: reader) == ":1\r\n")
        rig.receive([["XREAD", "BLOCK", "150", "STREAMS", "user:{a}", "$"]], on: reader)
        rig.advance(milliseconds: 20)
        for node in 0..<3 { rig.setDisk(of: node, isHung: true) }
        rig.receive(loan, on: borrower)
        rig.advance(milliseconds: 160)
        try require(rig.take(reader).isEmpty)
        for node in 0..<3 { rig.setDisk(of: node) }
        rig.advance(milliseconds: 1000)
        expect(rig.take(reader), equals: "*-1\r\n")
    }

    @Test(
        "a new subscriber gets a key's events in order though one of its feeds opens late",
        arguments: [false, true])
    func lateFeed(hasLeases: Bool) throws {
        let rig = try makeRig(rules: "2 0 =user:", hasLeases: hasLeases)
        enableNotifications(on: rig)
        let (subscriber, channel) = (rig.connect(2, .plain), "__keyspace@0__:user:{a}")
        rig.deliversBulk = { $0 != 2 || $1 != 0 }
        try require(rig.run([["SUBSCRIBE", channel]], on: subscriber).isEmpty)
        rig.advance(milliseconds: 20)
        try require(ask(rig, "MSETNX", "user:{a}", "v", "home", "v") == ":1\r\n")
        try require(ask(rig, "DEL", "user:{a}") == ":1\r\n")
        rig.deliversBulk = { _, _ in true }
        rig.advance(milliseconds: 3000)
        try require(ask(rig, "MSETNX", "user:{a}", "v", "other", "v") == ":1\r\n")
        try require(ask(rig, "DEL", "user:{a}") == ":1\r\n")
        rig.advance(milliseconds: 1000)
        let words = rig.take(subscriber).split(separator: "\r\n")
        let events = words.filter { $0 == "set" || $0 == "del" }
        // Only a leader with a lease replays all events from before it has heard of the subscription.
        expect(events.count >= (hasLeases ? 4 : 2))
        expect(events, equals: Array(["set", "del", "set", "del"].suffix(events.count)))
    }

    @Test(
        "the home shard's events wait for those of its child, of which the subscriber's node has yet to learn"
    )
    func unknownChild() throws {
        let rig = try makeRig(rules: "2 0 =user:")
        enableNotifications(on: rig)
        let subscriber = rig.connect(2, .plain)
        try require(!rig.run([["SUBSCRIBE", "__keyspace@0__:user:{c}"]], on: subscriber).isEmpty)
        rig.delivers = { _, to, _ in to != 2 }
        rig.propose(.splitShard(GroupID(1), at: SlotID(4096)))
        rig.advance(milliseconds: 150)
        try require(rig.metadata(2).shard(of: SlotID(4096)) == GroupID(1))
        try require(ask(rig, "SET", "user:{c}", "v") == "+OK\r\n")
        try require(ask(rig, "RENAME", "user:{c}", "home") == "+OK\r\n")
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 1000)
        let words = rig.take(subscriber).split(separator: "\r\n")
        expect(words.filter { $0 == "set" || $0 == "rename_from" }, equals: ["set", "rename_from"])
    }

    @Test("a series of long writes gives way to a loan", arguments: [false, true])
    func longWrites(usesFastPaths: Bool) throws {
        let rig = try makeRig(rules: "2 0 =user:", usesFastPaths: usesFastPaths)
        let (writer, reader) = (rig.connect(1, .plain), rig.connect(0, .plain))
        let writes = (0..<40).map {
            ["SET", "user:{a}", String(repeating: "v", count: 20_000 + $0)]
        }
        rig.receive(writes, on: writer)
        rig.receive(
            [["EVAL", "return redis.call('STRLEN', KEYS[1])", "2", "user:{a}", "home"]], on: reader)
        rig.advance(milliseconds: 500)
        let length = try require(Int(rig.take(reader).dropFirst().dropLast()))
        expect((20_000..<20_020).contains(length), "the loan saw \(length) bytes")
        expect(rig.take(writer), equals: String(repeating: "+OK\r\n", count: writes.count))
    }

    @Test(
        "a client's next request cancels the want of one that timed out", arguments: [false, true])
    func abandonedWant(usesFastPaths: Bool) throws {
        let rig = try makeRig(rules: "2 0 =user:", usesFastPaths: usesFastPaths)
        func hasWant() throws -> Bool {
            try require(rig.withReplica(on: 0) { core, _ in core.borrower?.wants.isEmpty == false })
        }
        let client = rig.connect(2, .plain)
        rig.deliversBulk = { $0 != 0 || $1 != 1 }
        var reply = rig.run([["MSETNX", "user:{a}", "v", "home", "v"]], on: client)
        for _ in 0..<4000 where reply.isEmpty {
            rig.advance(milliseconds: 20)
            reply = rig.take(client)
        }
        try require(reply.hasPrefix("-CLUSTERDOWN"), "the reply is \(reply)")
        try require(hasWant())
        expect(rig.run([["SET", "home", "v"]], on: client), equals: "+OK\r\n")
        try expect(hasWant(), equals: false)
    }

    @Test("a request that waits for its route keeps its shard awake", arguments: [false, true])
    func waitingForRoute(usesFastPaths: Bool) throws {
        let rig = try makeRig(rules: "2 0 =user:", usesFastPaths: usesFastPaths)
        func unusedMilliseconds() throws -> Int {
            try require(
                rig.withReplica(on: 1, group: 2) {
                    $0.replicas.shards[$1].use.unusedMilliseconds(now: rig.now.boot)
                })
        }
        let client = rig.connect(1, .plain)
        rig.deliversBulk = { _, _ in false }
        try require(rig.run([["SET", "home", "v"]], on: client).isEmpty)
        rig.advance(milliseconds: 50)
        try require(unusedMilliseconds() > 0)
        let index = rig.inspect(1, group: 2)?.commitIndex
        try require(rig.run([["SET", "user:{a}", "v"]], on: client).isEmpty)
        try require(rig.inspect(1, group: 2)?.commitIndex == index)
        try expect(unusedMilliseconds(), equals: 0)
    }
}
