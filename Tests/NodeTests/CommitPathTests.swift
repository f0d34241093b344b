import Consensus
import Expectations
import Journal
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol
@testable import Replication
@testable import Sessions

@Suite("The commit path") struct CommitPathTests {
    /// Node 0 leads, and its WAL is busy with one committed write.
    private static func slowLeader() throws -> (ClusterRig, ClusterRig.Client) {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        rig.busyWALs = [0]
        try require(rig.run([["INCR", "{b}n"]], on: client) == ":1\r\n")
        return (rig, client)
    }

    private static func expectRecovery(of rig: ClusterRig, count: Int) throws {
        rig.crash(0)
        rig.busyWALs = []
        try rig.start(0)
        rig.advance(milliseconds: 3000)
        rig.lead(0)
        expect(rig.run([["INCR", "{b}n"]], on: rig.connect(0)), equals: ":\(count + 1)\r\n")
        rig.advance(milliseconds: 200)
        expect(rig.stateHash(0), equals: rig.stateHash(1))
    }

    @Test("two followers commit what the leader has not begun to write, and keep it")
    func followersCommit() throws {
        let (rig, client) = try Self.slowLeader()
        for count in 2...10 {
            expect(rig.run([["INCR", "{b}n"]], on: client), equals: ":\(count)\r\n")
        }
        let leader = try require(rig.inspect(0))
        expect(leader.commitIndex - leader.flushedIndex, equals: 9)
        try Self.expectRecovery(of: rig, count: 10)
    }

    @Test("one follower and the leader's unwritten entry are no quorum") func noQuorum() throws {
        let (rig, client) = try Self.slowLeader()
        rig.crash(2)
        expect(rig.run([["INCR", "{b}n"]], on: client), equals: "")
        rig.busyWALs = []
        rig.settle()
        expect(rig.take(client), equals: ":2\r\n")
    }

