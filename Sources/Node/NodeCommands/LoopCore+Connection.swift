import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState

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
        case .flushall, .info, .wait, .waitaof, .save, .bgsave, .lastsave:
            return runOverNode(command, request, from: index, now: now)
        case .debug: return debug(request, row: row, for: requester, now: now)
        case .client: return client(request, row: row, from: index, now: now)
        case .pubsub: return takeCensus(request, row: row, for: requester, now: now)
        case .monitor: return run(.monitor(loop: services.settings.loopIndex), for: index, now: now)
        case .config: return config(request, from: index, now: now)
        case .acl: return acl(request, row: row, from: index, now: now)
        case .scripts: return scripts(request, row: row, for: requester, now: now)
        case .slowlog: return slowlog(request, from: index, now: now)
        case .latency: return latency(request, from: index, now: now)
        case .memory: return memory(request, from: index, now: now)
        case .cluster where !isStandaloneClient && isAboutKeysInSlot(request):
            return keysInSlot(request, from: index, now: now)
        case .cluster where !isStandaloneClient:
            if holdsSlotMap(request, for: index, now: now) { return .wait(.leader(.directory)) }
        case .watch: return watch(request, row: row, from: index, now: now)
        case .backupShard, .backupRead, .backupWrite:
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

    /// Writes the reply to a command that this loop answers alone and at once.
    mutating func answer(
        _ command: SessionCommand, _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) {
        switch command {
        case .hello: try hello(request, index, now: now)
        case .auth: try authenticate(request, index, now: now)
        case .ping: try ping(request, index)
        case .echo: services.connections.writer.bulk(request[1])
        case .quit: services.connections.writer.ok()
        case .reset: reset(index)
        case .select: try select(request, index)
        case .command:
            try CommandReplies.answer(
                request, from: CommandTable.standard, into: &services.connections.writer)
        case .time: time(now)
        case .backupCluster:
            // The backup would lack the users and parameters.
            guard services.cluster.directory.isFormed else { throw .loading }
            describeForBackup()
        case .cluster, .readonly, .readwrite, .asking:
            try runInCluster(command, request, index, now: now)
        case .help:
            CommandReplies.help(
                request, from: CommandTable.standard, into: &services.connections.writer)
        case .lolwut: try lolwut(request)
        case .role:
            ReportedRole.report(to: index, &services).write(into: &services.connections.writer)
        case .multi, .exec, .discard, .unwatch: try changeTransaction(command, index)
        case .client: try ownClient(request, index, now: now)
        case .wait: try answerWait(request, index)
        case .waitaof:
            // In a transaction it doesn't wait.
            let wish = try FsyncWish(parsing: request, services)
            let count = services.connections[index].hasNoPendingReplies ? wish.certainCount : 0
            wish.answer(syncedCount: count, into: &services.connections.writer)
        case .module: services.connections.writer.array(0)
        case .config, .latency, .slowlog, .dbsize, .debug, .flushall, .flushdb, .info, .keys,
            .randomkey, .scan, .scripts, .watch, .backupShard, .backupRead, .backupWrite,
            .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .ssubscribe, .sunsubscribe,
            .pubsub, .monitor, .memory, .acl, .save, .bgsave, .lastsave, .replication:
            preconditionFailure("\(command) is not answered by one loop alone")
        }
    }

    // MARK: The connection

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

    private mutating func hello(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) {
        var version = services.connections[index].version
        var name: [UInt8]?
        var given: Login?
        if request.count > 1 {
            guard let number = integer(request[1]) else {
                throw CommandError("ERR Protocol version is not an integer or out of range")
            }
            guard let known = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
                throw CommandError("NOPROTO unsupported protocol version")
            }
            version = known
        }
        var position = 2
        while position < request.count {
            let option = text(request[position]).uppercased()
            if option == "AUTH", position + 2 < request.count {
                given = try login(
                    as: request.copy(position + 1), password: request.copy(position + 2), index,
                    now: now)
                position += 3
            } else if option == "SETNAME", position + 1 < request.count {
                name = try clientName(request[position + 1])
                position += 2
            } else {
                throw CommandError(
                    "ERR Syntax error in HELLO option '\(text(request[position]))'")
            }
        }
        guard given != nil || services.connections[index].isAuthenticated else {
            throw .helloWithoutAuthentication
        }
        if let given { enter(given, index) }
        services.connections[index].version = version
        if let name { services.connections[index].changeClient { $0.name = name } }
        services.connections.writer.version = version
        services.connections.writer.map(7)
        services.connections.writer.bulk("server")
        services.connections.writer.bulk("redis")
        services.connections.writer.bulk("version")
        services.connections.writer.bulk(redisVersion)
        services.connections.writer.bulk("proto")
        services.connections.writer.integer(Int(version.rawValue))
        services.connections.writer.bulk("id")
        services.connections.writer.integer(Int64(clientID(of: index)))
        services.connections.writer.bulk("mode")
        services.connections.writer.bulk(
            services.connections[index].isStandaloneClient ? "standalone" : "cluster")
        services.connections.writer.bulk("role")
        let role = ReportedRole.report(to: index, &services)
        services.connections.writer.bulk(role.nameInHello)
        services.connections.writer.bulk("modules")
        services.connections.writer.array(0)
    }

    private mutating func reset(_ index: SessionIndex) {
        services.connections[index].version = .two
        services.connections[index].touchesKeys = true
        services.connections[index].changeClient { $0.reset() }
        if services.connections[index].isStandaloneClient {
            services.connections[index].database = services.cluster.plainDatabaseZero
        }
        services.connections[index].transaction = Transaction()
        services.connections[index].muting.turnOn(
            next: services.connections[index].replies.next)
        logOut(index)
        services.connections.writer.version = .two
        services.connections.writer.simple("RESET")
    }

    private mutating func select(
        _ request: borrowing Request, _ index: SessionIndex
    ) throws(CommandError) {
        guard let number = integer(request[1]) else { throw .notInteger }
        if services.connections[index].isStandaloneClient {
            guard 0..<Int64(DatabaseID.wholeCount) ~= number else {
                throw CommandError("ERR DB index is out of range")
            }
            services.connections[index].database =
                number == 0 ? services.cluster.plainDatabaseZero : .whole(Int(number))
        } else {
            guard number == 0 else {
                throw CommandError("ERR SELECT is not allowed in cluster mode")
            }
        }
        services.connections.writer.ok()
    }

    /// Commands that a Redis without cluster mode refuses.
    private mutating func runInCluster(
        _ command: SessionCommand, _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) {
        guard !services.connections[index].isStandaloneClient else {
            throw CommandError("ERR This instance has cluster support disabled")
        }
        switch command {
        case .readonly: setReadOnly(true, index)
        case .readwrite: setReadOnly(false, index)
        case .asking: services.connections.writer.ok()
        default: try cluster(request, for: index, now: now)
        }
    }

    private mutating func setReadOnly(_ isReadOnly: Bool, _ index: SessionIndex) {
        services.connections[index].changeClient { $0.isReadOnly = isReadOnly }
        services.connections.writer.ok()
    }

    /// The requests of one iteration share a clock reading, and still get different times. A clock that is set back is followed.
    private mutating func time(_ now: Moment) {
        let (wall, next) = (now.wallNanoseconds / 1000, administration.lastTime + 1)
        administration.lastTime = (wall..<wall + 100_000).contains(next) ? next : wall
        services.connections.writer.time(microseconds: administration.lastTime)
    }

    // MARK: Arguments

    func text(_ bytes: Span<UInt8>) -> String {
        String(decoding: [UInt8](copying: bytes), as: UTF8.self)
    }

    func integer(_ bytes: Span<UInt8>) -> Int64? {
        guard 1...20 ~= bytes.count, bytes[0] != UInt8(ascii: "+") else { return nil }
        return Int64(text(bytes))
    }

    /// The Redis version whose behaviour clients may expect.
    var redisVersion: String {
        let parameter = ParameterTable.redisVersion
        return services.cluster.directory.parameters[parameter.name] ?? parameter.standard
    }
}
