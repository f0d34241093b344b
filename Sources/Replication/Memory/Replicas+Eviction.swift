import Primitives
import Sessions
import ShardState

/// Carries out the ``Evictor``'s decisions.
extension Replicas {
    /// Counts memory, and does what it takes to have some left. Called with each tick.
    mutating func makeRoom(now: Moment, using services: inout LoopServices) {
        watchMemory(now: now, using: &services)
        sendSizes(now: now, using: &services)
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
        guard !runState.isStopping, !writeGate.isPaused, memory.node.hasPresentRules else { return }
        let led = shards.indices.filter { Evictor.mayEvict(in: shards[$0], now: now) }
        for index in led {
            let evictions = evictor.chooseVictims(
                in: shards[index], shardCount: led.count, fault: services.settings.fault, now: now,
                work: &services.executor.workInTurn)
            for (database, eviction) in evictions {
                let bytes = eviction.encode()
                appendCommand(
                    bytes.span, at: KeyLocation(slot: SlotID(0), database: database), kind: .evict,
                    to: index, using: &services)
                shards[index].open.isEvicting = true
            }
        }
    }

    private mutating func askForRoom(
        ofOtherNodes: Bool, now: Moment, using services: inout LoopServices
    ) {
        for (index, ask) in evictor.divideShortage(of: &memory, among: shards, now: now) {
            if shards[index].isLeader {
                shards[index].local.memory.add(ask)
            } else if ofOtherNodes, services.settings.fault != .followerMemoryIgnored {
                tellLeader(
                    of: index, .ask(ask.database, byteCount: ask.byteCount, index: ask.index),
                    using: &services)
            }
        }
    }

    private mutating func sendConsent(now: Moment, using services: inout LoopServices) {
        guard memory.node.hasPresentRules, let consent = evictor.takeDueConsent(now: now.boot)
        else { return }
        for index in shards.indices where shards[index].kind == .shard {
            for node in shards[index].raft.configuration.members.map(\.node)
            where node != services.settings.nodeID {
                send(.consent(consent), of: index, to: node, over: .consensus, using: &services)
            }
        }
    }
}

extension LoopServices {
    mutating func warnOfRules(_ text: String?) {
        guard let text else { return }
        outbox.log(
            .warning,
            text
                + ". This is expected just after a policy change, or while replaying the log across one; otherwise "
                + "the nodes differ in limits.eviction-policy or limits.databases")
    }
}