    @Test("writes share an entry while an earlier one is uncommitted") func groupCommit() throws {
        let rig = try ClusterRig()
        let (client, before) = (rig.connect(0), try require(rig.inspect(0)).commitIndex)
        rig.busyWALs = [0, 1, 2]
        for _ in 0..<10 { expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "") }
        rig.busyWALs = [0]
        rig.settle()
        expect(rig.take(client), equals: String(repeating: "+OK\r\n", count: 10))
        expect(try require(rig.inspect(0)).commitIndex - before, equals: 2)
    }

    @Test("the leader's unwritten entries are limited to an eighth of a segment")
    func limit() throws {
        let (rig, client) = try Self.slowLeader()
        let write = ["SET", "{b}", String(repeating: "x", count: 10 << 10)]
        let answeredCount = (0..<20).count { _ in rig.run([write], on: client) == "+OK\r\n" }
        expect(answeredCount, equals: 13, "the last one crosses 128 KiB")
        rig.busyWALs = []
        rig.settle()
        expect(rig.take(client), equals: String(repeating: "+OK\r\n", count: 7))
    }

    @Test("commit marks and the entry cache stay within the durable log") func marks() throws {
        let (rig, client) = try Self.slowLeader()
        rig.advance(milliseconds: 50)
        let acknowledgedAt = try require(
            rig.withReplica(on: 0) { $0.replicas.shards[$1].stamp(now: rig.now) })
        expect(rig.run([["INCR", "{b}n"]], on: client), equals: ":2\r\n")
        rig.advance(milliseconds: 100)
        let leader = try require(rig.inspect(0))
        let marks = rig.withReplica(on: 0) { core, _ in core.commitMarks(now: rig.now) }
        let mark = try require(marks?.first { $0.group == GroupID(1) })
        expect(mark.index, equals: leader.durableIndex)
        expect(mark.time < acknowledgedAt)
        let first = rig.withReplica(on: 0) { core, index in
            _ = core.replicas.shards[index].raft.evictEntries(
                through: leader.appliedIndex, byteCount: .max)
            return core.replicas.shards[index].raft.firstIndex
        }
        expect(first, equals: leader.durableIndex.next)
    }

    @Test(
        "a snapshot of unwritten entries counts only once they are written",
        arguments: [false, true])
    func snapshot(isWritten: Bool) throws {
        let (rig, client) = try Self.slowLeader()
        expect(rig.run([["INCR", "{b}n"]], on: client), equals: ":2\r\n")
        rig.withReplica(on: 0) { $0.replicas.shards[$1].mustRenewSnapshot = true }
        rig.advance(milliseconds: 100)
        let leader = try require(rig.inspect(0))
        let stored = rig.withReplica(on: 0) {
            $0.replicas.shards[$1].storedSnapshot?.metadata.index
        }
        try require(stored == leader.commitIndex && leader.commitIndex > leader.flushedIndex)
        if isWritten { rig.busyWALs = [] }
        rig.settle()
        rig.crash(0)
        try rig.start(0)
        expect(
            rig.inspect(0)?.durableIndex,
            equals: isWritten ? leader.commitIndex : leader.durableIndex)
        try Self.expectRecovery(of: rig, count: 2)
    }

    @Test("a follower applies no entry between an append and its disk request")
    func fsyncBeforeApply() throws {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        var appliedAtAppend: [LogIndex?] = []
        var appliedAtWrite: [LogIndex?] = []
        rig.delivers = { _, to, message in
            if to == 1, case .append = message.body {
                appliedAtAppend.append(rig.inspect(1)?.appliedIndex)
            }
            return true
        }
        rig.onDiskRequest = { node, request in
            if node == 1, case .write = request {
                appliedAtWrite.append(rig.inspect(1)?.appliedIndex)
            }
        }
        for count in 1...5 {
            expect(rig.run([["INCR", "{b}n"]], on: client), equals: ":\(count)\r\n")
        }
        expect(Set(appliedAtAppend).count, equals: 4, "each append commits the entry before it")
        expect(appliedAtWrite, equals: appliedAtAppend)
    }

    @Test("a write that completes at once is acknowledged before the entry before it is applied")
    func acknowledgementBeforeApply() throws {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        var earlyCount = 0
        rig.beforeTurn = { node, _ in
            guard node == 1 else { return }
            rig.withReplica(on: node) { core, index in
                var (requests, frames) = ([LoopEffect](), [LoopEffect]())
                core.startFsync(now: rig.now, into: &requests)
                if requests.isEmpty { return }
                core.diskCompleted(.done, now: rig.now)
                core.takeAcknowledgements(now: rig.now, into: &frames)
                for frame in frames { core.services.outbox.add(frame) }
                let isBehind =
                    core.replicas.shards[index].appliedIndex
                    < core.replicas.shards[index].raft.commitIndex
                if frames.count == 1, isBehind { earlyCount += 1 }
            }
        }
        for count in 1...5 {
            expect(rig.run([["INCR", "{b}n"]], on: client), equals: ":\(count)\r\n")
        }
        expect(earlyCount, equals: 4)
    }

    @Test("beside a periodic database, a follower still starts its fsync before it applies")
    func backgroundFsyncBeforeApply() throws {
        let rig = try ClusterRig()
        rig.link()
        let change = ParameterChange(
            node: ClusterRig.nodeID(0), mark: ParameterChangeMark(process: 1, number: 1),
            values: [ParameterValue(DurabilityRules.parameterName, "0:periodic")])
        rig.propose(.setParameters(change))
        rig.advance(milliseconds: 200)
        let (cache, client) = (rig.connect(0, .plain), rig.connect(0))
        for _ in 0..<3 { expect(rig.run([["SET", "k", "v"]], on: cache), equals: "+OK\r\n") }
        var earlyCount = 0
        rig.beforeTurn = { node, _ in
            guard node == 1 else { return }
            rig.withReplica(on: node) { core, _ in
                var (requests, effects) = ([LoopEffect](), [LoopEffect]())
                core.startFsync(now: rig.now, into: &requests)
                if requests.isEmpty { return }
                core.diskCompleted(.done, now: rig.now)
                core.takeAcknowledgements(now: rig.now, into: &effects)
                for effect in effects {
                    if case .syncSegment = effect { earlyCount += 1 }
                    core.services.outbox.add(effect)
                }
            }
        }
        for count in 1...5 {
            expect(rig.run([["INCR", "{b}n"]], on: client), equals: ":\(count)\r\n")
        }
        expect(earlyCount, above: 3)
    }
}
