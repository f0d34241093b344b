import Commands
package import Consensus
import Forwarding
import Keyspace
import NodeProtocol
package import Primitives
import PubSub
import RESP
import Replication
import Sessions
package import ShardState
package import Telemetry
import Topology

/// A look at a hosted group, for the simulator's checkers and for reports.
package struct GroupInspection: Equatable, Sendable {
    package var group: GroupID
    package var replica: ReplicaID
    package var term: Term
    package var role: Role
    package var commitIndex: LogIndex
    package var appliedIndex: LogIndex
    package var appliedStamp: Int64
    /// Whether some commands of the next entry are applied too: then the state and the stamp belong to no
    /// index.
    package var isPartlyApplied: Bool
    package var isAmnesiac: Bool
    /// See ``RaftGroup/marksVotes``.
    package var marksVotes: Bool
    package var isReady: Bool
    package var isHalted: Bool
    package var isAsleep: Bool
    /// Whether it waits for its parent's log to make its state again.
    package var awaitsParent: Bool
    /// The latest configuration in the log, committed or not, and the index of its entry.
    package var configuration: Configuration
    package var configurationIndex: LogIndex
    /// The log is on disk up to here.
    package var durableIndex: LogIndex
    /// The disk has been asked to write the log up to here.
    package var flushedIndex: LogIndex
    /// See ``WriteAheadLog/knowsEndOfLog(of:)``.
    package var isEndOfLogKnown: Bool
}

/// The values of a hosted group that change while it works: cheap to read, and to compare with earlier ones.
package struct GroupProgress: Equatable, Sendable {
    package var raft = RaftGroup.Mark()
    package var appliedIndex = LogIndex.zero
    package var appliedStamp: Int64 = 0
}

extension LoopCore {
    /// How much work the last turn has done, in bytes (``LoopServices/workInTurn``). The simulator's turns take time by it.
    package var workOfLastTurn: Int { services.workOfLastTurn }

    /// How many groups this loop has hosted; each keeps its position.
    package var placeCount: Int { replicas.shards.count }

    /// How far the group at `position` is.
    package mutating func progress(at position: Int) -> GroupProgress {
        let shard = ShardIndex(position)
        var progress = GroupProgress()
        progress.raft = replicas.shards[shard].raft.mark()
        progress.appliedIndex = replicas.shards[shard].appliedIndex
        progress.appliedStamp = replicas.shards[shard].appliedStamp
        return progress
    }

    /// The group at `position`; `nil` when its replica was given up.
    package func inspect(at position: Int) -> GroupInspection? { inspect(ShardIndex(position)) }

    /// The first invariant of the replica at `position` that does not hold.
    package func brokenInvariant(at position: Int) -> String? {
        replicas.brokenInvariant(of: ShardIndex(position))
    }

    /// The first invariant of the cached views, sessions, forwarded requests or subscriptions that does not hold between turns.
    package var brokenInvariant: String? {
        if let invariant = replicas.staleView { return invariant }
        if let invariant = services.connections.brokenInvariant { return invariant }
        if let invariant = forwarding.brokenInvariant(services) { return invariant }
        return subscribers.brokenInvariant(services)
    }

    private func inspect(_ shard: ShardIndex) -> GroupInspection? {
        guard !replicas.shards[shard].isRetired else { return nil }
        return GroupInspection(
            group: replicas.shards[shard].group, replica: replicas.shards[shard].replica,
            term: replicas.shards[shard].raft.term, role: replicas.shards[shard].raft.role,
            commitIndex: replicas.shards[shard].raft.commitIndex,
            appliedIndex: replicas.shards[shard].appliedIndex,
            appliedStamp: replicas.shards[shard].appliedStamp,
            isPartlyApplied: replicas.isPartlyApplied(shard),
            isAmnesiac: replicas.shards[shard].raft.isAmnesiac,
            marksVotes: replicas.shards[shard].raft.marksVotes,
            isReady: replicas.shards[shard].isReady,
            isHalted: replicas.shards[shard].isHalted,
            isAsleep: replicas.shards[shard].raft.isAsleep,
            awaitsParent: replicas.awaitsParent(shard),
            configuration: replicas.shards[shard].raft.configuration,
            configurationIndex: replicas.shards[shard].raft.configurationIndex,
            durableIndex: replicas.shards[shard].raft.durableIndex,
            flushedIndex: replicas.wal.lastFlushedIndex(of: replicas.shards[shard].group) ?? .zero,
            isEndOfLogKnown: replicas.wal.knowsEndOfLog(of: replicas.shards[shard].group))
    }

