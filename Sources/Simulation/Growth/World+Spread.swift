import Node
import NodeProtocol
import Primitives
import Topology
import Workloads

/// Changes of the spread rules, faults that are aimed at loans, and the final checks of both.
extension World {
    func scheduleSpreading() {
        guard plan.hasSpreadKeys else { return }
        schedule(.step(.changeSpreadRules), after: random.time(in: 0...(.seconds(1))))
        for _ in 0..<4 where !plan.isCalm {
            schedule(
                .step(.interruptLoan(atHome: random.chance(percent: 60))),
                after: random.time(in: 0...SimulationPlan.duration))
        }
    }

    /// Starts a move to random rules, or sometimes reverses the one in progress.
    func changeSpreadRules() {
        guard !isHealed else { return }
        let rules = metadata.spreadRules
        // The first window opens half a second after a change.
        let pause: ClosedRange<UInt64> =
            rules.isChanging
            ? .milliseconds(100)...(.seconds(5)) : .milliseconds(400)...(.milliseconds(900))
        schedule(.step(.changeSpreadRules), after: random.time(in: pause))
        guard let node = metadata.nodes.keys.first,
            metadata.featureVersion >= FeatureVersion.spreadRules,
            !isMetadataInDoubt, rules.version == 0 || random.chance(percent: 40)
        else { return }
        let goal = drawPrefixes(after: rules)
        guard let next = rules.isChanging ? rules.reversed() : try? rules.changing(to: goal),
            next.goal != rules.goal
        else { return }
        let change = ParameterChange(
            node: node, mark: ParameterChangeMark(process: now, number: 1),
            values: [ParameterValue(SpreadRules.parameter, next.text)])
        for index in nodes.indices { post(.proposeMetadata(.setParameters(change)), to: index) }
        beginBurst(for: .milliseconds(1_200))
    }

    /// A mixed seed often changes a single rule, so that some moves find no key. That is mostly the rule of the locks if no loans carry
    /// the fencing tokens anyway.
    private func drawPrefixes(after rules: SpreadRules) -> [String] {
        let all = mixed == nil ? SpreadRequest.prefixes : MixedWorkload.spreadPrefixes.sorted()
        func toggling(_ changed: String) -> [String] {
            all.filter { rules.goal.contains($0) != ($0 == changed) }
        }
        if plan.features?.contains(.locks) == true, !plan.hasLoans, random.chance(percent: 60) {
            return toggling(MixedWorkload.lockPrefix)
        }
        guard mixed != nil, rules.version > 0, random.chance(percent: 50) else {
            return all.filter { _ in random.chance(percent: 65) }
        }
        return toggling(random.choice(of: all))
    }

    /// Waits until the home shard's leader, or an owner's, has a loan in its ledger, and then crashes or isolates it.
    func interruptLoan(atHome: Bool) {
        guard !isHealed else { return }
        let home = metadata.shard(of: SpreadRules.homeSlot)
        for (group, leader) in leaders where (group == home) == atHome && loss == nil {
            guard
                nodes[leader.node].process?.loops.contains(where: {
                    $0.core.loans(of: group)?.isInProgress == true
                }) == true
            else { continue }
            spreadMarks[atHome ? .homeFails : .ownerFails] += 1
            beginBurst(for: .milliseconds(1_200))
            return perform(
                random.chance(percent: 50)
                    ? FaultStep.crash(node: leader.node)
                    : .isolate(node: leader.node, for: outage()))
        }
        schedule(.step(.interruptLoan(atHome: atHome)), after: .milliseconds(7))
    }

    func noteSpreadRules(from old: ClusterMetadata, to new: ClusterMetadata) {
        guard plan.hasSpreadKeys, case let (before, after) = (old.spreadRules, new.spreadRules),
            before != after
        else { return }
        trace.record(.fault, at: now, host: 0, text: "spread rules \(after.text)")
        guard before.isChanging else { return }
        if after.isCancelled, !before.isCancelled, after.window?.isEmpty == false {
            spreadMarks[.cancelled] += 1
        }
        spreadMarks[.spread] += after.prefixes.count { !before.prefixes.contains($0) }
        spreadMarks[.gathered] += before.prefixes.count { !after.prefixes.contains($0) }
    }

    /// The marks of the world, the clients and the home shard.
    var allSpreadMarks: SpreadMarks {
        var marks = spreadMarks
        marks += workload.spreadMarks
        guard let home = metadata.shard(of: SpreadRules.homeSlot) else { return marks }
        marks[.borrowedKey] =
            nodes.flatMap { $0.process?.loops ?? [] }.compactMap {
                $0.core.loans(of: home)?.takenCount
            }.max() ?? 0
        return marks
    }

    /// A replica with other rules than the metadata, a loan, or another shard's key. Once all is quiet, it must be `nil`.
    var spreadDivergence: String? {
        guard plan.hasSpreadKeys else { return nil }
        let rules = metadata.spreadRules.text
        for machine in nodes {
            for shard in metadata.shards.values
            where shard.replicas.contains(where: { $0.node == machine.process?.nodeID }) {
                for host in machine.process?.loops ?? [] {
                    guard let found = host.core.deviation(of: shard.id, fromSpreadRules: rules)
                    else { continue }
                    return
                        "on node \(machine.index + 1), shard \(shard.id) \(found) under the rules \(rules)"
                }
            }
        }
        return nil
    }
}
