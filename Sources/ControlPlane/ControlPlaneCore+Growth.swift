import Primitives
import Topology

/// Gathers the facts that ``Balance`` plans by, and proposes its moves and splits (docs/decisions/0051, 0053).
extension ControlPlaneCore {
    var growthSettings: GrowthSettings {
        settings.cluster.growth.overridden(by: metadata.parameters)
    }

    // MARK: Any node

    /// Looks at the nodes and the shards, once a second.
    mutating func watchGrowth(now: Instant, into effects: inout [ControlPlaneEffect]) {
        let elapsed = now.milliseconds(since: growth.lookedAt)
        guard elapsed >= settings.reportMilliseconds, metadata.isFormed else { return }
        growth.lookedAt = now
        // More than that, this process itself stood still.
        watchNodes(milliseconds: min(elapsed, 2 * settings.reportMilliseconds), now: now)
        watchShards(now: now)
        watchAffinity(now: now)
        if metadata.featureVersion >= FeatureVersion.growth, let own = metadata.nodes[nodeID],
            own.labels != settings.labels
        {
            _ = submit(.describeNode(nodeID, settings.labels), into: &effects)
        }
        if growth.leavesInOrder, drain == nil {
            spreadLeaderships(among: metadata.staying(without: nodeID), into: &effects)
        }
    }

    private mutating func watchNodes(milliseconds: Int, now: Instant) {
        let members = metadata.nodes
        growth.nodes.removeAll { node, _ in members[node] == nil }
        guard let report = groups.fresh(.metadata, now: now) else { return }
        var isHeard = SortedMap<NodeID, Bool>()
        isHeard[report.leader] = true
        for follower in report.status.followers
        where follower.lastHeardMilliseconds < settings.unreachableMilliseconds {
            // A new leader counts all as heard.
            let node = follower.member.node
            if follower.matchIndex > .zero || healthByGossip(of: node) == .alive {
                isHeard[node] = true
            }
        }
        // What a node led before this one looked is unknown.
        let ledAt = growth.nodes.isEmpty ? now : nil
        let impairments = groups.impairments(now: now)
        for node in members.keys {
            growth.nodes[node, default: GrowthWatch.Node(ledAt: ledAt)].add(
                milliseconds: milliseconds, isUnreachable: isHeard[node] == nil,
                isImpaired: impairments[node] != nil)
        }
    }

    private mutating func watchShards(now: Instant) {
        let period = settings.cluster.growth.periodMilliseconds
        for (group, report) in groups.leaders
        where group != .metadata && groups.isFresh(report, now) {
            growth.nodes[report.leader]?.ledAt = now
        }
        growth.arrivals.removeAll { _, at in now.milliseconds(since: at) >= period }
        for shard in metadata.shards.values {
            for member in shard.coming { growth.arrivals[member.replica] = now }
        }
        let children = metadata.splits.values.map(\.child)
        growth.splitsSince.removeAll { child, _ in !children.contains(child) }
        for child in children where growth.splitsSince[child] == nil {
            growth.splitsSince[child] = now
        }
        let elapsed = now.milliseconds(since: growth.periodBeganAt)
        guard elapsed >= period else { return }
        growth.loads.endPeriod(milliseconds: elapsed, widths: metadata.shardWidths)
        growth.periodBeganAt = now
    }

    private mutating func watchAffinity(now: Instant) {
        let elapsed = now.milliseconds(since: growth.windowBeganAt)
        let period = settings.cluster.growth.periodMilliseconds
        guard elapsed >= min(period, ClientOrigins.windowMilliseconds) else { return }
        growth.windowBeganAt = now
        growth.affinity.endWindow(milliseconds: elapsed)
        // A node of an older release reports no round trips, and may have the most.
        let reports = metadata.nodes.keys.compactMap { telemetry.activity(of: $0, now: now) }
        if reports.contains(where: { $0.roundTrips == nil }) { growth.affinity = ClientOrigins() }
    }

    // MARK: Facts

    /// The event loops of each node that has reported them.
    var loopCounts: SortedMap<NodeID, Int> {
        var counts = SortedMap<NodeID, Int>()
        for node in metadata.nodes.keys { counts[node] = telemetry.loopCount(of: node) }
        return counts
    }

    /// All that is to move, as far as this node knows.
    func balancePlan(now: Instant) -> BalancePlan {
        var facts = BalanceFacts()
        let growthSettings = growthSettings
        facts.isBalancing = growthSettings.isBalancing
        facts.leastByteCount = settings.leastShardByteCount
        facts.resting = growth.arrivals.keys
        facts.shardsPerNode = growthSettings.shardsPerNode
        let counts = loopCounts
        let loops = metadata.nodes.keys.map { counts[$0] ?? 1 }.sorted()
        facts.loopCount = loops.isEmpty ? 1 : loops[(loops.count - 1) / 2]
        facts.isSplitting = metadata.splits.values.contains {
            !growth.takesLong($0.child, now: now)
        }
        if settings.fault == .plannerForgetsMoves { facts.fault = .forgetsMoves }
        if settings.fault == .zoneIgnored { facts.fault = .ignoresZones }
        let isAnyFull = metadata.nodes.keys.contains {
            telemetry.memory(of: $0, now: now)?.isAtLimit == true
        }
        for node in metadata.nodes.keys {
            let trouble = growth.nodes[node]?.troubleMilliseconds ?? 0
            let presence = presence(of: node, growthSettings)
            let room = room(of: node, isAnyFull: isAnyFull, now: now)
            facts.nodes[node] = BalanceFacts.Node(
                [.fit, .slow].contains(presence) && room == nil ? .new : presence,
                roomByteCount: room?.balancing ?? .max,
                reserveByteCount: room.map { $0.repair - $0.balancing } ?? 0,
                isStuck: trouble
                    >= max(growthSettings.joinMilliseconds, settings.reportMilliseconds),
                isShortOfMemory: telemetry.memory(of: node, now: now)?.isScarce == true)
        }
        for shard in metadata.shards.values {
            guard let report = groups.fresh(shard.id, now: now) else { continue }
            let status = report.status
            // Its log would crash the next node too.
            guard status.impairment != .halted,
                !status.followers.contains(where: {
                    $0.impairment == .halted
                        && $0.lastHeardMilliseconds < settings.unreachableMilliseconds
                })
            else { continue }
            let lagging = shard.replicas.filter { member in
                member.replica != status.replica
                    && !status.followers.contains { $0.member == member && isClose($0, to: status) }
            }
            var known = BalanceFacts.Shard(
                leader: report.leader, byteCount: status.byteCount,
                configuration: status.configuration, lagging: lagging.map(\.node))
            known.halves = status.halves
            known.isHot = growth.loads.isHot(
                shard.id, from: growthSettings.splitRequestRate, nodeCount: metadata.nodes.count)
            facts.shards[shard.id] = known
        }
        return Balance.plan(metadata, facts)
    }

