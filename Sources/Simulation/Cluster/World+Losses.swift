import ControlPlane
import Node
import Primitives
import Topology

/// A permanent loss that the cluster must repair: replicas that their nodes may not use any more, those of
/// nodes whose disks are corrupt, or a node whose disks are gone. There is one at a time, so that each group keeps
/// a majority.
enum Loss: Equatable, Sendable {
    case replicas([HostedReplica])
    /// The node, and on which machine it was.
    case node(NodeID, machine: Int)
    /// A node that is replaced though nothing is wrong with it.
    case departure(NodeID)
    /// A replica whose state was changed without its knowledge.
    case spoilt(ReplicaID, of: GroupID)
    case corruption([CorruptNode])
}

extension World {
    /// Whether a loss may happen now without costing a majority of any group.
    var mayLose: Bool { plan.durability == .sync && mayLoseDisks }

    /// Whether a node may lose its disks. In periodic mode the others may lose power before it is replaced; then an operator
    /// has to give it up.
    private var mayLoseDisks: Bool {
        guard plan.lossOfMajority == nil, loss == nil, !isHealed, now >= rollbackAt,
            metadata.isFormed, metadata.departures.isEmpty,
            nodes.allSatisfy({
                $0.forgotSince == nil && ($0.isGone || !$0.hasDroppedWrite || plan.forcesRecoveries)
            }),
            let voters = leaderStatuses[.metadata], voters.isSettled
        else { return false }
        // The status may predate a change that leaves no voter to spare.
        let newest = nodes.indices.compactMap(metadataReplica)
            .max { $0.configurationIndex < $1.configurationIndex }
        return voters.configuration.voters.count >= 3
            && newest?.configuration == voters.configuration
            && metadata.shards.values.allSatisfy { !$0.isMoving && $0.replicas.count >= 3 }
            && !(plan.kinds.contains(.oldCopy) && lacksReplica)
    }

    /// Whether the metadata counts on a replica that a running node doesn't have. An old copy may hold its quarantined predecessor.
    private var lacksReplica: Bool {
        nodes.contains { node in
            guard let process = node.process else { return false }
            let hosted = process.loops.flatMap { $0.core.inspect().map(\.group) }
            return metadata.shards.values.contains {
                $0.replica(on: process.nodeID) != nil && !hosted.contains($0.id)
            }
        }
    }

    func metadataReplica(on node: Int) -> GroupInspection? {
        nodes[node].process?.loops.first?.core.inspect().first { $0.group == .metadata }
    }

    /// Makes random replicas unusable: of each group no more than the others can replace.
    func quarantineSomeReplicas() {
        guard mayLose else { return }
        var lost: [(machine: Int, loop: Int, replica: HostedReplica)] = []
        for _ in 0..<random.choice(of: [1, 1, 3, 6]) {
            let next = someReplica { shown in
                let others = lost.filter { $0.replica.group == shown.group }
                return !others.contains { $0.replica.replica == shown.replica }
                    && others.count < spareCount(of: shown.group)
            }
            if let next { lost.append(next) }
        }
        quarantine(lost)
    }

    func quarantine(_ lost: [(machine: Int, loop: Int, replica: HostedReplica)]) {
        guard !lost.isEmpty else { return }
        loss = .replicas(lost.map(\.replica))
        for (node, loop, replica) in lost {
            marks[.quarantines] += 1
            quarantined.append(replica)
            trace.record(
                .fault, at: now, host: node,
                text: "quarantine of replica \(replica.replica) of group \(replica.group)")
            withLoop(life(of: node), loop) { core, moment in
                core.quarantine(replica.group, reason: "told so by the simulator", now: moment)
            }
        }
    }

    /// How many replicas a group can lose and go on.
    func spareCount(of group: GroupID) -> Int {
        let voterCount =
            group == .metadata
            ? leaderStatuses[group]?.configuration.voters.count
            : metadata.shards[group]?.replicas.count
        return ((voterCount ?? 1) - 1) / 2
    }

