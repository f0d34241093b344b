import Node
import Primitives
import Topology
package import Workloads

/// What meets a split.
enum SplitTrouble: CaseIterable, Sendable {
    case none
    /// Around the time at which the entry is proposed.
    case crashOfLeader
    /// A follower is cut off, for so long that it may need a snapshot.
    case laggingFollower
    // These come when the first replica has applied the entry, or a little later.
    case crashOfMember
    case crashOfAll
    case powerCutOfAll
    case isolationOfLeader
    case isolationOfDirectory
    case lossOfParent
}

/// The paths that the seeds about splits must reach.
package enum SplitPath: String, CaseIterable, Sendable {
    case split = "shards that split"
    case grandchild = "children that split"
    case planned = "runs in which the planner split shards"
    case madeAgain = "children that a parent's log made again after a start"
    case bySnapshot = "first replicas of children that began empty"
}

package typealias SplitMarks = PathMarks<SplitPath>

/// Shards that split while things go wrong, and what is checked of them.
extension World {
    func scheduleSplits() {
        for (trouble, time) in plan.splits { schedule(.step(.beginSplit(trouble)), after: time) }
    }

    /// Has the metadata plan that some shard splits, somewhere in the middle of its slots.
    func beginSplit(meeting trouble: SplitTrouble) {
        guard !isHealed else { return }
        guard loss == nil, metadata.featureVersion >= FeatureVersion.splits, metadata.isFormed,
            case let shard = random.choice(of: metadata.shards.values), !shard.isMoving,
            let slots = metadata.slots(of: shard.id).last, slots.count > 8
        else {
            return schedule(.step(.beginSplit(trouble)), after: .milliseconds(700))
        }
        let slot = Int(slots.lowerBound) + random.number(in: slots.count / 4...slots.count * 3 / 4)
        trace.record(
            .fault, at: now, host: 0, text: "shard \(shard.id) splits at \(slot): \(trouble)")
        beginBurst(for: .milliseconds(1_200))
        for node in nodes.indices {
            post(.proposeMetadata(.splitShard(shard.id, at: SlotID(UInt16(slot)))), to: node)
        }
        guard let leader = leaders[shard.id]?.node else { return }
        switch trouble {
        case .none: break
        case .crashOfLeader:
            schedule(.step(.crash(node: leader)), after: random.time(in: 0...(.milliseconds(90))))
        case .laggingFollower:
            if let other = otherMember(of: shard.id, than: leader) { isolate(other, for: outage()) }
        default: awaitSplit(of: shard.id, trouble, count: splitCount, until: now + .seconds(2))
        }
    }

    private var splitCount: Int {
        nodes.flatMap { $0.process?.loops ?? [] }.reduce(0) { $0 + $1.core.counters.splits }
    }

    /// Has the trouble come once more than `count` replicas have split.
    func awaitSplit(of shard: GroupID, _ trouble: SplitTrouble, count: Int, until end: UInt64) {
        guard now < end, !isHealed, let leader = leaders[shard]?.node else { return }
        guard splitCount > count else {
            return schedule(
                .step(.awaitSplit(shard, trouble, count: count, until: end)),
                after: .milliseconds(3))
        }
        let members = nodes.indices.filter { machine in
            nodes[machine].lastID.flatMap { metadata.shards[shard]?.replica(on: $0) } != nil
        }
        let steps: [FaultStep] =
            switch trouble {
            case .crashOfMember: random.shuffle(members).prefix(1).map { .crash(node: $0) }
            case .crashOfAll: members.map { .crash(node: $0) }
            case .powerCutOfAll: members.map { .powerCut(node: $0) }
            case .isolationOfLeader: [.isolate(node: leader, for: outage())]
            case .isolationOfDirectory:
                [.isolate(node: leaders[.metadata]?.node ?? leader, for: outage())]
            case .lossOfParent: [.loseReplica(of: shard)]
            case .none, .crashOfLeader, .laggingFollower: []
            }
        let delay = random.time(in: 0...(.milliseconds(random.choice(of: [1, 30, 150]))))
        for step in steps { schedule(.step(step), after: delay) }
    }

    // MARK: Checks

    /// Each slot has one shard in each epoch, and gets another one only by a split.
    func checkSlots(from old: ClusterMetadata, to new: ClusterMetadata) {
        guard isJudged, plan.isAboutSplits, old.isFormed, new.epoch > old.epoch else { return }
        if !new.slotTable.isComplete { violate("in epoch \(new.epoch), a slot has no shard") }
        for range in new.slotTable.ranges {
            guard let former = old.slotTable.range(of: SlotID(range.first)),
                former.shard != range.shard
            else { continue }
            if range.shard.family != former.shard.family || range.shard < former.shard
                || range.epoch <= former.epoch || range.last > former.last
            {
                violate("in epoch \(new.epoch), \(former) has become \(range)")
            }
            splitMarks[.split] += 1
            if former.shard.isChild { splitMarks[.grandchild] += 1 }
        }
        if new.shards.count > plan.shardCount + plan.splits.count, plan.growth != nil {
            splitMarks[.planned] = 1
        }
    }

    /// Looks at a replica that is seen for the first time since its process started.
    func noteNew(_ shown: GroupInspection) {
        if shown.awaitsParent { splitMarks[.madeAgain] += 1 }
        let isFirst = metadata.shards[shown.group]?.initialMembers.contains {
            $0.replica == shown.replica
        }
        if shown.group.isChild, isFirst ?? true, shown.commitIndex == .zero {
            splitMarks[.bySnapshot] += 1
        }
    }

    /// Whether a child may lack its first state, since a replica that it has come from was given up on the same node.
    func hasLostParent(_ child: HostedReplica) -> Bool {
        quarantined.contains {
            $0.node == child.node && $0.group.family == child.group.family && $0.group < child.group
        }
    }

    /// A replica whose state has other slots than the metadata gives its shard. Once all is quiet, it must be `nil`.
    var slotDivergence: String? {
        for machine in nodes {
            for shard in metadata.shards.values
            where shard.replicas.contains(where: { $0.node == machine.process?.nodeID }) {
                let slots = machine.process?.loops.compactMap { $0.core.slots(of: shard.id) }.first
                guard slots != metadata.slots(of: shard.id) else { continue }
                return
                    "on node \(machine.index + 1), shard \(shard.id) has the slots \(slots ?? [])"
            }
        }
        return nil
    }
}
