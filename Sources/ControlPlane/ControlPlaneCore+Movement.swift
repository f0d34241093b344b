import Primitives
import Topology

/// What operators see of copies that move, and of nodes that leave.
extension ControlPlaneCore {
    /// What a move takes besides the copying: it is planned, confirmed and reported.
    private static let leastMoveSeconds = 1.5

    func movement(_ plan: BalancePlan, now: Instant) -> ClusterStatus.Movement? {
        let moves = metadata.shards.values.flatMap { moveStatuses(of: $0) }
        guard !moves.isEmpty || !plan.moves.isEmpty else { return nil }
        // A node gets one copy at a time, and a leader sends one.
        var receiving = SortedMap<NodeID, Double>()
        var sending = SortedMap<NodeID, Double>()
        var byteCount = 0
        let rates = moves.map { groups.moveRates.bytesPerSecond(of: $0, now: now) }
        let measured = rates.compactMap { $0 }
        let isMeasured =
            !measured.isEmpty && zip(moves, rates).allSatisfy { $0.percent == 100 || $1 != nil }
        let usualRate =
            isMeasured
            ? measured.reduce(0, +) / Double(measured.count) : Double(growthSettings.moveByteCount)
        var rests: [(GroupID, NodeID, Int, Double)] = zip(moves, rates).map { move, rate in
            (move.shard, move.to, move.byteCount / 100 * (100 - move.percent), rate ?? usualRate)
        }
        rests += plan.moves.map { ($0.shard, $0.to, $0.byteCount, usualRate) }
        for (shard, node, rest, rate) in rests {
            let seconds = Self.leastMoveSeconds + Double(rest) / rate
            if receiving[node] == nil { receiving[node] = Double(secondsUntilFit(node)) }
            receiving[node, default: 0] += seconds
            if let leader = groups.leaders[shard]?.leader { sending[leader, default: 0] += seconds }
            byteCount += rest
        }
        var delay: String?
        if moves.isEmpty, plan.starting.isEmpty {
            let areSplitting = !plan.splits.isEmpty || !metadata.splits.isEmpty
            delay = areSplitting ? "shard splits must finish first" : self.delay(of: plan.moves[0])
        }
        return ClusterStatus.Movement(
            moves: moves, waitingCount: plan.moves.count, byteCount: byteCount,
            seconds: Int(((receiving.values + sending.values).max() ?? 0).rounded(.up)),
            isMeasured: isMeasured, delay: delay)
    }

    private func moveStatuses(of shard: ShardRecord) -> [ClusterStatus.MoveStatus] {
        shard.coming.map { coming in
            let report = groups.leaders[shard.id]?.status
            let leaving = shard.replicas.filter { !shard.target.contains($0) }
            let percent =
                report?.configuration.hasVote(coming.replica) == true
                ? 100 : report?.configuration.learners.first == coming ? report?.copiedPercent : 0
            return ClusterStatus.MoveStatus(
                shard: shard.id,
                from: (leaving.first { $0.node == coming.node } ?? leaving.first)?.node,
                to: coming.node, byteCount: report?.byteCount ?? 0, percent: percent ?? 0)
        }
    }

    /// Of splits that take long. A child is in no list of shards until it has had a leader.
    func splitWarnings(now: Instant) -> [String] {
        metadata.splits.compactMap { shard, split in
            guard growth.takesLong(split.child, now: now), !groups.hasLeader(split.child, now: now)
            else {
                return nil
            }
            return
                "the split of shard \(shard) is stalled, and slots from \(split.firstSlot) may be unavailable "
                + "until shard \(split.child) has a leader. That needs a quorum of these nodes, with free disk "
                + "space: "
                + split.replicas.map { label($0.node) }.joined(separator: ", ")
        }
    }

    /// Why a move hasn't begun.
    private func delay(of move: ReplicaMove) -> String {
        let seconds = secondsUntilFit(move.to)
        guard seconds > 0, move.reason != .replacement else {
            return "a replica of shard \(move.shard) has to catch up first"
        }
        return
            "node \(label(move.to)) joined recently, and receives replicas in \(seconds) s (cluster.join-delay)"
    }

    private func secondsUntilFit(_ node: NodeID) -> Int {
        guard !metadata.departures.values.contains(where: { $0.successor == node }) else {
            return 0
        }
        let left =
            settings.cluster.growth.joinMilliseconds - (growth.nodes[node]?.wellMilliseconds ?? 0)
        return left < 0 ? 0 : left / 1000 + 1
    }

    func secondsUntilLost(_ node: NodeID, _ growthSettings: GrowthSettings) -> Int? {
        guard growthSettings.isBalancing, metadata.featureVersion >= FeatureVersion.growth,
            let trouble = growth.nodes[node]?.troubleMilliseconds
        else { return nil }
        return max(0, growthSettings.absenceMilliseconds - trouble + 999) / 1000
    }

    func departureStatuses(
        _ plan: BalancePlan, voters: [ClusterStatus.ReplicaStatus], now: Instant
    ) -> [ClusterStatus.DepartureStatus] {
        metadata.departures.map { node, departure in
            ClusterStatus.DepartureStatus(
                node: node, successor: departure.successor,
                replicaCount: metadata.shards.values.count { $0.replica(on: node) != nil },
                isOrderly: departure.isOrderly,
                obstacle: plan.obstacles[node].map { sentence(of: $0) },
                isVoter: voters.contains { $0.member.node == node && $0.isVoter },
                lingeringSeconds: (lingeringMilliseconds(of: node, now: now) + 999) / 1000)
        }
    }

    func sentence(of obstacle: BalanceObstacle) -> String {
        let unable = metadata.nodes.keys.filter {
            [.unreachable, .lost, .unfit].contains(presence(of: $0, growthSettings))
        }
        return switch obstacle {
        case .shardIsDown(let shard):
            "shard \(shard) has no leader or is halted, and can't be copied"
        case .noNode(let shard):
            "every other healthy node already has a replica of shard \(shard)"
                + (unable.isEmpty
                    ? ""
                    : "; unreachable or with a failed disk: "
                        + unable.map { label($0) }.joined(separator: ", "))
        case .noRoom(let shard, let byteCount):
            "not enough free memory (maxmemory) or disk space for the \((byteCount + (1 << 20) - 1) >> 20) "
                + "MB of shard \(shard)"
        case .unreachable(let node): "node \(label(node)) is unreachable"
        }
    }
}