    /// The groups that this loop hosts, in the order in which it began to host them.
    package func inspect() -> [GroupInspection] {
        replicas.shards.indices.compactMap { inspect($0) }
    }

    /// The entries applied since the last call, in order within each group; none unless
    /// ``LoopSettings/tracksHistory`` is set.
    package mutating func takeApplied() -> [AppliedEntry] {
        replicas.takeApplied()
    }

    /// The same for the keys that evictions have named.
    package mutating func takeEvictions() -> [AppliedEviction] {
        replicas.evictor.takeHistory()
    }

    /// What the applied data of this loop's replicas takes in memory.
    package var dataByteCount: Int {
        replicas.shards.indices.reduce(0) {
            $0
                + (replicas.shards[$1].machine?.memoryByteCount
                    ?? replicas.shards[$1].summary.memoryByteCount)
        }
    }

    /// The same for the keys of one database.
    package func dataByteCount(in database: DatabaseID) -> Int {
        replicas.shards.indices.reduce(0) { sum, index in
            guard let machine = replicas.shards[index].machine else {
                return sum
                    + replicas.shards[index].summary.databaseByteCounts[Int(database.rawValue)]
            }
            return sum + (machine.kind == .shard ? machine.memoryByteCount(of: database) : 0)
        }
    }

    /// The hash of a group's state; walks all of it. `nil` between two commands of an entry, too.
    package func stateHash(of group: GroupID) -> UInt64? {
        guard let index = replicas.shardIndexes[group], !replicas.isPartlyApplied(index) else {
            return nil
        }
        return replicas.shards[index].ownedMachine.stateHash()
    }

    /// The hash that the group's state would have without `key`.
    package func stateHash(of group: GroupID, without key: [UInt8]) -> UInt64? {
        guard let index = replicas.shardIndexes[group], !replicas.isPartlyApplied(index) else {
            return nil
        }
        let machine = replicas.shards[index].ownedMachine
        guard machine.kind == .shard else { return machine.stateHash() }
        return machine.stateHash(without: key)
    }

    /// The slots that a replica's state has; `nil` where there is no replica.
    package func slots(of group: GroupID) -> [ClosedRange<UInt16>]? {
        replicas.shardIndexes[group].map { replicas.shards[$0].slots.ranges.map(\.slots) }
    }

    /// Whether this replica's state has a key; `nil` where there is no replica, or a worker has the state.
    package func holds(_ key: [UInt8], in group: GroupID) -> Bool? {
        replicas.shardIndexes[group].flatMap {
            replicas.shards[$0].machine?.keyspace.locate(key.span, now: .min).isPresent
        }
    }

    /// Whether a replica's ledger has a loan, and how many keys it has ever borrowed.
    package func loans(of group: GroupID) -> (isInProgress: Bool, takenCount: Int)? {
        guard let index = replicas.shardIndexes[group], let machine = replicas.shards[index].machine
        else { return nil }
        return (!machine.ledger.isEmpty, Int(machine.ledger.takenCount))
    }

    /// How a replica differs from an idle one under these rules. Walks all of database 0.
    package func deviation(of group: GroupID, fromSpreadRules text: String) -> String? {
        guard let index = replicas.shardIndexes[group], let machine = replicas.shards[index].machine
        else { return nil }
        guard machine.spreadRules.text == text else {
            return "has the rules \(machine.spreadRules.text)"
        }
        guard machine.ledger.isEmpty else { return "has a loan" }
        var stray: [UInt8]?
        machine.numberedDatabases[0].keyspace.forEachEntry(inSegment: 0, bits: 0) {
            !machine.slots.serves(machine.spreadRules.slot(of: $0))
        } _: { key, _, _ in
            stray = [UInt8](copying: key)
        }
        return stray.map { "has the key \(String(decoding: $0, as: UTF8.self))" }
    }

    /// The lowest feature version that another node must know to be of use to this one, and this one to others.
    package var clusterFeatureVersion: UInt16 {
        min(services.cluster.metadata.featureVersion, services.settings.featureVersion)
    }

    /// Takes note of what the process uses; about once a second.
    package mutating func processMeasured(_ usage: ProcessUsage) { reporter.note(usage) }

    /// All that this loop counts, for monitoring.
    package func metrics() -> LoopReport {
        reporter.report(withCalls: true, replicas, subscribers, services)
    }

    package var counters: LoopStatistics { services.counters }

    /// Which entry is being applied: a handler of fatal signals reads it, to tell which entry ended the
    /// process.
    package var applyMark: ApplyMark { replicas.applyMark }

