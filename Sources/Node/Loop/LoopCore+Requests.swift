import Commands
import Keyspace
package import NodeProtocol
package import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Telemetry

/// A request that came alone, and waits in its session's input for the end of the turn.
struct Arrival: Sendable {
    var session: SessionReference
    /// The slot of its first argument; `nil` in a numbered database, whose keys all have one slot.
    var slot: SlotID?
}

/// Requests: from clients as bytes, from other loops and nodes one by one. Each is executed in the order of its
/// connection, up to one that has to wait.
extension LoopCore {
    // MARK: Clients

    /// Bytes have come from a client.
    ///
    /// - Parameters:
    ///   - id: The connection.
    ///   - bytes: What was read; not kept beyond the call.
    ///   - now: The time, read after the bytes were.
    package mutating func clientReceived(_ id: ConnectionID, _ bytes: Span<UInt8>, now: Moment) {
        guard let index = services.connections.session(id), !replicas.runState.isWALEnded,
            !services.connections[index].isClosing
        else { return }
        services.executor.present = now
        services.connections[index].noteActivity(now: now.boot)
        services.statistics.inputByteCount += bytes.count
        services.connections[index].receivedByteCount &+= bytes.count
        reporter.noteRoundTrip(to: services.connections[index].database)
        if services.settings.hasLoopAffinity { considerMigration(of: index, now: now) }
        promotedClients.hold(index, now: now, &services)
        if services.connections[index].input.isEmpty,
            services.connections[index].waitReason == nil,
            !overload.isActive || overload.admits(bytes, of: index, now: now, &services)
        {
            if arrive(bytes, of: index) { return }
            let used = useRequests(in: bytes, of: index, after: nil, now: now)
            if used < bytes.count, services.connections[index].takesRequests {
                services.connections[index].input.append(
                    copying: bytes.extracting(used..<bytes.count))
            }
        } else {
            services.connections.append(bytes, toInputOf: index)
            if services.connections[index].hasArrived { return }
            if services.connections[index].waitReason == nil {
                useInput(of: index, now: now)
            } else if services.connections[index].waitReason == .readIndex {
                followerReads.noteInput(of: index, now: now, replicas, services)
            }
        }
        services.connections.limitInput(of: index, into: &services.outbox)
    }

    /// Uses the session's stored input as far as it goes; `arrival`, if it begins with a request that came alone.
    mutating func useInput(
        of index: SessionIndex, after arrival: Arrival? = nil, byteLimit: Int = .max, now: Moment
    ) {
        var input: [UInt8] = []
        swap(&input, &services.connections[index].input)
        if input.count > services.settings.partByteCount { services.longInput = input }
        let used = useRequests(
            in: input.span.extracting(first: byteLimit), of: index, after: arrival, now: now)
        services.longInput = []
        guard services.connections[index].takesRequests else { return }
        if used == input.count {
            input.removeAll(keepingCapacity: input.capacity <= ClientBudget.keptByteCount)
        } else if used > ClientBudget.smallByteCount, used > input.count / 2 {
            // The client budget counts bytes, so a short rest must not keep a large block.
            input = Array(input[used...])
        } else if used > 0 {
            input.removeFirst(used)
        }
        swap(&input, &services.connections[index].input)
    }

    /// Uses the input that has a ticket, and then what has arrived since.
    @inline(never)
    mutating func use(_ held: HeldInput, of index: SessionIndex, now: Moment) {
        let laterByteCount = services.connections[index].receivedByteCount &- held.end
        let byteCount = services.connections[index].input.count - laterByteCount
        if byteCount > 0 {
            services.connections[index].readTicket = held.ticket
            useInput(of: index, byteLimit: byteCount, now: now)
            services.connections[index].readTicket = .unissued
            guard services.connections[index].waitReason == nil else { return }
        }
        services.connections[index].releaseInput()
        if laterByteCount > 0, services.connections[index].takesRequests {
            useInput(of: index, now: now)
        }
    }

    /// Executes a request that the node makes itself, behind those that wait in the session's input.
    mutating func use(_ words: [[UInt8]], of index: SessionIndex, now: Moment) {
        var bytes: [UInt8] = []
        bytes.append(request: words)
        use(encoded: bytes, of: index, now: now)
    }

