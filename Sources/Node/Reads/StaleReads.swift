import Commands
import Consensus
import NodeProtocol
import Primitives
import Replication
import Sessions
import ShardState

/// Decides which reads a follower may serve without asking its leader, because their client allows bounded staleness
/// (docs/internals/consensus.md). All other reads take the linearizable paths.
///
/// Invariant: such a read sees every write that was acknowledged more than the bound ago, and all earlier writes of its connection.
struct StaleReads {
    /// Tells these probes from the requests of ``ReadIndexQueue``.
    private static var probeMark: UInt64 { 1 << 63 | 1 << 62 }

    var rules = StalenessRules()
    private var followers = SortedMap<ShardIndex, Freshness>()
    private var probeCount: UInt64 = 0

    var isIdle: Bool { followers.isEmpty }

    // MARK: Clients

    /// The bound of a client in milliseconds; 0 if its reads are linearizable.
    func bound(of index: SessionIndex, _ services: borrowing LoopServices) -> Int {
        guard services.connections[index].client?.isExporting == false else { return 0 }
        return services.connections[index].client?.stalenessMilliseconds
            ?? services.connections[index].client.flatMap { rules.bounds[$0.login.user] } ?? 0
    }

    /// How old a state the client's next read may see. It must have no request in progress.
    static func staleness(
        of index: SessionIndex, bound: Int, now: Instant, _ services: inout LoopServices
    ) -> ReadBatch.Staleness {
        services.connections[index].noteEndOfWrites(now: now)
        var age = UInt64(bound) * 1_000_000
        if services.settings.fault != .staleReadMissesOwnWrite {
            age = min(
                age,
                now.nanoseconds(since: services.connections[index].client?.writesEndedAt ?? now))
        }
        return ReadBatch.Staleness(boundMilliseconds: bound, ageNanoseconds: age)
    }

    /// Whether a request of this command certainly writes nothing.
    @inline(always)
    static func isHarmless(_ kind: DispatchTable.Kind) -> Bool {
        switch kind {
        case .read, .session(.ping), .session(.select), .session(.scan): true
        case .write, .session: false
        }
    }

    // MARK: Followers

    /// Whether the follower may serve a read now. If not, it asks its leader for a proof at the end of the turn.
    mutating func isFresh(
        _ shard: ShardIndex, for staleness: ReadBatch.Staleness, now: Instant,
        _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Bool {
        let oldest = Instant(
            nanoseconds: now.nanoseconds - min(now.nanoseconds, staleness.ageNanoseconds))
        let isCovered = followers[shard, default: Freshness()].covers(
            oldest, boundMilliseconds: staleness.boundMilliseconds,
            applied: Self.applied(by: shard, replicas, services), now: now)
        return isCovered && replicas.isBetweenEntries(shard)
            && !replicas.eventClasses.contains(.miss)
    }

    /// Answers a batch, or none of its reads if the follower is too stale.
    mutating func serve(
        _ batch: IncomingBatch, _ staleness: ReadBatch.Staleness, on shard: ShardIndex,
        _ accesses: inout KeyAccesses, now: Moment, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) {
        // The sender has measured the age, and its clock may be up to a tenth faster.
        let own = ReadBatch.Staleness(
            boundMilliseconds: staleness.boundMilliseconds,
            ageNanoseconds: staleness.ageNanoseconds / 8 * 7)
        guard isFresh(shard, for: own, now: now.boot, replicas, services) else {
            return batch.refuse(isAvailable: true, &services)
        }
        let (before, clock) = (
            services.statistics.followerReads, replicas.shards[shard].stamp(now: now)
        )
        batch.serve(on: (shard, clock), &accesses, now: now, &replicas, &services)
        services.statistics.staleReads += services.statistics.followerReads - before
    }

    /// Called at the end of each turn.
    mutating func sendProbes(
        now: Instant, _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) {
        if followers.values.contains(where: { $0.isIdle(now: now) }) {
            followers.removeAll { _, freshness in freshness.isIdle(now: now) }
        }
        for position in followers.keys.indices
        where followers[valueAt: position].needsProbe(now: now) {
            let shard = followers.keys[position]
            guard !replicas.shards[shard].isLeader, !replicas.shards[shard].isRetired,
                let leader = replicas.shards[shard].raft.leader
            else { continue }
            probeCount += 1
            // The incarnation keeps the numbers apart from those of the node's earlier processes.
            let number = Self.probeMark | (services.outbox.ownAddress.incarnation >> 3 + probeCount)
            followers[valueAt: position].noteProbe(
                number, applied: Self.applied(by: shard, replicas, services), now: now)
            if services.settings.fault == .freshnessUnanswered {
                followers[valueAt: position].receive(
                    RaftMessage.ReadIndex(index: .zero, entryTerm: .zero, clock: 0), number: number)
            }
            replicas.requestReadIndex(number, of: shard, from: leader, using: &services)
        }
    }

    /// - Returns: Whether the response is to a probe.
    mutating func receive(
        _ readIndex: RaftMessage.ReadIndex?, number: UInt64, of group: GroupID,
        _ replicas: borrowing Replicas
    ) -> Bool {
        guard number & Self.probeMark == Self.probeMark else { return false }
        if let readIndex, let shard = replicas.shardIndexes[group] {
            followers[shard]?.receive(readIndex, number: number)
        }
        return true
    }

    private static func applied(
        by shard: ShardIndex, _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> (index: LogIndex, term: Term) {
        services.settings.fault == .freshnessUnapplied
            ? (replicas.shards[shard].raft.lastIndex, replicas.shards[shard].raft.term)
            : (replicas.shards[shard].appliedIndex, replicas.shards[shard].appliedTerm)
    }
}
