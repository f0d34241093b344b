import Primitives
import Topology

/// Nodes that join, leave and stay away, and what is checked of the copies that move.
extension World {
    /// For how long nothing may move at the end. Longer than a copy rests.
    private static let restBound: UInt64 = .seconds(6)

    func scheduleGrowth() {
        for (event, time) in plan.growth?.events ?? [] {
            schedule(.step(.growth(event)), after: time)
        }
    }

    func perform(_ event: GrowthPlan.Event) {
        guard let growth = plan.growth else { return }
        let absence = UInt64.milliseconds(growth.settings.absenceMilliseconds)
        trace.record(.fault, at: now, host: 0, text: "\(event)")
        switch event {
        case .join(let machine):
            nodes[machine].isGone = false
            scheduleStart(machine, after: .milliseconds(1))
        case _ where isHealed: break
        case .remove(let isCancelled): removeSomeNode(isCancelled: isCancelled)
        case .absence:
            keepUnreachable(someNode(), for: absence + random.time(in: 0...(.seconds(6))))
        case .lossOfReceiver:
            let coming = metadata.shards.values.flatMap(\.coming).map(\.node)
            guard let machine = nodes.firstIndex(where: { $0.lastID.map(coming.contains) == true })
            else {
                return schedule(.step(.growth(event)), after: .milliseconds(130))
            }
            keepUnreachable(machine, for: random.time(in: .seconds(1)...(.seconds(7))))
        case .lossOfZone:
            let (labels, time) = (growth.labels[someNode()], outage() + absence / 2)
            for machine in nodes.indices where growth.labels[machine].sharesZone(with: labels) {
                isolate(machine, for: time)
            }
        }
    }

    private func keepUnreachable(_ machine: Int, for time: UInt64) {
        beginBurst(for: .milliseconds(1_200))
        guard random.chance(percent: 60) else { return isolate(machine, for: time) }
        crash(machine)
        scheduleStart(machine, after: time)
    }

    private func removeSomeNode(isCancelled: Bool) {
        // Machines that come later need a seed.
        let members = nodes.filter { machine in
            machine.index > 0 && machine.lastID.map { metadata.nodes[$0] != nil } == true
        }
        guard loss == nil, !members.isEmpty, let node = random.choice(of: members).lastID else {
            return
        }
        request(.remove(node))
        guard isCancelled else { return }
        schedule(.step(.keep(node)), after: random.time(in: .milliseconds(100)...(.seconds(3))))
    }

    // MARK: Checks

    /// The metadata has changed.
    func checkPlacement(from old: ClusterMetadata, to new: ClusterMetadata) {
        guard isJudged, plan.growth != nil, old.isFormed else { return }
        if let fault = PlacementCheck.fault(in: new) { violate(fault) }
        for before in old.shards.values {
            guard let after = new.shards[before.id], after != before else { continue }
            if after.replicas.count > before.replicas.count { growthMarks[.addition] += 1 }
            if before.coming.contains(where: { !after.names($0.replica) }) {
                growthMarks[.cancellation] += 1
            }
            for member in before.replicas where after.replica(on: member.node) == nil {
                growthMarks[.move] += 1
                let isUnreachable = !nodes.contains { $0.process?.nodeID == member.node }
                if isUnreachable, new.departures[member.node] == nil { growthMarks[.absence] += 1 }
            }
        }
        for node in old.departures.keys where new.departures[node] == nil && new.nodes[node] != nil
        {
            growthMarks[.keeping] += 1
        }
    }

    /// A node has dropped a sound replica, or ends for good with it: the shard must not count on its vote.
    func checkDrop(of replica: ReplicaID, _ group: GroupID, on machine: Int) {
        guard isJudged, plan.growth != nil else { return }
        let shown = nodes.flatMap { $0.process?.loops ?? [] }.flatMap { $0.core.inspect() }
            .filter { $0.group == group && $0.replica != replica }
        guard
            let newest = shown.max(by: {
                ($0.term, $0.configurationIndex) < ($1.term, $1.configurationIndex)
            }),
            newest.role == .leader, newest.term >= leaders[group]?.term ?? .zero,
            newest.configuration.hasVote(replica)
        else { return }
        violate(
            "node \(machine + 1) has dropped replica \(replica) of group \(group), which is a voter"
        )
    }

    /// A node has been removed in good order.
    func endAsRemoved(_ life: NodeLife) {
        for shown in process(life)?.loops.flatMap({ $0.core.inspect() }) ?? [] {
            checkDrop(of: shown.replica, shown.group, on: life.node)
        }
        growthMarks[.removal] += 1
        nodes[life.node].isGone = true
        crash(life.node)
    }

    /// Long after the last fault all copies lie where they should, and stay there.
    func awaitBalance() {
        var (epoch, since) = (metadata.epoch, now)
        let limit = now + 2 * Simulation.movingBound
        // A node that was cut off counts as slow for a while, and gets no share.
        while now < since + Self.restBound || growthFault != nil, violations.isEmpty {
            if now > limit {
                violate(
                    "long after the last fault, \(growthFault ?? "copies still move: \(movesText)")"
                )
            }
            run(until: now + .milliseconds(100))
            if metadata.epoch != epoch || isMoving { (epoch, since) = (metadata.epoch, now) }
        }
        if metadataVoterCount == 5 { growthMarks[.fiveVoters] += 1 }
        if plan.growth?.labels[0].zone.isEmpty == false { growthMarks[.zones] += 1 }
    }

    private var metadataVoterCount: Int {
        leaderStatuses[.metadata]?.configuration.voters.count ?? 0
    }

    /// What is not yet as it should be in the end.
    private var growthFault: String? {
        let count = metadata.nodes.count
        guard metadataVoterCount >= PlacementCheck.leastVoterCount(of: metadata) else {
            return "\(metadataVoterCount) of \(count) nodes vote on the directory"
        }
        return PlacementCheck.imbalance(of: metadata)
    }
}