    /// The same for an encoded request.
    mutating func use(encoded bytes: [UInt8], of index: SessionIndex, now: Moment) {
        services.connections[index].receivedByteCount &+= bytes.count
        let mayBegin =
            services.connections[index].input.isEmpty
            && services.connections[index].waitReason == nil && !services.isTurnSpent
            && services.connections.replyWaitReason(of: index) == nil
        guard mayBegin else {
            services.connections[index].input.append(contentsOf: bytes)
            if services.connections[index].waitReason == nil { useInput(of: index, now: now) }
            return
        }
        // Not by its input: that would forget what is known of the client's next requests.
        var frame = RequestFrame()
        guard services.executor.parseKept(bytes.span, into: &frame) != nil else {
            preconditionFailure("a request that the node has made can't be read")
        }
        services.executor.calls.pause()
        let disposition = execute(
            Request(bytes: bytes.span, frame: frame), for: Requester(index), now: now)
        services.executor.calls.pause()
        switch disposition {
        case .executed, .refused, .accepted, .close: break
        case .executedThenWait, .acceptedThenWait:
            services.connections.suspend(index, until: .replies, now: now)
        case .wait(let reason):
            services.connections[index].input = bytes
            services.connections.suspend(index, until: reason, now: now)
        }
    }

    // MARK: Requests that come one by one

    /// Keeps a single request for the end of the turn, and prefetches its key, the first argument.
    ///
    /// Apart from the system calls, a small request spends most of its time waiting for memory. The keys of a
    /// pipeline are prefetched together. So are those of many clients with one request each, if the loop
    /// reads all requests of a turn before it serves the first. Replies leave at the end of the turn in any
    /// case.
    ///
    /// - Returns: Whether `bytes` are exactly one small request with an argument. Otherwise only the first request's parse is kept.
    private mutating func arrive(_ bytes: Span<UInt8>, of index: SessionIndex) -> Bool {
        guard bytes.count <= arrivalByteLimit,
            services.connections[index].partial.isEmpty
        else { return false }
        let database = services.connections[index].database
        var frame = RequestFrame()
        guard
            case .complete(let byteCount)? = try? services.connections.parser(for: index).parse(
                bytes, into: &frame)
        else { return false }
        let request = Request(bytes: bytes.extracting(first: byteCount), frame: frame)
        var hints = RequestHints(
            slot: database.isSharded && request.count > 1 ? SlotID(key: request[1]) : nil)
        services.executor.classify(
            request, byteLimit: services.settings.limits.writeByteCount, &hints)
        services.connections[index].firstRequest.keep(request, hints)
        if !services.connections[index].firstRequest.isKept {
            services.keepParsed(request, hints, at: 0, of: index)
        }
        guard byteCount == bytes.count, request.count > 1, let slot = database.slot ?? hints.slot
        else { return false }
        // A pipelined or large `PUBLISH` would overtake a deferred subscription.
        if hints.path == .general, hints.row >= 0,
            case .session(let command) = services.executor.table.rows[Int(hints.row)].kind,
            command.changesSubscriptions
        {
            return false
        }
        let name = request[1]
        let routed =
            services.cluster.spreads(database) ? services.cluster.slot(byRules: name) : slot
        replicas.awaitKey(name, at: KeyLocation(slot: routed, database: database))
        services.connections[index].input.append(copying: bytes)
        services.connections[index].hasArrived = true
        arrivals.append(
            Arrival(session: services.connections.reference(to: index), slot: hints.slot))
        return true
    }

    /// Executes the single requests that have come in this turn, in their order.
    mutating func useArrivals(now: Moment) {
        guard !arrivals.isEmpty else { return }
        var present: [Arrival] = []
        swap(&present, &arrivals)
        for arrival in present {
            guard let index = services.connections.session(arrival.session),
                services.connections[index].hasArrived
            else { continue }
            services.connections[index].hasArrived = false
            guard !services.connections[index].isClosing,
                services.connections[index].waitReason == nil
            else { continue }
            useInput(of: index, after: arrival, now: now)
            services.connections.limitInput(of: index, into: &services.outbox)
        }
        present.removeAll(keepingCapacity: true)
        if arrivals.isEmpty { swap(&present, &arrivals) }
    }

