import Commands
import NodeProtocol
package import Primitives
import Telemetry
import Topology

extension ControlPlaneCore {
    package func status(now: Moment) -> ClusterStatus {
        let group = shardStatus(.metadata, desired: metadata.initialMembers, now: now.boot)
        var obstacle = bootstrap.obstacle(standing, metadata: metadata, now: now.boot)
        // Then it is why the others don't answer.
        if clusterID == nil, !settings.cluster.seeds.isEmpty, let text = strangerText(now: now.boot)
        {
            obstacle = Obstacle(
                text,
                remedy:
                    "Set the same cluster.secret on all nodes and restart those that changed."
            )
        }
        let plan = balancePlan(now: now.boot)
        let activities = telemetry.activities(now: now.boot)
        return ClusterStatus(
            node: nodeID, clusterID: clusterID, name: settings.cluster.name,
            epoch: metadata.epoch, featureVersion: metadata.featureVersion,
            isFormed: metadata.isFormed,
            initialMemberCount: bootstrap.membership?.initialMembers.count ?? 0,
            replicationFactor: metadata.isCreated
                ? metadata.replicationFactor : settings.cluster.replicationFactor,
            obstacle: obstacle?.text, remedy: obstacle?.remedy,
            plainDatabaseZero: metadata.isCreated
                ? metadata.plainDatabaseZero : settings.cluster.plainDatabaseZero,
            isBalancing: growthSettings.isBalancing,
            isFeatureVersionHeld: metadata.parameters["hold-level"] == "yes",
            sentinelMaster: metadata.sentinels.master,
            maxMemory: metadata.number(ofParameter: "maxmemory"),
            lastBackupTime: BackupRecord.time(in: metadata.parameters),
            periodicDatabases: periodicDatabases,
            clockSkewMilliseconds: majorityClock.skewMilliseconds(among: peers.probed),
            spreadPrefixes: metadata.spreadRules.goal,
            spreadPercent: metadata.spreadRules.isChanging
                ? metadata.spreadRules.percentDone : nil,
            isSpreadCancelled: metadata.spreadRules.isCancelled,
            warnings: warnings(now: now),
            nodes: nodeStatuses(metadata: group.replicas, plan, now: now.boot),
            metadata: groups.own[.metadata] == nil && !metadata.isCreated ? nil : group,
            shards: metadata.shards.values.map {
                shardStatus($0.id, desired: $0.replicas, now: now.boot)
            },
            quarantines: quarantines.reported(now: now.boot), halts: haltStatuses(now: now.boot),
            departures: departureStatuses(plan, voters: group.replicas, now: now.boot),
            movement: movement(plan, now: now.boot),
            behind: progress.behind(groups, on: nodeID, in: metadata, now: now.boot),
            busyKeys: BusyKeys(
                ofCluster: activities.compactMap {
                    // The others lead by now what a lost node has led.
                    healthByGossip(of: $0.node) == .alive ? $0.activity.busyKeys : nil
                }),
            loadSources: LoadSources(
                summing: activities.compactMap { $0.activity.loadSources },
                count: LoadSources.shownCount),
            isStopping: drain != nil, proxies: proxyTraffic.proxies(now: now.boot))
    }

