import Commands
import Journal
import NodeProtocol
import Primitives
import Sessions
import ShardState
import Topology

/// Rebuilds a shard's state outside a node. It uses the ``EntryApplier``, as every replica does.
package final class ShardReplay {
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    /// A replay has no clients and proposes nothing.
    private struct Host: ApplyHost {
        func add(_: ReplicaEvent) {}
        func handle(_: ApplyEvent, on: ShardIndex, now: Moment, using: inout LoopServices) {}
        func runBound(
            _: PendingOperation, _: [UInt8], on: ShardIndex, context: ExecutionContext,
            present: Int64, isLast: Bool, isFollowed: Bool, now: Moment, using: inout LoopServices
        ) -> Bool { preconditionFailure("a replay has no reads") }
        func wakeReads(
            for: ChangedKeys, on: ShardIndex, context: ExecutionContext, now: Moment,
            using: inout LoopServices
        ) {}
        func noteStart(
            of: CommandReport.Wait, at: WaitingPlace, for: ReplyTicket?, now: Moment,
            using: inout LoopServices
        ) {}
        func noteEnd(of: WaitingPlace, for: ReplyTicket?, using: inout LoopServices) {}
    }

    /// No effect of an entry depends on a replica's own clock.
    private static let now = Moment(boot: .zero, wallMilliseconds: 0)
    private static let chunkByteCount = 256 << 10

    private var services: DetachedServices
    private var host = Host()
    private var group: GroupID
    private var machine = StateMachine(kind: .shard)
    private var local = LocalShardState()
    private var applied = (index: LogIndex.zero, term: Term.zero)
    private let hashSecret: UInt64
    private lazy var runner = JobRunner(settings: services.settings)

    /// Starts with the empty state that `group` had at bootstrap.
    package init(_ group: GroupID, in metadata: ClusterMetadata) throws {
        var settings = LoopSettings(nodeID: NodeID(1), wal: WALSettings())
        // There are no worker threads.
        settings.inlineWork = .max
        services = DetachedServices(settings)
        (self.group, hashSecret) = (group, metadata.hashSecret)
        try services.executor.lua.prepare()
        local.attach(machine)
        machine.makeReady(as: group, in: metadata, LoopParameters().compactLimits, fault: nil)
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
        machine.install(reader)
        machine.setSnapshotTime(snapshot.stamp)
        applied = (snapshot.index, snapshot.term)
    }

    /// Applies the next committed entries. If one splits off `child`, the state is the child's from then on.
    ///
    /// `findGrant` looks for the grant of an entry in the rest of the log.
    package func apply(
        _ entries: [LogEntry], following child: GroupID?,
        findGrant: (LogIndex) throws -> ScriptGrant?
    ) throws {
        for entry in entries {
            try check(
                entry,
                EntryApplier.unknownPart(of: entry, for: machine, knowing: FeatureVersion.newest)
            )
            var applying = applier.begin(entry, batch: nil, services)
            if let split = EntryPayload.split(by: entry) {
                divide(by: split, followsChild: split.child == child)
            } else {
                try run(&applying, findGrant: findGrant)
            }
            applier.end()
            applied = (entry.index, entry.term)
        }
        // Drop what a node would trim in its next tick.
        local.receipts = ReceiptLog()
        local.recentChannels = RecentChannels()
    }

    /// Ends the home shard's loans. No entry may follow.
    package func settleAsHome() -> LoanSettlement { LoanSettlement(home: machine) }

    /// See ``LoanSettlement/settle(owner:index:_:)``. No entry may follow.
    package func settle(by settlement: LoanSettlement) throws -> [(loan: UInt64, slot: SlotID)] {
        try settlement.settle(owner: machine, index: applied.index, &services.executor)
    }

    /// Passes the bytes of the state's snapshot file to `write`.
    package func writeSnapshot(_ write: ([UInt8]) throws -> Void) throws {
        var file = SnapshotFileWriter()
        try write(file.header(index: applied.index, featureVersion: machine.featureVersion))
        try write(file.block(machine.beginSnapshot()))
        var isComplete = false
        while !isComplete {
            isComplete = machine.continueSnapshot(byteBudget: Self.chunkByteCount)
            for block in machine.takeSnapshotBlocks() { try write(file.block(block)) }
        }
        precondition(!machine.hasWalkOverflowed, "a scan without concurrent writes lost output")
        try write(file.end())
    }

    private var applier: EntryApplier {
        EntryApplier(ShardIndex(0), of: group, after: applied, on: machine, local, now: Self.now)
    }

    private func check(_ entry: LogEntry, _ unknown: String?) throws {
        guard let unknown else { return }
        throw Failure(description: "entry \(entry.index) needs a later release: \(unknown)")
    }

    private func run(
        _ applying: inout PartlyAppliedEntry, findGrant: (LogIndex) throws -> ScriptGrant?
    ) throws {
        let (index, budget) = (applying.entry.index, services.settings.applyBatchCommandCount)
        var isDone = false
        while !isDone {
            isDone = applier.run(&applying, budget: budget, present: 0, &host, &services).isDone
            try check(applying.entry, applying.unknown)
            if let request = services.suspended.take() {
                // Where the log ends before the grant, no replica has got further, and nothing limits the script but its entry.
                let fallback = ScriptGrant(
                    index: index, memoryLimit: request.context.scriptTerms.memoryLimit,
                    freeByteCount: .max)
                let context = finish(request, under: try findGrant(index) ?? fallback)
                applying.resume(after: request, context: context)
            }
            services.endTurn()
            freeGarbage(of: machine)
        }
    }

    /// Runs the rest of a script as a worker thread would.
    private func finish(_ request: SuspendedRequest, under grant: ScriptGrant) -> ExecutionContext {
        let entry = CrashMark(group: group, replica: ReplicaID(1), index: applied.index.next)
        let job = WorkerJob(number: 0, shard: ShardIndex(0), entry: entry, request, on: machine)
        job.resume(under: grant)
        local.detach()
        runner.run(job)
        local.attach(machine)
        guard !job.awaitsGrant, var outcome = job.outcome.take() else {
            preconditionFailure("the script of entry \(entry.index) has not ended")
        }
        return applier.conclude(job.request, &outcome, &host, &services)
    }

    private func divide(by split: ShardSplit, followsChild: Bool) {
        while !applier.divide(
            by: split, hashSecret: hashSecret, keyCount: 1 << 16, &host, &services)
        {}
        let parent = machine
        if followsChild, parent.heir != nil {
            (group, machine, local) = (split.child, StateMachine(kind: .shard), LocalShardState())
            local.attach(machine)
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