    func presence(of node: NodeID, _ growthSettings: GrowthSettings) -> BalanceFacts.Presence {
        let watch = growth.nodes[node] ?? GrowthWatch.Node()
        if watch.troubleMilliseconds ?? -1 >= growthSettings.absenceMilliseconds { return .lost }
        if watch.unreachableMilliseconds != nil || healthByGossip(of: node) != .alive {
            return .unreachable
        }
        if watch.impairedMilliseconds != nil { return .unfit }
        guard watch.wellMilliseconds > growthSettings.joinMilliseconds else { return .new }
        return slowNodes.contains(node) ? .slow : .fit
    }

    /// How many bytes of replicas a node can take; `nil` until it has reported its memory.
    ///
    /// Balancing leaves a fifth of the memory free, and repair a twentieth, so that it doesn't stop writes. Once a node is at its
    /// limit (`isAnyFull`), another of equal size must be able to take all of its data, which may be slightly above the limit.
    private func room(of node: NodeID, isAnyFull: Bool, now: Instant) -> (
        balancing: Int, repair: Int
    )? {
        guard let use = telemetry.memory(of: node, now: now) else { return nil }
        var most = Int.max
        if let disk = telemetry.activity(of: node, now: now), disk.diskByteCount > 0 {
            // Data is there twice and a quarter (docs/capacity.md).
            most = (disk.freeByteCount - min(disk.diskByteCount / 5, 4 << 30)) / 9 * 4
        }
        let (limit, obtainable) = (use.limitByteCount, use.obtainableByteCount)
        guard limit > 0 else { return (most, most) }
        // A cache evicts to make room, but only once the replica is there.
        most = min(most, limit + limit / 5 - use.usedByteCount)
        let repair = isAnyFull && obtainable > 0 ? obtainable + limit / 16 : obtainable - limit / 20
        return (min(most, obtainable - limit / 5), min(most, repair))
    }

    // MARK: The leader of group 0

    mutating func balanceReplicas(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard metadata.isFormed, groups.isMetadataCurrent, isDue(proposals.plannedAt, now: now),
            now >= proposals.replicasRestUntil, let status = groups.ledMetadata,
            status.appliedIndex == status.lastIndex
        else { return }
        proposals.plannedAt = now
        let plan = balancePlan(now: now)
        if plan.moves.isEmpty, plan.splits.isEmpty, plan.cancelled.isEmpty {
            proposals.replicasRestUntil = endOfRest(from: now)
        }
        for (shard, coming) in plan.cancelled {
            effects.append(
                .log(
                    .info,
                    "cancelled the move of shard \(shard) to node \(label(coming.node))"
                ))
            propose(cancellation(of: coming, in: shard), into: &effects)
        }
        for split in plan.splits {
            effects.append(.log(.info, line(of: split)))
            growth.loads.forget(split.shard)
            propose(split.command, into: &effects)
        }
        for move in plan.starting {
            effects.append(.log(.info, line(of: move)))
            propose(move.command, into: &effects)
        }
    }

    private func cancellation(of coming: Member, in shard: GroupID) -> MetadataCommand {
        guard settings.fault == .liveVoterRetired, let record = metadata.shards[shard],
            let old = record.replicas.first(where: { !record.target.contains($0) })
        else { return .cancelMove(shard, coming: coming.replica) }
        return .moveReplica(shard, leaving: coming.replica, to: old.node)
    }

    private func line(of split: SplitPlan) -> String {
        let reason =
            switch split.reason {
            case .count: "there are too few shards for the nodes (cluster.shards-per-node)"
            case .loops: "there are too few shards for the event loops (node.loops)"
            case .size:
                "it is too large, with \((groups.leaders[split.shard]?.status.byteCount ?? 0) >> 20) MB (cluster.split-size)"
            case .heat: "it gets too many requests (cluster.split-requests)"
            }
        return "shard \(split.shard) splits at slot \(split.slot): \(reason)"
    }

    private func line(of move: ReplicaMove) -> String {
        let reason =
            switch move.reason {
            case .replacement, .departure: "the source node is leaving"
            case .absence: "the source node has been unavailable for too long"
            case .lack: "the shard is under-replicated"
            case .zone: "the shard has too many replicas in one zone"
            case .share: "rebalancing"
            }
        let way =
            move.leaving.map { "moves from node \(label($0.node)) to" } ?? "is created on node"
        return "a replica of shard \(move.shard) \(way) \(label(move.to)): \(reason)"
    }
}
