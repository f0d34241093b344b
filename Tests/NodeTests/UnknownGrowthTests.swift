import Expectations
import Primitives
import Testing

@testable import Node
@testable import ShardState

@Suite("Growth that is unknown at admission") struct UnknownGrowthTests {
    private static let script = """
        redis.call('SETRANGE', KEYS[1], ARGV[1], 'x') return redis.call('INCR', '{b}done')
        """

    private static func eval(_ number: Int, offset: Int = 500_000) -> [String] {
        ["EVAL", script, "1", "{b}\(number)", "\(offset)"]
    }

    private func cluster(featureVersion: UInt16 = FeatureVersion.newest) throws -> ClusterRig {
        let rig = try ClusterRig { _, settings in settings.limits.memoryByteCount = 1_000_000 }
        rig.link(featureVersion: featureVersion)
        return rig
    }

    private func expectEqualStates(_ rig: ClusterRig) throws {
        rig.advance(milliseconds: 200)
        let hash = try require(rig.stateHash(0))
        expect(rig.stateHash(1) == hash && rig.stateHash(2) == hash)
    }

    @Test(
        "the budget stops scripts that exceed their forecast, whole and alike on all replicas",
        arguments: [(FeatureVersion.budgets, 6), (FeatureVersion.budgets - 1, 20)])
    func budget(featureVersion: UInt16, doneCount: Int) throws {
        let rig = try cluster(featureVersion: featureVersion)
        let client = rig.connect(0)
        let keys = (0..<20).map { "{b}\($0)" }
        expect(
            rig.run([Self.eval(99, offset: 0), ["DEL", "{b}done"]], on: client),
            equals: ":1\r\n:1\r\n")
        let removal = ["EVAL", "return redis.call('DEL', KEYS[1])", "1", "{b}99"]
        let replies = rig.run((0..<20).map { Self.eval($0) } + [removal], on: client)
            .split(separator: "\r\n")
        expect(replies.count { $0.hasPrefix("-OOM") }, equals: 20 - doneCount)
        expect(replies.count == 21 && replies.last == ":1")
        expect(rig.run([["EXISTS"] + keys], on: client), equals: ":\(doneCount)\r\n")
        expect(rig.run([["GET", "{b}done"]], on: client).hasSuffix("\r\n\(doneCount)\r\n"))
        try expectEqualStates(rig)
        rig.crash(2)
        try rig.start(2)
        rig.advance(milliseconds: 1000)
        try expectEqualStates(rig)
    }

    @Test("a transaction behind a spent budget is discarded whole, unless it only frees memory")
    func transactions() throws {
        let rig = try cluster()
        let client = rig.connect(0)
        _ = rig.run([Self.eval(99, offset: 0)], on: client)
        let growing = [["MULTI"], ["DEL", "{b}0"], ["COPY", "{b}1", "{b}copy"], ["EXEC"]]
        let freeing = [["MULTI"], ["DEL", "{b}0"], ["EXEC"]]
        let replies = rig.run((0..<10).map { Self.eval($0) } + growing + freeing, on: client)
        expect(replies.contains("-EXECABORT") && replies.hasSuffix("*1\r\n:1\r\n"), "\(replies)")
        try expectEqualStates(rig)
    }

    @Test("a daily entry that is due while memory is full is added once some is free")
    func postponed() throws {
        let rig = try cluster()
        let client = rig.connect(0)
        let id = rig.run([["XADD", "{b}clock", "*", "f", "v"]], on: client)
        let time = try require(Int(id.split(separator: "\r\n")[1].prefix { $0 != "-" }))
        let day = 86_400_000
        let every = ["STREAM.EVERY", "{b}s", "job", "\(day)", "OFFSET", "\((time + 500) % day)"]
        expect(rig.run([every + ["*", "f", "v"]], on: client).hasPrefix("$"))
        expect(rig.run([Self.eval(0, offset: 1_100_000)], on: client), equals: ":1\r\n")
        rig.advance(milliseconds: 1000)
        expect(rig.run([["XLEN", "{b}s"], ["DEL", "{b}0"]], on: client), equals: ":0\r\n:1\r\n")
        rig.advance(milliseconds: 4000)
        expect(rig.run([["XLEN", "{b}s"]], on: client), equals: ":1\r\n")
        try expectEqualStates(rig)
    }

    @Test("a recurring entry can be stopped while memory is full") func stopped() throws {
        let rig = try cluster()
        let client = rig.connect(0)
        let every = ["STREAM.EVERY", "{b}s", "job"]
        _ = rig.run([every + ["100", "*", "f", "v"], Self.eval(0, offset: 1_100_000)], on: client)
        rig.advance(milliseconds: 200)
        expect(rig.run([every + ["50", "*", "f", "v"]], on: client).hasPrefix("-OOM"))
        expect(rig.run([every + ["0"]], on: client).hasPrefix("$"))
    }

    @Test("budgets and full databases keep their form in the log") func encoding() {
        var mask = DatabaseMask()
        expect(mask.encode(), equals: [])
        mask.insert(.sharded)
        mask.insert(.whole(15))
        expect(mask.encode(), equals: [1, 0, 1, 0])
        expect(EntryCommandKind.budget.rawValue, equals: 134)
        expect(EntryBudget.encode(byteCount: 258), equals: [2, 1, 0, 0, 0, 0, 0, 0])
    }
}
