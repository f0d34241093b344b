import Commands
import Consensus
import Keyspace
import Primitives
import Sessions
import ShardState

/// Making room (docs/decisions/0049). A node that is short of memory divides what it needs among the databases of its replicas, by
/// where the keys are that are least worth keeping, and asks their leaders. A leader chooses keys, and removes them by an entry.
extension Replicas {
    /// Counts memory, and does what it takes to have some left. Called with each tick.
    mutating func makeRoom(now: Moment, using services: inout LoopServices) {
        watchMemory(now: now, using: &services)
        guard memory.rules.evicts else { return }
        if memory.shortage > 0 { askForRoom(ofOtherNodes: true, now: now, using: &services) }
        sendNotices(now: now, using: &services)
        sendConsent(now: now, using: &services)
        proposeEvictions(now: now, using: &services)
        // What can't be done now is asked for again, if it is still needed.
        for index in shards.indices where !shards[index].isEvicting {
            shards[index].local.memory.asks.removeAll(keepingCapacity: true)
        }
    }

    /// Goes on between two ticks, after an eviction was applied or asked for, or much was written.
    package mutating func continueMakingRoom(now: Moment, using services: inout LoopServices) {
        if memory.isHalfSpent || memory.reservations.isCountDue {
            return makeRoom(now: now, using: &services)
        }
        if memory.hasFreed, memory.isPressing || services.connections.isMemoryAwaited {
            watchMemory(now: now, using: &services)
            if memory.shortage > 0 { askForRoom(ofOtherNodes: false, now: now, using: &services) }
        }
        proposeEvictions(now: now, using: &services)
    }

    private mutating func proposeEvictions(now: Moment, using services: inout LoopServices) {
        (memory.hasNews, memory.hasFreed) = (false, false)
        guard !isStopping, memory.node.hasPresentRules else { return }
        let led = shards.indices.filter { mayEvict(in: $0, now: now) }
        for index in led {
            proposeEvictions(
                in: index, lookLimit: max(512, looksAtOnce / led.count), now: now, using: &services)
        }
    }

    // MARK: The node that is short

    private mutating func askForRoom(
        ofOtherNodes: Bool, now: Moment, using services: inout LoopServices
    ) {
        var sources: [Source] = []
        var measureCount = 0
        for index in shards.indices where shards[index].loan == nil {
            for (database, state) in shards[index].local.memory.databases
            where state.evictableByteCount > 0 {
                // The others are measured by the next calls.
                if state.spread.measuredAt == nil || measureCount < 4,
                    measure(database, of: index, now: now)
                {
                    measureCount += 1
                }
                let spread = shards[index].local.memory.databases[database]?.spread
                sources.append(
                    Source(shard: index, database: database, points: spread?.points ?? []))
            }
        }
        memory.own.spread = sources.flatMap(\.points)
        let others = memory.ofOtherLoops.values.filter { $0.evictable > 0 }.flatMap(\.spread)
        // The shards with the coldest keys may be unable to give them up.
        let isStuck = shards.indices.contains {
            shards[$0].local.memory.wanted.waitedMilliseconds(now: now.boot) > stuckMilliseconds
        }
        let parts = Self.divide(
            memory.shortage, among: sources.map(\.points), beside: others, isByWorth: !isStuck,
            seed: UInt64(truncatingIfNeeded: now.wallMilliseconds / 100))
        for (source, byteCount) in zip(sources, parts) where byteCount > 0 {
            let applied = shards[source.shard].appliedIndex
            if shards[source.shard].isLeader {
                shards[source.shard].local.memory.add(
                    ShardMemory.Ask(database: source.database, byteCount: byteCount, index: applied)
                )
            } else if ofOtherNodes, services.settings.fault != .followerMemoryIgnored {
                tellLeader(
                    of: source.shard, .ask(source.database, byteCount: byteCount, index: applied),
                    using: &services)
            }
        }
    }

