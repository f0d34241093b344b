import Primitives
import Sessions
import ShardState
import Topology

/// A shard splits by one entry of its log (docs/decisions/0053). Each replica that applies it gives the upper slots to a
/// replica of the child on the same loop, whose log goes on from that entry.
extension Replicas {
    /// Whether the shard takes no requests, since it isn't known here which of them will be a child's.
    package func isSplitting(_ index: ShardIndex) -> Bool {
        shards[index].lifecycle.splitIndex != nil || splits.isDraining(index)
    }

    // MARK: The leader

    /// Does the next step of the splits that the metadata has planned, or that a log has.
    mutating func continueSplits(now: Moment, using services: inout LoopServices) {
        for group in snapshots.writers.groups {
            guard let index = shardIndexes[group],
                shards[index].appliedIndex.next == shards[index].lifecycle.splitIndex,
                shards[index].raft.commitIndex > shards[index].appliedIndex
            else { continue }
            snapshots.writers.update(group) { $0.drain(into: &snapshotEffects) }
            handleSnapshotEffects(using: &services)
        }
        for index in splits.endDraining() { shards[index].viewTurn = 0 }
        for (group, plan) in services.cluster.metadata.splits where !runState.isStopping {
            guard let index = shardIndexes[group],
                SplitCoordinator.mayPropose(plan, to: shards[index], now: now)
            else { continue }
            closeBatch(of: index, now: now, using: &services)
            guard let split = splits.proposeOrDrain(plan, of: index, shards[index]) else {
                shards[index].viewTurn = 0
                continue
            }
            let payload = EntryPayload.of(split, featureVersion: shards[index].featureVersion)
            _ = shards[index].raft.propose(payload, now: now, into: &raftEffects)
            handleRaftEffects(of: index, now: now, using: &services)
        }
    }

    // MARK: The entry

    /// Whether the entry can be applied now: no walk has the keys in hand, and the state isn't about to be replaced.
    @inline(never)
    func maySplit(_ index: ShardIndex) -> Bool {
        !shards[index].ownedMachine.isSnapshotUnderWay
            && !snapshots.receiver.isSyncing(shards[index].group)
    }

    /// Applies the entry, as far as `budget` allows.
    ///
    /// - Returns: Whether it is done.
    @inline(never)
    mutating func applySplit(
        _ entry: LogEntry, to index: ShardIndex, budget: Int, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        guard let split = EntryPayload.split(by: entry) else {
            preconditionFailure("entry \(entry.index) of group \(shards[index].group) is no split")
        }
        // Another node may win the child's first election.
        if shards[index].isLeader { noteLostSlots(of: index, now: now, using: &services) }
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        let isDone = applier(for: index, now: now).divide(
            by: split, hashSecret: services.cluster.metadata.hashSecret,
            keyCount: budget * keysForCommand, &self, &services)
        guard isDone else { return false }
        if machine.heir != nil {
            if services.settings.fault != .waitersStayWithParent {
                dropWaitingReads(of: index, outside: machine.slots, now: now, using: &services)
            }
            local.audience.tellSplit(at: split.firstSlot)
            bringForth(split, of: index, at: entry, now: now, using: &services)
            machine.dropHeir()
            splits.resetLoad(of: index)
            // Its last snapshot has the child's keys too.
            (shards[index].mustRenewSnapshot, shards[index].hasNews) = (true, true)
            snapshots.receiver.abandon(shards[index].group, into: &snapshotEffects)
            handleSnapshotEffects(using: &services)
            indexSlots(by: services.cluster)
        }
        shards[index].findSplit(after: entry.index)
        return true
    }

