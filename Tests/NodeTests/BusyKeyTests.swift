import Expectations
import Keyspace
import Primitives
import Testing

@testable import Node
@testable import Telemetry

@Suite("Streams and locks that have most to do") struct BusyKeyTests {
    /// What the loops have told last.
    private func told(by rig: LoopRig, loops: Int) -> [BusyKeys] {
        rig.controlPlanePosts.compactMap { message in
            if case .activity(let activity) = message { activity.busyKeys } else { nil }
        }.suffix(loops)
    }

    private func name(_ key: String, _ database: DatabaseID = .sharded) -> BusyKeys.Name {
        BusyKeys.Name(Array(key.utf8).span, in: database)
    }

    @Test("are found on all loops, the partitions of a stream as one, and after a restart")
    func search() throws {
        let directories = [MemoryDirectory(), MemoryDirectory()]
        var rig = try LoopRig(directories: directories) { $0.plainDatabaseZero = .sharded }
        rig.found()
        let client = rig.connect(.plain)
        let waiting = rig.connect(.plain)
        _ = rig.run(
            [
                ["XADD", "idle", "*", "a", "1"], ["XGROUP", "CREATE", "idle", "g", "$"],
                ["SELECT", "3"], ["XADD", "late", "*", "a", "1"],
                ["XGROUP", "CREATE", "late", "g", "0"],
                ["SELECT", "0"],
                ["STREAM.SET", "wide", "PARTITIONS", "9", "BY", "n"],
                ["XGROUP", "CREATE", "wide", "g", "0"],
            ], on: client)
        _ = rig.run((0..<50).map { ["XADD", "wide", "*", "n", "\($0)"] }, on: client)
        _ = rig.run(
            [["XREADGROUP", "GROUP", "g", "c", "COUNT", "8", "STREAMS", "wide", ">"]], on: client)
        _ = rig.run([["LOCK.ACQUIRE", "lock", "me", "PX", "60000"]], on: client)
        _ = rig.run(
            [["LOCK.ACQUIRE", "lock", "you", "PX", "60000", "BLOCK", "50000"]], on: waiting)
        for _ in 0..<2 {
            for _ in 0..<10 { rig.advance(milliseconds: 300) }
            let told = told(by: rig, loops: 2)
            for keys in told {
                var bytes: [UInt8] = []
                keys.encode(into: &bytes)
                var reader = ByteReader(bytes)
                expect(try BusyKeys(reading: &reader) == keys && reader.isAtEnd)
            }
            let found = BusyKeys(ofCluster: told)
            expect(found.streams.map(\.name.key), equals: ["wide", "late"].map { Array($0.utf8) })
            expect(found.streams.last?.name, equals: name("late", .whole(3)))
            expect(found.streams.map(\.burden), equals: [50, 1])
            expect(found.streams.map { $0.pendingCount > 0 }, equals: [true, false])
            expect(found.locks.map(\.name), equals: [name("lock")])
            expect(found.locks.map(\.holderCount), equals: [1])
            rig = try LoopRig(directories: directories)
        }
    }

    private func stream(_ name: BusyKeys.Name, _ group: String = "g", lag: Int) -> BusyKeys.Stream {
        BusyKeys.Stream(
            name: name, isSharded: name.key.isEmpty, group: Array(group.utf8), lag: lag,
            pendingCount: 0, deadLetterCount: 0)
    }

    private func node(_ streams: [BusyKeys.Stream]) -> BusyKeys {
        var keys = BusyKeys()
        for stream in streams { keys.add(stream) }
        return keys
    }

    @Test("count once if two nodes tell of them, and the worst twenty are kept") func merging() {
        let many = node((0..<50).map { stream(name("s\($0)"), lag: $0) })
        expect(many.streams.map(\.lag), equals: (30..<50).reversed())
        let other = node([("s49", 7), ("new", 48), ("s31", 100)].map { stream(name($0), lag: $1) })
        let all = BusyKeys(ofCluster: [many, other])
        expect(all.streams.count, equals: 20)
        expect(all.streams.prefix(4).map(\.lag), equals: [100, 49, 48, 48])
    }

    @Test("have the group of a sharded stream that is behind in all partitions together")
    func groups() {
        let origin = ShardedStreamOrigin(slot: 7, incarnation: 1, holdsDeadLetters: false)
        let wide = BusyKeys.Name(origin)
        var first = node([stream(wide, "one", lag: 10), stream(wide, "all", lag: 9)])
        first.add(shardedStream: BusyKeys.Name(origin, key: Array("wide".utf8).span))
        let all = BusyKeys(ofCluster: [first, node([stream(wide, "all", lag: 9)])])
        expect(all.streams.map(\.lag), equals: [18])
        expect(all.streams.map(\.group), equals: [Array("all".utf8)])
        expect(all.streams.map(\.name.key), equals: [Array("wide".utf8)])
    }

    @Test(
        "hold little of the names of groups, however long they are, and of many streams without any"
    )
    func limits() throws {
        let rig = try LoopRig { $0.plainDatabaseZero = .sharded }
        rig.found()
        let client = rig.connect(.plain)
        let long = String(repeating: "a", count: 100_000)
        _ = rig.run(
            [["XADD", long, "*", "a", "1"], ["XGROUP", "CREATE", long, long, "0"]], on: client)
        rig.advance(milliseconds: 1500)
        rig.advance(milliseconds: 1500)
        let found = BusyKeys(ofCluster: told(by: rig, loops: 1))
        expect(found.streams.map(\.name.key.count), equals: [128])
        expect(found.streams.map(\.group.count), equals: [128])
    }
}
