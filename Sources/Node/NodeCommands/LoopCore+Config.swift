import Commands
import Keyspace
package import NodeProtocol
package import Primitives
import RESP
import Replication
import ScatterGather
import Sessions
import ShardState
import Topology

/// `CONFIG` (redis.io/commands/config-set): parameters hold for the whole cluster and are kept in the
/// directory. `docs/reference/configuration.md` says which have an effect.
extension LoopCore {
    mutating func config(
        _ request: borrowing Request, from index: SessionIndex, now: Moment
    ) -> Disposition {
        let subcommand = text(request[1]).uppercased()
        if subcommand == "SET" { return setParameters(request, from: index) }
        if subcommand == "RESETSTAT" { return run(.resetStatistics, for: index, now: now) }
        let reply = services.connections.beginReply(to: Requester(index))
        switch subcommand {
        case "GET": writeParameters(request, for: index)
        default:
            services.connections.writer.error(
                "ERR The file of settings is not rewritten: what CONFIG SET sets is kept by the "
                    + "cluster, through restarts too")
        }
        services.endReply(reply)
        return .executed
    }

    // MARK: Getting

    private mutating func writeParameters(_ request: borrowing Request, for index: SessionIndex) {
        var names: [String] = []
        func add(_ name: String) { if !names.contains(name) { names.append(name) } }
        for position in 2..<request.count {
            let pattern = text(request[position])
            if pattern.contains(where: { "*?[".contains($0) }) {
                for name in ParameterTable.names(matching: pattern) { add(name) }
            } else if ParameterTable.find(pattern) != nil {
                add(pattern)
            }
        }
        services.connections.writer.map(names.count)
        for name in names {
            services.connections.writer.bulk(name)
            services.connections.writer.bulk(
                standaloneValue(of: name, for: index) ?? value(ofParameter: name))
        }
    }

    /// The value of a parameter that describes the listener, for a client of the standalone port.
    private func standaloneValue(of name: String, for index: SessionIndex) -> String? {
        guard services.connections[index].isStandaloneClient else { return nil }
        switch name.lowercased() {
        case "cluster-enabled": return "no"
        case "port":
            let node = services.cluster.directory.nodes[services.settings.nodeID]
            let port = ReplicaPort.port(of: index, services)
            return node.map { "\(port ?? $0.plain.port)" }
        default: return nil
        }
    }

    /// The parameter's value on this node, as `CONFIG GET` shows it.
    func value(of parameter: Parameter) -> String {
        // As in Redis: the limit that is in force, not the one that was asked for.
        if parameter.name == "maxclients" { return "\(clientLimit)" }
        if parameter.name == ParameterTable.minReplicas.name {
            return services.cluster.directory.parameters[ParameterTable.minReplicasKey]
                ?? parameter.standard
        }
        if let value = administration.tls.value(ofParameter: parameter.name) { return value }
        if parameter.isStored,
            let value = services.cluster.directory.parameters[parameter.name]
        {
            if case .eventClasses = parameter.kind { return EventClasses.shown(value) }
            return value
        }
        switch parameter.name {
        case "proto-max-bulk-len": return "\(services.settings.limits.requests.bulkByteCount)"
        case "client-query-buffer-limit": return "\(services.settings.limits.queryBufferByteCount)"
        case "maxmemory": return "\(services.settings.limits.memoryByteCount)"
        case "maxmemory-policy": return services.settings.limits.evictionPolicy
        case "maxmemory-databases": return services.settings.limits.databaseRules
        case "appendfsync": return services.settings.durability == .sync ? "always" : "everysec"
        case "requirepass":
            return administration.users.standard.user.needsPassword ? hiddenPassword : ""
        case "io-threads": return "\(services.settings.loopCount)"
        case "cluster-balance": return services.settings.growth.isBalancing ? "yes" : "no"
        case "cluster-move-rate": return "\(services.settings.growth.moveByteCount)"
        case "cluster-shards-per-node": return "\(services.settings.growth.shardsPerNode)"
        case "cluster-split-size": return "\(services.settings.growth.splitByteCount)"
        case "cluster-split-requests": return "\(services.settings.growth.splitRequestRate)"
        case "cluster-replace-after":
            return "\(services.settings.growth.absenceMilliseconds / 1000)"
        case "enable-debug-command": return services.settings.allowsDebug ? "yes" : "no"
        case "port":
            if let address = services.settings.proxyListener { return "\(address.port)" }
            return services.cluster.directory.nodes[services.settings.nodeID].map {
                "\($0.cluster.port)"
            }
                ?? parameter.standard
        default: return parameter.standard
        }
    }