    /// A random replica of this machine or a random one, with the machine and the loop: one that the metadata knows, and
    /// of which `condition` holds.
    func someReplica(
        on machine: Int? = nil, where condition: (GroupInspection) -> Bool
    ) -> (machine: Int, loop: Int, replica: HostedReplica)? {
        let node = machine ?? random.below(nodes.count)
        guard let process = nodes[node].process else { return nil }
        var hosted: [(machine: Int, loop: Int, replica: HostedReplica)] = []
        for (loop, host) in process.loops.enumerated() {
            for shown in host.core.inspect()
            where condition(shown) && isMember(shown, process.nodeID) {
                let replica = HostedReplica(
                    group: shown.group, replica: shown.replica, node: process.nodeID)
                hosted.append((node, loop, replica))
            }
        }
        return hosted.isEmpty ? nil : random.choice(of: hosted)
    }

    /// Whether the replica is the one that the metadata knows; otherwise its loss may be one too many.
    func isMember(_ shown: GroupInspection, _ node: NodeID) -> Bool {
        shown.group == .metadata
            ? metadata.nodes[node]?.metadataReplica == shown.replica
            : metadata.shards[shown.group]?.replicas.contains { $0.replica == shown.replica }
                ?? false
    }

    /// A machine comes back with empty disks, and takes the place of the node that it was.
    ///
    /// - Returns: Whether the cluster can bear that now; else nothing is done.
    func wipe(_ node: Int) -> Bool {
        guard mayLoseDisks, plan.forcesRecoveries || areAllWitnessed,
            let id = replaceableNode(on: node)
        else { return false }
        loss = .node(id, machine: node)
        cutPower(node)
        emptyDisks(node, id)
        return true
    }

    func replaceableNode(on machine: Int) -> NodeID? {
        guard hasSeeds(besides: machine), let id = nodes[machine].lastID else { return nil }
        return metadata.nodes[id] == nil ? nil : id
    }

    func emptyDisks(_ node: Int, _ id: NodeID) {
        for disk in nodes[node].disks.indices { nodes[node].disks[disk].wipe() }
        lostNodes[id] = node
        // The copies are of the node that the machine was until now.
        nodes[node].oldDisks = []
        nodes[node].newerDisks = []
        trace.record(.fault, at: now, host: node, text: "node \(id) lost its disks")
        scheduleStart(node, after: random.time(in: .milliseconds(100)...(.seconds(3))))
    }

    /// Whether there are seeds enough for an empty machine to find the cluster by.
    private func hasSeeds(besides node: Int) -> Bool {
        nodes[..<plan.seedNodeCount].contains { $0.index != node && !$0.isGone }
    }

    /// Replaces a node that has shards by one that has none.
    func replaceSomeNode() {
        guard mayLose else { return }
        let others = metadata.nodes.keys.filter { node in
            metadata.shards.values.contains { $0.replica(on: node) != nil }
                && nodes.contains { $0.lastID == node && hasSeeds(besides: $0.index) }
        }
        guard let spare, !others.isEmpty else { return }
        let old = random.choice(of: others)
        loss = .departure(old)
        request(.replace(old, by: spare))
    }

    /// A running node without shards.
    private var spare: NodeID? {
        metadata.nodes.keys.first { node in
            nodes.contains { $0.process?.nodeID == node }
                && metadata.shards.values.allSatisfy { $0.replica(on: node) == nil }
        }
    }

    /// A request that seemed lost may have given two nodes the same successor. The second would wait for `cluster.join-delay`.
    private func replaceTakenSuccessors() {
        for (node, departure) in metadata.departures {
            guard let successor = departure.successor,
                metadata.shards.values.contains(where: {
                    !$0.isMoving && $0.replica(on: node) != nil && $0.replica(on: successor) != nil
                })
            else { continue }
            if let spare { request(.replace(node, by: spare)) } else { reuseRemovedMachine() }
        }
    }

    /// Starts an empty node on the machine of a removed one.
    private func reuseRemovedMachine() {
        for (index, machine) in nodes.enumerated() where machine.process == nil {
            guard let id = machine.lastID, metadata.removedNodes.contains(id), lostNodes[id] == nil
            else { continue }
            nodes[index].isGone = false
            return emptyDisks(index, id)
        }
    }

