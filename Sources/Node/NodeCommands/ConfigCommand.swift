import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// One client's `CONFIG` request (redis.io/commands/config-set). Parameters are cluster-wide and kept in the metadata.
struct ConfigCommand {
    private let parameters: EffectiveParameters
    private let index: SessionIndex
    private let isStandaloneClient: Bool
    private let replicaPort: UInt16?
    private let descriptorPlan: DescriptorPlan
    private var cluster: ClusterView { parameters.cluster }

    init(
        from index: SessionIndex, _ parameters: EffectiveParameters,
        _ services: borrowing LoopServices
    ) {
        (self.index, self.parameters) = (index, parameters)
        isStandaloneClient = services.connections[index].isStandaloneClient
        replicaPort = ReplicaPort.port(of: index, services)
        descriptorPlan = services.descriptorPlan
    }

    func run(_ request: borrowing Request, _ access: AccessControl, _ services: inout LoopServices)
        throws(CommandError) -> ServerAction
    {
        let client = Requester(index)
        switch request.text(1).uppercased() {
        case "SET" where !services.connections[index].hasNoPendingReplies:
            return .done(.wait(.replies))
        case "SET": return try change(request, access) ?? .done(services.acknowledge(client))
        case "RESETSTAT": return .query(.resetStatistics)
        case "GET":
            return .done(
                services.answer(client) { writeParameters(request, into: &$0.connections.writer) })
        default:
            let text =
                "ERR The file of settings is not rewritten: what CONFIG SET sets is kept by the "
                + "cluster, through restarts too"
            return .done(services.answer(client) { $0.connections.writer.error(text) })
        }
    }

    private func writeParameters(_ request: borrowing Request, into writer: inout ReplyWriter) {
        var names: [String] = []
        func add(_ name: String) { if !names.contains(name) { names.append(name) } }
        for position in 2..<request.count {
            let pattern = request.text(position)
            if pattern.contains(where: { "*?[".contains($0) }) {
                for name in ParameterTable.names(matching: pattern) { add(name) }
            } else if ParameterTable.find(pattern) != nil {
                add(pattern)
            }
        }
        writer.map(names.count)
        for name in names { writer.pair(name, value(of: name)) }
    }

    /// The value that this client sees: two parameters describe its listener.
    private func value(of name: String) -> String {
        if isStandaloneClient, name.lowercased() == "cluster-enabled" { return "no" }
        guard isStandaloneClient, name.lowercased() == "port",
            let node = cluster.metadata.nodes[parameters.settings.nodeID]
        else { return parameters.value(ofParameter: name) }
        return "\(replicaPort ?? node.plain.port)"
    }

    /// What `CONFIG SET` changes, if anything: the default user's password, this node's TLS, or the cluster's parameters.
    private func change(_ request: borrowing Request, _ access: AccessControl) throws(CommandError)
        -> ServerAction?
    {
        let values = try checkedValues(request, users: access.users)
        if values.isEmpty { return nil }
        if values.contains(where: { $0.name == "requirepass" }) {
            guard request.count == 4 else { throw .config("requirepass", "it must be set alone") }
            guard cluster.metadata.featureVersion >= FeatureVersion.users else {
                throw .config(
                    "requirepass", cluster.featureVersionText(FeatureVersion.users, for: "users"))
            }
            let rule =
                request[3].isEmpty ? Array("nopass".utf8) : [UInt8(ascii: ">")] + request.copy(3)
            return access.change(.set(.standard, rules: [Array("resetpass".utf8), rule]))
        }
        let own = values.filter { ParameterTable.find($0.name)?.effect == .ofNode }
        guard let first = own.first else { return .changeMetadata(.parameters(values)) }
        guard own.count == values.count else {
            throw .config(
                first.name,
                "it is of this node, and can't be set together with those of the cluster")
        }
        // The client's password may have been removed.
        guard access.knowledge != .none else { throw .loadingUsers }
        return .changeTLS(own)
    }

    /// The values that a `CONFIG SET` asks for, without those of parameters that can't change.
    private func checkedValues(_ request: borrowing Request, users: UserTable) throws(CommandError)
        -> [ParameterValue]
    {
        guard request.count % 2 == 0 else { throw .syntax }
        var names: [String] = []
        for position in stride(from: 2, to: request.count, by: 2) {
            let name = request.text(position)
            guard let parameter = ParameterTable.find(name) else {
                throw CommandError(
                    "ERR Unknown option or number of arguments for CONFIG SET - '\(name)'")
            }
            if case .fixed(let refusal) = parameter.effect { throw .config(name, refusal) }
            let own = name.lowercased()
            guard !names.contains(own) else { throw .config(name, "duplicate parameter") }
            names.append(own)
        }
        var values = SortedMap<String, String>()
        for (position, name) in names.enumerated() {
            guard let parameter = ParameterTable.find(name) else { continue }
            let present = self.value(of: name)
            let value: String
            do throws(ParameterError) {
                value = try parameter.kind.value(
                    of: request.text(position * 2 + 3), present: present, name: name)
            } catch {
                throw .config(name, error.text)
            }
            if parameter.name == "maxclients", let wanted = Int(value) {
                let possible = descriptorPlan.clientCount(of: wanted)
                guard possible == wanted else {
                    throw .config(
                        name,
                        "The operating system is not able to handle the specified number of clients, "
                            + "try with \(possible)")
                }
            }
            try checkEviction(parameter, value)
            try checkWorkLimit(parameter, value)
            if case .durabilityRules = parameter.kind {
                if value.isEmpty, cluster.metadata.featureVersion < FeatureVersion.periodicDatabases
                {
                    continue
                }
                try checkDurability(parameter, value)
            }
            if value != present { try checkNames(parameter, value, present: present, users: users) }
            if parameter.effect == .settled {
                guard value == present else {
                    throw .config(
                        name,
                        name == "tls-mode"
                            ? "set tls.mode in the file of settings, and send the node SIGHUP; a flag or a variable goes before the file"
                            : "it can't be changed while the node runs. \(parameter.note)")
                }
            } else if name != "requirepass" || value != EffectiveParameters.hiddenPassword {
                values[try key(toStore: value, of: parameter)] = value
            }
        }
        return values.map { ParameterValue($0.0, $0.1) }
    }

