import Commands
import Keyspace
import Primitives
import RESP
import ScatterGather
import Sessions
import ShardState

/// Commands that all loops, or several shards, do a part of (``Gathers``).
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
        let number = gathers.begin(query, for: ticket, asksOthers: asksOthers, using: &services)
        if case .replicas = query { services.connections[index].waitNumber = number }
        if services.connections[index].isStandaloneClient { askPeers(query, number, now: now) }
        answerPart(of: number, query, now: now)
        return dispositionOfQuery(of: index)
    }

    func dispositionOfQuery(of index: SessionIndex) -> Disposition {
        services.connections[index].hasNoPendingReplies ? .executed : .executedThenWait
    }

    /// Does this loop's part of a query.
    mutating func answerPart(of number: UInt64, _ query: NodeQuery, now: Moment) {
        let result: QueryResult
        switch query {
        case .keyCount: return `continue`(.keyCount(number), now: now)
        case .replicas(let wish):
            replicas.wait(
                for: wish,
                of: wish.connection.loop == services.settings.loopIndex
                    ? services.connections.session(wish.connection.connection) : nil,
                number: number, now: now, using: &services)
            return takeReplicaEvents(now: now)
        case .flush: return `continue`(.flush(number), now: now)
        case .save(let second): return replicas.saves.request(second: second, gather: number)
        case .backgroundSave(let second, _):
            replicas.saves.request(second: second, gather: nil)
            result = .done
        case .lastSave: result = .least(replicas.saves.status.lastSecond)
        case .fsyncs: preconditionFailure("WAITAOF has no part for each loop")
        case .logSyncs: result = .logSyncs(administration.fsyncBarrier.probe(&replicas))
        case .keyspace: result = .keyspace(replicas.keyspaceCounts)
        case .report(let wish):
            var own = report(withCalls: wish.takesCalls)
            own.add(services.executor.calls.caughtErrors)
            if wish.countsAllShards { own.keyspace = replicas.keyspaceCounts }
            result = .report(own)
        case .executionCounts(let withCalls):
            var own = countersReport(withCalls: withCalls)
            own.add(services.executor.calls.caughtErrors)
            result = .report(own)
        case .scriptDenials:
            let log = services.executor.accessLog
            result = .encoded(log.encodedScriptDenials(firstID: firstClientID, now: now.boot))
        case .resetScriptDenials:
            services.executor.accessLog.removeScriptDenials()
            result = .done
        case .memoryStatistics, .memoryFindings: result = .report(report(withCalls: false))
        case .resetStatistics:
            resetStatistics()
            result = .done
        case .clientList(let filter): result = .clients(clientLines(filter))
        case .killClients(let filter, _): result = .count(kill(filter, now: now))
        case .unblock(let id, let isError):
            result = .count(unblock(id, isError: isError, now: now) ? 1 : 0)
        case .pause(let kind, let end):
            services.connections.pause.begin(kind, until: end, now: now.boot)
            result = .done
        case .unpause:
            services.connections.pause.cancel()
            result = .done
        case .slowLog(let count, _):
            result = .slowEntries(SlowLogExcerpt(services.executor.slowLog, count: count))
        case .slowLogCount: result = .count(services.executor.slowLog.entries.count)
        case .resetSlowLog:
            services.executor.slowLog.removeAll()
            result = .done
        case .accessLog: result = .denials(services.executor.accessLog)
        case .resetAccessLog:
            services.executor.accessLog.removeAll()
            result = .done
        case .latency: result = .latency(services.executor.latency)
        case .resetLatency(let names): result = .names(services.executor.latency.reset(names))
        case .histograms: result = .report(countersReport(withCalls: true))
        case .census(let census): result = .subscriptions(subscribers.counts(for: census))
        case .redirect(let options): result = findRedirect(of: options)
        case .invalidate(let notice): result = .count(deliver(notice, now: now) ? 1 : 0)
        case .monitor(let loop):
            subscribers.note(monitors: true, of: loop, using: &services)
            result = .done
        case .keyCountInSlot(let slot) where replicas.isLent(slot),
            .keysInSlot(let slot, _) where replicas.isLent(slot):
            return gathers.keep(UnfinishedPart(task: .query(number, query), since: now.boot))
        case .keyCountInSlot(let slot): result = .count(replicas.keyCount(in: slot))
        case .keysInSlot(let slot, let count): result = .keys(replicas.keys(in: slot, count: count))
        }
        finish(gathers.finishPart(number, result, using: &services))
    }

    /// Answers a client whose query is finished.
    mutating func finish(_ query: Gathers.Finished?) {
        guard let query else { return }
        if query.query.isWait,
            let index = services.connections.session(query.ticket.session)
        {
            services.connections[index].waitNumber = nil
        }
        if finishListening(query) { return }
        let reply = services.connections.beginReply(query.ticket)
        if let failure = query.failure {
            services.connections.writer.error(
                query.mayBeDone ? CommandError.partlyDone.text : failure)
        } else {
            write(query.result, of: query.query)
        }
        services.endReply(reply)
    }

    /// Acts on what the replicas report: see ``ReplicaEvent``.
    mutating func takeReplicaEvents(now: Moment) {
        for event in replicas.takeEvents() {
            switch event {
            case .notDone(let ticket): requestNotDone(ticket, now: now)
            case .waits(let ticket, let request, let number):
                requestWaits(ticket, request ?? [], number, now: now)
            case .waited(let number, let followerCount?):
                finish(gathers.finishPart(number, .least(followerCount), using: &services))
            case .waited(let number, nil): fail(number, .unblocked)
            case .announces(let announcement): announcements.add(announcement)
            case .settled(let attempts): settler.noteApplied(attempts)
            case .saved(let number): finish(gathers.finishPart(number, .done, using: &services))
            case .shardDone(let number): finish(gathers.partDone(number, using: &services))
            case .shardFailed(let number, let text, let mayBeDone):
                finish(
                    gathers.partFailed(number, text, mayBeDone: mayBeDone, using: &services))
            }
        }
    }

    /// A forwarded request was certainly not done.
    private mutating func requestNotDone(_ ticket: ReplyTicket, now: Moment) {
        guard let index = services.connections.session(ticket.session) else { return }
        if case .channel = services.connections[index].origin {
            incoming.refuse(index, from: ForwardNumber(sequence: ticket.sequence), using: &services)
        } else if services.connections[index].blocking.isCancelledRequest(ticket.sequence) {
            services.withdraw(ticket)
        } else if !forwarding.notDone(ticket, now: now, using: &services) {
            services.fail(ticket, "TRYAGAIN the shard changed its leader; nothing was done")
        }
    }

    /// A shard of this loop makes a request wait until it can be served.
    private mutating func requestWaits(
        _ ticket: ReplyTicket, _ request: [UInt8], _ number: UInt64?, now: Moment
    ) {
        guard let index = services.connections.session(ticket.session) else { return }
        switch services.connections[index].origin {
        case .channel(let address):
            services.outbox.sendWaiting(
                ForwardNumber(sequence: ticket.sequence), request: request, as: number, to: address)
        case .client, .split:
            services.connections.noteWaiting(
                index, for: ticket.sequence, into: &services.outbox)
            if services.connections[index].isStandaloneClient {
                forwarding.noteWaitingHere(ticket, request: request, as: number, now: now)
            }
        }
    }

    /// Names the connection whose requests a session carries.
    func key(of index: SessionIndex) -> NodeConnection {
        switch services.connections[index].origin {
        case .client:
            NodeConnection(
                loop: services.settings.loopIndex, connection: services.connections.id(of: index))
        case .channel, .split:
            preconditionFailure("a connection without a socket asks for what concerns it")
        }
    }

    // MARK: Subrequests

    /// Splits a standalone client's command whose keys lie in several slots, if proxies for Redis split it
    /// too.
    mutating func splitBySlot(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition {
        let command = services.executor.table.rows[row]
        guard let splitting = command.splitting, let keys = command.keys.indices(in: request) else {
            return services.refuse(Requester(index), .crossSlotInShardedDatabase)
        }
        guard (request.count - 1) % command.keys.step == 0 else {
            return services.refuse(Requester(index), services.wrongArgumentCount(of: row))
        }
        guard services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        let scatter = SlotScatter(request, keys: keys, wordCount: command.keys.step)
        let rule: Split.Rule =
            switch splitting {
            case .values: .values(scatter.order)
            case .sum: command.kind.isWrite ? .changes : .sum
            case .allOK: .allOK
            }
        let ticket = services.connections.reserveReply(for: Requester(index))
        let session = gathers.takeIdleSession(services.connections) ?? open(.split, now: now)
        adoptTouching(of: ticket.session, in: session)
        gathers.add(
            Split(
                sessions: [services.connections.reference(to: session)], ticket: ticket, rule: rule,
                row: row, reusesSession: true))
        services.connections[session].version = ticket.version
        services.connections[session].input = scatter.requests
        services.connections[session].begin(subrequestsAt: scatter.locations)
        useInput(of: session, now: now)
        return .acceptedThenWait
    }

    /// Runs `subrequests` as one command of a client without pending replies.
    mutating func split(
        _ subrequests: [Subrequest], _ rule: Split.Rule, row: Int, for client: SessionIndex,
        now: Moment
    ) -> Disposition {
        let ticket = services.connections.reserveReply(for: Requester(client))
        ask(subrequests, rule, version: ticket.version, row: row, for: ticket, now: now)
        // The command is counted once all subrequests are done.
        return services.connections[client].hasNoPendingReplies
            ? .accepted : .acceptedThenWait
    }

    /// The same, where what is asked next depends on the replies.
    mutating func take(
        _ step: PartitionStep, row: Int, for client: SessionIndex, now: Moment
    ) -> Disposition {
        let ticket = services.connections.reserveReply(for: Requester(client))
        let work = PartitionWork(step: step, request: [], location: .none, keyIndex: 0)
        take(work, of: Split(sessions: [], ticket: ticket, rule: .same, row: row), now: now)
        return .acceptedThenWait
    }

    /// Delivers the cached scripts that a client's next request needs to the shards of `slots`.
    ///
    /// - Returns: `nil` when the request may proceed; the caller then passes its disposition to ``ScriptCache/note(_:of:)``.
    @inline(never)
    mutating func deliver(
        _ uses: [ScriptCache.Use], to slots: [SlotID], row: Int, for index: SessionIndex,
        now: Moment
    ) -> Disposition? {
        let client = services.connections.reference(to: index)
        if let progress = scriptCache.progress(of: client) {
            return progress == .running ? .wait(.turn) : nil
        }
        let groups = slots.compactMap { services.cluster.directory.shard(of: $0) }
        let needed = uses.filter { use in
            groups.contains { scriptCache.needsDelivery(use.key, to: $0) }
        }
        guard !needed.isEmpty else { return nil }
        for group in groups where target(of: group, now: now) == nil {
            return waitForLeader(group, for: Requester(index), now: now)
        }
        // The client's own `EVAL` may still be in flight.
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        let items = scriptCache.beginDelivery(
            of: needed, to: groups, for: client, into: &services.outbox)
        let step = ScriptDelivery(items, allShards: shardLocations.map(\.slot)).step(to: slots[...])
        take(
            PartitionWork(step: step, request: [], location: .none, keyIndex: 0),
            of: Split(
                sessions: [], ticket: ReplyTicket(deliveryFor: client), rule: .same, row: row),
            now: now)
        return .wait(.turn)
    }

    /// Sends subrequests in a session of their own.
    mutating func ask(
        _ subrequests: [Subrequest], _ rule: Split.Rule, version: RESPVersion, row: Int,
        for ticket: ReplyTicket, now: Moment
    ) {
        let index = openSplit(for: ticket.session, now: now)
        gathers.add(
            Split(
                sessions: [services.connections.reference(to: index)], ticket: ticket, rule: rule,
                row: row))
        send(subrequests, version: version, in: index, now: now)
    }

    private mutating func send(
        _ subrequests: [Subrequest], version: RESPVersion, in index: SessionIndex, now: Moment
    ) {
        services.connections[index].version = version
        for subrequest in subrequests {
            services.connections[index].input.append(request: subrequest.words)
        }
        services.connections[index].begin(subrequestsAt: subrequests.map(\.location))
        useInput(of: index, now: now)
    }

    /// Answers the commands whose subrequests are all done, or sends the next ones.
    ///
    /// - Returns: Whether there were some.
    mutating func finishSplits(now: Moment) -> Bool {
        let answered = services.connections.takeAnswered()
        for session in answered {
            if announcements.takeReplies(of: session, now: now.boot, using: &services) { continue }
            if gathers.pipelines.carriesRequests(session) {
                passReplies(from: session, now: now)
                continue
            }
            guard let split = gathers.takeDoneSplit(in: session, services.connections) else {
                continue
            }
            if case .partitions(let work) = split.rule {
                `continue`(work, of: split, from: session, now: now)
                continue
            }
            services.executor.calls.pause()
            services.executor.calls.begin()
            let replies = SubrequestReplies(services.connections[session].output.take())
            let nanoseconds = services.connections[session].subrequests?.nanoseconds ?? 0
            let isReusable = split.reusesSession && replies.areSmallSuccesses
            if !isReusable || !gathers.keepIdle(split.sessions[0]) { close(split.sessions) }
            if askShardsAgain(for: split, now: now) { continue }
            finishWatch(split, replies)
            endSplit(split, nanoseconds) { replies.write(by: split.rule, into: &$0) }
        }
        return !answered.isEmpty
    }

    private mutating func endSplit(
        _ split: Split, _ nanoseconds: UInt64, _ write: (inout ReplyWriter) -> Void
    ) {
        let reply = services.connections.beginReply(split.ticket)
        let errorCount = services.connections.writer.errorCount
        write(&services.connections.writer)
        services.executor.calls.executed(
            split.row, failed: services.connections.writer.errorCount != errorCount,
            inSubrequests: nanoseconds &+ services.executor.calls.executedSubrequest())
        services.endReply(reply)
    }

    private mutating func close(_ sessions: [SessionReference]) {
        for session in sessions {
            guard let index = services.connections.session(session) else { continue }
            dropSplits(of: index)
            forwarding.close(index, using: &services)
            services.connections.remove(index)
        }
    }

    // MARK: Sharded streams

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
        if requester.sequence != nil, gathers.hasSplit(of: client) { return .wait(.turn) }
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
        let work = PartitionWork(
            step: step, request: [UInt8](copying: request.bytes), location: location,
            keyIndex: keyIndex)
        if case .pass(let part, let otherwise) = step {
            if gathers.hasSplit(of: client) { return .wait(.replies) }
            if services.connections[index].hasNoPendingReplies {
                services.connections[index].forwardedByteCount = 0
            }
            services.connections[index].forwardedByteCount += request.bytes.count
            let ticket = services.connections.reserveReply(for: requester)
            pass(
                part,
                PartitionPipelines.Request(
                    ticket: ticket, row: row, work: work, otherwise: otherwise), now: now)
            return .accepted
        }
        if requester.sequence == nil {
            guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        } else if !gathers.pipelines.isIdle(of: client) {
            return .wait(.turn)
        }
        let ticket = services.connections.reserveReply(for: requester)
        take(work, of: Split(sessions: [], ticket: ticket, rule: .same, row: row), now: now)
        return requester.sequence == nil ? .acceptedThenWait : .accepted
    }

    /// Sends a request to the only partition that it concerns, behind those that the client has sent before.
    private mutating func pass(
        _ part: PartitionRequest, _ request: PartitionPipelines.Request, now: Moment
    ) {
        let client = request.ticket.session
        let session: SessionIndex
        let known = gathers.pipelines.session(of: client)
        if let known = known.flatMap({ services.connections.session($0) }) {
            session = known
        } else {
            session = open(.split, now: now)
            gathers.pipelines.open(services.connections.reference(to: session), for: client)
        }
        gathers.pipelines.add(request)
        services.connections[session].version = request.ticket.version
        adoptTouching(of: client, in: session)
        use(part.words, of: session, now: now)
    }

    /// Answers clients with what partitions have answered.
    private mutating func passReplies(from session: SessionIndex, now: Moment) {
        let output = services.connections[session].output.take()
        var start = 0
        while start < output.count, let request = gathers.pipelines.takeFirst(in: session) {
            let end = SubrequestReplies.end(of: output, at: start)
            let reply = output.span.extracting(start..<end)
            let split = Split(
                sessions: [], ticket: request.ticket, rule: .same, row: request.row)
            if ShardedStream.isOfGonePartition(reply) {
                var work = request.work
                work.step = request.otherwise()
                take(work, of: split, now: now)
            } else {
                endSplit(split, 0) { $0.raw(reply) }
            }
            start = end
        }
        if let left = gathers.pipelines.closeIfLeft(session) { close([left]) }
    }

    /// Goes on with a command when partitions have answered.
    private mutating func `continue`(
        _ work: PartitionWork, of split: Split, from session: SessionIndex, now: Moment
    ) {
        var work = work
        let reference = services.connections.reference(to: session)
        let output = services.connections[session].output.take()
        work.nanoseconds &+= services.connections[session].subrequests?.nanoseconds ?? 0
        close(split.sessions)
        let limit = services.settings.replyByteCount
        // What was taken from the partitions would be lost.
        guard
            output.count <= limit || split.ticket.isOfDelivery
                || services.executor.table.rows[split.row].handsOut
        else {
            return endSplit(split, work.nanoseconds) {
                $0.error(CommandError.replyTooLong(limit).text)
            }
        }
        work.step = work.next(
            output, from: split.sessions.firstIndex(of: reference) ?? 0, now: now.boot)
        take(work, of: split, now: now)
    }

    /// Does the next step of a command on a sharded stream.
    private mutating func take(_ work: PartitionWork, of split: Split, now: Moment) {
        let isCancelled =
            services.executor.table.rows[split.row].isBlocking
            && services.connections.isCancelled(split.ticket)
        switch work.step {
        // A cancelled read must take no further entries.
        case .ask where isCancelled, .awaitOne where isCancelled, .startAgain where isCancelled:
            services.withdraw(split.ticket)
        case .ask(let requests, let then):
            guard !requests.isEmpty else {
                var work = work
                work.step = then([], now.boot.wholeMilliseconds)
                return take(work, of: split, now: now)
            }
            ask(
                requests.map(Subrequest.init), .partitions(work), version: .three, row: split.row,
                for: split.ticket, now: now)
        case .awaitOne(let requests, _):
            awaitOne(of: requests.map(Subrequest.init), work, of: split, now: now)
        case .answer(let reply) where split.ticket.isOfDelivery:
            scriptCache.finishDelivery(for: split.ticket.session, isComplete: reply == .integer(1))
        case .answer(let reply):
            guard let step = stepForChildren(of: split, answering: reply) else {
                return endSplit(split, work.nanoseconds) { $0.write(reply) }
            }
            var work = work
            work.step = step
            take(work, of: split, now: now)
        case .end(let request):
            ask(
                [Subrequest(request)], .same, version: split.ticket.version, row: split.row,
                for: split.ticket, now: now)
        case .pass: preconditionFailure("a partition is to do all of a command that has begun")
        case .startAgain:
            var frame = RequestFrame()
            guard let row = services.executor.parseKept(work.request.span, into: &frame) else {
                preconditionFailure("a request that was kept can't be read")
            }
            let request = Request(bytes: work.request.span, frame: frame)
            let mayWait = services.executor.table.mayWait(request, row)
            services.cluster.shardedStreams.forget(request[work.keyIndex])
            if mayWait { noteWaiting(split.ticket) }
            let words = (0..<request.count).map { request.copy($0) }
            ask(
                [Subrequest(location: work.location, words: words)], .same,
                version: split.ticket.version, row: split.row, for: split.ticket, now: now)
        }
    }

    /// Sends requests that may wait, each in a session of its own, as a client's can wait for one only.
    private mutating func awaitOne(
        of requests: [Subrequest], _ work: PartitionWork, of split: Split, now: Moment
    ) {
        guard services.connections.session(split.ticket.session) != nil else { return }
        let sessions = requests.map { _ in openSplit(for: split.ticket.session, now: now) }
        gathers.add(
            Split(
                sessions: sessions.map { services.connections.reference(to: $0) },
                ticket: split.ticket, rule: .partitions(work), row: split.row))
        noteWaiting(split.ticket)
        for (session, request) in zip(sessions, requests) {
            send([request], version: .three, in: session, now: now)
        }
    }

    /// Takes note that a client's request may take as long as it likes, so that the client's end is seen.
    private mutating func noteWaiting(_ ticket: ReplyTicket) {
        guard let client = services.connections.session(ticket.session) else { return }
        services.connections.noteWaiting(client, for: ticket.sequence, into: &services.outbox)
    }

    /// Forgets what a connection that is gone has waited for.
    mutating func dropSplits(of index: SessionIndex) {
        let client = services.connections.reference(to: index)
        if let session = gathers.pipelines.leave(client) { close([session]) }
        for split in gathers.takeWaitingSplits(of: client) { close(split.sessions) }
    }

    /// Ends the wait of a connection's command on a sharded stream.
    mutating func endSplits(of index: SessionIndex, _ ending: WaitEnding, now: Moment) {
        let client = services.connections.reference(to: index)
        for split in gathers.takeWaitingSplits(of: client) {
            close(split.sessions)
            replicas.endCancelledWaits(now: now, using: &services)
            guard ending != .gone else {
                services.withdraw(split.ticket)
                continue
            }
            endSplit(split, 0) { writer in
                if ending == .error {
                    writer.error(CommandError.unblockedByClient.text)
                } else {
                    writer.nullArray()
                }
            }
        }
    }
}
