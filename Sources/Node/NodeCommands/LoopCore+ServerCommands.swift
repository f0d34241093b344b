import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState

/// Dispatches server commands to their types, and performs the ``ServerAction``s that these return.
extension LoopCore {
    /// Runs a command that concerns the connection, the node, or all of the node's shards; `row` is its own in the
    /// ``DispatchTable``.
    mutating func run(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, for requester: Requester,
        now: Moment
    ) -> Disposition {
        let index = requester.session
        let isStandaloneClient = services.connections[index].isStandaloneClient
        switch command {
        case .flushall where isStandaloneClient:
            return runOverCluster(command, request, row: row, from: index, now: now)
        case .dbsize, .flushdb, .keys, .randomkey, .scan:
            // Each of these goes through all slots: sixteen slots take as long as one byte of text.
            services.executor.workInTurn += SlotID.count / 16
            return isStandaloneClient
                || command != .flushdb
                    && ReplicaReads.mirrorsLeader(for: index, subscribers, services)
                ? runOverCluster(command, request, row: row, from: index, now: now)
                : runOverNode(command, request, from: index, now: now)
        case .flushall, .info, .wait, .waitaof, .save, .bgsave, .bgrewriteaof, .lastsave:
            return runOverNode(command, request, from: index, now: now)
        case .debug: return debug(request, row: row, for: requester, now: now)
        case .client where request[1].equalsIgnoringCase(text: "tracking"):
            return track(request, row: row, from: index, now: now)
        case .pubsub: return takeCensus(request, row: row, for: requester, now: now)
        case .monitor: return run(.monitor(loop: services.settings.loopIndex), for: index, now: now)
        case .scripts: return scripts(request, row: row, for: requester, now: now)
        case .client, .config, .acl, .slowlog, .latency, .memory, .cluster, .spreadSet,
            .backupRecord, .shutdown:
            if let done = act(on: command, request, row: row, from: index, now: now) { return done }
        case .watch: return watch(request, row: row, from: index, now: now)
        case .backupShard, .backupRead, .backupWrite, .spreadCheck:
            return backUp(command, request, row: row, for: requester, now: now)
        case .replication: return replication(request, for: requester)
        case .reset where !services.connections[index].touchesKeys:
            guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        default: break
        }
        if let subscription = Subscription(command) {
            return subscribe(subscription, request, for: requester, now: now)
        }
        if command == .reset { subscribers.forget(index, using: &services) }
        let reply = services.connections.beginReply(to: requester)
        do throws(CommandError) {
            try answer(command, request, index, now: now)
        } catch {
            services.connections.writer.error(error.text)
        }
        services.endReply(reply)
        guard command == .quit else { return .executed }
        services.connections.close(index, into: &services.outbox)
        return .close
    }

    /// - Returns: `nil` if the command is left to ``answer(_:_:_:now:)``.
    @inline(never)
    private mutating func act(
        on command: SessionCommand, _ request: borrowing Request, row: Int,
        from index: SessionIndex, now: Moment
    ) -> Disposition? {
        let isStandalone = services.connections[index].isStandaloneClient
        let action: ServerAction?
        do throws(CommandError) {
            action =
                switch command {
                case .client:
                    try ClientCommand.run(
                        request, from: index, now: now, access, &subscribers, &services)
                case .config:
                    try ConfigCommand(from: index, parameters, services).run(
                        request, access, &services)
                case .spreadSet:
                    try SpreadCommand.set(request, from: index, replicas.memory.rules, services)
                case .acl:
                    try ACLCommand.run(request, row: row, from: index, now: now, access, &services)
                case .backupRecord: try recordBackup(request, from: index, now: now)
                case .shutdown where services.settings.proxyListener != nil:
                    throw CommandError(
                        "ERR a proxy doesn't take SHUTDOWN: send the command to a node, or SIGTERM to the proxy"
                    )
                case .shutdown:
                    .query(
                        .shutdown(
                            try ShutdownStep(
                                parsing: request, hasRDBFile: services.settings.rdbLocation != nil))
                    )
                case .slowlog:
                    .query(
                        try MonitoringCommands.slowlog(
                            request, limit: administration.parameters.slowLogCount,
                            isClusterWide: isStandalone))
                case .latency:
                    .query(
                        try MonitoringCommands.latency(
                            request, isClusterWide: isStandalone, now: now))
                case .memory: MonitoringCommands.memory(request, from: index, &services)
                case .cluster where !isStandalone:
                    try ClusterCommand.action(
                        request, from: index, now: now, &failoverRouting, services)
                default: nil
                }
        } catch {
            return services.refuse(Requester(index), error)
        }
        switch action {
        case nil: return nil
        case .done(let disposition): return disposition
        case .query(let query):
            let disposition = run(query, for: index, now: now)
            return command == .client && services.connections[index].isClosing
                ? .close : disposition
        case .pauseCluster(let kind, let milliseconds):
            return pauseCluster(kind, milliseconds: milliseconds, for: index, now: now)
        case .changeMetadata(let change):
            let ticket = changes.begin(
                for: index, changesDurability: change.changesDurability, &services)
            services.outbox.post(.changeMetadata(ticket: ticket, change), to: .controlPlane)
        case .changeTLS(let values):
            let policy = isStandalone ? TLSPolicy(values) : nil
            let ticket = changes.begin(for: index, policy: policy, &services)
            services.outbox.add(.changeTLS(ticket: ticket, values))
        }
        return .executedThenWait
    }

