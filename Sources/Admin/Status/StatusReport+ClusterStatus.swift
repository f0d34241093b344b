package import ControlPlane
import Primitives
package import Telemetry

extension StatusReport {
    /// Converts what a node's core reports; ids become text.
    package init(_ status: ClusterStatus) {
        self.init(
            node: status.node.description,
            cluster: Cluster(
                id: status.clusterID?.description, name: status.name, epoch: status.epoch,
                formed: status.isFormed, obstacle: status.obstacle, remedy: status.remedy,
                founders: status.initialMemberCount, replicas: status.replicationFactor,
                database0: status.plainDatabaseZero.kindName, maxmemory: status.maxMemory,
                level: Int(status.featureVersion), balance: status.isBalancing ? nil : false,
                held: status.isFeatureVersionHeld ? true : nil,
                sentinelMaster: status.sentinelMaster?.description,
                lastBackup: status.lastBackupTime,
                periodicDatabases: status.periodicDatabases.isEmpty
                    ? nil : DurabilityRules.names(of: status.periodicDatabases)),
            warnings: status.warnings.map(\.text),
            nodes: status.nodes.map { node in
                Node(
                    id: node.id.description,
                    name: node.addresses.name.isEmpty ? nil : node.addresses.name,
                    state: node.health.rawValue, role: node.role.rawValue,
                    disk: node.disk.diskState, cluster: node.addresses.cluster.description,
                    peer: node.addresses.peer.description,
                    admin: node.addresses.admin.description,
                    activity: node.activity.map(Activity.init),
                    memory: node.memory.map { use in
                        Memory(
                            used: use.usedByteCount,
                            limit: use.limitByteCount > 0 ? use.limitByteCount : nil,
                            obtainable: use.limitByteCount > 0 ? use.obtainableByteCount : nil)
                    }, recovery: node.activity?.recoveryWindow.map(Recovery.init),
                    level: node.featureVersion.map { Int($0) },
                    zone: node.labels.zone.isEmpty ? nil : node.labels.zone,
                    weight: node.labels.weight == 1 ? nil : node.labels.weight,
                    lostIn: node.secondsUntilLost, obstacle: node.obstacle,
                    secrets: node.activity?.credentials?.secretMarks.map {
                        hexadecimal(UInt64($0), digitCount: 4)
                    },
                    tls: node.activity?.credentials?.tlsMode.rawValue,
                    certificateUntil: node.activity?.credentials?.certificateEnd,
                    progress: node.progress.map(Progress.init))
            },
            directory: status.metadata.map(Shard.init), shards: status.shards.map(Shard.init),
            quarantined: status.quarantines.isEmpty
                ? nil
                : status.quarantines.map {
                    Quarantined(
                        node: $0.node.description, shard: $0.replica.group.rawValue,
                        replica: $0.replica.replica.rawValue, reason: $0.replica.reason)
                },
            halted: status.halts.isEmpty
                ? nil
                : status.halts.map {
                    Halted(
                        node: $0.member.node.description, shard: $0.group.rawValue,
                        replica: $0.member.replica.rawValue, entry: $0.index?.rawValue,
                        outdated: $0.isOutdated ? true : nil)
                },
            leaving: status.departures.isEmpty
                ? nil
                : status.departures.map {
                    Departure(
                        node: $0.node.description, successor: $0.successor?.description,
                        replicas: $0.replicaCount, orderly: $0.isOrderly ? true : nil,
                        voter: $0.isVoter ? true : nil, obstacle: $0.obstacle,
                        lingers: $0.lingeringSeconds > 0 ? $0.lingeringSeconds : nil)
                },
            moving: status.movement.map(Movement.init),
            behind: status.behind.isEmpty
                ? nil
                : status.behind.map { Behind(shard: $0.group.rawValue, entries: $0.entryCount) },
            streams: status.busyKeys.streams.isEmpty
                ? nil : status.busyKeys.streams.map(Stream.init),
            locks: status.busyKeys.locks.isEmpty ? nil : status.busyKeys.locks.map(Lock.init),
            stopping: status.isStopping ? true : nil)
        for index in shards.indices { shards[index].databases = databases(of: shards[index]) }
        if !status.proxies.isEmpty {
            proxies = status.proxies.map(Proxy.init).sorted { $0.requests > $1.requests }
        }
        cluster.recovery = commonRecovery
        spread = SpreadStatus(status)
        let found = findProblems(warnings: status.warnings)
        problems = found.isEmpty ? nil : found
        let allHints = capacityHints(status) + (spread?.hints ?? [])
        hints = allHints.isEmpty ? nil : allHints
        top = TopLoad(status.loadSources)
    }