    func request(_ request: AdminRequest) {
        let running = nodes.indices.filter { nodes[$0].process != nil }
        guard !running.isEmpty else { return }
        withControlPlane(life(of: random.choice(of: running))) { core, moment, effects in
            _ = core.request(request, now: moment, into: &effects)
        }
    }

    /// In periodic mode a power cut may leave shards without a leader while a node is lost, and may undo that it was replaced.
    private func recover() {
        guard plan.durability == .periodic, !lostNodes.isEmpty else { return }
        // It is refused while every shard has a leader.
        request(.recover(without: lostNodes.keys))
        guard loss == nil else { return }
        for (id, machine) in lostNodes where metadata.nodes[id] != nil {
            loss = .node(id, machine: machine)
        }
    }

    /// Checks whether a loss is repaired, and asks for what an operator would ask for.
    func mend() {
        recover()
        overrideProbation()
        replaceTakenSuccessors()
        switch loss {
        case .replicas(let lost):
            let rest = lost.filter {
                !isGone($0.replica, from: $0.group, on: $0.node)
                    && !isBack($0.replica, of: $0.group, on: $0.node)
            }
            marks[.rebuilds] += lost.count - rest.count
            loss = rest.isEmpty ? nil : .replicas(rest)
        case .node(let id, let machine):
            if metadata.removedNodes.contains(id) {
                marks[.replacements] += 1
                loss = nil
            } else if let new = nodes[machine].process?.nodeID, new != id,
                metadata.nodes[new] != nil, metadata.departures[id]?.successor == nil
            {
                request(.replace(id, by: new))
            }
        case .departure(let id):
            if metadata.removedNodes.contains(id) {
                marks[.replacements] += 1
                loss = nil
            } else if metadata.departures[id] == nil {
                // The request was lost on its way.
                loss = nil
            }
        case .spoilt(_, let group): if isSpoilOver(of: group) { loss = nil }
        case .corruption(let corrupt):
            let rest = corrupt.filter { !isMended($0) }
            loss = rest.isEmpty ? nil : .corruption(rest)
        case nil: break
        }
    }

    func isGone(_ replica: ReplicaID, from group: GroupID, on node: NodeID) -> Bool {
        guard let status = leaderStatuses[group], status.isSettled,
            !status.configuration.members.contains(where: { $0.replica == replica })
        else { return false }
        if group == .metadata {
            let new = metadata.nodes[node]?.metadataMember
            return new.map { status.configuration.members.contains($0) } ?? true
        }
        return metadata.shards[group].map { !$0.isMoving && !$0.names(replica) } ?? false
    }

    /// Whether the process ended before the quarantine was on disk. Nothing was really lost, so the replica
    /// is as good as before.
    func isBack(_ replica: ReplicaID, of group: GroupID, on node: NodeID) -> Bool {
        nodes.contains { machine in
            machine.process?.nodeID == node
                && machine.process?.loops.contains { host in
                    host.core.inspect().contains { $0.group == group && $0.replica == replica }
                } == true
        }
    }

    /// Which replicas are moving, and how far they are.
    var movesText: String {
        let groups = metadata.shards.values.filter(\.isMoving).map {
            "shard \($0.id) from \($0.replicas) to \($0.target)"
        }
        let statuses = leaderStatuses.map { group, status in
            "\(group): \(status.configuration.voters), learners \(status.configuration.learners), "
                + (status.isSettled ? "settled" : "changing")
        }
        return
            "\(loss.map { "\($0)" } ?? "no loss is open"); leaving \(metadata.departures.keys) for "
            + "\(metadata.departures.values.map(\.successor)); \(groups); splitting \(metadata.splits.keys); leaders say \(statuses)"
    }

    /// Whether any replica still has to reach another node.
    var isMoving: Bool {
        loss != nil || !metadata.departures.isEmpty || !metadata.splits.isEmpty
            || metadata.shards.values.contains { $0.isMoving }
    }
}
