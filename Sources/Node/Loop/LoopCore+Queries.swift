import Commands
import Forwarding
import Keyspace
package import Primitives
import RESP
import Replication
import ScatterGather
import Sessions
import ShardState
import Telemetry

/// Begins fan-outs, performs the effects of ``ScatterGather``, and does this event loop's part of each query.
extension LoopCore {
    // MARK: Queries

    /// Asks all loops of the node on behalf of a client. The query follows what the connection asked for before, and
    /// what the connection asks for next follows it.
    @inline(never)
    mutating func run(_ query: NodeQuery, for index: SessionIndex, now: Moment) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        let ticket = services.connections.reserveReply(for: Requester(index))
        let asksOthers = !(query.isOfEachPrimary && services.connections[index].seesOneLoop)
        let number = gathers.begin(
            query, for: .client(ticket), asksOtherLoops: asksOthers, using: &services)
        if case .replicas = query { services.connections[index].waitNumber = number }
        if services.connections[index].isStandaloneClient || query.isClusterPause {
            askPeers(query, number, now: now)
        }
        if asksOthers {
            askAllLoops(query, number, now: now)
        } else {
            answerPart(of: number, query, now: now)
        }
        return dispositionOfQuery(of: index)
    }

    /// Sends a query to the other loops and does this loop's part, unless it must wait for migrating clients.
    mutating func askAllLoops(_ query: NodeQuery, _ number: UInt64, now: Moment) {
        if migrator.barrier.deferIfRaised(query, number: number) { return }
        services.outbox.postToOtherLoops(.query(number, query))
        answerPart(of: number, query, now: now)
    }

    mutating func startReleasedQueries(now: Moment) {
        for (number, query) in migrator.barrier.takeReleasedQueries() {
            askAllLoops(query, number, now: now)
        }
    }

    func dispositionOfQuery(of index: SessionIndex) -> Disposition {
        services.connections[index].hasNoPendingReplies ? .executed : .executedThenWait
    }

    /// Does this loop's part of a query.
    mutating func answerPart(of number: UInt64, _ query: NodeQuery, now: Moment) {
        let result: QueryResult
        switch query {
        case .keyCount: return `continue`(.keyCount(number), now: now)
        case .replicas(let options):
            let isOwn = options.connection.loop == services.settings.loopIndex
            let session = isOwn ? services.connections.session(options.connection.connection) : nil
            replicas.wait(for: options, of: session, number: number, now: now, using: &services)
            return takeReplicaEvents(now: now)
        case .flush: return `continue`(.flush(number), now: now)
        case .save(let second): return replicas.saves.request(second: second, gather: number)
        case .backgroundSave(let second, _), .compaction(let second, _):
            replicas.saves.request(second: second, gather: nil)
            result = .done
        case .saveRDB(let mode): return requestRDBSave(mode, number, now: now)
        case .shutdown(.save): return requestRDBSave(.foreground, number, now: now)
        case .shutdown(let step):
            if case .pauseWrites = step { services.connections.pause.beginShutdown() }
            if case .resumeWrites = step { services.connections.pause.abandonShutdown() }
            result = .done
        case .lastSave where services.settings.rdbLocation != nil:
            let second = administration.rdbSaves.status.lastSecond
            result = services.settings.loopIndex == 0 ? .least(second) : .done
        case .lastSave: result = .least(replicas.saves.status.lastSecond)
        case .fsyncs: preconditionFailure("WAITAOF has no part for each loop")
        case .logSyncs: result = .logSyncs(administration.fsyncBarrier.probe(&replicas))
        case .loans: result = .loans((borrower?.progress).map { [$0] } ?? [])
        case .keyspace: result = .keyspace(replicas.keyspaceCounts)
        case .report(let options): result = .report(report(for: options))
        case .executionCounts(let withCalls):
            result = .report(executionCounts(withCalls: withCalls))
        case .counterSamples(let withCalls): result = .counterSamples([counterSample(withCalls)])
        case .scriptDenials:
            let log = services.executor.accessLog
            result = .encoded(
                log.encoded(onlyScripts: true, firstID: services.firstClientID, now: now.boot))
        case .resetScriptDenials:
            services.executor.accessLog.removeScriptDenials()
            result = .done
        case .memoryStatistics, .memoryFindings, .nodeMemory:
            result = .report(reporter.report(withCalls: false, replicas, subscribers, services))
        case .resetStatistics:
            reporter.resetStatistics(&services)
            result = .done
        case .clientList(let filter):
            result = .clients(ClientList.lines(filter, subscribers, services))
        case .killClients(let filter, _): result = .count(kill(filter, now: now))
        case .unblock(let id, let isError):
            result = .count(unblock(id, isError: isError, now: now) ? 1 : 0)
        case .pause(let kind, let end):
            services.connections.pause.begin(kind, until: end, now: now.boot)
            result = .done
        case .unpause:
            services.connections.pause.cancel()
            result = .done
        case .clusterPause(let notice): result = .pause(apply(notice, now: now))
        case .tlsPolicy(let policy):
            // The first event loop acts for the whole process.
            guard services.settings.loopIndex == 0 else { return finishPart(number) }
            return changes.changeTLS(to: policy, forQuery: number, &services)
        case .slowLog(let count, _):
            result = .slowEntries(SlowLogExcerpt(services.executor.slowLog, count: count))
        case .slowLogCount: result = .count(services.executor.slowLog.entries.count)
        case .resetSlowLog:
            services.executor.slowLog.removeAll()
            result = .done
        case .accessLog: result = .denials(services.executor.accessLog)
        case .clusterAccessLog:
            let log = services.executor.accessLog
            result = .encoded(log.encoded(firstID: services.firstClientID, now: now.boot))
        case .monitorLines(let poller):
            result = .encoded(subscribers.takeMonitorLines(for: poller, now: now, using: &services))
        case .keySamples(let observer, let isLast):
            let samples = services.executor.keySampler.poll(
                by: observer, isLast: isLast, now: now.boot)
            subscribers.noteListeners(using: &services)
            result = .encoded(samples.encoded(for: services.cluster.metadata.featureVersion))
        case .inventory(let query):
            result = .encoded(
                InventoryAnswer(to: query, now: now, reporter, replicas, services).bytes)
        case .resetAccessLog, .resetClusterAccessLog:
            services.executor.accessLog.removeAll()
            result = .done
        case .latency: result = .latency(services.executor.latency)
        case .resetLatency(let names): result = .names(services.executor.latency.reset(names))
        case .histograms: result = .report(reporter.countersReport(withCalls: true, services))
        case .census(let census): result = .subscriptions(subscribers.counts(for: census))
        case .redirect(let options): result = findRedirect(of: options)
        case .invalidate(let notice): result = .count(deliver(notice, now: now) ? 1 : 0)
        case .monitor(let loop):
            subscribers.note(monitors: true, of: loop, using: &services)
            result = .done
        case .keyCountInSlot(let slot) where replicas.isOffloaded(slot),
            .keysInSlot(let slot, _) where replicas.isOffloaded(slot):
            return deferredParts.append(
                DeferredPart(kind: .query(number, query), since: now.boot, ticket: .unissued))
        case .keyCountInSlot(let slot): result = .count(replicas.keyCount(in: slot))
        case .keysInSlot(let slot, let count): result = .keys(replicas.keys(in: slot, count: count))
        }
        finishPart(number, result, of: query, now: now)
    }

    private mutating func counterSample(_ withCalls: Bool) -> CounterSample {
        CounterSample(
            loop: services.settings.loopIndex,
            run: services.outbox.ownAddress.incarnation &+ reporter.resetCount,
            counts: ExecutionCounts(executionCounts(withCalls: withCalls)))
    }

    /// Finishes this event loop's part, and asks the peers too if the query sums their counters.
    private mutating func finishPart(
        _ number: UInt64, _ result: QueryResult, of query: NodeQuery, now: Moment
    ) {
        guard query.usesPeerCounters, services.settings.loopIndex == 0, replicas.wal.isOpen
        else {
            return finishPart(number, result)
        }
        gathers.addParts(1, to: number)
        finishPart(number, result)
        let counts = administration.peerCounters.begin(
            query, for: number, through: &peerQueries, now: now.boot, using: &services)
        if let counts { finishPart(number, counts) }
    }

    private mutating func report(for options: InfoOptions) -> LoopReport {
        var own = reporter.report(withCalls: options.takesCalls, replicas, subscribers, services)
        own.add(services.executor.calls.caughtErrors)
        if services.settings.rdbLocation != nil {
            administration.rdbSaves.amend(
                &own, isFirstLoop: services.settings.loopIndex == 0, replicas)
        }
        if options.countsAllShards { own.keyspace = replicas.keyspaceCounts }
        return own
    }

    private mutating func executionCounts(withCalls: Bool) -> LoopReport {
        var own = reporter.countersReport(withCalls: withCalls, services)
        own.add(services.executor.calls.caughtErrors)
        return own
    }

    private mutating func requestRDBSave(_ mode: RDBSaveMode, _ number: UInt64, now: Moment) {
        guard services.settings.loopIndex == 0 else { return finishPart(number) }
        let isRunning = administration.rdbSaves.status.isRunning
        if isRunning, mode == .background {
            return finishPart(number, failure: "ERR Background save already in progress")
        }
        administration.rdbSaves.request(
            query: mode == .foreground ? number : nil, now: now, into: &services.outbox)
        if mode != .foreground { finishPart(number, .count(isRunning ? 1 : 0)) }
    }

    /// Records a part's result, and answers the client if that completes its query.
    mutating func finishPart(
        _ number: UInt64, _ result: QueryResult = .done, failure: String? = nil,
        mayBeDone: Bool = false
    ) {
        let query = gathers.finishPart(
            number, result, failure: failure, mayBeDone: mayBeDone, using: &services)
        guard let query else { return }
        if query.query.isWait,
            let index = services.connections.session(query.ticket.session)
        {
            services.connections[index].waitNumber = nil
        }
        if finishListening(query) || continueShutdown(after: query) { return }
        if case .clusterPause(.hold(let id, _)) = query.query,
            case .pause(let report) = query.result
        {
            return pauseCoordinator.receive(report, of: id)
        }
        if query.error == nil, case .flushedStreams(let slots) = query.result {
            let now = services.executor.present
            return perform(
                gathers.finishFlush(of: slots, for: query.ticket, now: now, using: &services),
                now: now)
        }
        let reply = services.connections.beginReply(query.ticket)
        if let error = query.error {
            services.connections.writer.error(error)
        } else if case .report(let options) = query.query, case .report(let total) = query.result {
            reporter.note(total: total)
            let info = InfoReply(
                options: options, report: total, process: reporter.process, parameters: parameters,
                evictionRule: replicas.memory.rules[options.database])
            services.connections.writer.verbatim(info.text)
        } else {
            QueryReplies.write(
                query.result, of: query.query, administration.parameters, replicas.memory.rules,
                &services)
        }
        services.endReply(reply)
    }

    /// Returns `false` if the client is to be answered: it is another query, or the shutdown has failed.
    private mutating func continueShutdown(after finished: FinishedQuery) -> Bool {
        guard case .shutdown(let step) = finished.query else { return false }
        if let next = step.next(hasFailed: finished.error != nil) {
            let number = gathers.begin(
                .shutdown(next), for: .client(finished.ticket), asksOtherLoops: true,
                using: &services)
            askAllLoops(.shutdown(next), number, now: services.executor.present)
            return true
        }
        guard case .stop = step else { return false }
        let index = services.connections.session(finished.ticket.session)
        let id = index.map { services.connections.id(of: $0) }
        let address = index.map { " of \(services.connections.address(of: $0))" } ?? ""
        services.outbox.log(.info, "stopping on a SHUTDOWN\(address)")
        services.outbox.add(.shutDown(id))
        return true
    }

    // MARK: Cluster-wide pauses

    /// The cluster-wide pause in force, for the status.
    package func clusterPause(now: Moment) -> (holdsReads: Bool, milliseconds: Int)? {
        guard
            case .begin(_, _, let kind, let milliseconds)? = services.connections.clusterPause
                .announcement(now: now.boot)
        else { return nil }
        return (kind == .all, milliseconds)
    }

    /// Whether all nodes, and the linked proxies, take part in cluster-wide controls.
    var allPeersKnowControls: Bool {
        let featureVersion = FeatureVersion.clusterWideControls
        return services.cluster.allKnow(featureVersion)
            && services.outbox.bulkLinks.keys.allSatisfy {
                services.cluster.knows(featureVersion, $0)
            }
    }

    /// Runs a standalone client's `CLIENT PAUSE`.
    mutating func pauseCluster(
        _ kind: PauseKind, milliseconds: Int, for index: SessionIndex, now: Moment
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        guard allPeersKnowControls else {
            return services.refuse(
                Requester(index),
                CommandError(
                    "ERR CLIENT PAUSE needs release 0.4.0 or later on every node and proxy; until then, "
                        + "send it to the cluster port of each node"))
        }
        pauseCoordinator.begin(
            kind, milliseconds: milliseconds, id: services.generator.next() | 1,
            for: services.connections.reserveReply(for: Requester(index)),
            deadline: now.boot.advanced(milliseconds: services.settings.unknownMilliseconds))
        advancePauses(now: now)
        return dispositionOfQuery(of: index)
    }

    /// Advances pauses, and keeps the ``WriteGate`` current.
    mutating func tickControls(now: Moment) {
        if !pauseCoordinator.isIdle { advancePauses(now: now) }
        if !changes.durability.isIdle {
            _ = perform(changes.durability.advance(now: now.boot, &services), now: now)
        }
        if services.connections.mayBePaused {
            services.connections.clusterPause.removeExpired(now: now.boot)
            if !services.connections.pause.holdsBack(.writes, now: now.boot) {
                services.connections.pause.cancel()
            }
            if services.settings.loopIndex == 0,
                pauseCoordinator.takeAnnouncementTurn(now: now.boot)
            {
                announcePause(to: services.outbox.bulkLinks.keys, now: now)
            }
        }
        if replicas.writeGate.isPaused || replicas.writeGate.followerCount > 0 { updateWriteGate() }
    }

    mutating func updateWriteGate() {
        replicas.writeGate.isPaused = services.connections.clusterPause.isActive
        replicas.writeGate.unreachableNodes = services.cluster.metadata.nodes.keys.filter {
            services.outbox.bulkLinks[$0] == nil || services.cluster.absentNodes.contains($0)
        }
    }

    mutating func announcePause(to peers: [NodeID], now: Moment) {
        guard let notice = services.connections.clusterPause.announcement(now: now.boot) else {
            return
        }
        for peer in peers {
            _ = peerQueries.ask(.pause(notice), of: peer, for: 0, now: now.boot, using: &services)
        }
    }

    private mutating func advancePauses(now: Moment) {
        let shards = services.cluster.metadata.shards.keys
        for step in pauseCoordinator.advance(shards: shards, now: now) {
            switch step {
            case .ask(let notice, let ticket):
                let query = NodeQuery.clusterPause(notice)
                let number = gathers.begin(
                    query, for: .client(ticket), asksOtherLoops: true, using: &services)
                askPeers(query, number, now: now)
                askAllLoops(query, number, now: now)
            case .finish(let notice, let ticket, let failure):
                // No query has the number 0, so the answers are dropped. The holds last until the notice arrives.
                askPeers(.clusterPause(notice), 0, now: now)
                askAllLoops(.clusterPause(notice), 0, now: now)
                let reply = services.connections.beginReply(ticket)
                if let failure {
                    services.connections.writer.error(failure)
                } else {
                    services.connections.writer.ok()
                }
                services.endReply(reply)
            }
        }
    }

    private mutating func apply(_ notice: PauseNotice, now: Moment) -> PauseReport {
        services.connections.clusterPause.apply(notice, now: now.boot)
        if case .unpause = notice { services.connections.pause.cancel() }
        updateWriteGate()
        return PauseReport(
            version: services.connections.clusterPause.version,
            drainedShards: replicas.pausedShards(areDrained: true))
    }

    // MARK: Subrequests

    /// - Returns: `nil` unless the request is a standalone client's `COPY` to another database.
    @inline(never)
    mutating func copyToOtherDatabase(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition? {
        guard services.executor.table.commands[row].traits.contains(.copiesFirstKey),
            services.connections[index].hasSocket, services.connections[index].isStandaloneClient
        else { return nil }
        do throws(CommandError) {
            let database = services.connections[index].database
            guard let copy = try DatabaseCopy(request, in: database, services.cluster) else {
                return nil
            }
            guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
            return scatter(
                copy.firstRound(services.cluster), row: row, retry: .inOtherDatabase(copy),
                for: index, now: now)
        } catch {
            return services.refuse(Requester(index), error)
        }
    }

    /// With `record`, a shard has refused the request, which this node had sent by older rules.
    ///
    /// - Returns: `nil` unless it is a client's read-only `SORT` whose patterns may name keys of several shards.
    @inline(never)
    mutating func sortAcrossShards(
        _ request: borrowing Request, row: Int, resending record: UnansweredRequests.Record? = nil,
        for requester: Requester, now: Moment
    ) -> Disposition? {
        let (index, rules) = (requester.session, services.cluster.spreadRules)
        guard services.connections[index].hasSocket,
            let options = PatternSort(request, services.executor.table.commands[row]),
            !options.staysOnOneShard(by: rules)
        else { return nil }
        let sort = AtomicSort(request, options, version: services.connections[index].version)
        let (round, retry) = (sort.firstRound(by: rules), FanOut.Retry.keyByKey(sort))
        guard let record else {
            guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
            return scatter(round, row: row, retry: retry, for: index, now: now)
        }
        guard services.connections[index].replies.head >= record.sequence else {
            return .wait(.turn)
        }
        return scatter(
            round, row: row, retry: retry, resending: request, record, for: requester, now: now)
    }

    /// Runs a plan in place of a refused request. The client's later requests wait for it, whether they are refused or new.
    mutating func scatter(
        _ plan: ScatterPlan, row: Int, retry: FanOut.Retry, resending request: borrowing Request,
        _ record: UnansweredRequests.Record, for requester: Requester, now: Moment
    ) -> Disposition {
        let ticket = services.connections.reserveReply(for: requester)
        forwarding.noteRequestHere(
            request, ticket, isWrite: record.isWrite, at: record.location, of: record.group,
            using: services)
        services.connections[requester.session].noteDetour()
        let fanOut = FanOut(ticket, row: row, retry: retry)
        perform(gathers.scatter(plan, for: fanOut, now: now, using: &services), now: now)
        return .accepted
    }

    /// Runs a plan as one command of a client without pending replies. The command is counted when it is answered.
    mutating func scatter(
        _ plan: consuming ScatterPlan, row: Int, retry: FanOut.Retry? = nil,
        for client: SessionIndex, ticket: ReplyTicket? = nil, now: Moment
    ) -> Disposition {
        let ticket = ticket ?? services.connections.reserveReply(for: Requester(client))
        let fanOut = FanOut(ticket, row: row, retry: retry)
        perform(gathers.scatter(plan, for: fanOut, now: now, using: &services), now: now)
        return services.connections[client].hasNoPendingReplies ? .accepted : .acceptedThenWait
    }

    /// Begins a command in which each round depends on the previous one's replies.
    mutating func scatter(
        _ step: PartitionStep, row: Int, retry: FanOut.Retry, for requester: Requester, now: Moment
    ) -> Disposition {
        let ticket = services.connections.reserveReply(for: requester)
        let fanOut = FanOut(ticket, row: row, retry: retry)
        perform(gathers.take(step, for: fanOut, now: now, using: &services), now: now)
        if case .pass = step { return .accepted }
        return requester.sequence == nil ? .acceptedThenWait : .accepted
    }

    /// Keeps a request that must reach all shards.
    func retryAfterShardSplit(_ request: borrowing Request, in database: DatabaseID = .sharded)
        -> FanOut.Retry
    {
        .afterShardSplit(
            [UInt8](copying: request.bytes), shardCount: services.cluster.metadata.shards.count,
            in: database)
    }

    /// Does a command on a sharded stream for whoever asks, by asking its partitions.
    ///
    /// - Parameters:
    ///   - request: The request; not kept beyond the call.
    ///   - row: Its command's, in the ``DispatchTable``.
    ///   - stream: What the stream's key holds; `nil` where the request is to make it.
    ///   - keyIndex: Where the key is in the request.
    ///   - location: Where the key is.
    ///   - requester: Who asked.
    ///   - now: The time.
    /// - Returns: What became of the request.
    mutating func askPartitions(
        _ request: borrowing Request, _ row: Int, of stream: StreamSharding?, keyIndex: Int,
        at location: KeyLocation, for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        let client = services.connections.reference(to: index)
        // What one client asks of the stream is done in its order.
        if requester.sequence != nil, gathers.hasRound(of: client) { return .wait(.turn) }
        let use = services.executor.table.rows[row].shardedUse
        let version = services.connections[index].version
        let step: PartitionStep
        do throws(CommandError) {
            step =
                if let stream {
                    ShardedStream(request[keyIndex], stream).begin(
                        request, use, keyIndex: keyIndex, version: version,
                        random: services.generator.next(), now: now.boot.wholeMilliseconds)
                } else {
                    try ShardedStream.make(request)
                }
        } catch {
            return services.refuse(requester, error)
        }
        if case .answer(.error(let text)) = step {
            return services.refuse(requester, CommandError(text))
        }
        if let reason = gathers.waitReason(
            before: step, in: location.database, of: requester, services.connections)
        {
            return .wait(reason)
        }
        if case .pass = step {
            if services.connections[index].hasNoPendingReplies {
                services.connections[index].forwardedByteCount = 0
            }
            services.connections[index].forwardedByteCount += request.bytes.count
        }
        let retry = FanOut.Retry.asOrdinaryKey(
            [UInt8](copying: request.bytes), keyIndex: keyIndex, at: location)
        return scatter(step, row: row, retry: retry, for: requester, now: now)
    }

    /// Runs `FLUSHDB` of a numbered database on all shards, because they have partitions of its sharded streams.
    mutating func flushPartitions(
        _ request: borrowing Request, _ row: Int, of database: DatabaseID, for requester: Requester,
        now: Moment
    ) -> Disposition {
        do { try DatabaseCommands.checkFlushMode(request) } catch {
            return services.refuse(requester, error)
        }
        let step = services.cluster.flush(withPartitions: database)
        if let reason = gathers.waitReason(before: step, of: requester, services.connections) {
            return .wait(reason)
        }
        // ``sendFlush(_:_:at:for:now:)`` has logged a request that is being resent.
        if requester.sequence == nil {
            services.logFlush(.flushdb, by: requester.session, now: now)
        }
        services.cluster.shardedStreams.forgetAll(in: database)
        let retry = retryAfterShardSplit(request, in: database)
        return scatter(step, row: row, retry: retry, for: requester, now: now)
    }

    /// Passes on the replies that carriers have received, and returns whether there were any.
    mutating func gatherReplies(now: Moment) -> Bool {
        let answered = services.connections.takeAnswered()
        for carrier in answered { gatherReplies(of: carrier, now: now) }
        return !answered.isEmpty
    }

    @inline(never)
    private mutating func gatherReplies(of carrier: SessionIndex, now: Moment) {
        if courier.owns(carrier) { return receiveLoanReplies(of: carrier, now: now) }
        if captures.courier.owns(carrier) {
            return captures.receiveReplies(of: carrier, now: now.boot, &services)
        }
        if changes.durability.owns(carrier) {
            return _ = perform(changes.durability.receiveReplies(of: carrier, &services), now: now)
        }
        if announcements.takeReplies(of: carrier, now: now.boot, using: &services) { return }
        if let relayed = relay.takeReply(of: carrier, now: now.boot, using: &services) {
            for (group, number) in relayed {
                guard let shard = replicas.shardIndexes[group] else { continue }
                replicas.shards[shard].local.outboxProgress.noteRelayed(
                    through: number, now: now.boot)
            }
            return
        }
        guard var replies = gathers.takeReplies(of: carrier, using: &services) else { return }
        close(carriers: replies.spentCarriers)
        while let effect = gathers.advance(&replies, now: now, using: &services) {
            perform(effect, now: now)
        }
    }

    /// Ends the wait of a connection's command on a sharded stream.
    mutating func unblockFanOuts(of index: SessionIndex, _ ending: WaitEnding, now: Moment) {
        for fanOut in gathers.cancelBlocked(of: services.connections.reference(to: index)) {
            close(carriers: fanOut.carriers)
            replicas.endCancelledWaits(now: now, using: &services)
            fanOut.unblock(ending, using: &services)
        }
    }

    mutating func close(carriers: [SessionReference]) {
        for carrier in carriers {
            guard let index = services.connections.session(carrier) else { continue }
            close(carriers: gathers.disconnect(index, services.connections))
            forwarding.close(index, using: &services)
            services.connections.remove(index)
        }
    }

    mutating func perform(_ effect: ScatterGather.Effect?, now: Moment) {
        switch effect {
        case .run(let carriers, let areNew):
            for carrier in carriers where areNew { forwarding.open(carrier.index) }
            for carrier in carriers { useInput(of: carrier.index, now: now) }
        case .append(let request, let carrier, let isNew):
            if isNew { forwarding.open(carrier) }
            use(encoded: request, of: carrier, now: now)
        case .close(let carriers): close(carriers: carriers)
        case .scriptsDelivered(let client, let isComplete):
            scriptCache.finishDelivery(for: client, isComplete: isComplete)
        case nil: break
        }
    }
}