    /// Writes the reply to a command that this loop answers alone and at once.
    mutating func answer(
        _ command: SessionCommand, _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) {
        switch command {
        case .hello:
            try ConnectionCommands.hello(request, index, now: now, access, subscribers, &services)
        case .auth: try access.authenticate(request, index, now: now, subscribers, &services)
        case .ping: try ping(request, index)
        case .echo: services.connections.writer.bulk(request[1])
        case .quit: services.connections.writer.ok()
        case .reset: ConnectionCommands.reset(index, access, &services)
        case .select: try ConnectionCommands.select(request, index, &services)
        case .command:
            try CommandReplies.answer(
                request, from: CommandTable.standard, into: &services.connections.writer)
        case .time: time(now)
        case .backupCluster:
            // The backup would lack the users and parameters.
            guard services.cluster.metadata.isFormed else { throw .loading }
            describeForBackup()
        case .cluster, .readonly, .readwrite, .asking:
            guard !services.connections[index].isStandaloneClient else {
                throw CommandError("ERR This instance has cluster support disabled")
            }
            if command == .cluster {
                return try ClusterCommand.answer(
                    request, from: index, now: now, failoverRouting, subscribers, &services)
            }
            if command != .asking {
                services.connections[index].changeClient { $0.isReadOnly = command == .readonly }
            }
            services.connections.writer.ok()
        case .help:
            CommandReplies.help(
                request, from: CommandTable.standard, into: &services.connections.writer)
        case .lolwut: try ConnectionCommands.lolwut(request, &services)
        case .role:
            ReportedRole.report(to: index, &services).write(into: &services.connections.writer)
        case .multi, .exec, .discard, .unwatch: try changeTransaction(command, index)
        case .client: try ClientCommand.answer(request, index, now: now, &subscribers, &services)
        case .wait: try answerWait(request, index)
        case .waitaof:
            // In a transaction it doesn't wait.
            let options = try FsyncOptions(parsing: request, services)
            let count = services.connections[index].hasNoPendingReplies ? options.certainCount : 0
            options.answer(syncedCount: count, into: &services.connections.writer)
        case .module: ConnectionCommands.listModules(&services)
        case .config, .latency, .slowlog, .dbsize, .debug, .flushall, .flushdb, .info, .keys,
            .randomkey, .scan, .scripts, .watch, .backupShard, .backupRead, .backupWrite,
            .spreadCheck, .spreadSet,
            .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .ssubscribe, .sunsubscribe,
            .pubsub, .monitor, .memory, .acl, .save, .bgsave, .bgrewriteaof, .lastsave,
            .replication,
            .backupRecord, .shutdown:
            preconditionFailure("\(command) is not answered by one loop alone")
        }
    }

    private mutating func ping(_ request: borrowing Request, _ index: SessionIndex)
        throws(CommandError)
    {
        guard request.count <= 2 else { throw .wrongArgumentCount("ping") }
        if takesMessagesOnly(index) {
            services.connections.writer.array(2)
            services.connections.writer.bulk("pong")
            if request.count == 1 { return services.connections.writer.bulk("") }
        }
        if request.count == 1 { return services.connections.writer.simple("PONG") }
        services.connections.writer.bulk(request[1])
    }

    /// The requests of one iteration share a clock reading, and still get different times. A clock that is set back is followed.
    private mutating func time(_ now: Moment) {
        let (wall, next) = (now.wallNanoseconds / 1000, administration.lastTime + 1)
        administration.lastTime = (wall..<wall + 100_000).contains(next) ? next : wall
        services.connections.writer.time(microseconds: administration.lastTime)
    }
}