    func value(ofParameter name: String) -> String {
        guard let parameter = ParameterTable.find(name) else { return "" }
        return value(of: parameter)
    }

    // MARK: Setting

    private mutating func setParameters(
        _ request: borrowing Request, from index: SessionIndex
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        let values: [ParameterValue]
        do throws(CommandError) {
            values = try checkedValues(request, from: index)
            if let disposition = try setOthers(values, of: request, from: index) {
                return disposition
            }
        } catch {
            return services.refuse(Requester(index), error)
        }
        guard !values.isEmpty else {
            let reply = services.connections.beginReply(to: Requester(index))
            services.connections.writer.ok()
            services.endReply(reply)
            return .executed
        }
        return ask(.parameters(values), for: index)
    }

    /// Sets what is no parameter in the directory: the password of a user, and this node's TLS.
    ///
    /// - Returns: `nil` when the request has none of these.
    private mutating func setOthers(
        _ values: [ParameterValue], of request: borrowing Request, from index: SessionIndex
    ) throws(CommandError) -> Disposition? {
        if values.contains(where: { $0.name == "requirepass" }) {
            guard request.count == 4 else { throw failure("requirepass", "it must be set alone") }
            guard services.cluster.directory.level >= ApplyLevel.users else {
                throw failure(
                    "requirepass", services.cluster.levelText(ApplyLevel.users, for: "users"))
            }
            let rule =
                request[3].isEmpty ? Array("nopass".utf8) : [UInt8(ascii: ">")] + request.copy(3)
            return change(.set(.standard, rules: [Array("resetpass".utf8), rule]), for: index)
        }
        let own = values.filter { ParameterTable.find($0.name)?.effect == .ofNode }
        guard let first = own.first else { return nil }
        guard own.count == values.count else {
            throw failure(
                first.name,
                "it is of this node, and can't be set together with those of the cluster")
        }
        // The client's password may have been removed.
        guard administration.userKnowledge != .none else { throw .loadingUsers }
        let ticket = awaitChange(for: index)
        if services.connections[index].isStandaloneClient {
            administration.changes[ticket]?.policy = TLSPolicy(own)
        }
        services.outbox.add(.changeTLS(ticket: ticket, own))
        return .executedThenWait
    }

    /// Has the directory changed for a client without pending replies.
    mutating func ask(_ wish: DirectoryWish, for index: SessionIndex) -> Disposition {
        services.outbox.post(.changeDirectory(ticket: awaitChange(for: index), wish), to: .home)
        return .executedThenWait
    }

    private mutating func awaitChange(for index: SessionIndex) -> UInt64 {
        administration.lastTicket += 1
        administration.changes[administration.lastTicket] = LoopAdministration.ParameterChangeWait(
            ticket: services.connections.reserveReply(for: Requester(index)))
        return administration.lastTicket
    }

    /// The shell uses these settings from now on.
    package mutating func adopt(_ tls: TLSSettings) { administration.tls = tls }

    /// Completes a ``LoopEffect/changeTLS(ticket:_:)``; `failure` says why nothing was changed.
    package mutating func tlsChanged(
        ticket: UInt64, _ name: String, failure reason: String?, now: Moment
    ) {
        if let number = administration.policyQueries[ticket] {
            administration.policyQueries[ticket] = nil
            if let reason { services.outbox.log(.warning, "CONFIG SET \(name) failed: \(reason)") }
            finishPart(number, .count(reason == nil ? 0 : 1))
        } else if let reason {
            parametersRefused(
                ticket: ticket, failure(name, "Unable to update TLS configuration: \(reason)").text)
        } else if let change = administration.changes[ticket], let policy = change.policy {
            administration.changes[ticket] = nil
            let number = gathers.begin(
                .tlsPolicy(policy), for: .client(change.ticket), asksOtherLoops: false,
                using: &services)
            askPeers(.tlsPolicy(policy), number, now: now)
            let asksAll = allPeersKnowControls && PeerQueries.skippedNode(services) == nil
            finishPart(number, .count(asksAll && replicas.journal.isOpen ? 0 : 1))
        } else {
            parametersChanged(ticket: ticket, epoch: 0, count: nil)
        }
    }

    /// Does this event loop's part of a peer's query. The first loop acts for the whole process.
    mutating func adopt(_ policy: TLSPolicy, for number: UInt64) {
        guard services.settings.loopIndex == 0 else { return finishPart(number) }
        administration.lastTicket += 1
        administration.policyQueries[administration.lastTicket] = number
        services.outbox.add(.changeTLS(ticket: administration.lastTicket, policy.values))
    }