    private func capacityHints(_ status: ClusterStatus) -> [CapacityHint] {
        guard let shard = shards.first(where: { $0.databases?.contains(0) == true }),
            let leader = status.nodes.first(where: { $0.id.description == shard.leader }),
            let load = leader.activity?.databaseLoad
        else { return [] }
        let hosts = nodes.filter { node in shard.replicas.contains { $0.node == node.id } }
        return CapacityHint.hints(
            for: load, memoryLimit: hosts.compactMap(\.memory?.limit).min(),
            isSpread: !status.spreadPrefixes.isEmpty)
    }
}

extension StatusReport.Proxy {
    init(_ proxy: ProxyTraffic.Proxy) {
        self.init(
            id: proxy.id.description, host: proxy.host, clients: proxy.activity.clientCount,
            requests: proxy.activity.requestRate, failures: proxy.activity.failureRate)
    }
}

extension StatusReport.Movement {
    package init(_ movement: ClusterStatus.Movement) {
        self.init(
            copies: movement.moves.map {
                StatusReport.Move(
                    shard: $0.shard.rawValue, from: $0.from?.description, to: $0.to.description,
                    bytes: $0.byteCount, percent: $0.percent)
            }, waiting: movement.waitingCount, bytes: movement.byteCount, seconds: movement.seconds,
            delay: movement.delay, measured: movement.isMeasured)
    }
}

extension StatusReport.Progress {
    package init(_ progress: CatchUpProgress) {
        self.init(
            phase: progress.phase.name, done: progress.done, total: progress.total,
            percent: progress.percent, seconds: progress.seconds, text: progress.text)
    }
}

extension StatusReport.Stream {
    package init(_ stream: BusyKeys.Stream) {
        self.init(
            key: stream.isSharded && stream.name.key.isEmpty
                ? nil : KeyMask.streamLabel(stream.name.key),
            database: stream.name.database.number,
            group: String(decoding: stream.group, as: UTF8.self), lag: stream.lag,
            pending: stream.pendingCount, dead: stream.deadLetterCount)
    }
}

extension StatusReport.Lock {
    package init(_ lock: BusyKeys.Lock) {
        self.init(
            key: KeyMask.label(lock.name.key, truncatedAt: BusyKeys.Name.byteLimit),
            database: lock.name.database.number, holders: lock.holderCount,
            waiting: lock.waitingCount, until: lock.end)
    }
}

extension BusyKeys.Name {
    /// The length at which nodes truncate these names.
    fileprivate static let byteLimit = 128
}

extension StatusReport.Activity {
    package init(_ activity: NodeActivity) {
        let isMeasured = activity.diskByteCount > 0
        self.init(
            requests: activity.requestRate, failures: activity.failureRate,
            typical: activity.typicalMicroseconds, long: activity.longMicroseconds,
            free: isMeasured ? activity.freeByteCount : nil,
            size: isMeasured ? activity.diskByteCount : nil, hits: activity.hitRate,
            misses: activity.missRate, evictions: activity.evictionRate)
    }
}

extension StatusReport.Shard {
    package init(_ shard: ClusterStatus.ShardStatus) {
        self.init(
            id: shard.id.rawValue,
            slots: shard.slots.map { [Int($0.lowerBound), Int($0.upperBound)] },
            term: shard.term.rawValue, leader: shard.leader?.description,
            commit: shard.commitIndex.rawValue, applied: shard.appliedIndex.rawValue,
            keys: shard.keyCount,
            replicas: shard.replicas.map { replica in
                StatusReport.Replica(
                    node: replica.member.node.description,
                    replica: replica.member.replica.rawValue,
                    role: replica.isVoter ? "voter" : "learner", match: replica.match?.rawValue,
                    lag: replica.lag, silent: replica.silentMilliseconds)
            }, level: Int(shard.featureVersion), bytes: shard.byteCount)
    }
}
