import Commands
import Keyspace
import Primitives
import RESP

/// Pending entries that go from one consumer to another.
extension Stream {
    /// How many pending entries whose entry is gone may be removed at once.
    private static let mostRemoved = 10_000

    /// Gives a consumer the entries that have been pending for long, those that were delivered first at the
    /// beginning. What is pending without its entry is removed.
    ///
    /// - Parameters:
    ///   - idleTime: For how long, in milliseconds; what `XNACK` has given back always counts.
    ///   - consumer: The consumer's number.
    ///   - group: The group's number.
    ///   - limit: The most entries.
    ///   - budget: Is charged for the entries.
    ///   - context: Gives the time, and gets the work.
    /// - Returns: The entries as they were before.
    mutating func claimIdle(
        _ idleTime: Int64, for consumer: Int, of group: Int, limit: Int,
        _ budget: inout StreamReadBudget, _ context: inout ExecutionContext
    ) -> [ClaimedEntry] {
        let now = context.now
        var claimed: [ClaimedEntry] = []
        var gone: [StreamID] = []
        let latest = max(context.latestDelivery(idleFor: idleTime, at: now), 0)
        self[group: group].forEachPending(deliveredUpTo: latest) { id, pending in
            if hasEntry(id) {
                guard budget.admit(id, of: self) else { return false }
                claimed.append(
                    ClaimedEntry(
                        id: id, idleTime: max(now - pending.deliveryTime, 0),
                        deliveryCount: pending.deliveryCount))
            } else {
                gone.append(id)
            }
            return claimed.count < limit && gone.count < Self.mostRemoved
        }
        context.report.work += (claimed.count + gone.count) * Self.workByEntry
        for id in gone { _ = self[group: group].removePending(id) }
        for entry in claimed {
            noteLateWorker(of: entry.id, unless: consumer, in: group, context)
            guard var pending = self[group: group].pending(entry.id) else { continue }
            pending.consumer = consumer
            pending.deliveryTime = now
            pending.addDelivery()
            self[group: group].setPending(entry.id, pending)
        }
        return claimed
    }

    // MARK: XCLAIM and XAUTOCLAIM

    /// Gives a consumer the entries that `XCLAIM` names, as far as they have been pending for long enough. What is
    /// pending without its entry is removed.
    ///
    /// - Returns: The IDs of those that it gets.
    mutating func claim(
        _ request: borrowing Request, _ options: StreamClaimOptions, for name: Span<UInt8>,
        of group: Int, _ context: borrowing ExecutionContext
    ) -> [StreamID] {
        let now = context.now
        if options.lastID > self[group: group].lastID {
            self[group: group].lastID = options.lastID
            lookForDone()
        }
        var claimed: [StreamID] = []
        var consumer: Int?
        addClaimant(name, to: group, context)
        for index in options.ids {
            let id = request.streamID(index)
            guard options.owner.allows(id, of: self[group: group], request) else { continue }
            let known = self[group: group].pending(id)
            guard hasEntry(id) else {
                if known != nil { _ = self[group: group].removePending(id) }
                continue
            }
            if let known {
                guard known.hasBeenIdle(for: options.idleTime, now: now) else { continue }
            } else if !options.isForced || self[group: group].isQueue {
                // Only `XREADGROUP` gives out what a work queue has.
                continue
            }
            var pending = known ?? PendingEntry(consumer: nil, deliveryTime: now, deliveryCount: 1)
            pending.deliveryTime = options.deliveryTime
            if let count = options.deliveryCount {
                pending.deliveryCount = count
            } else if !options.justIDs {
                pending.addDelivery()
            }
            give(id, pending, to: name, &consumer, of: group, context)
            claimed.append(id)
        }
        return claimed
    }

    /// What a call of `XAUTOCLAIM` has come to.
    struct ClaimWalk {
        /// Where the next call goes on; the smallest ID after the last entry.
        var next = StreamID.smallest
        var claimed: [StreamID] = []
        /// What was pending without its entry.
        var gone: [StreamID] = []
    }

    /// How many pending entries a call of `XAUTOCLAIM` passes for each that it may claim.
    private static let passedForEach = 10

