import Keyspace
import NodeProtocol
import Primitives
import ShardState

/// Decides how much each shard evicts, and which keys (docs/internals/memory.md#eviction).
///
/// A node that is short of memory divides the shortage among its replicas' databases by their coldest keys, and asks their
/// leaders. Per-database cursors and samples are in ``ShardMemory``, which ends with the replica.
///
/// Invariants: only a leader chooses victims, with at most one such entry in flight per shard. It needs the consent of a
/// majority of voters, so one misconfigured node loses no keys. Keys are removed only when the entry is applied.
package struct Evictor: ~Copyable {
    private var rules = EvictionRules()
    private var generator = SeededGenerator(seed: 0)
    /// What other nodes have last advertised, and when this one advertises next.
    private var consents = SortedMap<NodeID, (consent: EvictionConsent, at: Instant)>()
    private var consentDue = Instant.zero
    /// The first database whose policy has found no majority.
    private var outvoted: (database: DatabaseID, isLogged: Bool)?
    private var hasWarnedOfEviction = false
    /// Empty unless ``LoopSettings/tracksHistory`` is set.
    private var history: [AppliedEviction] = []

    mutating func adopt(_ rules: EvictionRules) {
        (self.rules, consentDue, outvoted) = (rules, .zero, nil)
    }

    // MARK: Dividing a shortage

    /// Returns what to ask of each shard's leader, and records this loop's samples in `memory` for the other loops.
    mutating func divideShortage(
        of memory: inout MemoryWatch, among shards: borrowing TypedArray<ShardIndex, Shard>,
        now: Moment
    ) -> [(shard: ShardIndex, ask: ShardMemory.Ask)] {
        var asks: [(shard: ShardIndex, ask: ShardMemory.Ask)] = []
        var (spreads, measureCount, isStuck) = ([[KeyWorth]](), 0, false)
        for index in shards.indices {
            let local = shards[index].local
            let applied = local.memory.missing.index ?? shards[index].appliedIndex
            // The shards with the coldest keys may be unable to give them up.
            if local.memory.wanted.waitedMilliseconds(now: now.boot) > stuckMilliseconds {
                isStuck = true
            }
            guard shards[index].offload == nil else { continue }
            for (database, state) in local.memory.databases where state.evictableByteCount > 0 {
                // The others are measured by the next calls.
                if state.spread.measuredAt == nil || measureCount < 4 {
                    if measure(database, of: shards[index], now: now) { measureCount += 1 }
                }
                spreads.append(local.memory.databases[database]?.spread.points ?? [])
                asks.append((index, .init(database: database, byteCount: 0, index: applied)))
            }
        }
        memory.own.spread = Array(spreads.joined())
        let others = memory.ofOtherLoops.values.filter { $0.evictable > 0 }.flatMap(\.spread)
        let parts = Self.divide(
            memory.shortage, among: spreads, beside: others, isByWorth: !isStuck,
            seed: UInt64(truncatingIfNeeded: now.wallMilliseconds / 100))
        for position in asks.indices { asks[position].ask.byteCount = parts[position] }
        return asks.filter { $0.ask.byteCount > 0 }
    }

    /// Divides bytes among spreads of keys: each gives as much as it has of the node's coldest tenth.
    ///
    /// - Parameters:
    ///   - byteCount: What the node needs.
    ///   - spreads: Those of this loop's databases.
    ///   - others: Those of the other loops, which ask for their parts themselves.
    ///   - isByWorth: If not, all keys count.
    ///   - seed: Draws who gives what is less than one key for each. With the same seed, nodes mostly draw the same.
    /// - Returns: The part of each spread.
    static func divide(
        _ byteCount: Int, among spreads: [[KeyWorth]], beside others: [KeyWorth], isByWorth: Bool,
        seed: UInt64
    ) -> [Int] {
        let all = (spreads.joined() + others).sorted { $0.worth < $1.worth }
        let featureVersion = isByWorth ? KeySpread.featureVersion(of: all) : .max
        func cold(_ points: [KeyWorth]) -> (keyCount: Double, byteCount: Double) {
            points.reduce((0, 0)) {
                $1.worth <= featureVersion ? ($0.0 + $1.keyCount, $0.1 + $1.byteCount) : $0
            }
        }
        let total = cold(all).byteCount
        guard total > 0 else { return spreads.map { _ in 0 } }
        var (parts, rests) = ([Int](), [Double]())
        for (keyCount, coldByteCount) in spreads.map(cold) {
            let part = Double(byteCount) * coldByteCount / total
            let isLessThanKey = part * keyCount < coldByteCount
            parts.append(isLessThanKey ? 0 : Int(part.rounded(.up)))
            rests.append(isLessThanKey ? part : 0)
        }
        let rest = rests.reduce(0, +)
        var drawn = rest * Double(SplitMix64.mix(seed) >> 11) / Double(1 << 53)
        for position in rests.indices where rests[position] > 0 {
            drawn -= rests[position]
            guard drawn <= 0 else { continue }
            parts[position] = Int(rest.rounded(.up))
            break
        }
        return parts
    }

    /// Measures the spread of a database's keys, unless the last one still holds.
    ///
    /// - Returns: Whether it did.
    @discardableResult
    private mutating func measure(_ database: DatabaseID, of shard: borrowing Shard, now: Moment)
        -> Bool
    {
        let (local, machine) = (shard.local, shard.ownedMachine)
        guard let position = local.memory.databases.index(of: database) else { return false }
        let state = local.memory.databases[valueAt: position]
        if let then = state.spread.measuredAt {
            let halfLife = local.memory.pace.halfLife(of: state.policy).milliseconds
            guard
                now.boot.milliseconds(since: then) > min(halfLife / 4, 1000)
                    || state.spread.evictedCount > machine.keyCount(of: database) / 50
            else { return false }
        }
        let view = evictionView(of: state, in: shard, now: now)
        var samples: [KeyWorth] = []
        machine.withKeyspace(of: database) { keyspace in
            samples = keyspace.sampleWorth(KeySpread.sampleCount, by: view, from: &generator)
            guard samples.isEmpty else { return }
            // Few may go, or only young ones: they are the last resort.
            let count = Double(keyspace.evictableCount(by: state.policy))
            samples = [KeyWorth(worth: .max, keyCount: count, byteCount: 64 * count)]
        }
        local.memory.databases[valueAt: position].spread = KeySpread(samples, now: now.boot)
        return true
    }

    private func evictionView(
        of state: DatabaseMemory, in shard: borrowing Shard, now: Moment
    ) -> EvictionView {
        let applied = shard.appliedIndex
        let present = max(shard.appliedStamp, shard.stamp(now: now))
        // A version tells no more entries apart.
        let oldest = applied.rawValue - min(applied.rawValue, UInt64(UInt32.max / 2))
        return EvictionView(
            policy: state.policy,
            unchangedSince: state.policy == .volatileTTL
                ? applied.rawValue : max(oldest, min(state.youngSince, applied).rawValue),
            now: present, lastIndex: applied.rawValue + 1, blindUntil: shard.local.memory.blindUntil
        )
    }

    // MARK: Evicting

    /// Whether the shard is led here, has something to free, and can log an eviction now.
    static func mayEvict(in shard: borrowing Shard, now: Moment) -> Bool {
        guard shard.isLeader, shard.offload == nil else { return false }
        let state = shard.local.memory
        return (!state.asks.isEmpty || state.databases.values.contains { $0.shortage > 0 })
            && !shard.isEvicting && shard.canPropose(now: now)
    }

    /// Consumes the shard's asks, and returns the evictions to log. `shardCount` shards share this turn's budget.
    mutating func chooseVictims(
        in shard: borrowing Shard, shardCount: Int, fault: NodeFault?, now: Moment, work: inout Int
    ) -> [(database: DatabaseID, eviction: Eviction)] {
        assert(shard.isLeader && !shard.isEvicting, "only a leader evicts, one entry at a time")
        let (local, machine, applied) = (shard.local, shard.ownedMachine, shard.appliedIndex)
        var evictions: [(database: DatabaseID, eviction: Eviction)] = []
        for (position, database) in local.memory.databases.keys.enumerated() {
            var state = local.memory.databases[valueAt: position]
            let byteCount = max(state.shortage, local.memory.askedByteCount(of: database))
            guard byteCount > 0, state.evictableByteCount > 0,
                hasConsent(for: database, of: shard, now: now.boot)
            else { continue }
            measure(database, of: shard, now: now)
            state = local.memory.databases[valueAt: position]
            var view = evictionView(of: state, in: shard, now: now)
            view.scope.includesProtectedKeys = fault == .protectedKeyEvicted
            var prints: [KeyPrint] = []
            machine.withKeyspace(of: database) { keyspace in
                let victims = keyspace.chooseVictims(
                    byteCount: byteCount, below: KeySpread.featureVersion(of: state.spread.points),
                    by: view,
                    from: &state.hand, lookLimit: max(512, looksAtOnce / shardCount),
                    generator: &generator)
                work += victims.lookCount * workOfLook
                state.note(victims, in: keyspace, by: view, at: applied, now: now.boot)
                prints = victims.prints
            }
            // An offload ends soon, so writes keep waiting for its keys: they still count as evictable.
            prints = machine.withoutLoanedKeys(prints, of: database)
            if !prints.isEmpty {
                evictions.append((database, Eviction(prints, within: view.scope)))
            }
            local.memory.databases[valueAt: position] = state
        }
        local.memory.asks.removeAll(keepingCapacity: true)
        return evictions
    }

    /// Removes the victims that are unchanged since the leader chose them, and in no loan. Runs on every replica, whatever its own rules.
    static func apply(
        _ logged: Eviction, of entry: LogEntry, to database: DatabaseID, in machine: StateMachine,
        _ settings: LoopSettings
    ) -> (step: StateMachine.EvictionStep, history: [AppliedEviction]) {
        let chosenAt = logged.scope.unchangedSince
        var history: [AppliedEviction] = []
        var eviction = logged
        if machine.featureVersion >= FeatureVersion.loanedKeysStay {
            eviction.prints = machine.withoutLoanedKeys(logged.prints, of: database)
        }
        eviction.scope.includesProtectedKeys = settings.fault == .protectedKeyEvicted
        if settings.fault == .rewrittenKeyEvicted {
            eviction.scope.unchangedSince = entry.index.rawValue
        }
        let before = settings.tracksHistory ? machine.versions(of: eviction, in: database) : []
        var step = machine.evict(eviction, in: database, now: entry.stamp, index: entry.index)
        let after = before.isEmpty ? [] : machine.versions(of: eviction, in: database)
        for case (let version?, let kept) in zip(before, after) {
            history.append(.init(chosenAt: chosenAt, changedAt: version, isRemoved: kept == nil))
        }
        step.work += eviction.prints.count * workOfEviction
        machine.local?.memory.noteFreed(step.byteCount, of: database, at: entry.index)
        machine.local?.memory.databases[database]?.noteEvicted(
            keyCount: step.keyCount, byteCount: step.byteCount)
        return (step, history)
    }

    mutating func record(_ evictions: [AppliedEviction]) { history += evictions }

    package mutating func takeHistory() -> [AppliedEviction] { exchange(&history, with: []) }

    // MARK: Consent

    /// What this node's rules permit, if it is time to advertise that.
    mutating func takeDueConsent(now: Instant) -> EvictionConsent? {
        guard now >= consentDue else { return nil }
        consentDue = now.advanced(milliseconds: consentMilliseconds)
        return EvictionConsent(rules)
    }

    mutating func receive(_ consent: EvictionConsent, from node: NodeID, now: Instant) {
        consents[node] = (consent, now)
    }

    /// Whether a majority of the shard's voters permit this node's policy for a database.
    private func hasConsent(for database: DatabaseID, of shard: borrowing Shard, now: Instant)
        -> Bool
    {
        let (voters, own) = (shard.raft.configuration.voters, shard.replica)
        let count = voters.count { voter in
            guard voter.replica != own else { return true }
            guard let told = consents[voter.node] else { return false }
            return now.milliseconds(since: told.at) < lapseMilliseconds
                && told.consent.allows(rules[database].policy, in: database)
        }
        return count * 2 > voters.count
    }

    /// Whether consent for the database at `position` has been missing for so long that writes shouldn't wait for it.
    /// Time counts only while `canAgree`: the shard has a leader, and this node's rules are current.
    mutating func isOutvoted(
        at position: Int, of shard: borrowing Shard, canAgree: Bool, now: Instant
    ) -> Bool {
        let (local, database) = (shard.local, shard.local.memory.databases.keys[position])
        guard canAgree, rules[database].policy != .none,
            !hasConsent(for: database, of: shard, now: now)
        else {
            local.memory.databases[valueAt: position].lacksConsentSince = nil
            return false
        }
        let since = local.memory.databases[valueAt: position].lacksConsentSince ?? now
        local.memory.databases[valueAt: position].lacksConsentSince = since
        guard now.milliseconds(since: since) > 4 * consentMilliseconds else { return false }
        if outvoted == nil { outvoted = (database, isLogged: false) }
        return true
    }

    /// Reports once per set of rules that a policy has no effect.
    mutating func takeOutvotedWarning() -> String? {
        guard case (let database, isLogged: false)? = outvoted else { return nil }
        outvoted = (database, isLogged: true)
        return
            "this node has \(rules[database].policy.rawValue) for \(database.prose), but a quorum of "
            + "replicas has not agreed, so it evicts nothing there"
    }

    /// Reports once that a leader has evicted keys which this node would keep.
    mutating func takeWarning(ofEvictionIn database: DatabaseID) -> String? {
        guard rules[database].policy == .none, !hasWarnedOfEviction else { return nil }
        hasWarnedOfEviction = true
        return
            "a leader has evicted keys of \(database.prose), which now has noeviction on this node"
    }

    /// Reports that other nodes would evict where this one doesn't.
    func stricterRulesWarning(now: Instant) -> String? {
        let own = EvictionConsent(rules).rawValue
        let differs = consents.values.contains {
            now.milliseconds(since: $0.at) < lapseMilliseconds && $0.consent.rawValue & ~own != 0
        }
        guard differs else { return nil }
        return "other nodes last reported a more permissive eviction policy than this node's"
    }
}

extension DatabaseMemory {
    /// Acts on a round of the hand that has found nothing: young keys may go then; and if they might already, none can.
    fileprivate mutating func note(
        _ victims: Victims, in keyspace: borrowing Keyspace, by view: EvictionView,
        at index: LogIndex, now: Instant
    ) {
        guard victims.prints.isEmpty else { return fruitless = (0, 0) }
        fruitless.lookCount += victims.lookCount
        guard fruitless.lookCount >= keyspace.lookCountOfRound(by: view) else { return }
        fruitless = (0, fruitless.roundCount + 1)
        if fruitless.roundCount > 1 { exhausted = (now, keyspace.evictableCount(by: policy)) }
        endYouth(at: index)
        spread = KeySpread()
    }
}

/// How many keys a loop looks at in one go; about a tenth of them are evicted.
private let looksAtOnce = 16_384
/// When writes have waited so long for room, all databases give some.
private let stuckMilliseconds = 300
/// What it costs to look at a key, and to remove one; see ``CommandReport/work``.
private let workOfLook = 32
private let workOfEviction = 512
/// How often a node repeats its consent, and for how long that counts.
private let consentMilliseconds = 500
private let lapseMilliseconds = 5000
