import Expectations
import Journal
import Primitives
import RESP
import Testing
import Topology

@testable import Node
@testable import Replication
@testable import Sessions
@testable import ShardState

/// The replicas of a node alone, with a disk in memory.
private struct ReplicasRig: ~Copyable {
    var services = ComponentRig.services()
    var replicas: Replicas
    private let directory = MemoryDirectory()
    private var now = ComponentRig.now
    private var waiting: [DiskRequest] = []
    /// Whether the disk does what it is asked for.
    var isDiskAtWork = true

    init() throws {
        let recovery = try WriteAheadLog.recover(
            from: directory, settings: services.settings.wal, bootID: 1, seed: 3, now: now)
        replicas = try Replicas(
            recovery, disk: directory, crashes: [], bootID: 1, now: now, using: &services)
        var state = ClusterMetadata()
        for command in LoopRig.bootstrap(.whole(0)) + [LoopRig.shards] { _ = state.apply(command) }
        advance(milliseconds: 100)
        _ = services.cluster.follow(state)
        replicas.followMetadata(now: now, using: &services)
        advance(milliseconds: 1000)
    }

    /// Lets time pass, with a turn in each tick.
    mutating func advance(milliseconds: Int) {
        for _ in 0..<milliseconds / 10 {
            now.boot = now.boot.advanced(milliseconds: 10)
            if replicas.tickDisk(now: now, using: &services) {
                replicas.tick(now: now, using: &services)
            }
            replicas.beginTurn()
            replicas.applyCommitted(now: now, using: &services)
            if replicas.canFlush { replicas.closeBatches(now: now, using: &services) }
            replicas.endTurn(using: &services)
            useDisk()
        }
    }

    private mutating func useDisk() {
        for effect in services.takeEffects() {
            if case .disk(let request) = effect { waiting.append(request) }
        }
        while isDiskAtWork, !waiting.isEmpty {
            let request = waiting.removeFirst()
            directory.carryOut(request)
            replicas.diskCompleted(.done, now: now, using: &services)
            if case .createSegment = request {
                replicas.segmentMade(.done, now: now, using: &services)
            }
        }
    }

    /// Has the leader of a key's shard do a request.
    mutating func perform(_ words: [String], for client: SessionIndex) -> Disposition? {
        let bytes = [UInt8](resp(words).utf8)
        var frame = RequestFrame()
        let row = services.executor.parseKept(bytes.span, into: &frame) ?? -1
        let request = Request(bytes: bytes.span, frame: frame)
        let location = KeyLocation(sharded: SlotID(key: request[1]))
        guard let shard = replicas.shard(of: location.slot),
            replicas.view(of: shard, now: now).isLeader
        else { return nil }
        return services.executor.table.rows[row].kind.isWrite
            ? replicas.write(
                request, row, at: location, on: shard, for: Requester(client), now: now,
                using: &services)
            : replicas.read(
                request, row, at: location, on: shard, for: Requester(client), now: now,
                using: &services)
    }
}

@Suite("Replicas, alone") struct ReplicasTests {
    @Test("a write is answered once it is on disk, and a read behind it sees it") func write()
        throws
    {
        var rig = try ReplicasRig()
        let client = rig.services.connect()
        rig.isDiskAtWork = false
        guard case .accepted? = rig.perform(["SET", "key", "value"], for: client),
            case .accepted? = rig.perform(["GET", "key"], for: client)
        else { return expect(Bool(false), "not accepted") }
        rig.advance(milliseconds: 100)
        expect(rig.services.takeOutput(of: client), equals: "")
        rig.isDiskAtWork = true
        rig.advance(milliseconds: 50)
        expect(rig.services.takeOutput(of: client), equals: "+OK\r\n$5\r\nvalue\r\n")
    }

    @Test("a read without a write before it is answered at once") func read() throws {
        var rig = try ReplicasRig()
        let client = rig.services.connect()
        guard case .executed? = rig.perform(["GET", "key"], for: client) else {
            return expect(Bool(false), "not executed")
        }
        expect(rig.services.takeOutput(of: client), equals: "$-1\r\n")
    }

    @Test("removing all keys ends in an event for each shard") func flush() throws {
        var rig = try ReplicasRig()
        let count = rig.replicas.flushShards(
            for: 7, now: ComponentRig.later(2000), using: &rig.services)
        expect(count, equals: 2)
        rig.advance(milliseconds: 50)
        let events = rig.replicas.takeEvents()
        for event in events {
            guard case .shardDone(gather: 7) = event else {
                return expect(Bool(false), "\(event)")
            }
        }
        expect(events.count, equals: 2)
    }
}