    /// Finds the next entries that have been pending for long enough.
    func findClaimable(
        _ options: StreamWalkOptions, of group: Int,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> ClaimWalk {
        let now = context.now
        var walk = ClaimWalk()
        var (passedCount, foundCount) = (0, 0)
        // The walk stops as soon as it has done enough to be suspended.
        let mostPassed = min(
            options.count * Self.passedForEach, context.inlineWork / Self.workByEntry + 1)
        self[group: group].forEachPending(in: options.start...(.largest)) { id, pending in
            guard passedCount < mostPassed, foundCount < options.count else {
                walk.next = id
                return false
            }
            passedCount += 1
            if !hasEntry(id) {
                walk.gone.append(id)
                foundCount += 1
            } else if pending.hasBeenIdle(for: options.idleTime, now: now) {
                walk.claimed.append(id)
                foundCount += 1
            }
            return true
        }
        try context.willDo(commonWork: passedCount * Self.workByEntry)
        if !options.justIDs { try context.willWork(walk.claimed.count * averageEntryByteCount) }
        return walk
    }

    /// Gives a consumer the entries that a walk has found.
    mutating func claim(
        _ walk: ClaimWalk, _ options: StreamWalkOptions, for name: Span<UInt8>, of group: Int,
        _ context: borrowing ExecutionContext
    ) {
        let now = context.now
        addClaimant(name, to: group, context)
        for id in walk.gone { _ = self[group: group].removePending(id) }
        var consumer: Int?
        for id in walk.claimed {
            guard var pending = self[group: group].pending(id) else { continue }
            pending.deliveryTime = now
            if !options.justIDs { pending.addDelivery() }
            give(id, pending, to: name, &consumer, of: group, context)
        }
    }

    /// Makes a pending entry a consumer's, who becomes one of the group with the first.
    private mutating func give(
        _ id: StreamID, _ pending: PendingEntry, to name: Span<UInt8>, _ consumer: inout Int?,
        of group: Int, _ context: borrowing ExecutionContext
    ) {
        let now = context.now
        let number =
            consumer ?? self[group: group].findConsumer(name)
            ?? self[group: group].addConsumer(name, now: now)
        if consumer == nil {
            self[group: group][consumer: number] = StreamConsumer(seenTime: now, activeTime: now)
            consumer = number
        }
        noteLateWorker(of: id, unless: number, in: group, context)
        var pending = pending
        pending.consumer = number
        pending.hasLateWorker = self[group: group].pending(id)?.hasLateWorker ?? false
        self[group: group].setPending(id, pending)
    }

    /// Whether a claim would create its consumer, even if it gets nothing.
    func lacksClaimant(_ name: Span<UInt8>, in group: Int, _ context: borrowing ExecutionContext)
        -> Bool
    {
        context.featureVersion >= FeatureVersion.emptyClaims
            && self[group: group].findConsumer(name) == nil
    }

    private mutating func addClaimant(
        _ name: Span<UInt8>, to group: Int, _ context: borrowing ExecutionContext
    ) {
        if lacksClaimant(name, in: group, context) {
            _ = self[group: group].addConsumer(name, now: context.now)
        }
    }

    /// Records that `claimant` takes an entry from another consumer.
    private mutating func noteLateWorker(
        of id: StreamID, unless claimant: Int, in group: Int, _ context: borrowing ExecutionContext
    ) {
        guard context.featureVersion >= FeatureVersion.deliveryOwners, self[group: group].isQueue,
            self[group: group].pending(id)?.consumer != claimant
        else { return }
        self[group: group].noteLateWorker(of: id)
    }
}

extension ExecutionContext {
    /// The latest delivery time of an entry that has been idle for `idleTime`. A stream that was borrowed, moved or restored can have
    /// delivery times that this shard's clock has not reached.
    func latestDelivery(idleFor idleTime: Int64, at time: Int64) -> Int64 {
        if idleTime <= 0, featureVersion >= FeatureVersion.idleFromZero { return .max }
        let (latest, hasOverflowed) = time.subtractingReportingOverflow(idleTime)
        return hasOverflowed ? .max : latest
    }
}

extension PendingEntry {
    /// Whether it may be claimed: it was delivered so long ago, or `XNACK` has given it back, but not to a work queue.
    func hasBeenIdle(for idleTime: Int64, now: Int64) -> Bool {
        if isWaiting { return false }
        return consumer == nil || idleTime == 0 || now - deliveryTime >= idleTime
    }

    /// Counts a delivery; `XNACK … FATAL` has set the largest count.
    mutating func addDelivery() {
        if deliveryCount < .max { deliveryCount += 1 }
    }
}