    /// The values that a `CONFIG SET` asks for, without those of parameters that can't change.
    private func checkedValues(
        _ request: borrowing Request, from index: SessionIndex
    ) throws(CommandError) -> [ParameterValue] {
        guard request.count % 2 == 0 else { throw .syntax }
        var names: [String] = []
        for position in stride(from: 2, to: request.count, by: 2) {
            let name = text(request[position])
            guard let parameter = ParameterTable.find(name) else {
                throw CommandError(
                    "ERR Unknown option or number of arguments for CONFIG SET - '\(name)'")
            }
            if case .fixed(let refusal) = parameter.effect { throw failure(name, refusal) }
            let own = name.lowercased()
            guard !names.contains(own) else { throw failure(name, "duplicate parameter") }
            names.append(own)
        }
        var values = SortedMap<String, String>()
        for (position, name) in names.enumerated() {
            guard let parameter = ParameterTable.find(name) else { continue }
            let present = standaloneValue(of: name, for: index) ?? value(of: parameter)
            let value: String
            do throws(ParameterError) {
                value = try parameter.kind.value(
                    of: text(request[position * 2 + 3]), present: present, name: name)
            } catch {
                throw failure(name, error.text)
            }
            if parameter.name == "maxclients", let wanted = Int(value) {
                let possible = descriptorPlan.clientCount(of: wanted)
                guard possible == wanted else {
                    throw failure(
                        name,
                        "The operating system is not able to handle the specified number of clients, "
                            + "try with \(possible)")
                }
            }
            try checkEviction(parameter, value)
            try checkWorkLimit(parameter, value)
            if value != present { try checkEffect(parameter, value) }
            if parameter.effect == .settled {
                guard value == present else {
                    throw failure(
                        name,
                        name == "tls-mode"
                            ? "set tls.mode in the file of settings, and send the node SIGHUP; a flag or a variable goes before the file"
                            : "it can't be changed while the node runs. \(parameter.note)")
                }
            } else if name != "requirepass" || value != hiddenPassword {
                values[try key(toStore: value, of: parameter)] = value
            }
        }
        return values.map { ParameterValue($0.0, $0.1) }
    }

    /// Refuses a change that would not do what its sender relies on. Tools can still write back what they have read.
    private func checkEffect(_ parameter: Parameter, _ value: String) throws(CommandError) {
        guard case .unsupported(let alternative) = parameter.effect, value != parameter.standard
        else { return }
        throw failure(parameter.name, "can't set it, because it has no effect; use \(alternative)")
    }

    /// The name under which the metadata keeps a value. Refuses a `min-replicas-to-write` that an older leader would ignore.
    private func key(toStore value: String, of parameter: Parameter) throws(CommandError) -> String
    {
        guard parameter.name == ParameterTable.minReplicas.name else { return parameter.name }
        let (key, level) = (ParameterTable.minReplicasKey, ApplyLevel.clusterWideControls)
        if value == parameter.standard {
            return services.cluster.directory.parameters[key] == nil ? parameter.name : key
        }
        guard
            services.cluster.directory.level >= level
                || services.cluster.allKnow(level) && services.cluster.mayRise(to: level)
        else {
            throw failure(parameter.name, services.cluster.levelText(level, for: parameter.name))
        }
        return key
    }

    /// Refuses a work limit with which an older leader would block its event loop for seconds.
    private func checkWorkLimit(_ parameter: Parameter, _ value: String) throws(CommandError) {
        guard parameter.name == "script-work-limit", let limit = UInt32(value),
            services.cluster.directory.isFormed,
            ScriptTerms(workLimit: limit).supported(at: services.cluster.directory.level).workLimit
                != limit
        else { return }
        throw failure(
            parameter.name,
            services.cluster.levelText(ApplyLevel.longCommands, for: "so high a limit"))
    }

    /// Refuses rules for eviction that this cluster can't follow.
    private func checkEviction(_ parameter: Parameter, _ value: String) throws(CommandError) {
        guard ["maxmemory-policy", "maxmemory-databases"].contains(parameter.name),
            value != parameter.standard
        else { return }
        let directory = services.cluster.directory
        if directory.isFormed, directory.level < ApplyLevel.eviction {
            throw failure(
                parameter.name, services.cluster.levelText(ApplyLevel.eviction, for: "eviction"))
        }
        guard case .databaseRules = parameter.kind else { return }
        do throws(EvictionRules.Failure) {
            _ = try EvictionRules(except: value, zero: services.cluster.plainDatabaseZero)
        } catch {
            throw failure(parameter.name, error.text)
        }
    }