    // MARK: Hot path

    /// Does what the requests in `bytes` ask for, up to one that has to wait.
    ///
    /// - Returns: How many bytes were used.
    @inline(always)
    private mutating func useRequests(
        in bytes: Span<UInt8>, of index: SessionIndex, after arrival: Arrival?, now: Moment
    ) -> Int {
        let countBefore = services.statistics.commands
        let used =
            mayRouteReads(of: index, isAlone: arrival != nil, now: now)
            ? routeReads(in: bytes, of: index, after: arrival, now: now)
            : executeRequests(in: bytes, of: index, after: arrival, now: now)
        let count = services.statistics.commands &- countBefore
        if services.loadProfiler.count(requests: count) {
            LoadSampling.sample(count, in: bytes.extracting(first: used), of: index, &services)
        }
        return used
    }

    /// Executes requests up to one that has to wait, and returns how many bytes it has used.
    mutating func executeRequests(
        in bytes: Span<UInt8>, of index: SessionIndex, after arrival: Arrival?, now: Moment
    ) -> Int {
        services.executor.calls.pause()
        var ahead = RequestsAhead(blank: RequestHints())
        var (mayHaveKeys, mayHaveRun) = takeKeptRequest(
            of: index, in: bytes, after: arrival, into: &ahead)
        var used = 0
        var parser = services.connections.parser(for: index)
        defer {
            services.connections.areKeysPrefetched = false
            services.executor.calls.pause()
        }
        var wait: WaitReason?
        requests: while used < bytes.count {
            if let reason = services.isTurnSpent
                ? .turn : services.connections.replyWaitReason(of: index)
            {
                wait = reason
                break
            }
            if parser.isAuthenticated != services.connections[index].isAuthenticated {
                parser = services.connections.parser(for: index)
                ahead.removeAll()
            }
            let rest = bytes.extracting(droppingFirst: used)
            if ahead.isUsedUp, mayHaveKeys, rest.count > pipelineByteCount,
                services.connections[index].partial.isEmpty
            {
                ahead.removeAll()
                mayHaveRun = replicas.prefetchKeys(
                    of: rest, by: parser, database: services.connections[index].database,
                    into: &ahead, using: services)
                mayHaveKeys = ahead.isFull
                services.connections.areKeysPrefetched = !ahead.isUsedUp
            }
            let disposition: Disposition
            var usedByteCount: Int
            let runByteCount =
                mayHaveRun
                ? takeRun(&ahead, in: rest, of: index, mayHaveRun: &mayHaveRun, now: now) : 0
            let (parsed, hints) = (runByteCount > 0 ? nil : ahead.next()) ?? (.none, RequestHints())
            if runByteCount > 0 {
                (disposition, usedByteCount) = (.accepted, runByteCount)
            } else if parsed.isKept {
                usedByteCount = Int(parsed.byteCount)
                services.connections[index].goToSubrequest()
                disposition = executeInPlace(
                    ahead.request(parsed, in: rest), for: Requester(index), hints,
                    isFollowed: usedByteCount < rest.count, now: now)
                if case .accepted = disposition {
                    usedByteCount += takeFollowingRun(
                        &ahead, in: rest.extracting(droppingFirst: usedByteCount),
                        behind: hints.row,
                        of: index, now: now)
                }
            } else if let done = parseAndExecute(
                rest, by: parser, of: index, hints, now: now)
            {
                (disposition, usedByteCount) = done
            } else {
                return used
            }
            switch disposition {
            case .refused where services.connections[index].isClosing: return bytes.count
            case .executed, .refused, .accepted:
                services.connections.requestUsed(by: index)
                used += usedByteCount
                services.connections[index].subrequestUsed()
            case .executedThenWait, .acceptedThenWait:
                services.connections.requestUsed(by: index)
                services.connections[index].subrequestUsed()
                (used, wait) = (used + usedByteCount, .replies)
                break requests
            case .wait(let reason):
                // It is counted when it is tried again.
                if !services.connections[index].carriesSubrequests {
                    services.statistics.commands -= 1
                }
                if parsed.isKept { ahead.putBack() } else { ahead.removeAll() }
                wait = reason
                break requests
            case .close:
                services.connections.requestUsed(by: index)
                return bytes.count
            }
        }
        guard let wait else { return used }
        if !ahead.isUsedUp, parser.isAuthenticated {
            services.keepParsed(&ahead, in: bytes.extracting(droppingFirst: used), of: index)
        }
        services.connections.suspend(index, until: wait, now: now)
        return used
    }