    private struct Source {
        let shard: ShardIndex
        let database: DatabaseID
        let points: [KeyWorth]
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
        let level = isByWorth ? KeySpread.level(of: all) : .max
        func cold(_ points: [KeyWorth]) -> (keyCount: Double, byteCount: Double) {
            points.reduce((0, 0)) {
                $1.worth <= level ? ($0.0 + $1.keyCount, $0.1 + $1.byteCount) : $0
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
    private mutating func measure(_ database: DatabaseID, of index: ShardIndex, now: Moment) -> Bool
    {
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        guard let position = local.memory.databases.index(of: database) else { return false }
        let state = local.memory.databases[valueAt: position]
        if let then = state.spread.measuredAt {
            let halfLife = local.memory.pace.halfLife(of: state.policy).milliseconds
            guard
                now.boot.milliseconds(since: then) > min(halfLife / 4, 1000)
                    || state.spread.evictedCount > machine.keyCount(of: database) / 50
            else { return false }
        }
        let view = evictionView(of: state, in: index, now: now)
        var samples: [KeyWorth] = []
        machine.withKeyspace(of: database) { keyspace in
            samples = keyspace.sampleWorth(KeySpread.sampleCount, by: view, from: &memory.generator)
            guard samples.isEmpty else { return }
            // Few may go, or only young ones: they are the last resort.
            let count = Double(keyspace.evictableCount(by: state.policy))
            samples = [KeyWorth(worth: .max, keyCount: count, byteCount: 64 * count)]
        }
        local.memory.databases[valueAt: position].spread = KeySpread(samples, now: now.boot)
        return true
    }

    private func evictionView(
        of state: DatabaseMemory, in index: ShardIndex, now: Moment
    ) -> EvictionView {
        let local = shards[index].local
        let applied = shards[index].appliedIndex
        let present = max(shards[index].appliedStamp, shards[index].stamp(now: now))
        // A version tells no more entries apart.
        let oldest = applied.rawValue - min(applied.rawValue, UInt64(UInt32.max / 2))
        return EvictionView(
            policy: state.policy,
            unchangedSince: state.policy == .volatileTTL
                ? applied.rawValue : max(oldest, min(state.youngSince, applied).rawValue),
            now: present, lastIndex: applied.rawValue + 1,
            blindUntil: local.memory.blindUntil)
    }

    // MARK: The leader

    private func mayEvict(in index: ShardIndex, now: Moment) -> Bool {
        guard shards[index].isLeader, shards[index].loan == nil else { return false }
        let state = shards[index].local.memory
        return (!state.asks.isEmpty || state.databases.values.contains { $0.shortage > 0 })
            && shards[index].raft.hasCommittedOwnTerm && !shards[index].isEvicting
            && !shards[index].raft.lacksRoom(now: now) && !shards[index].raft.isTransferring
            && shards[index].appliedIndex >= shards[index].raft.readFloor
    }

    private mutating func proposeEvictions(
        in index: ShardIndex, lookLimit: Int, now: Moment, using services: inout LoopServices
    ) {
        let local = shards[index].local
        let machine = shards[index].ownedMachine
        defer { local.memory.asks.removeAll(keepingCapacity: true) }
        for (position, database) in local.memory.databases.keys.enumerated() {
            var state = local.memory.databases[valueAt: position]
            let byteCount = max(state.shortage, local.memory.askedByteCount(of: database))
            guard byteCount > 0, state.evictableByteCount > 0,
                hasConsent(for: database, of: index, now: now.boot)
            else { continue }
            measure(database, of: index, now: now)
            state = local.memory.databases[valueAt: position]
            var view = evictionView(of: state, in: index, now: now)
            view.scope.includesProtectedKeys = services.settings.fault == .protectedKeyEvicted
            var prints: [KeyPrint] = []
            machine.withKeyspace(of: database) { keyspace in
                let victims = keyspace.chooseVictims(
                    byteCount: byteCount, below: KeySpread.level(of: state.spread.points), by: view,
                    from: &state.hand, lookLimit: lookLimit, generator: &memory.generator)
                prints = victims.prints
                services.executor.workInTurn += victims.lookCount * workOfLook
                state.note(
                    victims, in: keyspace, by: view, at: shards[index].appliedIndex, now: now.boot)
            }
            local.memory.databases[valueAt: position] = state
            guard !prints.isEmpty else { continue }
            let bytes = Eviction(prints, within: view.scope).encode()
            appendCommand(
                bytes.span, at: KeyLocation(slot: SlotID(0), database: database), kind: .evict,
                to: index, using: &services)
            shards[index].open.isEvicting = true
        }
    }

    // MARK: All replicas

    /// Does an eviction of the entry that is being applied.
    ///
    /// - Returns: Whether it can be read; else nothing was done.
    @inline(never)
    mutating func applyEviction(
        _ bytes: Span<UInt8>, in applying: inout PartlyAppliedEntry, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        guard var eviction = try? Eviction(decoding: [UInt8](copying: bytes)) else { return false }
        let local = shards[applying.shard].local
        let (machine, database) = (shards[applying.shard].ownedMachine, applying.context.database)
        let (chosenAt, fault) = (eviction.scope.unchangedSince, services.settings.fault)
        eviction.scope.includesProtectedKeys = fault == .protectedKeyEvicted
        if fault == .rewrittenKeyEvicted {
            eviction.scope.unchangedSince = applying.entry.index.rawValue
        }
        if fault == .evictedByLeaderAlone, applying.batch == nil { eviction.prints = [] }
        let before =
            services.settings.tracksHistory ? machine.versions(of: eviction, in: database) : []
        let step = machine.evict(
            eviction, in: database, now: applying.entry.stamp, index: applying.entry.index)
        if !before.isEmpty {
            for case (let version?, let after) in zip(
                before, machine.versions(of: eviction, in: database))
            {
                memory.appliedEvictions.append(
                    AppliedEviction(chosenAt: chosenAt, changedAt: version, isRemoved: after == nil)
                )
            }
        }
        services.executor.workInTurn += eviction.prints.count * workOfEviction + step.work
        local.memory.noteFreed(step.byteCount, of: database, at: applying.entry.index)
        local.memory.databases[database]?.noteEvicted(
            keyCount: step.keyCount, byteCount: step.byteCount)
        memory.bursts.evictedByteCount += step.byteCount
        (memory.hasNews, memory.hasFreed) = (true, true)
        if memory.rules[database].policy == .none,
            applying.entry.index > shards[applying.shard].recoveredIndex
        {
            warnOfEviction(in: database, using: &services)
        }
        if applying.batch != nil {
            services.statistics.evictedKeys += step.keyCount
            services.statistics.evictedByteCount += step.byteCount
        }
        serveWaiters(
            for: step.changed, on: applying.shard, context: &applying.context, now: now,
            using: &services)
        return true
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