    /// Whether what the WAL held at the start is durable again. Before that, nothing may rely on it.
    package var isWALOpen: Bool { replicas.wal.isOpen }

    /// The number of commands so far, if nothing else needs frequent ticks; see ``tick(now:)``.
    package var idleMark: Int? {
        guard replicas.isIdle, services.cluster.metadata.isFormed, replicas.wal.isOpen,
            !subscribers.isActive, !subscribers.monitors.areThere, relay.isIdle,
            !services.executor.keySampler.isActive
        else { return nil }
        return services.statistics.commands
    }

    /// How many parts of commands over all of the node's shards are still to be done.
    package var unfinishedPartCount: Int { gathers.queryCount + deferredParts.count }

    /// Takes note of how long a turn took, without the time in which the loop waited for events.
    package mutating func noteTurn(nanoseconds: UInt64, processorNanoseconds: UInt64) {
        let (time, processor) = (Int(nanoseconds / 1000), Int(processorNanoseconds / 1000))
        services.statistics.longestTurn = max(services.statistics.longestTurn, time)
        services.statistics.longestProcessorTurn = max(
            services.statistics.longestProcessorTurn, processor)
        services.executor.note(.turn, nanoseconds: nanoseconds)
        if time > LoopStatistics.longTurnMicroseconds { services.statistics.longTurns += 1 }
        if processor > LoopStatistics.longTurnMicroseconds {
            services.statistics.longProcessorTurns += 1
        }
    }

    /// Records how much of a core this event loop's thread has used lately.
    package mutating func noteProcessorUsage(percent: Int) { reporter.processorPercent = percent }
}

/// `DEBUG`: plants faults, to test how the node handles them. Refused unless the settings allow it.
extension LoopCore {
    /// - `DEBUG POISON key`: an entry of the key's shard that ends each process that applies it.
    /// - `DEBUG SPOIL key`: sets the key in the state of this node's replica alone.
    /// - `DEBUG PLANT name`: turns on a ``NodeFault`` in the connection's event loop, to test a checker.
    mutating func debug(
        _ request: borrowing Request, row: Int, for requester: Requester, now: Moment
    ) -> Disposition {
        guard services.settings.allowsDebug else {
            return services.refuse(
                requester,
                CommandError("ERR DEBUG command not allowed. Set security.debug-commands to use it")
            )
        }
        let action = request.text(1).uppercased()
        if action == "PLANT", request.count == 3, let fault = NodeFault(rawValue: request.text(2)) {
            services.settings.fault = fault
            for shard in replicas.shards.indices {
                replicas.shards[shard].local.audience.fault = fault
            }
            return services.acknowledge(requester)
        }
        guard action == "POISON" || action == "SPOIL", request.count == 3 else {
            return services.refuse(
                requester,
                CommandError("ERR DEBUG takes POISON key or SPOIL key, or PLANT with a known bug"))
        }
        let location = KeyLocation(sharded: SlotID(key: request[2]))
        guard let shard = replicas.shard(of: location.slot) else {
            return sendElsewhere(
                request, row, isWrite: true, at: location, isForLeader: action == "POISON",
                for: requester, now: now)
        }
        let group = replicas.shards[shard].group
        if replicas.shards[shard].offload != nil { return .wait(.busy(group)) }
        guard action == "POISON" else {
            spoil(request.copy(2), of: group)
            return services.acknowledge(requester)
        }
        guard replicas.shards[shard].isLeader else {
            return redirect(slot: location.slot, group: group, for: requester, now: now)
        }
        replicas.append(
            request.bytes, at: location, kind: .poison, to: shard,
            PendingOperation(
                ticket: services.connections.reserveReply(for: requester), location: location),
            using: &services)
        return .accepted
    }

    /// See ``LoopSettings/applyPauseMilliseconds``.
    package mutating func setApplyPause(milliseconds: Int) {
        services.settings.applyPauseMilliseconds = milliseconds
    }

    /// Sets a key in the state of this replica alone, as a fault of memory would.
    package mutating func spoil(_ key: [UInt8], of group: GroupID) {
        guard let index = replicas.shardIndexes[group], let machine = replicas.shards[index].machine
        else { return }
        var found = machine.keyspace.locate(key.span, now: .min)
        let value = Array("spoilt".utf8)
        machine.mayHaveGarbage = true
        machine.keyspace.setString(
            value.span, of: key.span, at: &found, deadline: Keyspace.noDeadline)
    }
}
