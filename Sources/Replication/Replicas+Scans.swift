import Keyspace
import Primitives
import Sessions
import ShardState

extension Replicas {
    /// Whether the node has started so lately that what it leads isn't known: there are no shards yet, or one of this
    /// loop's has had no known leader.
    package func isStarting(_ cluster: borrowing ClusterView) -> Bool {
        guard cluster.metadata.isFormed else { return true }
        for shard in shards.indices
        where shards[shard].isOfShard {
            if !cluster.hasHadLeader(shards[shard].group) { return true }
        }
        return false
    }

    /// Whether it isn't known who leads one of this loop's shards, or its child, and so who has to do what concerns all keys.
    package func lacksLeader(_ cluster: borrowing ClusterView) -> Bool {
        if isStarting(cluster) { return true }
        for shard in shards.indices
        where shards[shard].isOfShard {
            if cluster.leaders[shards[shard].group]?.leader == nil || isSplitting(shard) {
                return true
            }
        }
        return false
    }

    /// Tells all loops that this one may no longer lead a shard's slots, unless that has no key which a scan could miss.
    mutating func noteLostSlots(
        of shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        guard shards[shard].isOfShard, shards[shard].machine?.keyspace.shownKeyCount != 0 else {
            return
        }
        let ranges = services.cluster.metadata.slots(of: shards[shard].group)
        formerSlots.noteLoss(of: ranges, now: now.boot)
        services.outbox.postToOtherLoops(.lostSlots(ranges))
    }

    /// Walks through the shards of this loop, until the next shard belongs to another one.
    ///
    /// - Parameters:
    ///   - walk: The walk; it goes on from its cursor.
    ///   - ticket: What the walk sees must not be older.
    ///   - now: The time.
    ///   - services: The loop's.
    /// - Returns: Why it has stopped.
    package mutating func advance(
        _ walk: inout ScanWalk, _ ticket: ReadTicket, now: Moment,
        using services: inout LoopServices
    ) -> ScanWalk.Progress {
        if isStarting(services.cluster) { return .blocked }
        while walk.budget.keyCount > 0, let cursor = walk.cursor {
            if services.isTurnSpent { return .turnSpent }
            guard
                let (group, slots) = services.cluster.nextRange(
                    from: cursor.slot, formerSlots, now: now.boot)
            else {
                walk.cursor = nil
                break
            }
            let loop = services.cluster.loop(of: group)
            guard loop == services.settings.loopIndex || walk.staysOnLoop else {
                return .elsewhere(loop)
            }
            let shard = shardIndexes[group]
            let readability = shard.map {
                self.readability(of: $0, ticket, now: now, using: &services)
            }
            switch readability ?? .elsewhere {
            case .later: return .blocked
            case .elsewhere:
                if case .scan(_, let start) = walk.purpose, loop == services.settings.loopIndex,
                    formerSlots.overlaps(slots, isReplicatedHere: shard != nil, now: now.boot)
                {
                    if cursor == start, slots.contains(start.slot) { return .atFormerShard }
                    if !slots.contains(cursor.slot) {
                        walk.cursor = ScanCursor(slot: slots.lowerBound)
                    }
                    return .end
                }
                walk.cursor = services.cluster.cursor(after: slots, formerSlots, now: now.boot)
            case .now:
                // The metadata may not know yet of a split.
                guard let shard, self.shard(of: slots.upperBound) == shard else { return .blocked }
                let start =
                    slots.contains(cursor.slot) ? cursor : ScanCursor(slot: slots.lowerBound)
                if case .randomKey(var generator, let total) = walk.purpose {
                    let drawn = shards[shard].ownedMachine.keyspace.randomKey(
                        in: slots, now: shards[shard].readPoint(in: .sharded).stamp,
                        from: &generator)
                    // Each key of all that were seen has the same chance to be the one that is kept.
                    let sum = total + drawn.count
                    if let key = drawn.key, generator.below(sum) < drawn.count || walk.keys.isEmpty
                    {
                        walk.keys = [key]
                    }
                    walk.purpose = .randomKey(generator, drawnFrom: sum)
                    walk.cursor = services.cluster.cursor(after: slots, formerSlots, now: now.boot)
                    continue
                }
                let allowed = services.settings.turnWorkByteCount - services.workInTurn
                walk.budget.work = allowed
                let next = shards[shard].ownedMachine.keyspace.scan(
                    from: start, in: slots, budget: &walk.budget, filter: walk.filter,
                    now: shards[shard].readPoint(in: .sharded).stamp, into: &walk.keys)
                services.executor.workInTurn += allowed - walk.budget.work
                walk.cursor =
                    next ?? services.cluster.cursor(after: slots, formerSlots, now: now.boot)
            }
        }
        return .end
    }