    private func warnings(now: Moment) -> [ClusterWarning] {
        var all: [ClusterWarning] = []
        if let bootstrapWarning { all.append(.init(.noFaultTolerance, bootstrapWarning)) }
        if let databaseZeroWarning { all.append(.init(.databaseZeroIgnored, databaseZeroWarning)) }
        if let metadataWarning { all.append(.init(.noMetadataLeader, metadataWarning)) }
        if let minReplicasWarning { all.append(.init(.tooFewReplicas, minReplicasWarning)) }
        all += (unknownNameWarnings + unsyncedWarnings).map {
            ClusterWarning(.suspiciousSetting, $0)
        }
        if let mixedDurabilityWarning {
            all.append(.init(.mixedDurability, mixedDurabilityWarning))
        }
        if let text = outdatedProxyWarning(now: now.boot) {
            all.append(.init(.outdatedProxy, text))
        }
        all += seedWarnings.map { ClusterWarning(.seedConflict, $0) }
        all += refusalWarnings(now: now.boot)
        all += probationWarnings(now: now.boot) + clockWarnings
        all += laggingNodes.copies.map { node in
            ClusterWarning(
                .copiedDataDirectory,
                "node \(shownName(node)) runs on a copied data directory: until it has caught up, its votes count "
                    + "only if all replicas of a shard agree. Start the other nodes, or run martlet cluster status "
                    + "on that node for an alternative")
        }
        all += slowNodes.warnings(label: { shownName($0) }).map { ClusterWarning(.nodeSlow, $0) }
        all += laggingNodes.persistent.map { node in
            let detail = laggingNodes.progress(of: node).map { ": \($0.text)" } ?? ""
            return ClusterWarning(
                .nodeCatchingUp,
                "node \(shownName(node)) has not caught up with its shards' leaders\(detail)")
        }
        let memory = memoryWarnings(now: now.boot)
        let isFull = memory.contains { $0.code == .memoryFull && $0.namesQueue }
        all += backlogWarnings(now: now.boot).filter { !isFull || $0.code != .queueGrowing }
        all += memory
        for node in metadata.nodes.keys
        where telemetry.activity(of: node, now: now.boot)?.refusesClients == true {
            all.append(
                ClusterWarning(
                    .tooManyClients,
                    "node \(shownName(node)) has reached maxclients, and refuses new clients"))
        }
        all += splitWarnings(now: now.boot).map { ClusterWarning(.splitStalled, $0) }
        return all + credentialWarnings(now: now)
    }

    /// The shards go on without the metadata, so this makes no node unready.
    private var metadataWarning: String? {
        metadata.isFormed && metadataLeader == nil
            ? "the metadata group has no known leader: membership and parameter changes are unavailable"
            : nil
    }

    /// `CONFIG SET` checks these names, but zones and users can disappear later.
    private var unknownNameWarnings: [String] {
        let zones = metadata.leaderZones.filter { zone in
            !metadata.nodes.values.contains { $0.labels.zone == zone }
        }
        let rules = try? StalenessRules(metadata.parameters[ParameterTable.staleUsers.name] ?? "")
        let users = (rules?.bounds.keys ?? []).filter {
            $0 != .standard && metadata.users[$0] == nil
        }
        return zones.map { "cluster-leader-zones names zone '\($0)', which has no node" }
            + users.map {
                "max-staleness-users names the deleted user '\($0)': a new user of that name would get stale reads"
            }
    }

    /// `CONFIG SET` refuses these rules, but a node can be restarted with another durability.
    private var unsyncedWarnings: [String] {
        guard settings.durability == .periodic, let rules = metadata.durabilityRules else {
            return []
        }
        return DurabilityRules.names(of: rules.synced).map {
            "database \($0) is not sync: \(DurabilityRules.parameterName) says so, but this node has durability = \"periodic\""
        }
    }

    private var minReplicasWarning: String? {
        guard let wanted = metadata.parameters[ParameterTable.minReplicasKey].flatMap({ Int($0) }),
            wanted > 0,
            metadata.number(ofParameter: "min-replicas-max-lag") != 0
        else { return nil }
        let count = metadata.shards.values.count { shard in
            shard.replicas.count { $0.node == nodeID || healthByGossip(of: $0.node) == .alive }
                <= wanted
        }
        guard count > 0 else { return nil }
        return
            "writes get -NOREPLICAS: \(count) of \(metadata.shards.count) shards have fewer reachable followers than "
            + "min-replicas-to-write (\(wanted))"
    }

    private func credentialWarnings(now: Moment) -> [ClusterWarning] {
        telemetry.activities(now: now.boot).flatMap { node, activity -> [ClusterWarning] in
            guard let credentials = activity.credentials else { return [] }
            var warnings = credentials.warnings.map {
                ClusterWarning(.suspiciousSetting, "node \(shownName(node)), \($0)")
            }
            if let days = credentials.certificateDayCount(now: now),
                days < Credentials.warningDayCount
            {
                let when = days < 0 ? "has expired" : "expires within \(days + 1) days"
                warnings.append(
                    ClusterWarning(
                        days < 0 ? .certificateExpired : .certificateExpiring,
                        "the TLS certificate of node \(shownName(node)) \(when)"))
            }
            if !credentials.problem.isEmpty {
                warnings.append(
                    ClusterWarning(
                        .reloadFailed,
                        "node \(shownName(node)) keeps its previous certificate and secrets: \(credentials.problem)"
                    )
                )
            }
            if credentials.isUnlocked {
                warnings.append(
                    ClusterWarning(
                        .aclUnlocked,
                        "node \(shownName(node)) runs with security.unlock: the default user has all permissions there"
                    )
                )
            }
            return warnings
        }
    }

