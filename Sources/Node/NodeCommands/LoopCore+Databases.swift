import Commands
import Forwarding
import Keyspace
import Primitives
import RESP
import ScatterGather
import Sessions
import ShardState
import Topology

/// Commands without keys that concern whole databases, such as `DBSIZE` and `SCAN`, `WAIT` and `INFO`.
extension LoopCore {
    // MARK: On the cluster listener: the shards that this node leads

    /// Runs a command that concerns all of the node's shards. It follows what the connection asked
    /// for before, and what the connection asks for next follows it.
    mutating func runOverNode(
        _ command: SessionCommand, _ request: borrowing Request, from index: SessionIndex,
        now: Moment
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        do throws(CommandError) {
            switch command {
            case .wait:
                return waitForReplicas(try waitOptions(request, of: index), for: index, now: now)
            case .waitaof:
                return waitForFsyncs(
                    try FsyncOptions(parsing: request, services),
                    of: services.cluster.metadata.shards.keys, for: index, now: now)
            case .flushall, .flushdb:
                try DatabaseCommands.checkFlushMode(request)
                services.logFlush(command, by: index, now: now)
                return run(.flush, for: index, now: now)
            case .save, .bgsave, .bgrewriteaof:
                return run(try saveQuery(command, request, index, now: now), for: index, now: now)
            case .lastsave: return run(.lastSave, for: index, now: now)
            case .info:
                var options = InfoOptions(
                    request,
                    isStandaloneClient: services.connections[index].isStandaloneClient,
                    database: services.connections[index].database, now: now)
                if options.takes("replication") { options.role = .report(to: index, &services) }
                options.replicaPort = ReplicaPort.port(of: index, services)
                return run(.report(options), for: index, now: now)
            case .scan:
                let scan = try ScanRequest(parsing: request)
                return walk(
                    .scan(request: [UInt8](copying: request.bytes), start: scan.cursor),
                    from: scan.cursor, filter: scan.filter, keyCount: scan.count, for: index,
                    now: now)
            case .keys:
                let filter = ScanFilter(pattern: try GlobPattern(argument: request[1]))
                return walk(.keys, filter: filter, for: index, now: now)
            case .randomkey:
                let generator = SeededGenerator(seed: services.generator.next())
                return walk(
                    .randomKey(generator, drawnFrom: 0), filter: ScanFilter(pattern: nil),
                    for: index, now: now)
            default: return run(.keyCount, for: index, now: now)
            }
        } catch {
            return services.refuse(Requester(index), error)
        }
    }

    /// Runs `WAIT`. A leader knows its followers' progress; any other loop has to poll the replicas.
    private mutating func waitForReplicas(
        _ options: WaitOptions, for index: SessionIndex, now: Moment
    )
        -> Disposition
    {
        guard services.connections[index].isStandaloneClient,
            services.cluster.metadata.featureVersion >= FeatureVersion.peerQueries
        else { return run(.replicas(options), for: index, now: now) }
        let shards = services.cluster.metadata.shards
        let local = replicas.shards.indices.filter {
            services.connections[index].lastWrite(to: $0) > 0
        }
        // Scattered commands leave no record of the shards that they wrote.
        let remote =
            services.cluster.plainDatabaseZero.isSharded || services.cluster.hasSpreadKeys
            ? shards.keys : forwarding.groupsWrittenElsewhere(by: index)
        if remote.isEmpty, !local.isEmpty, local.allSatisfy({ replicas.shards[$0].isLeader }) {
            return run(.replicas(options), for: index, now: now)
        }
        let written = remote + local.map { replicas.shards[$0].group }
        let groups = written.isEmpty ? shards.keys : written
        var certainCount = groups.map { (shards[$0]?.replicas.count ?? 1) / 2 }.min() ?? 0
        if written.isEmpty, options.count <= certainCount {
            certainCount = services.cluster.connectedFollowerCount
        }
        return waitForFsyncs(
            FsyncOptions(options, certainFollowerCount: certainCount), of: groups, for: index,
            now: now)
    }

    private mutating func saveQuery(
        _ command: SessionCommand, _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) -> NodeQuery {
        let maySchedule = request.count == 2 && request[1].equalsIgnoringCase(text: "schedule")
        guard request.count == 1 || maySchedule else { throw .syntax }
        guard services.settings.proxyListener == nil else {
            throw CommandError("ERR a proxy holds no data to save: send the command to a node")
        }
        let (second, status) = (now.wallMilliseconds / 1000, replicas.saves.status)
        let nextSecond = max(second, status.lastSecond + 1)
        if command == .bgrewriteaof {
            return .compaction(second: nextSecond, isQueued: status.isRunning)
        }
        // A cluster client sends it to the port of each event loop.
        let mayQueue = maySchedule || services.connections[index].seesOneLoop
        if services.settings.rdbLocation != nil {
            return .saveRDB(command == .save ? .foreground : mayQueue ? .scheduled : .background)
        }
        if administration.lastSaveWarningAt.map({ now.boot.milliseconds(since: $0) >= 60_000 })
            ?? true
        {
            administration.lastSaveWarningAt = now.boot
            services.outbox.log(
                .warning,
                "SAVE and BGSAVE write no RDB file on this node. To copy one, start it with --dbfilename dump.rdb"
            )
        }
        if command == .save { return .save(second: second) }
        guard !status.isRunning || mayQueue else {
            throw CommandError("ERR Background save already in progress")
        }
        return .backgroundSave(second: nextSecond, isQueued: status.isRunning)
    }

