import Commands
package import Primitives

/// Chooses the node that Sentinel clients use. Any node can serve them, so no consistency guarantee depends on the choice.
extension ControlPlaneCore {
    package func sentinelView(now: Instant) -> SentinelView {
        let roster = metadata.sentinels
        var view = SentinelView(node: nodeID)
        // Until the cluster has chosen a master, which needs its feature version, each node names itself.
        let master = roster.master ?? nodeID
        if let address = standaloneAddress(of: master) {
            let isUp =
                master == nodeID
                ? canServeAsMaster(now: now)
                : progress.hasCaughtUpMetadata && verdict(on: master) == .up
            view.master = SentinelView.Instance(node: master, address: address, isDown: !isUp)
            view.hasMasterFailed = !isUp && verdict(on: master) == .down
            // Nodes of older releases serve no client as a master on that port.
            if roster.master != nil, metadata.featureVersion >= FeatureVersion.replicaScripts {
                view.masterReplicaPort = roster.replicaPorts[master]
            }
        }
        for node in metadata.nodes.keys where node != master {
            let port = roster.replicaPorts[node]
            guard port != nil || roster.addresses[node] != nil,
                let address = port ?? standaloneAddress(of: node)
            else { continue }
            let instance = SentinelView.Instance(
                node: node, address: address, isDown: !canServeClients(node, now: now))
            view.standbys.append(instance)
            if port != nil { view.replicas.append(instance) }
        }
        view.hasSuccessor = roster.master != nil && nextMaster(now: now) != nil
        for (node, address) in roster.addresses where node != nodeID {
            view.peers.append(
                SentinelView.Instance(
                    node: node, address: address, isDown: peers.absent.contains(node)))
        }
        if let version = metadata.parameters[ParameterTable.redisVersion.name] {
            view.redisVersion = version
        }
        view.epoch = roster.epoch
        view.downAfterMilliseconds = settings.masterDownMilliseconds
        view.quorum = (groups.own[.metadata]?.status.configuration.voters.count ?? 0) / 2 + 1
        view.hasQuorum = groups.hasLeader(.metadata, now: now)
        return view
    }

    /// `SENTINEL FAILOVER`: proposes a successor for the master of `epoch`. Called repeatedly until the epoch has passed.
    package mutating func failOver(
        after epoch: UInt64, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        guard metadata.sentinels.epoch == epoch, isDue(proposals.masterAt, now: now),
            let successor = nextMaster(now: now)
        else { return }
        proposals.masterAt = now
        effects.append(
            .log(.info, "SENTINEL FAILOVER proposes node \(label(successor)) as the master"))
        _ = submit(.switchMaster(to: successor, after: epoch), into: &effects)
    }

    package var isCutOff: Bool { isolationWatch.isolation != nil }

    mutating func watchIsolation(now: Instant, into effects: inout [ControlPlaneEffect]) {
        let wasCutOff = isCutOff
        guard
            isolationWatch.update(
                metadata.isFormed ? metadata : formerMetadata, groups.leaders, now: now)
        else { return }
        post(toEachLoop: .isolation(isolationWatch.isolation), into: &effects)
        guard isCutOff != wasCutOff else { return }
        effects.append(
            isCutOff
                ? .log(
                    .warning, "this node is cut off from the cluster, and sends its clients away")
                : .log(.info, "this node reaches the cluster again"))
    }

    /// Called when the metadata has changed.
    mutating func followMaster(into effects: inout [ControlPlaneEffect]) {
        let master = metadata.sentinels.master
        guard masterWatch.follow(master), let master else { return }
        proposals.masterAt = nil
        if let shard = metadata.databaseZeroShard { growth.affinity.forget(shard) }
        if progress.hasCaughtUpMetadata {
            effects.append(.log(.info, "the Sentinel master is node \(label(master))"))
        }
    }