    /// Whether a read that has come by now may see a shard's applied state.
    private enum Readability {
        case now
        /// Once the shard has a leader, which is sure to be one and has applied what it must.
        case later
        /// Another node leads the shard.
        case elsewhere
    }

    private mutating func readability(
        of shard: ShardIndex, _ ticket: ReadTicket, now: Moment,
        using services: inout LoopServices
    ) -> Readability {
        guard shards[shard].isLeader else {
            return services.cluster.leaders[shards[shard].group]?.leader == nil
                ? .later : .elsewhere
        }
        let view = view(of: shard, now: now)
        if now.boot < view.readableUntil || ticket < view.ticketLimit { return .now }
        if shards[shard].raft.hasCommittedOwnTerm, shards[shard].confirmation.limit <= ticket {
            requestRound(on: shard, ticket, for: nil)
            // It has waited before, and would otherwise take the shards' rounds one after another.
            if ticket < readTicket { _ = confirmAwakeShards(ticket, now: now) }
        }
        return .later
    }

    /// The keys of the shards that this loop leads; `nil` while one of them can't be read, or it isn't known which they
    /// are.
    package mutating func keyCount(
        _ ticket: ReadTicket, now: Moment, using services: inout LoopServices
    ) -> Int? {
        if isStarting(services.cluster) { return nil }
        var (count, isComplete) = (0, true)
        for shard in shards.indices where shards[shard].isOfShard {
            switch readability(of: shard, ticket, now: now, using: &services) {
            case .now: count += shards[shard].ownedMachine.keyspace.shownKeyCount
            case .later: isComplete = false
            case .elsewhere: break
            }
        }
        return isComplete ? count : nil
    }

    package func keyCount(in slot: SlotID) -> Int {
        shard(of: slot).map { shards[$0].ownedMachine.keyspace.keyCount(in: slot) } ?? 0
    }

    package func keys(in slot: SlotID, count: Int) -> [[UInt8]] {
        guard let shard = shard(of: slot) else { return [] }
        var rest = ScanBudget(keyCount: count)
        var keys: [[UInt8]] = []
        _ = shards[shard].ownedMachine.keyspace.scan(
            from: ScanCursor(slot: slot), in: slot...slot, budget: &rest, filter: ScanFilter(),
            now: .min, into: &keys)
        return Array(keys.prefix(count))
    }
}

extension ClusterView {
    /// The slots that come next, from `slot` on, among those that this node has a replica of, or has led lately.
    fileprivate func nextRange(from slot: SlotID, _ former: FormerSlots, now: Instant) -> (
        GroupID, ClosedRange<SlotID>
    )? {
        var slot = Int(slot.rawValue)
        while slot < SlotID.count {
            guard let group = metadata.shard(of: SlotID(UInt16(slot))),
                let range = metadata.slots(of: group).first(where: {
                    Int($0.upperBound) >= slot
                })
            else {
                slot += 1
                continue
            }
            let slots = SlotID(range.lowerBound)...SlotID(range.upperBound)
            if isReplicatedHere(group) || former.overlaps(slots, isReplicatedHere: false, now: now)
            {
                return (group, slots)
            }
            slot = Int(range.upperBound) + 1
        }
        return nil
    }

    /// Where to go on once `slots` are done.
    fileprivate func cursor(after slots: ClosedRange<SlotID>, _ former: FormerSlots, now: Instant)
        -> ScanCursor?
    {
        let next = Int(slots.upperBound.rawValue) + 1
        guard next < SlotID.count,
            let (_, range) = nextRange(from: SlotID(UInt16(next)), former, now: now)
        else { return nil }
        return ScanCursor(slot: max(SlotID(UInt16(next)), range.lowerBound))
    }
}