    private func waitOptions(
        _ request: borrowing Request, of index: SessionIndex
    ) throws(CommandError) -> WaitOptions {
        guard let count = request.integer(1) else { throw .notInteger }
        let milliseconds = try request.timeout(2)
        return WaitOptions(
            connection: services.key(of: index),
            groups: groupsWrittenOnOtherLoops(by: index),
            count: count, milliseconds: milliseconds, limit: followerLimit(of: index))
    }

    /// Answers a `WAIT` in a transaction, which doesn't wait: with how many followers certainly have what the
    /// connection wrote before. A majority has each write that was acknowledged.
    mutating func answerWait(
        _ request: borrowing Request, _ index: SessionIndex
    ) throws(CommandError) {
        _ = try waitOptions(request, of: index)
        let least = services.cluster.metadata.shards.values.map { $0.replicas.count / 2 }.min()
        services.connections.writer.integer(
            services.connections[index].hasNoPendingReplies ? least ?? 0 : 0)
    }

    /// The shards that other loops of this node have written to for a client of the cluster listener.
    private func groupsWrittenOnOtherLoops(by index: SessionIndex) -> [GroupID] {
        guard services.connections[index].usesForwarding,
            !services.connections[index].isStandaloneClient
        else { return [] }
        return forwarding.groupsWrittenElsewhere(by: index)
    }

    /// How many followers certainly have what a standalone client wrote through other loops and nodes: each
    /// write that was acknowledged is committed, so a majority has it.
    private func followerLimit(of index: SessionIndex) -> Int64 {
        guard services.connections[index].isStandaloneClient else { return .max }
        return forwarding.groupsWrittenElsewhere(by: index).reduce(.max) { limit, group in
            let voterCount = services.cluster.metadata.shards[group]?.replicas.count ?? 1
            return min(limit, Int64(voterCount / 2))
        }
    }

    // MARK: Parts that may have to wait

    /// Begins a walk over the keys of the shards that this node leads, for a client without pending replies.
    mutating func walk(
        _ purpose: ScanWalk.Purpose, from cursor: ScanCursor = .beginning, filter: ScanFilter,
        keyCount: Int = .max, for index: SessionIndex, now: Moment
    ) -> Disposition {
        let ticket = services.connections.reserveReply(for: Requester(index))
        let walk = ScanWalk(
            connection: services.key(of: index), sequence: ticket.sequence, version: ticket.version,
            filter: filter, purpose: purpose, staysOnLoop: services.connections[index].seesOneLoop,
            budget: ScanBudget(keyCount: keyCount),
            cursor: cursor)
        `continue`(.scan(walk), now: now)
        return dispositionOfQuery(of: index)
    }

    /// Does a part now, or as soon as it can be done.
    mutating func `continue`(_ kind: DeferredPart.Kind, now: Moment) {
        `continue`(DeferredPart(kind: kind, since: now.boot, ticket: replicas.readTicket), now: now)
    }

    /// Tries again what could not be done before.
    mutating func continueParts(now: Moment) {
        guard !deferredParts.isEmpty else { return }
        for part in Swift.exchange(&deferredParts, with: []) { `continue`(part, now: now) }
        // Another part comes first in the next turn.
        if services.isTurnSpent, deferredParts.count > 1 {
            deferredParts.append(deferredParts.removeFirst())
        }
    }

    private mutating func `continue`(_ part: DeferredPart, now: Moment) {
        let waited = now.boot.milliseconds(since: max(part.since, replicas.scheduler.lastJobAt))
        let isOverdue = waited >= services.settings.parkMilliseconds
        switch part.kind {
        case .query(let number, let query): answerPart(of: number, query, now: now)
        case .keyCount(let number):
            if let count = replicas.keyCount(part.ticket, now: now, using: &services) {
                finishPart(number, .count(count))
            } else if isOverdue {
                services.statistics.refusals += 1
                fail(number, leaderlessError)
            } else {
                deferredParts.append(part)
            }
        case .flush(let number):
            if !replicas.lacksLeader(services.cluster) {
                let shardCount = replicas.flushShards(for: number, now: now, using: &services)
                gathers.addParts(shardCount, to: number)
                takeReplicaEvents(now: now)
                finishPart(number)
            } else if isOverdue {
                services.statistics.refusals += 1
                fail(number, leaderlessError)
            } else {
                deferredParts.append(part)
            }
        case .scan(var walk):
            switch replicas.advance(&walk, part.ticket, now: now, using: &services) {
            case .end: answer(walk, nil)
            case .elsewhere(let loop): services.outbox.post(.scan(walk), to: loop)
            case .atFormerShard where walk.connection.loop == services.settings.loopIndex:
                forward(walk, now: now)
            case .atFormerShard: services.outbox.post(.forwardScan(walk), to: walk.connection.loop)
            case .blocked where isOverdue:
                services.statistics.refusals += 1
                answer(walk, leaderlessError)
            case .turnSpent:
                deferredParts.append(
                    DeferredPart(kind: .scan(walk), since: now.boot, ticket: part.ticket))
            case .blocked:
                deferredParts.append(
                    DeferredPart(kind: .scan(walk), since: part.since, ticket: part.ticket))
            }
        }
    }

