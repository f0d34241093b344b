import NodeProtocol
import Primitives
import Topology
import Workloads

/// What goes on in any cluster besides its clients' requests: leaderships move, the metadata's
/// members change, and things are written to it.
extension World {
    func runErrand() {
        guard !isHealed else { return }
        schedule(.errand, after: random.exponentialTime(mean: .milliseconds(900)))
        switch random.below(12) {
        case 0..<3: moveSomeLeadership()
        case _ where plan.isCalm: break
        case 3..<5: changeMembers()
        case 5: quarantineSomeReplicas()
        case 6: replaceSomeNode()
        // The spoilt key would go along with its slot.
        case 7 where !plan.isAboutSplits: spoilSomeReplica()
        // The scripts of a family's clients must run to their end.
        case 8 where family == nil: changeScriptWorkLimit()
        case 9 where plan.periodicDatabase != nil: changeDurability()
        default: writeToMetadata()
        }
    }

    private func moveSomeLeadership() {
        guard !leaders.isEmpty else { return }
        let group = random.choice(of: leaders.keys)
        guard let leader = leaders[group] else { return }
        let target = random.below(nodes.count)
        if target != leader.node { transfer(group, from: leader.node, to: target) }
    }

    /// Changes who votes in group 0: between two members and all of them.
    func changeMembers() {
        guard plan.changesMembers, loss == nil, let leader = leaders[.metadata] else { return }
        // A paused leader would make the change later, perhaps after one of the remaining voters has lost its disk.
        guard !nodes[leader.node].isPaused else { return }
        let members = random.shuffle(metadata.nodes.values.map(\.metadataMember))
        guard members.count >= 3 else { return }
        let count = random.number(in: members.count / 2 + 1...members.count)
        // Learners with entries that the voters have lost in a power cut are about to be quarantined. Nodes give them no
        // vote, since they never acknowledge an entry of the leader's term.
        if plan.durability == .periodic {
            let commitIndexes = nodes.indices.map { metadataReplica(on: $0)?.commitIndex ?? .zero }
            guard commitIndexes.max() == commitIndexes[leader.node],
                !members[..<count].contains(where: { commits.holdsLostEntries(.metadata, $0) })
            else { return }
        }
        post(
            .changeMetadataMembers(
                voters: Array(members[..<count]), learners: Array(members[count...])),
            to: leader.node)
    }

    /// Proposes a preferred leader on every node that may lead the metadata; those that don't lead it drop
    /// it.
    func writeToMetadata() {
        guard let group = metadata.shards.keys.first, let shard = metadata.shards[group] else {
            return
        }
        let node = random.choice(of: shard.replicas).node
        let command = MetadataCommand.setPreferredLeaders([
            PreferredLeader(shard: group, node: node)
        ])
        for index in nodes.indices { post(.proposeMetadata(command), to: index) }
    }

    /// Nodes hear of it at different places of their shards' logs.
    func changeScriptWorkLimit() {
        let limit = random.choice(of: ScriptDrawer.workLimits)
        set(ParameterValue("script-work-limit", "\(limit)"))
    }

    func changeDurability() {
        guard let database = plan.periodicDatabase else { return }
        let mode =
            metadata.periodicDatabases.isEmpty || random.chance(percent: 50) ? "periodic" : "sync"
        let name = database.number?.description ?? "sharded"
        set(ParameterValue(DurabilityRules.parameterName, "\(name):\(mode)"))
    }

    private func set(_ value: ParameterValue) {
        guard let node = metadata.nodes.keys.first else { return }
        let change = ParameterChange(
            node: node, mark: ParameterChangeMark(process: now, number: 1), values: [value])
        for index in nodes.indices { post(.proposeMetadata(.setParameters(change)), to: index) }
    }

    func post(_ message: CoreMessage, to node: Int) {
        guard nodes[node].process != nil else { return }
        schedule(
            .post(life(of: node), message, from: .controlPlane, to: .loop(0)),
            after: .microseconds(5))
    }

    /// Checks regularly what no event shows by itself.
    func supervise() {
        schedule(.supervise, after: .milliseconds(100))
        noteRecoveries()
        mend()
        checkHalts()
        if formedAt == nil, isFormed { formedAt = now }
    }
}