    private func memoryWarnings(now: Instant) -> [ClusterWarning] {
        let uses = metadata.nodes.keys.compactMap { node in
            telemetry.memory(of: node, now: now).map { (node: node, use: $0) }
        }
        let isRefusing = uses.contains { $0.use.isRefusing }
        guard uses.contains(where: \.use.isScarce) else {
            return uses.filter(\.use.isRefusing).map { node, use in
                ClusterWarning(
                    .memoryFull,
                    "node \(shownName(node)) has refused writes that did not fit in its memory, or in that of another "
                        + "replica's node: its data uses \(use.percent) % of the limit")
            }
        }
        return uses.filter(\.use.isScarce).map { node, use in
            let (name, isFull) = (shownName(node), use.isFull || isRefusing)
            if let backlog = telemetry.activity(of: node, now: now)?.backlog {
                return isFull
                    ? ClusterWarning.memoryFull(on: name, use, backlog: backlog)
                    : ClusterWarning.memoryLow(on: name, use, backlog: backlog)
            }
            return isFull
                ? ClusterWarning(
                    .memoryFull, "node \(name) is out of memory: writes that need more are refused")
                : ClusterWarning(
                    .memoryLow,
                    "node \(name) is low on memory: data uses \(use.percent) % of the limit")
        }
    }

    /// At most one for each queue, although all of its replicas report it.
    private func backlogWarnings(now: Instant) -> [ClusterWarning] {
        func urgency(_ backlog: Backlog) -> Int {
            backlog.quota?.isFull == true ? -1 : backlog.secondsUntilFull ?? .max
        }
        let reported = metadata.nodes.keys.compactMap {
            telemetry.activity(of: $0, now: now)?.backlog
        }
        var queues: [Backlog] = []
        for backlog in reported.sorted(by: { urgency($0) < urgency($1) })
        where !queues.contains(where: { $0.database == backlog.database && $0.key == backlog.key })
        {
            queues.append(backlog)
        }
        return queues.compactMap(ClusterWarning.outlook)
    }

    private func haltStatuses(now: Instant) -> [ClusterStatus.HaltStatus] {
        var halts: [ClusterStatus.HaltStatus] = []
        func add(_ group: GroupID, _ member: Member, _ index: LogIndex?) {
            guard !halts.contains(where: { $0.group == group && $0.member == member }) else {
                return
            }
            let featureVersion =
                groups.leaders[group]?.status.featureVersion ?? FeatureVersion.first
            halts.append(
                ClusterStatus.HaltStatus(
                    group: group, member: member, index: index,
                    isOutdated: featureVersion > commonFeatureVersion(with: member.node)
                        ?? FeatureVersion.first))
        }
        for (group, own) in groups.own where own.status.impairment == .halted {
            add(
                group, Member(replica: own.status.replica, node: nodeID),
                own.status.appliedIndex.next)
        }
        for (group, report) in groups.leaders where groups.isFresh(report, now) {
            if report.status.impairment == .halted {
                add(
                    group, Member(replica: report.status.replica, node: report.leader),
                    report.status.appliedIndex.next)
            }
            for follower in report.status.followers where follower.impairment == .halted {
                add(group, follower.member, nil)
            }
        }
        return halts.sorted { ($0.group, $0.member) < ($1.group, $1.member) }
    }

