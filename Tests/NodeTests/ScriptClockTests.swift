import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import ShardState

@Suite("What scripts learn of the time and the keyspace") struct ScriptClockTests {
    private static let time = "local t = redis.call('TIME') return t[1] * 1e6 + t[2]"

    private func makeRig(featureVersion: UInt16 = FeatureVersion.newest) throws -> ClusterRig {
        let rig = try ClusterRig { $1.inlineWork = [8 << 20, 0, 900][$0] }
        rig.link(featureVersion: featureVersion)
        return rig
    }

    private func integers(_ rig: ClusterRig, _ commands: [[String]], node: Int) -> [Int64] {
        rig.run(commands, on: rig.connect(node, .plain)).split(separator: "\r\n")
            .compactMap { $0.first == ":" ? Int64($0.dropFirst()) : nil }
    }

    private func increases(_ times: [Int64]) -> Bool { zip(times, times.dropFirst()).allSatisfy(<) }

    @Test("each script sees a later time, although the clock stands still") func increasing() throws
    {
        let rig = try makeRig()
        let (write, read) = (["EVAL", Self.time, "0"], ["EVAL_RO", Self.time, "0"])
        var times = integers(rig, Array(repeating: write, count: 300), node: 1)
        times += integers(rig, Array(repeating: read, count: 100), node: 0)
        times += integers(rig, [["MULTI"], write, write, ["EXEC"]], node: 2)
        expect(times.count == 402 && increases(times))
        expect((times.last ?? 0) - (times.first ?? 0), equals: 401)
        rig.advance(milliseconds: 100)
        expect(Set((0..<3).map { rig.stateHash($0) }).count, equals: 1)
    }

    @Test("a read behind a write sees no earlier time than the reads before it") func boundRead()
        throws
    {
        let (write, read) = (["EVAL", Self.time, "0"], ["EVAL_RO", Self.time, "0"])
        let times = integers(
            try makeRig(), [read, read, read, ["SET", "k", "v"], read, write], node: 0)
        expect(times.count == 5 && times == times.sorted())
    }

    @Test("the clock keeps its lead through a leader change, and loses it when the shard is idle")
    func leaderChange() throws {
        let rig = try makeRig()
        let write = ["EVAL", Self.time, "0"]
        var times = integers(rig, Array(repeating: write, count: 1500), node: 0)
        rig.lead(1)
        times += integers(rig, [write], node: 2)
        expect(times.count == 1501 && increases(times))
        rig.advance(milliseconds: 100)
        let lead = """
            redis.call('SET', 'k', 1, 'PX', 1000) local t = redis.call('TIME')
            return t[1] * 1000 + math.floor(t[2] / 1000) + 1000 - redis.call('PEXPIRETIME', 'k')
            """
        expect(integers(rig, [["EVAL", lead, "0"]], node: 1), equals: [0])
    }

    @Test("a snapshot has the clock") func snapshot() throws {
        let machine = StateMachine(kind: .shard)
        machine.makeReady(hashSecret: 1, slots: ServedSlots())
        machine.featureVersion = FeatureVersion.scriptClock
        _ = machine.scriptClock.nextLogged(stamp: 5)
        var file = SnapshotFileWriter()
        var bytes = file.header(index: LogIndex(5), featureVersion: machine.featureVersion)
        bytes += file.block(machine.beginSnapshot())
        while !machine.continueSnapshot(byteBudget: 1000) {}
        for block in machine.takeSnapshotBlocks() { bytes += file.block(block) }
        bytes += file.end()
        let reader = SnapshotFileReader(kind: .shard, index: LogIndex(5), hashSecret: 1)
        try reader.read(bytes[...])
        let loaded = StateMachine(kind: .shard)
        loaded.install(reader)
        expect(loaded.stateHash(), equals: machine.stateHash())
        expect(loaded.scriptClock.nextLogged(stamp: 5), equals: 5001)
    }

    @Test("below feature version 15 the scripts of a millisecond share it") func former() throws {
        let rig = try makeRig(featureVersion: FeatureVersion.scriptClock - 1)
        let times = integers(rig, Array(repeating: ["EVAL", Self.time, "0"], count: 3), node: 0)
        expect(
            times.count == 3 && Set(times).count == 1 && times.first?.isMultiple(of: 1000) == true)
    }

    @Test("TIME outside scripts differs within a pipeline") func plainTime() throws {
        let rig = try makeRig()
        let lines = rig.run([["TIME"], ["TIME"]], on: rig.connect(1, .plain)).split(
            separator: "\r\n")
        expect(lines.count == 10 && Int(lines[9]) == Int(lines[4]).map { $0 + 1 })
    }

    @Test("INFO counts the keys that have a TTL", arguments: [(UInt16(14), Int64(5)), (15, 1)])
    func expiringKeys(featureVersion: UInt16, count: Int64) throws {
        let rig = try makeRig(featureVersion: featureVersion)
        let fields = (0..<200).flatMap { ["f\($0)", "v"] }
        var commands = ["a", "b", "c", "d"].map { ["SET", $0, "1", "EX", "3600"] }
        commands += [
            ["SET", "a", "2"], ["PERSIST", "b"], ["GETEX", "c", "PERSIST"], ["HSET", "h"] + fields,
            ["HEXPIRE", "h", "3600", "FIELDS", "1", "f1"],
            [
                "EVAL", "return tonumber(redis.call('INFO', 'keyspace'):match('expires=(%d+)'))",
                "0",
            ],
        ]
        expect(integers(rig, commands, node: 0).last, equals: count)
    }
}