    /// Gives the child's replica its first state, unless it has one, or isn't here.
    private mutating func bringForth(
        _ split: ShardSplit, of parent: ShardIndex, at entry: LogEntry, now: Moment,
        using services: inout LoopServices
    ) {
        let isNew = shardIndexes[split.child] == nil
        if isNew, let replica = split.replica(on: services.settings.nodeID) {
            // Only beside a later replica of the parent can it have been here unknown; see ``loseChildrenToCorruption(using:)``.
            hostWanted(
                split.child, replica: replica, configuration: Configuration(voters: []),
                mayBeLost: shards[parent].replica > replica, now: now, using: &services)
        }
        guard let child = shardIndexes[split.child],
            shards[child].raft.commitIndex == .zero || awaitsParent(child)
        else { return }
        if !awaitsParent(child) {
            let first = SnapshotMetadata(
                index: entry.index, term: entry.term,
                configuration: Configuration(voters: split.replicas), stamp: entry.stamp)
            _ = shards[child].raft.restore(first, now: now, into: &raftEffects)
            shards[child].noteApplied(through: first)
        }
        if isNew {
            let (clock, isLeader) = (
                shards[parent].raft.clockReport(now: now), shards[parent].isLeader
            )
            shards[child].raft.beginLife(parent: clock, leadsParent: isLeader, now: now)
        }
        shards[parent].ownedMachine.endSplit(into: shards[child].ownedMachine)
        splits.link(child, toParent: parent)
        shards[child].slotsSince = entry.index
        (shards[child].mustRenewSnapshot, shards[child].viewTurn) = (true, 0)
        handleRaftEffects(of: child, now: now, using: &services)
        services.statistics.splits += 1
    }

    /// Whether the replica has other slots than a bootstrapped shard began with.
    package func hasSplit(_ index: ShardIndex, by cluster: borrowing ClusterView) -> Bool {
        shards[index].slots.ranges.map(\.slots)
            != cluster.metadata.bootstrapSlots(of: shards[index].group)
    }

    // MARK: A child without a snapshot

    /// Whether the node has started again, and the replica's parent has yet to come to the entry.
    package func awaitsParent(_ index: ShardIndex) -> Bool {
        splits.hasParent(index) && !shards[index].isReady
    }

    /// Whether the replica's log and snapshot must stay as they are: a child could not be made again without them.
    func isNeededByChild(_ index: ShardIndex, using services: borrowing LoopServices) -> Bool {
        services.settings.fault != .parentSnapshotEarly && splits.isParent(index)
    }

    /// The recovered replica whose log has the entry that a child's log goes on from.
    func parent(of child: GroupID, bornAt first: SnapshotMetadata) -> ShardIndex? {
        shards.indices.first { parent in
            guard shards[parent].group.family == child.family,
                let entry = shards[parent].entry(at: first.index), entry.term == first.term
            else { return false }
            return EntryPayload.split(by: entry)?.child == child
        }
    }

    /// A replica is given up. So are the children that still wait for their state from it.
    mutating func loseChildren(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        for child in splits.remove(index) where !shards[child].isReady {
            quarantine(
                shards[child].group,
                reason: "its first state is lost with shard \(shards[index].group)", now: now,
                using: &services)
        }
    }

    /// The WAL was found corrupt, and may have lost whole groups: those too that the recovered logs have made.
    mutating func loseChildrenToCorruption(using services: inout LoopServices) {
        for index in shards.indices {
            guard var next = shards[index].lifecycle.splitIndex else { continue }
            while let entry = shards[index].entry(at: next) {
                next = next.next
                guard let child = EntryPayload.split(by: entry)?.child, shardIndexes[child] == nil,
                    !retired.contains(child)
                else { continue }
                noteLost(child, configuration: Configuration(voters: []), using: &services)
            }
        }
    }

    // MARK: Children that get no state here

    /// Whether a replica of this loop still has a child's first slot, or may have it: then that one will make the child's.
    func isStillWithParent(_ child: GroupID, firstSlot: SlotID) -> Bool {
        shardIndexes[child] == nil
            && shardIndexes.contains { group, index in
                guard group.family == child.family else { return false }
                return !shards[index].isReady || shards[index].slots.serves(firstSlot)
                    || shards[index].machine?.heir != nil
            }
    }
}

/// To count so many keys for a child takes about as long as a command.
private let keysForCommand = 2
