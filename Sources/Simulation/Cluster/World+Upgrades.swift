import Primitives

/// In some runs all nodes begin with an earlier release, and are upgraded while there is trouble.
extension World {
    func scheduleUpgrades() {
        for upgrade in plan.upgrades {
            schedule(
                .step(.install(node: upgrade.node, featureVersion: upgrade.featureVersion)),
                after: upgrade.time)
        }
    }

    /// Ends the node's process, and starts one of the release with this feature version.
    func install(_ node: Int, featureVersion: UInt16) {
        trace.record(
            .process, at: now, host: node, UInt64(featureVersion), text: "installs another release")
        nodes[node].featureVersion = featureVersion
        marks[.upgrades] += 1
        crash(node)
        scheduleStart(node, after: restartDelay())
    }

    /// Nothing may reach a node that its release can't read.
    func checkHalts() {
        for node in nodes where !plan.upgrades.isEmpty {
            for host in node.process?.loops ?? [] {
                for group in host.core.inspect() where group.isHalted {
                    return violate(
                        "group \(group.group) is halted on node \(node.index + 1), whose release knows level "
                            + "\(node.featureVersion)")
                }
            }
        }
    }

    /// Why the cluster's nodes don't use all that they know, though all run the newest release; `nil`: they do.
    var unraisedFeatureVersion: String? {
        for (group, status) in leaderStatuses
        where group != .metadata && status.featureVersion != FeatureVersion.newest {
            return "shard \(group) is still at level \(status.featureVersion)"
        }
        return nil
    }
}
