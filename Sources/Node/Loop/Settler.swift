import Forwarding
import Primitives
import Replication
import Sessions
import ShardState

/// The leader's side of a settlement: it answers each ``SettleQuery`` once nothing more of its attempt can take effect.
///
/// For an attempt of an earlier term, that is when the first entry of this term is applied. An attempt of this term has been
/// fenced by ``IncomingFlows``; a `settle` command is logged behind its requests, and ends its wait.
struct Settler {
    private struct Pending {
        enum Stage {
            case received
            case logged
            case applied
        }

        var query: SettleQuery
        var address: FlowAddress
        var askedAt: Instant
        var stage = Stage.received
    }

    /// By attempt.
    private var pending = SortedMap<UInt64, Pending>()
    /// The applied index of each shard that the other nodes were last told.
    private var published = SortedMap<GroupID, LogIndex>()
    private var isRepublishing = false
    private var lastTickAt = Instant.zero

    var isIdle: Bool { pending.isEmpty }

    /// A query may be repeated any number of times.
    mutating func receive(_ query: SettleQuery, from address: FlowAddress, now: Instant) {
        pending[query.pin.attempt] = Pending(query: query, address: address, askedAt: now)
    }

    /// A `settle` command has been applied.
    mutating func noteApplied(_ attempts: [UInt64]) {
        for attempt in attempts { pending[attempt]?.stage = .applied }
    }

    /// Logs and answers what it can. Called in each turn that isn't idle.
    @inline(never)
    mutating func advance(
        on replicas: inout Replicas, now: Moment, using services: inout LoopServices
    ) {
        var ready = SortedMap<ShardIndex, [Pending]>()
        var toLog = SortedMap<ShardIndex, [UInt8]>()
        var remaining = SortedMap<UInt64, Pending>()
        for var item in pending.values {
            guard let shard = replicas.shardIndexes[item.address.key.group],
                replicas.shards[shard].kind == .shard,
                case let view = replicas.view(of: shard, now: now), view.isLeader,
                now.boot.milliseconds(since: item.askedAt) < abandonedMilliseconds
            else { continue }
            let pin = item.query.pin
            if item.stage == .applied || replicas.shards[shard].appliedTerm > pin.term
                || services.settings.fault == .settledEarly
            {
                let local = replicas.shards[shard].local
                if local.outboxProgress.delaysVerdict(on: pin.attempt)
                    || local.audience.awaitsListeners(in: view.term)
                {
                    remaining[pin.attempt] = item
                } else {
                    ready[shard, default: []].append(item)
                }
                continue
            }
            if item.stage == .received, view.term == pin.term,
                view.featureVersion >= FeatureVersion.failover,
                !view.isPaused, !view.lacksRoom,
                replicas.shards[shard].longRequest?.tag.attempt != pin.attempt
            {
                toLog[shard, default: []].append(littleEndian: pin.attempt)
                item.stage = .logged
            }
            remaining[pin.attempt] = item
        }
        pending = remaining
        for (shard, attempts) in toLog {
            replicas.appendCommand(
                attempts.span, at: .none, kind: .settle, to: shard, using: &services)
        }
        for (shard, items) in ready {
            let verdicts = replicas.shards[shard].local.receipts.verdicts(for: items.map(\.query))
            for (item, var verdict) in zip(items, verdicts) {
                UncountedReply.resolve(in: &verdict, by: replicas.shards[shard].local.audience)
                services.outbox.send(verdict, to: item.address)
            }
        }
    }

    /// A link has come up: its node may have missed positions.
    mutating func republish() {
        published.removeAll()
        isRepublishing = true
    }

    /// Trims receipts and message backlogs, and tells other nodes how far the shards have applied (``Verdict/Sent/since``).
    mutating func tick(
        _ replicas: borrowing Replicas, _ incoming: borrowing IncomingFlows, now: Instant,
        using services: inout LoopServices
    ) {
        let isDue = now.milliseconds(since: lastTickAt) >= 100 || replicas.roster.isSweep
        if isDue || services.connections.budget.isExceeded {
            trimReceipts(of: replicas, services, now: now)
        }
        guard isDue else { return }
        lastTickAt = now
        guard services.cluster.metadata.featureVersion >= FeatureVersion.failover else { return }
        for shard in replicas.roster.due(orAll: exchange(&isRepublishing, with: false))
        where replicas.shards[shard].isLeader && replicas.shards[shard].isOfShard {
            let (group, index) = (replicas.shards[shard].group, replicas.shards[shard].appliedIndex)
            guard published[group] != index else { continue }
            published[group] = index
            var bytes: [UInt8] = []
            bytes.append(littleEndian: index.rawValue)
            if services.cluster.hasHadPeriodicDatabases,
                let synced = replicas.shards[shard].periodicTail.synced
            {
                bytes.append(littleEndian: replicas.shards[shard].appliedTerm.rawValue)
                bytes.append(littleEndian: synced.index.rawValue)
            }
            for address in incoming.linkedOrigins(for: group, services) {
                services.outbox.send(.position, bytes, to: address)
            }
        }
    }

    private func trimReceipts(
        of replicas: borrowing Replicas, _ services: borrowing LoopServices, now: Instant
    ) {
        let loopCount = services.settings.loopCount
        let locals = replicas.roster.due.map { replicas.shards[$0].local }
        let largeLimit = max(
            LargeReplies.baseByteLimit,
            min(replicas.scriptHeadroom.limit(beside: []), largeByteLimit) / loopCount)
        let share =
            LargeReplies.baseByteLimit / max(1, locals.count { $0.receipts.large.byteCount > 0 })
        for local in locals {
            local.receipts.expire(now: now)
            local.expireBacklog(now: now)
            local.receipts.large.expire(now: now, baseShare: share, byteLimit: largeLimit)
        }
        trim(
            locals, to: ReceiptLog.byteLimit, size: { $0.receipts.sealedByteCount },
            drop: { $0.receipts.dropOldest() })
        trim(
            locals, to: largeLimit, size: { $0.receipts.large.byteCount },
            drop: { $0.receipts.large.dropOldest() })
        let backlogLimit = max(
            MessageBacklog.byteLimit / 4,
            services.connections.budget.allowance(forCacheOf: MessageBacklog.byteLimit))
        trim(
            locals, to: backlogLimit, size: \.backlogByteCount,
            drop: { $0.trimBacklog() })
    }

    /// The largest gives way first, so that a busy shard doesn't displace the receipts of one that is failing over.
    private func trim(
        _ locals: [LocalShardState], to limit: Int, size: (LocalShardState) -> Int,
        drop: (LocalShardState) -> Void
    ) {
        var total = locals.reduce(0) { $0 + size($1) }
        while total > limit, let largest = locals.max(by: { size($0) < size($1) }) {
            total -= size(largest)
            drop(largest)
            total += size(largest)
        }
    }
}

/// A node that still wants the answer has asked again by then.
private let abandonedMilliseconds = 5000
/// For a node's ``LargeReplies``, if it has the memory to spare.
private let largeByteLimit = 512 << 20