    private func nodeStatuses(
        metadata replicas: [ClusterStatus.ReplicaStatus], _ plan: BalancePlan, now: Instant
    ) -> [ClusterStatus.NodeStatus] {
        var nodes = SortedMap<NodeID, AdvertisedAddresses>()
        for member in gossip.members
        where member.status <= .suspect && !metadata.removedNodes.contains(member.id) {
            nodes[member.id] = member.addresses
        }
        for (id, record) in knownMetadata.nodes { nodes[id] = record.addresses }
        if !metadata.removedNodes.contains(nodeID) { nodes[nodeID] = settings.addresses }
        let (impairments, growthSettings) = (groups.impairments(now: now), growthSettings)
        return nodes.map { id, addresses in
            let replica = replicas.first { $0.member.node == id }
            return ClusterStatus.NodeStatus(
                id: id, addresses: addresses, health: health(of: id),
                role: replica.map { $0.isVoter ? .voter : .learner } ?? .joining,
                disk: impairments[id] ?? .none, activity: telemetry.activity(of: id, now: now),
                memory: telemetry.memory(of: id, now: now),
                featureVersion: commonFeatureVersion(with: id)
                    ?? metadata.nodes[id]?.featureVersion,
                labels: metadata.nodes[id]?.labels ?? NodeLabels(),
                secondsUntilLost: secondsUntilLost(id, growthSettings),
                obstacle: metadata.departures[id] == nil
                    ? plan.obstacles[id].map { sentence(of: $0) } : nil, isSelf: id == nodeID,
                progress: catchUpProgress(of: id, now: now))
        }
    }

    /// The latest sample of a node's catch-up; `nil` if it has caught up, or doesn't report any.
    private func catchUpProgress(of node: NodeID, now: Instant) -> CatchUpProgress? {
        guard healthByGossip(of: node) == .alive,
            node != nodeID || !progress.work(groups, isMember: clusterID != nil, now: now).isEmpty
        else { return nil }
        return laggingNodes.progress(of: node)
    }

    private func health(of node: NodeID) -> ClusterStatus.Health {
        let health = healthByGossip(of: node)
        return health == .alive && slowNodes.contains(node) ? .slow : health
    }

    func healthByGossip(of node: NodeID) -> ClusterStatus.Health {
        if node == nodeID { return .alive }
        return switch gossip.member(node)?.status {
        case .alive: .alive
        case .suspect: .suspect
        case .dead: .dead
        case .left: .left
        case nil: .unknown
        }
    }

    private func shardStatus(
        _ group: GroupID, desired: [Member], now: Instant
    ) -> ClusterStatus.ShardStatus {
        let own = groups.own[group]?.status
        let fresh = groups.fresh(group, now: now)?.status
        let shown = fresh ?? own
        let configuration = shown?.configuration ?? Configuration(voters: desired)
        let leader = knownLeader(of: group, fresh: fresh, own: own)
        return ClusterStatus.ShardStatus(
            id: group, slots: metadata.slots(of: group), term: shown?.term ?? .zero,
            leader: leader, commitIndex: shown?.commitIndex ?? .zero,
            appliedIndex: shown?.appliedIndex ?? .zero, keyCount: shown?.keyCount ?? 0,
            byteCount: shown?.byteCount ?? 0,
            featureVersion: shown?.featureVersion ?? FeatureVersion.first,
            replicas: configuration.members.map {
                replicaStatus($0, configuration: configuration, leader: fresh)
            })
    }

    /// The leader by its own report, if that is fresh; otherwise the one that this node's replica follows.
    private func knownLeader(
        of group: GroupID, fresh: GroupStatus?, own: GroupStatus?
    ) -> NodeID? {
        guard let fresh else { return own?.leader?.node }
        if let own, own.term > fresh.term || own.replica == fresh.replica && !own.isLeader {
            return own.leader?.node
        }
        return groups.leaders[group]?.leader
    }

    private func replicaStatus(
        _ member: Member, configuration: Configuration, leader: GroupStatus?
    ) -> ClusterStatus.ReplicaStatus {
        var status = ClusterStatus.ReplicaStatus(
            member: member, isVoter: configuration.hasVote(member.replica), match: nil, lag: nil,
            silentMilliseconds: nil)
        guard let leader else { return status }
        if leader.replica == member.replica {
            status.match = leader.lastIndex
            status.lag = 0
        } else if let follower = leader.followers.first(where: { $0.member == member }) {
            status.match = follower.matchIndex
            status.lag = UInt64(max(0, leader.lastIndex - follower.matchIndex))
            status.silentMilliseconds = follower.lastHeardMilliseconds
        }
        return status
    }
}