    /// Starts `ahead` with the session's requests that are parsed already.
    @inline(always)
    private mutating func takeKeptRequest(
        of index: SessionIndex, in bytes: Span<UInt8>, after arrival: Arrival?,
        into ahead: inout RequestsAhead<RequestHints>
    ) -> (mayHaveKeys: Bool, mayHaveRun: Bool) {
        var (mayHaveKeys, mayHaveRun) = (true, false)
        services.connections.areKeysPrefetched = arrival != nil
        let end = services.connections[index].firstRequest.byteCount
        if services.connections[index].firstRequest.isContinued {
            ahead.append(keptOf: bytes, of: index, &services)
            mayHaveRun = arrival == nil && !ahead.isUsedUp
        } else if !services.connections[index].firstRequest.isKept || end > bytes.count {
            if arrival != nil {
                ahead.append(.none, services.connections[index].firstRequest.hints)
            }
        } else if arrival != nil {
            ahead.append(services.connections[index].firstRequest)
        } else {
            ahead.append(firstOf: bytes, of: index, &services)
            let row = Int(services.connections[index].firstRequest.hints.row)
            if end == bytes.count {
                // A follower serves it as a run of one.
                mayHaveRun = ahead.peek()?.note.path == .read
            } else if bytes.count > pipelineByteCount,
                row < 0 || !services.executor.table.rows[row].alwaysBlocks
            {
                _ = replicas.prefetchKeys(
                    of: bytes.extracting(end...), by: services.connections.parser(for: index),
                    database: services.connections[index].database, into: &ahead, using: services)
                (mayHaveKeys, mayHaveRun) = (ahead.isFull, true)
                services.connections.areKeysPrefetched = true
            }
        }
        services.connections[index].firstRequest.forget()
        return (mayHaveKeys, mayHaveRun)
    }

    /// Takes the requests that can go the same way as the one just forwarded or published, whose command is `row`.
    ///
    /// - Returns: How many of `bytes` it has used.
    @inline(always)
    private mutating func takeFollowingRun(
        _ ahead: inout RequestsAhead<RequestHints>, in bytes: Span<UInt8>, behind row: Int16,
        of index: SessionIndex, now: Moment
    ) -> Int {
        if services.connections[index].forwardedByteCount > 0,
            ahead.peek()?.note.path.isSimple == true
        {
            return PipelineRuns.forward(
                &ahead, in: bytes, of: index, now: now, &replicas, &forwarding, &services)
        }
        guard services.connections[index].isPublishing, ahead.peek()?.note.path == .message,
            subscribers.ignoresMessages(of: index)
        else { return 0 }
        return PipelineRuns.publish(
            &ahead, row: row, in: bytes, of: index, now: now, &replicas, &forwarding, &services)
    }

    /// Executes the request at the start of `bytes`.
    ///
    /// - Returns: `nil` when it isn't whole, or can't be read.
    @inline(never)
    private mutating func parseAndExecute(
        _ bytes: Span<UInt8>, by parser: RequestParser, of index: SessionIndex,
        _ hints: RequestHints,
        now: Moment
    ) -> (Disposition, byteCount: Int)? {
        var frame = RequestFrame()
        // The limits for clients don't apply to what the node itself sends, such as a batch of relayed messages.
        let parser =
            services.connections[index].hasSocket ? parser : RequestParser(limits: .unlimited)
        do throws(RequestError) {
            switch try parser.parse(
                bytes, resuming: &services.connections[index].partial, into: &frame)
            {
            case .incomplete: return nil
            case .empty(let byteCount): return (.executed, byteCount)
            case .inline(let byteCount):
                return (useInline(bytes.extracting(0..<byteCount), of: index, now: now), byteCount)
            case .complete(let byteCount):
                services.connections[index].goToSubrequest()
                let disposition = execute(
                    Request(bytes: bytes.extracting(0..<byteCount), frame: frame),
                    for: Requester(index), hints, isFollowed: byteCount < bytes.count, now: now)
                return (disposition, byteCount)
            }
        } catch {
            refuse(index, error)
            return nil
        }
    }