    /// Has the leader of a shard answer a page of `SCAN` for a client of this event loop.
    mutating func forward(_ walk: ScanWalk, now: Moment) {
        guard case .scan(let request, _) = walk.purpose else {
            preconditionFailure("only SCAN covers former shards")
        }
        perform(
            gathers.forward(scan: request, for: walk.ticket, now: now, using: &services), now: now)
    }

    private var leaderlessError: CommandError {
        replicas.isStarting(services.cluster) ? replicas.startError : .clusterDown
    }

    mutating func fail(_ number: UInt64, _ error: CommandError) {
        finishPart(number, failure: error.text)
    }

    private mutating func answer(_ walk: ScanWalk, _ error: CommandError?) {
        let connection = walk.connection.connection
        guard walk.connection.loop == services.settings.loopIndex else {
            services.connections.writer.begin(version: walk.version)
            walk.write(error, into: &services.connections.writer)
            services.outbox.post(
                .reply(
                    connection, sequence: walk.sequence,
                    bytes: services.connections.takeWritten()), to: walk.connection.loop)
            return
        }
        let reply = services.connections.beginReply(walk.ticket)
        walk.write(error, into: &services.connections.writer)
        services.endReply(reply)
    }

    // MARK: On the plain listener: all shards

    /// Does a command without keys that concerns the whole database, or all databases, and of which each
    /// shard does its part.
    mutating func runOverCluster(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, from index: SessionIndex,
        now: Moment
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        do throws(CommandError) {
            let database = services.connections[index].database
            if services.cluster.spreads(command == .flushall ? SpreadRules.database : database) {
                let sweep = try SpreadSweep(command, request, holder: services.generator.next())
                if command == .flushall || command == .flushdb {
                    services.logFlush(command, by: index, now: now)
                }
                return scatter(
                    sweep.hold, row: row, retry: .whileKeysMove(sweep), for: index, now: now)
            }
            let plan = try ScatterPlan(command, request, in: database, using: &services)
            // Until the shards are known there is none to ask.
            guard !plan.locations.isEmpty else {
                return waitForLeader(.metadata, for: Requester(index), now: now)
            }
            let isSharded = plan.locations.contains(where: \.database.isSharded)
            let retry = isSharded ? retryAfterShardSplit(request, in: database) : nil
            if command == .flushall || command == .flushdb {
                services.logFlush(command, by: index, now: now)
            }
            return scatter(plan, row: row, retry: retry, for: index, now: now)
        } catch {
            return services.refuse(Requester(index), error)
        }
    }

    /// Resends to all shards a command that went to the home shard alone, before this node knew the rules.
    ///
    /// - Returns: `nil` for any other request.
    mutating func resendToAllShards(
        _ request: borrowing Request, _ row: Int, _ record: UnansweredRequests.Record,
        for requester: Requester, now: Moment
    ) -> Disposition? {
        guard case .session(let command) = services.executor.table.rows[row].kind,
            command.concernsAllKeys
        else { return nil }
        let index = requester.session
        guard services.connections[index].replies.head >= record.sequence else {
            return .wait(.turn)
        }
        do throws(CommandError) {
            let sweep = try SpreadSweep(command, request, holder: services.generator.next())
            return scatter(
                sweep.hold, row: row, retry: .whileKeysMove(sweep), resending: request, record,
                for: requester, now: now)
        } catch {
            return services.refuse(requester, error)
        }
    }

    /// Sends `FLUSHDB` to the one shard that it concerns.
    @inline(never)
    mutating func sendFlush(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        let disposition = send(request, row, isWrite: true, at: location, for: requester, now: now)
        if case .accepted = disposition, (try? DatabaseCommands.checkFlushMode(request)) != nil {
            services.logFlush(.flushdb, by: requester.session, now: now)
        }
        return disposition
    }

    /// Standalone clients that came before the metadata was known may be in another database 0 than the cluster has.
    /// Until then nothing was done for them.
    mutating func moveClients(from former: DatabaseID, to present: DatabaseID) {
        guard former != present else { return }
        for index in services.connections.indices
        where services.connections[index].isOpen && services.connections[index].hasSocket
            && services.connections[index].isStandaloneClient
            && services.connections[index].database == former
        {
            services.connections[index].database = present
            if services.connections[index].transaction.isOpen {
                services.connections[index].transaction.fail()
            }
        }
    }
}

extension SessionCommand {
    /// Whether it reads or deletes the keys of one database without naming them.
    var concernsAllKeys: Bool { [.dbsize, .flushdb, .keys, .randomkey, .scan].contains(self) }
}