    /// Refuses a parameter unless the cluster has its feature version, or is about to rise to it.
    private func require(_ featureVersion: UInt16, for parameter: Parameter) throws(CommandError) {
        guard
            cluster.metadata.featureVersion >= featureVersion
                || cluster.allKnow(featureVersion) && cluster.mayRise(to: featureVersion)
        else {
            throw .config(
                parameter.name, cluster.featureVersionText(featureVersion, for: parameter.name))
        }
    }

    /// Refuses a new zone or user that doesn't exist, because a typo would silently have no effect.
    private func checkNames(
        _ parameter: Parameter, _ value: String, present: String, users: UserTable
    ) throws(CommandError) {
        let isOfZones = parameter.name == ParameterTable.leaderZones.name
        guard isOfZones || parameter.name == ParameterTable.staleUsers.name, !value.isEmpty else {
            return
        }
        try require(FeatureVersion.proximity, for: parameter)
        if isOfZones {
            let known =
                cluster.metadata.nodes.values.map(\.labels.zone) + cluster.metadata.leaderZones
            guard
                let zone = value.split(separator: " ").first(where: { !known.contains(String($0)) })
            else { return }
            throw .config(
                parameter.name,
                "no node is in zone '\(zone)'; see node.zone and martlet cluster status")
        }
        let (old, new) = (try? StalenessRules(present), try? StalenessRules(value))
        if let user = new?.bounds.keys.first(where: {
            users.entries[$0] == nil && old?.bounds[$0] == nil
        }) {
            throw .config(
                parameter.name, "no such user '\(user)'; create it with ACL SETUSER first")
        }
    }

    /// The name under which the metadata keeps a value. Refuses a `min-replicas-to-write` that an older leader would ignore.
    private func key(toStore value: String, of parameter: Parameter) throws(CommandError) -> String
    {
        guard parameter.name == ParameterTable.minReplicas.name else { return parameter.storedName }
        let key = ParameterTable.minReplicasKey
        if value == parameter.standard {
            return cluster.metadata.parameters[key] == nil ? parameter.name : key
        }
        try require(FeatureVersion.clusterWideControls, for: parameter)
        return key
    }

    /// Refuses a work limit with which an older leader would block its event loop for seconds.
    private func checkWorkLimit(_ parameter: Parameter, _ value: String) throws(CommandError) {
        guard parameter.name == "script-work-limit", let limit = UInt32(value),
            cluster.metadata.isFormed,
            ScriptTerms(workLimit: limit).supported(at: cluster.metadata.featureVersion).workLimit
                != limit
        else { return }
        throw .config(
            parameter.name,
            cluster.featureVersionText(FeatureVersion.longCommands, for: "so high a limit"))
    }

    /// Refuses a durability that an older leader would ignore, or that this node's setting rules out.
    private func checkDurability(_ parameter: Parameter, _ value: String) throws(CommandError) {
        try require(FeatureVersion.periodicDatabases, for: parameter)
        let rules: DurabilityRules
        do throws(EvictionRules.Failure) {
            rules = try DurabilityRules(value, zero: cluster.plainDatabaseZero)
        } catch {
            throw .config(parameter.name, error.text)
        }
        if parameters.settings.durability == .periodic, !rules.synced.isEmpty {
            throw .config(
                parameter.name,
                "no database can be sync while the nodes have durability = \"periodic\" (appendfsync everysec)"
            )
        }
    }

    /// Refuses rules for eviction that this cluster can't follow.
    private func checkEviction(_ parameter: Parameter, _ value: String) throws(CommandError) {
        guard ["maxmemory-policy", "maxmemory-databases"].contains(parameter.name),
            value != parameter.standard
        else { return }
        let metadata = cluster.metadata
        if metadata.isFormed, metadata.featureVersion < FeatureVersion.eviction {
            throw .config(
                parameter.name, cluster.featureVersionText(FeatureVersion.eviction, for: "eviction")
            )
        }
        guard case .databaseRules = parameter.kind else { return }
        do throws(EvictionRules.Failure) {
            _ = try EvictionRules(except: value, zero: cluster.plainDatabaseZero)
        } catch {
            throw .config(parameter.name, error.text)
        }
    }
}

extension CommandError {
    static func config(_ name: String, _ text: String) -> CommandError {
        CommandError("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(text)")
    }
}
