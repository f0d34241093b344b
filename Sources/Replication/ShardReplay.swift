import Commands
import Journal
import NodeProtocol
import Primitives
import Sessions
import ShardState
import Topology

/// Rebuilds a shard's state outside a node. Entries take the same code path as on a follower.
package final class ShardReplay {
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    private struct EmptyDisk: JournalDisk {
        func files() -> [JournalFile] { [] }
        func read(_ file: JournalFile) -> [UInt8] { [] }
    }

    /// No effect of an entry depends on a replica's own clock.
    private static let now = Moment(boot: .zero, wallMilliseconds: 0)
    private static let chunkByteCount = 256 << 10

    private var services: LoopServices
    private var replicas: Replicas
    private let hashSecret: UInt64
    private lazy var runner = JobRunner(settings: services.settings)

    /// Starts with the empty state that `group` had at bootstrap.
    package init(_ group: GroupID, in metadata: DirectoryState) throws {
        var settings = LoopSettings(nodeID: NodeID(1), journal: JournalSettings())
        // There are no worker threads.
        settings.inlineWork = .max
        var services = LoopServices(settings, seed: 0)
        try services.executor.lua.prepare()
        let recovery = try Journal.recover(
            from: EmptyDisk(), settings: settings.journal, bootID: 0, seed: 0, now: Self.now)
        replicas = try Replicas(
            recovery, disk: EmptyDisk(), crashes: [], bootID: 0, now: Self.now, using: &services)
        self.services = services
        hashSecret = metadata.hashSecret
        host(group)
        let shard = shard
        replicas.makeReady(shard, metadata, fault: nil)
    }

    package var slots: [ClosedRange<UInt16>] { machine.slots.ranges.map(\.slots) }

    /// Replaces the state with a snapshot. `read` returns the file's next bytes, and none at its end.
    package func load(_ snapshot: SnapshotMetadata, read: () throws -> [UInt8]) throws {
        let reader = SnapshotFileReader(kind: .shard, index: snapshot.index, hashSecret: hashSecret)
        while !reader.isComplete {
            let bytes = try read()
            guard !bytes.isEmpty else { throw DecodingFailure(what: "end", offset: 0) }
            try reader.read(bytes[...])
        }
        let shard = shard
        machine.install(reader)
        machine.setSnapshotTime(snapshot.stamp)
        replicas.shards[shard].noteApplied(through: snapshot)
    }

    /// Applies the next committed entries. If one splits off `child`, the state is the child's from then on.
    ///
    /// `findGrant` looks for the grant of an entry in the rest of the log.
    package func apply(
        _ entries: [LogEntry], following child: GroupID?,
        findGrant: (LogIndex) throws -> ScriptGrant?
    ) throws {
        for entry in entries {
            if let split = EntryPayload.split(by: entry) {
                divide(by: split, followsChild: split.child == child)
                let shard = shard
                replicas.shards[shard].appliedIndex = entry.index
            } else {
                try apply(entry, findGrant: findGrant)
            }
        }
        // Drop what a node would send or trim in its next tick.
        var effects: [LoopEffect] = []
        services.outbox.take(into: &effects)
        _ = replicas.takeEvents()
        let local = replicas.shards[shard].local
        local.receipts = ReceiptLog()
        local.recentChannels = RecentChannels()
    }

    /// Passes the bytes of the state's snapshot file to `write`.
    package func writeSnapshot(_ write: ([UInt8]) throws -> Void) throws {
        var file = SnapshotFileWriter()
        try write(file.header(index: replicas.shards[shard].appliedIndex, level: machine.level))
        try write(file.block(machine.beginSnapshot()))
        var isComplete = false
        while !isComplete {
            isComplete = machine.continueSnapshot(byteBudget: Self.chunkByteCount)
            for block in machine.takeSnapshotBlocks() { try write(file.block(block)) }
        }
        precondition(!machine.hasWalkOverflowed, "a scan without concurrent writes lost output")
        try write(file.end())
    }

    private var shard: ShardIndex { replicas.shards.lastIndex }
    private var machine: StateMachine { replicas.shards[shard].ownedMachine }

    private func host(_ group: GroupID) {
        replicas.host(
            new: group, replica: ReplicaID(1), configuration: Configuration(voters: []),
            now: Self.now, using: &services)
        // Skips state checks.
        let shard = shard
        replicas.shards[shard].recoveredIndex = LogIndex(highestCount)
    }

    private func apply(_ entry: LogEntry, findGrant: (LogIndex) throws -> ScriptGrant?) throws {
        let shard = shard
        precondition(
            entry.index == replicas.shards[shard].appliedIndex.next, "a gap before \(entry.index)")
        var unknown = Replicas.unknownPart(of: entry, for: machine, knowing: ApplyLevel.newest)
        while unknown == nil, replicas.shards[shard].appliedIndex < entry.index {
            let budget = services.settings.applyBatchCommandCount
            _ = replicas.apply(entry, to: shard, budget: budget, now: Self.now, using: &services)
            if let job = replicas.shards[shard].loan?.waiting.take()?.job {
                // Where the log ends before the grant, no replica has got further, and nothing limits the script but its entry.
                let fallback = ScriptGrant(
                    index: entry.index, memoryLimit: job.request.context.scriptTerms.memoryLimit,
                    freeByteCount: .max)
                job.resume(under: try findGrant(entry.index) ?? fallback)
                runner.run(job)
                replicas.finish(job, now: Self.now, using: &services)
            }
            unknown = replicas.shards[shard].unknownPart
            services.endTurn()
            freeGarbage(of: machine)
        }
        if let unknown {
            throw Failure(description: "entry \(entry.index) needs a later release: \(unknown)")
        }
    }

    private func divide(by split: ShardSplit, followsChild: Bool) {
        let (shard, parent) = (shard, machine)
        // Two leaders may have proposed it.
        guard parent.slots.serves(split.firstSlot) else { return }
        parent.beginSplit(at: split.firstSlot, hashSecret: hashSecret)
        while !parent.continueSplit(keyCount: 1 << 16) {}
        replicas.dropWaitersOfChild(of: shard, now: Self.now, using: &services)
        if followsChild {
            host(split.child)
            parent.endSplit(into: machine)
            parent.retire()
        }
        parent.dropHeir()
        freeGarbage(of: parent)
    }

    private func freeGarbage(of machine: StateMachine) {
        while machine.hasGarbage { machine.freeSome(limit: 10_000) }
    }
}