    private var evictionRules: EvictionRules {
        let policy = EvictionPolicy(rawValue: value(ofParameter: "maxmemory-policy")) ?? .none
        let text = value(ofParameter: "maxmemory-databases")
        // The text was checked. Only where database 0 is the sharded keyspace may a setting name that twice.
        return (try? EvictionRules(policy, except: text, zero: services.cluster.plainDatabaseZero))
            ?? (try? EvictionRules(policy, except: text)) ?? EvictionRules()
    }

    private func failure(_ name: String, _ text: String) -> CommandError {
        CommandError("ERR CONFIG SET failed (possibly related to argument '\(name)') - \(text)")
    }

    mutating func parametersChanged(ticket: UInt64, epoch: UInt64, count: Int?) {
        administration.changes[ticket]?.epoch = epoch
        administration.changes[ticket]?.count = count
        answerChanges()
    }

    mutating func parametersRefused(ticket: UInt64, _ text: String) {
        guard let change = administration.changes[ticket] else { return }
        administration.changes[ticket] = nil
        services.fail(change.ticket, text)
    }

    /// Answers the clients whose changes have reached this loop.
    private mutating func answerChanges() {
        for (ticket, change) in administration.changes {
            guard let epoch = change.epoch, services.cluster.directory.epoch >= epoch else {
                continue
            }
            administration.changes[ticket] = nil
            let reply = services.connections.beginReply(change.ticket)
            if let count = change.count {
                services.connections.writer.integer(count)
            } else {
                services.connections.writer.ok()
            }
            services.endReply(reply)
        }
    }

    // MARK: Effects

    /// Replaces a proxy's defaults. As on a node, `CONFIG SET` takes precedence.
    package mutating func inherit(_ inherited: InheritedSettings, now: Moment) {
        inherited.apply(to: &services.settings)
        adoptParameters(now: now)
    }

    /// Takes over the directory's parameters.
    mutating func adoptParameters(now: Moment) {
        adoptNodeNumber()
        func number(_ name: String) -> Int {
            services.cluster.directory.number(ofParameter: name)
                ?? Int(value(ofParameter: name)) ?? 0
        }
        services.connections.requestLimits.bulkByteCount = min(
            number("proto-max-bulk-len"), requestByteLimit)
        services.connections.queryBufferByteCount = min(
            number("client-query-buffer-limit"), requestByteLimit)
        services.connections.closesOnFailover = value(ofParameter: "failover-errors") == "close"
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
        administration.parameters = LoopParameters(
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
        replicas.adopt(administration.parameters.compactLimits)
        replicas.writeGate.followerCount = Int(value(of: ParameterTable.minReplicas)) ?? 0
        replicas.writeGate.lagSeconds = number("min-replicas-max-lag")
        updateWriteGate()
        replicas.snapshots.sender.moveByteCount = number("cluster-move-rate")
        replicas.splits.setLimits(
            byteCount: number("cluster-split-size"), requestRate: number("cluster-split-requests"))
        replicas.adopt(
            EventClasses(services.cluster.directory.parameters["notify-keyspace-events"] ?? ""))
        let outputLimits = value(ofParameter: "client-output-buffer-limit")
        subscribers.limits = OutputLimits(outputLimits, class: "pubsub")
        // Small replies always pass, so that a mistaken limit can be undone.
        services.connections.replyLimits = OutputLimits(
            outputLimits, class: "normal", floor: 16 << 10)
        let keyLimit = number("tracking-table-max-keys")
        subscribers.trackedKeys.keyLimit =
            keyLimit == 0 ? .max : max(1, keyLimit / services.settings.loopCount)
        let rules = evictionRules
        if rules != replicas.memory.rules, services.settings.loopIndex == 0 {
            services.outbox.log(
                .info,
                "the eviction policy is \(value(ofParameter: "maxmemory-policy")), with per-database overrides "
                    + "\"\(value(ofParameter: "maxmemory-databases"))\"")
        }
        replicas.adopt(memoryLimit: number("maxmemory"), rules)
        replicas.watchMemory(now: now, using: &services)
        services.executor.adopt(administration.parameters)
        noteClientLimit()
        answerChanges()
    }
}

/// Offsets into a request have 32 bits.
private let requestByteLimit = 1 << 31
/// Entries that the slow log of a node keeps at most.
private let slowLogLimit = 100_000
private let accessLogLimit = 10_000

/// What `CONFIG GET` shows of a password. Setting it changes nothing: who sets what it has read must not take the password away.
private let hiddenPassword = "(redacted)"