    private mutating func useInline(
        _ line: Span<UInt8>, of index: SessionIndex, now: Moment
    ) -> Disposition {
        do throws(RequestError) {
            let bytes = try InlineCommand.request(from: line)
            var frame = RequestFrame()
            guard case .complete = try RequestParser().parse(bytes.span, into: &frame) else {
                return .executed
            }
            return execute(
                Request(bytes: bytes.span, frame: frame), for: Requester(index), now: now)
        } catch {
            refuse(index, error)
            return .close
        }
    }

    /// Answers bytes that can't become a request, and closes.
    private mutating func refuse(_ index: SessionIndex, _ error: RequestError) {
        _ = services.refuse(Requester(index), CommandError("ERR \(error.message)"))
        services.connections.close(index, into: &services.outbox)
    }

    /// Executes one request, and counts it.
    ///
    /// - Parameters:
    ///   - request: The request; not kept beyond the call.
    ///   - requester: Who asked.
    ///   - hints: What is already known about it.
    ///   - isFollowed: Whether more of a pipeline follows.
    ///   - now: The time.
    /// - Returns: Whether the request is used up.
    @inline(never)
    mutating func execute(
        _ request: borrowing Request, for requester: Requester, _ hints: RequestHints = .init(),
        isFollowed: Bool = false, now: Moment
    ) -> Disposition {
        executeInPlace(request, for: requester, hints, isFollowed: isFollowed, now: now)
    }

    /// The same without a call, for the loop through a pipeline.
    @inline(always)
    mutating func executeInPlace(
        _ request: borrowing Request, for requester: Requester, _ hints: RequestHints,
        isFollowed: Bool, now: Moment
    ) -> Disposition {
        services.executor.calls.begin()
        let errorCount = services.connections.writer.errorCount
        var hints = hints
        if hints.row < 0 {
            services.executor.classify(
                request, byteLimit: services.settings.limits.writeByteCount, &hints)
        }
        var row = Int(hints.row)
        let disposition: Disposition
        if hints.path.isSimple,
            let done = takeFastPath(request, row, for: requester, slot: hints.slot, now: now)
        {
            disposition = done
        } else {
            if row >= 0 { services.executor.beginCall(row) }
            var found = row
            disposition = route(request, for: requester, slot: hints.slot, row: &found, now: now)
            row = found
        }
        takeReplicaEvents(now: now)
        switch disposition {
        case .wait: return disposition
        case .refused, .accepted, .acceptedThenWait:
            if case .refused = disposition,
                services.connections[requester.session].transaction.isOpen
            {
                transactionRefused(row, of: requester.session)
            }
            if row >= 0, services.connections.writer.errorCount != errorCount {
                services.executor.calls.rejected(row)
            }
        case .executed, .executedThenWait, .close:
            guard row >= 0 else { return disposition }
            services.countCall(
                row, request.bytes, of: requester.session,
                hasFailed: services.connections.writer.errorCount != errorCount,
                isFollowed: isFollowed)
        }
        return disposition
    }

    // MARK: The fast path

