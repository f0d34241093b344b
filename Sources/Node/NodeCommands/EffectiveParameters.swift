import Commands
import Keyspace
import NodeProtocol
import Primitives
import PubSub
import Replication
import Sessions
import ShardState

/// A snapshot of the parameters in force on this node: the cluster's value, or else the node's setting, or else the default.
struct EffectiveParameters {
    /// What `CONFIG GET` shows of a password. Setting it changes nothing: who sets what it has read must not take the password away.
    static let hiddenPassword = "(redacted)"

    let settings: LoopSettings
    let cluster: ClusterView
    let redisVersion: String
    private let tls: TLSSettings
    private let needsPassword: Bool
    private let clientLimit: Int

    init(tls: TLSSettings, _ access: AccessControl, _ services: borrowing LoopServices) {
        (settings, cluster, self.tls) = (services.settings, services.cluster, tls)
        (redisVersion, clientLimit) = (services.redisVersion, services.clientLimit)
        needsPassword = access.users.standard.user.needsPassword
    }

    /// The parameter's value on this node, as `CONFIG GET` shows it.
    func value(of parameter: Parameter) -> String {
        // As in Redis: the limit that is in force, not the one that was asked for.
        if parameter.name == "maxclients" { return "\(clientLimit)" }
        if let value = tls.value(ofParameter: parameter.name) { return value }
        if parameter.isStored, !settings.ignoredParameters.contains(parameter.name),
            let value = cluster.metadata.parameters[parameter.storedName]
        {
            if case .eventClasses = parameter.kind { return EventClasses.shown(value) }
            return value
        }
        switch parameter.name {
        case "appendfsync": return settings.durability == .sync ? "always" : "everysec"
        case "requirepass": return needsPassword ? Self.hiddenPassword : ""
        case "dir": return settings.rdbLocation?.directory ?? ""
        case "dbfilename": return settings.rdbLocation?.name ?? ""
        case "io-threads": return "\(settings.loopCount)"
        case "enable-debug-command": return settings.allowsDebug ? "yes" : "no"
        case "port":
            if let address = settings.proxyListener { return "\(address.port)" }
            let node = cluster.metadata.nodes[settings.nodeID]
            return node.map { "\($0.cluster.port)" } ?? parameter.standard
        default: return parameter.setting?((settings.limits, settings.growth)) ?? parameter.standard
        }
    }

    func value(ofParameter name: String) -> String {
        guard let parameter = ParameterTable.find(name) else { return "" }
        return value(of: parameter)
    }

    /// Configures the components, and returns the parameters that the event loop reads itself.
    func apply(
        now: Moment, _ replicas: inout Replicas, _ subscribers: inout Subscribers,
        _ services: inout LoopServices
    ) -> LoopParameters {
        var limits = CompactLimits(
            fieldCount: number("hash-max-listpack-entries"),
            itemByteCount: number("hash-max-listpack-value"))
        limits.listSize = number("list-max-listpack-size")
        limits.integerCount = number("set-max-intset-entries")
        limits.set = CompactLimits.Members(
            count: number("set-max-listpack-entries"), byteCount: number("set-max-listpack-value"))
        limits.sortedSet = CompactLimits.Members(
            count: number("zset-max-listpack-entries"), byteCount: number("zset-max-listpack-value")
        )
        let own = LoopParameters(
            idleSeconds: number("timeout"), keepAliveSeconds: number("tcp-keepalive"),
            slowMicroseconds: number("slowlog-log-slower-than"),
            slowLogCount: min(number("slowlog-max-len"), slowLogLimit),
            accessLogCount: min(number("acllog-max-len"), accessLogLimit),
            latencyMilliseconds: number("latency-monitor-threshold"),
            tracksLatency: value(ofParameter: "latency-tracking") == "yes",
            compactLimits: limits, scriptWorkLimit: UInt32(clamping: number("script-work-limit")),
            busyMilliseconds: number("lua-time-limit"),
            streamNodeSize: StreamNodeSize(
                entryLimit: number("stream-node-max-entries"),
                byteLimit: number("stream-node-max-bytes")))
        services.connections.requestLimits.bulkByteCount = min(
            number("proto-max-bulk-len"), requestByteLimit)
        services.connections.queryBufferByteCount = min(
            number("client-query-buffer-limit"), requestByteLimit)
        services.connections.closesOnFailover = value(ofParameter: "failover-errors") == "close"
        replicas.adopt(own.compactLimits)
        replicas.writeGate.followerCount = Int(value(of: ParameterTable.minReplicas)) ?? 0
        replicas.writeGate.lagSeconds = number("min-replicas-max-lag")
        replicas.snapshots.sender.moveByteCount = number("cluster-move-rate")
        replicas.splits.setLimits(
            byteCount: number("cluster-split-size"), requestRate: number("cluster-split-requests"))
        replicas.adopt(EventClasses(cluster.metadata.parameters["notify-keyspace-events"] ?? ""))
        let outputLimits = value(ofParameter: "client-output-buffer-limit")
        subscribers.limits = OutputLimits(outputLimits, class: "pubsub")
        // Small replies always pass, so that a mistaken limit can be undone.
        services.connections.replyLimits = OutputLimits(
            outputLimits, class: "normal", floor: 16 << 10)
        let keyLimit = number("tracking-table-max-keys")
        subscribers.trackedKeys.keyLimit =
            keyLimit == 0 ? .max : max(1, keyLimit / settings.loopCount)
        let rules = evictionRules
        if rules != replicas.memory.rules, settings.loopIndex == 0 {
            services.outbox.log(
                .info,
                "the eviction policy is \(value(ofParameter: "maxmemory-policy")), with per-database overrides "
                    + "\"\(value(ofParameter: "maxmemory-databases"))\"")
        }
        replicas.adopt(memoryLimit: number("maxmemory"), rules)
        ClientEvictor.adopt(
            value(ofParameter: "maxmemory-clients"), memoryLimit: number("maxmemory"),
            &subscribers.budget, &services)
        replicas.watchMemory(now: now, using: &services)
        services.executor.adopt(own)
        return own
    }

    private func number(_ name: String) -> Int {
        let isIgnored = settings.ignoredParameters.contains(name)
        let stored = isIgnored ? nil : cluster.metadata.number(ofParameter: name)
        return stored ?? Int(value(ofParameter: name)) ?? 0
    }

    private var evictionRules: EvictionRules {
        let policy = EvictionPolicy(rawValue: value(ofParameter: "maxmemory-policy")) ?? .none
        let text = value(ofParameter: "maxmemory-databases")
        // The text was checked. Only where database 0 is the sharded keyspace may a setting name that twice.
        return (try? EvictionRules(policy, except: text, zero: cluster.plainDatabaseZero))
            ?? (try? EvictionRules(policy, except: text)) ?? EvictionRules()
    }
}

/// Offsets into a request have 32 bits.
private let requestByteLimit = 1 << 31
/// Entries that the slow log of a node keeps at most.
private let slowLogLimit = 100_000
private let accessLogLimit = 10_000