    mutating func watchMaster(now: Instant, into effects: inout [ControlPlaneEffect]) {
        guard metadata.featureVersion >= FeatureVersion.failover, progress.hasCaughtUpMetadata
        else { return }
        if metadata.sentinels.addresses[nodeID] != settings.sentinelAddress,
            metadata.nodes[nodeID] != nil, isDue(proposals.sentinelAt, now: now)
        {
            proposals.sentinelAt = now
            _ = submit(.setSentinel(nodeID, settings.sentinelAddress), into: &effects)
        }
        if metadata.featureVersion >= FeatureVersion.listedReplicas,
            metadata.sentinels.replicaPorts[nodeID] != settings.replicaAddress,
            metadata.nodes[nodeID] != nil, isDue(proposals.replicaPortAt, now: now)
        {
            proposals.replicaPortAt = now
            _ = submit(.setReplicaPort(nodeID, settings.replicaAddress), into: &effects)
        }
        guard !metadata.sentinels.addresses.isEmpty else { return }
        masterWatch.tick(now: now)
        if metadata.sentinels.master == nodeID, masterWatch.takeHeartbeat(now: now),
            canServeAsMaster(now: now)
        {
            masterWatch.heard(from: nodeID)
            peers.broadcast(.masterHeartbeat, into: &effects)
        }
        guard groups.ledMetadata != nil, needsNewMaster, isDue(proposals.masterAt, now: now),
            let successor = nextMaster(now: now)
        else { return }
        proposals.masterAt = now
        propose(.switchMaster(to: successor, after: metadata.sentinels.epoch), into: &effects)
    }

    private var needsNewMaster: Bool {
        guard let master = metadata.sentinels.master else { return canChooseFirstMaster }
        return verdict(on: master) == .down || metadata.departures[master] != nil
            || standaloneAddress(of: master) == nil
    }

    /// The leader of database 0 gets some time to register its port, which saves a leadership transfer.
    private var canChooseFirstMaster: Bool {
        guard let shard = metadata.databaseZeroShard else { return metadata.isFormed }
        guard let node = leader(of: shard)?.node else { return false }
        return metadata.sentinels.addresses[node] != nil
            || masterWatch.verdict(isConnected: true) == .down
    }

    private func verdict(on master: NodeID) -> MasterWatch.Verdict {
        let isStopping = master == nodeID ? drain != nil : gossip.member(master)?.status == .left
        if isStopping { return .down }
        return masterWatch.verdict(isConnected: master == nodeID || admission.isConnected(master))
    }

    /// False on a node that is starting, stopping or cut off. Leader reports outlast an election.
    private func canServeAsMaster(now: Instant) -> Bool {
        guard drain == nil, standing == .serves, progress.hasCaughtUpMetadata else { return false }
        return groups.hasLeader(.metadata, now: now)
            || groups.hasLeader(metadata.databaseZeroShard ?? .metadata, now: now)
    }

    private func canServeClients(_ node: NodeID, now: Instant) -> Bool {
        if node == nodeID { return canServeAsMaster(now: now) }
        return admission.isConnected(node) && gossip.member(node)?.status == .alive
            && node != masterWatch.failedMaster
    }

    private func standaloneAddress(of node: NodeID) -> Address? {
        let address = node == nodeID ? settings.addresses.plain : metadata.nodes[node]?.plain
        return address?.port == 0 ? nil : address
    }

    /// Prefers the leader of database 0, then a healthy node, then one with a replica of it, then this node, which is certainly alive.
    private func nextMaster(now: Instant) -> NodeID? {
        let shard = metadata.databaseZeroShard
        let shardLeader = shard.flatMap { leader(of: $0)?.node }
        let record = shard.flatMap { metadata.shards[$0] }
        func rank(_ node: NodeID) -> Int {
            var rank = slowNodes.contains(node) || laggingNodes.contains(node) ? 0 : 4
            if node == shardLeader { rank += 8 }
            if record?.replica(on: node) != nil { rank += 2 }
            return node == nodeID ? rank + 1 : rank
        }
        return metadata.sentinels.addresses.keys.filter { node in
            guard node != metadata.sentinels.master, metadata.departures[node] == nil,
                standaloneAddress(of: node) != nil
            else { return false }
            return canServeClients(node, now: now)
        }.max { rank($0) < rank($1) }
    }
}