    /// Does what ``route(_:for:slot:row:now:)`` would, with few questions: for a ``FastPath/isSimple`` request to which nothing special
    /// applies, on a shard that this loop leads.
    ///
    /// - Returns: `nil`, and nothing is done, for any other request.
    @inline(always)
    private mutating func takeFastPath(
        _ request: borrowing Request, _ row: Int, for requester: Requester, slot hint: SlotID?,
        now: Moment
    ) -> Disposition? {
        let index = requester.session
        guard
            requester.sequence == nil
                ? services.connections[index].hasSocket
                : services.connections[index].isRemote && requester.formerWait == nil,
            RequestAdmission.allowsFastPath(
                index, featureVersion: services.executor.table.rows[row].featureVersion, &services)
        else { return nil }
        let database = services.connections[index].database
        let slot =
            if let slot = database.slot {
                if let chosen = services.connections[index].shardSlot {
                    chosen
                } else if services.cluster.spreads(database) {
                    if let hint { hint } else { services.cluster.slot(byRules: request[1]) }
                } else {
                    slot
                }
            } else if let hint { hint } else { SlotID(key: request[1]) }
        let location = KeyLocation(slot: slot, database: database)
        let mayForward = services.connections[index].forwardsToPeers
        guard let shard = replicas.shard(of: slot),
            !mayForward || request.bytes.count < replicas.memory.obtainable,
            replicas.servesAnyKey(shard, now: now),
            incoming.rollCall.isEmpty || !isAwaited(request, row, in: database, on: shard),
            !services.cluster.hasHadRules
                || keyGate.isClear(
                    request, in: database, of: index, on: shard, replicas, services)
                    && (!mayForward || database != .whole(0)
                        || beginRequest(row, byRulesAt: slot, of: index)),
            !mayForward || beginRequestHere(of: index, on: shard)
        else { return nil }
        if requester.sequence == nil { services.statistics.commands += 1 }
        services.connections[index].noteCommand(row)
        let isWrite = services.executor.table.rows[row].kind.isWrite
        if isWrite { services.connections.possibleWriteCount &+= 1 }
        let sequence = services.connections[index].replies.next
        let done: Disposition? =
            if !isWrite {
                replicas.read(
                    request, row, at: location, on: shard, for: requester, now: now,
                    using: &services)
            } else if replicas.takeAsItIs(
                request, row, at: location, on: shard, for: requester, using: &services)
            {
                .accepted
            } else {
                replicas.write(
                    request, row, at: location, on: shard, for: requester, now: now,
                    using: &services)
            }
        guard let done else {
            return waitForLeader(replicas.shards[shard].group, for: requester, now: now)
        }
        if mayForward, case .accepted = done {
            let ticket = ReplyTicket(
                session: services.connections.reference(to: index), sequence: sequence,
                version: services.connections[index].version)
            forwarding.noteRequestHere(
                request, ticket, isWrite: isWrite, at: location, of: replicas.shards[shard].group,
                using: services)
        }
        return done
    }

    /// Takes a run of reads or of writes, if one comes next. After one that can't be taken, `mayHaveRun` is false.
    ///
    /// - Returns: How many of `bytes` it has used.
    @inline(__always)
    private mutating func takeRun(
        _ ahead: inout RequestsAhead<RequestHints>, in bytes: Span<UInt8>, of index: SessionIndex,
        mayHaveRun: inout Bool, now: Moment
    ) -> Int {
        guard let path = ahead.peek()?.note.path,
            path == .write || path == .read && services.connections[index].hasNoPendingReplies,
            services.connections[index].isOrdinary
        else { return 0 }
        let used =
            path == .write
            ? PipelineRuns.write(
                &ahead, in: bytes, of: index, rollCall: incoming.rollCall, now: now,
                &replicas, &forwarding, &keyGate, &services)
            : PipelineRuns.read(
                &ahead, in: bytes, of: index, now: now, &replicas, &followerReads, &forwarding,
                &keyGate,
                &services)
        mayHaveRun = used > 0
        return used
    }

    /// Whether a standalone client's next request to a shard of this loop can't overtake one that went elsewhere.
    private mutating func beginRequestHere(of index: SessionIndex, on shard: ShardIndex) -> Bool {
        forwarding.beginRequest(
            of: Requester(index), to: replicas.shards[shard].group,
            at: .here(replicas.shards[shard].view.term), using: services)
    }
}

/// For a larger request, waiting for its key is a small part of the cost.
var arrivalByteLimit: Int { 512 }
/// Longer input may hold enough requests to be worth prefetching.
private var pipelineByteCount: Int { 128 }
