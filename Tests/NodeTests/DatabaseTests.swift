import Commands
import Expectations
import Keyspace
import Primitives
import Testing

@testable import Node
@testable import ShardState

@Suite("Databases of a shard") struct DatabaseTests {
    private static func machine() -> StateMachine {
        let machine = StateMachine(kind: .shard)
        machine.makeReady(hashSecret: 7, slots: ServedSlots())
        return machine
    }

    private static func set(
        _ key: String, _ value: String, in keyspace: inout Keyspace,
        deadline: Int64 = Keyspace.noDeadline
    ) {
        let name = [UInt8](key.utf8)
        var place = keyspace.locate(name.span, now: 0)
        keyspace.setString(
            [UInt8](value.utf8).span, of: name.span, at: &place, deadline: deadline)
    }

    private static func filled() -> StateMachine {
        let machine = machine()
        for number in 0..<300 {
            set("s\(number)", "sharded", in: &machine.keyspace)
            set("k\(number)", "\(number)", in: &machine.numberedDatabases[3].keyspace)
        }
        let large = String(repeating: "x", count: 100_000)
        set("large", large, in: &machine.numberedDatabases[9].keyspace)
        return machine
    }

    @Test("every database has a slot of its own, as far from the next as can be")
    func slots() {
        let slots = (0..<DatabaseID.wholeCount).map { DatabaseID.whole($0).slot?.rawValue ?? 0 }
        expect(slots, equals: (0..<16).map { UInt16($0 * 1024) })
        expectNil(DatabaseID.sharded.slot)
        expectNil(DatabaseID(rawValue: 17))
    }

    @Test("a snapshot holds all databases as they were when it began, whatever changes meanwhile")
    func snapshot() throws {
        let machine = Self.filled()
        let expected = machine.stateHash()
        var writer = SnapshotFileWriter()
        var bytes = writer.header(index: LogIndex(5))
        bytes += writer.block(machine.beginSnapshot(missesChangedKeys: false))
        var isWhole = false
        var step = 0
        while !isWhole {
            Self.set("k\(step)", "changed", in: &machine.numberedDatabases[3].keyspace)
            Self.set("new\(step)", "new", in: &machine.numberedDatabases[4].keyspace)
            if step == 2 { _ = machine.flush(.whole(9), ExecutionContext(now: 0)) }
            step += 1
            isWhole = machine.continueSnapshot(byteBudget: 500)
            for block in machine.takeSnapshotBlocks() { bytes += writer.block(block) }
        }
        bytes += writer.end()
        expect(machine.stateHash(), differsFrom: expected)

        let restored = Self.machine()
        // A database that the snapshot doesn't hold is emptied.
        Self.set("old", "old", in: &restored.numberedDatabases[1].keyspace)
        let reader = SnapshotFileReader(kind: .shard, index: LogIndex(5), hashSecret: 7)
        try reader.read(bytes[...])
        expect(reader.isComplete)
        restored.install(reader)
        expect(restored.stateHash(), equals: expected)
        expect(restored.numberedDatabases[3].keyspace.keyCount, equals: 300)
    }

    @Test("a removed value that a snapshot releases does not start to count toward maxmemory")
    func releasedBySnapshot() {
        let (machine, key) = (Self.machine(), Array("large".utf8))
        let database = machine.numberedDatabases[0]
        Self.set("large", String(repeating: "x", count: 16 << 20), in: &database.keyspace)
        _ = machine.beginSnapshot()
        var place = database.keyspace.locate(key.span, now: 0)
        database.keyspace.remove(&place)
        expect(machine.countedGarbageByteCount, equals: 0)
        while !machine.continueSnapshot(byteBudget: 1 << 20) {}
        expect(machine.garbageByteCount > 8 << 20)
        expect(machine.countedGarbageByteCount, equals: 0)
    }

    @Test("the digest of the walk tells states apart by database")
    func digest() throws {
        func digest(_ machine: StateMachine) throws -> UInt64 {
            var digest = StateDigest(seed: 1)
            machine.beginWalk()
            while !machine.continueSnapshot(byteBudget: 700) {}
            for block in machine.takeSnapshotBlocks() { try digest.take(block) }
            return digest.value
        }
        let one = try digest(Self.filled())
        try expect(digest(Self.filled()), equals: one)
        let other = Self.filled()
        Self.set("k1", "other", in: &other.numberedDatabases[3].keyspace)
        try expect(digest(other), differsFrom: one)
        let moved = Self.filled()
        _ = moved.flush(.whole(9), ExecutionContext(now: 0))
        let large = String(repeating: "x", count: 100_000)
        Self.set("large", large, in: &moved.numberedDatabases[8].keyspace)
        try expect(digest(moved), differsFrom: one)
    }

    @Test("keys of all databases end when their time has come")
    func expiry() {
        let machine = Self.machine()
        Self.set("a", "1", in: &machine.keyspace, deadline: 50)
        Self.set("b", "1", in: &machine.numberedDatabases[15].keyspace, deadline: 20)
        Self.set("c", "1", in: &machine.numberedDatabases[15].keyspace, deadline: 90)
        expect(machine.earliestDeadlineBound, equals: 20)
        machine.expireStep(now: 60, index: LogIndex(1), limit: 1)
        expect(machine.keyCount, equals: 2)
        machine.expireStep(now: 60, index: LogIndex(1), limit: 1)
        expect(machine.keyCount, equals: 1)
        expect(machine.earliestDeadlineBound, equals: 90)
    }

    @Test("limits of compact hashes hold in every database, for new ones and for snapshots")
    func compactLimits() throws {
        let key = [UInt8]("h".utf8)
        func setFields(_ keyspace: inout Keyspace) {
            var place = keyspace.locate(key.span, now: 0)
            for field: UInt8 in 0..<3 {
                keyspace.setField([field].span, to: [1].span, of: key.span, at: &place)
            }
        }
        func areCompact(_ machine: StateMachine) -> [Bool] {
            func isCompact(_ keyspace: borrowing Keyspace) -> Bool {
                keyspace.isCompact(at: keyspace.locate(key.span, now: 0))
            }
            return [isCompact(machine.keyspace), isCompact(machine.numberedDatabases[5].keyspace)]
        }
        for limit in [2, 3] {
            let machine = StateMachine(kind: .shard)
            machine.compactLimits = CompactLimits(fieldCount: limit)
            machine.makeReady(hashSecret: 7, slots: ServedSlots())
            setFields(&machine.keyspace)
            setFields(&machine.numberedDatabases[5].keyspace)
            expect(areCompact(machine), equals: [limit == 3, limit == 3])

            var writer = SnapshotFileWriter()
            var bytes = writer.header(index: LogIndex(5))
            bytes += writer.block(machine.beginSnapshot(missesChangedKeys: false))
            while !machine.continueSnapshot(byteBudget: 500) {}
            for block in machine.takeSnapshotBlocks() { bytes += writer.block(block) }
            bytes += writer.end()
            let other = StateMachine(kind: .shard)
            other.compactLimits = CompactLimits(fieldCount: 5 - limit)
            let reader = SnapshotFileReader(
                kind: .shard, index: LogIndex(5), hashSecret: 7, compactLimits: other.compactLimits)
            try reader.read(bytes[...])
            other.install(reader)
            expect(areCompact(other), equals: [limit == 2, limit == 2])
            expect(other.stateHash(), equals: machine.stateHash())
        }
    }
}
