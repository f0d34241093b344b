package import Primitives
import Commands
import RESP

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
        guard let index = services.connections.session(id), !replicas.isJournalEnded,
            !services.connections[index].isClosing
        else { return }
        services.connections[index].noteActivity(now: now.boot)
        services.statistics.inputByteCount += bytes.count
        if services.connections[index].input.isEmpty,
            services.connections[index].waitReason == nil
        {
            if arrive(bytes, of: index) { return }
            let used = useRequests(in: bytes, of: index, now: now)
            if used < bytes.count, services.connections[index].takesRequests {
                services.connections[index].input.append(
                    copying: bytes.extracting(used..<bytes.count))
            }
        } else {
            services.connections.append(bytes, toInputOf: index)
            if services.connections[index].hasArrived { return }
            if services.connections[index].waitReason == nil {
                useInput(of: index, now: now)
            }
        }
        services.connections.limitInput(of: index, into: &services.outbox)
    }

    /// Uses the session's stored input as far as it goes.
    mutating func useInput(of index: SessionIndex, now: Moment) {
        var input: [UInt8] = []
        swap(&input, &services.connections[index].input)
        if input.count > services.settings.partByteCount { services.longInput = input }
        let used = useRequests(in: input.span, of: index, now: now)
        services.longInput = []
        guard services.connections[index].takesRequests else { return }
        if used == input.count {
            input.removeAll(keepingCapacity: input.count <= 1 << 16)
        } else if used > 0 {
            input.removeFirst(used)
        }
        swap(&input, &services.connections[index].input)
    }

    /// Executes a request that the node makes itself, behind those that wait in the session's input.
    mutating func use(_ words: [[UInt8]], of index: SessionIndex, now: Moment) {
        var bytes: [UInt8] = []
        bytes.append(request: words)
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
    /// - Returns: `false`, and nothing is kept, unless `bytes` are exactly one small request.
    private mutating func arrive(_ bytes: Span<UInt8>, of index: SessionIndex) -> Bool {
        guard bytes.count <= arrivalByteLimit,
            services.connections[index].partial.isEmpty
        else { return false }
        var frame = RequestFrame()
        guard
            case .complete(bytes.count)? = try? services.connections.parser(for: index).parse(
                bytes, into: &frame), frame.count > 1
        else { return false }
        let database = services.connections[index].database
        let name = Request(bytes: bytes, frame: frame)[1]
        let slot = database.slot ?? SlotID(key: name)
        replicas.awaitKey(name, at: KeyLocation(slot: slot, database: database))
        services.connections[index].input.append(copying: bytes)
        services.connections[index].hasArrived = true
        arrivals.append(
            Arrival(
                session: services.connections.reference(to: index),
                slot: database.isSharded ? slot : nil))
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
            services.connections.requestsAhead.replace(by: arrival.slot, of: index)
            useInput(of: index, now: now)
            services.connections.limitInput(of: index, into: &services.outbox)
        }
        present.removeAll(keepingCapacity: true)
        if arrivals.isEmpty { swap(&present, &arrivals) }
    }

    // MARK: Hot path

    /// Does what the requests in `bytes` ask for, up to one that has to wait.
    ///
    /// - Returns: How many bytes were used.
    private mutating func useRequests(
        in bytes: Span<UInt8>, of index: SessionIndex, now: Moment
    ) -> Int {
        services.executor.calls.pause()
        var frame = RequestFrame()
        var used = 0
        var parser = services.connections.parser(for: index)
        var mayHaveKeys = true
        defer {
            services.connections.requestsAhead.removeAll()
            services.executor.calls.pause()
        }
        while used < bytes.count {
            if let reason = services.isTurnSpent
                ? .turn : services.connections.replyWaitReason(of: index)
            {
                services.connections.suspend(index, until: reason, now: now)
                return used
            }
            if parser.isAuthenticated != services.connections[index].isAuthenticated {
                parser = services.connections.parser(for: index)
                services.connections.requestsAhead.removeAll()
            }
            let rest = bytes.extracting(used..<bytes.count)
            // Enough bytes for a few requests: a pipeline.
            if mayHaveKeys, services.connections.requestsAhead.isUsedUp, rest.count > 128,
                services.connections[index].partial.isEmpty
            {
                let database = services.connections[index].database
                // The slots of a numbered database are no hints, whatever the connection selects meanwhile.
                services.connections.requestsAhead.begin(of: index, areHints: database.isSharded)
                replicas.prefetchKeys(
                    of: rest, by: parser, database: database,
                    into: &services.connections.requestsAhead)
                mayHaveKeys = services.connections.requestsAhead.isFull
            }
            let known = services.connections.requestsAhead.next(of: index, into: &frame)
            var progress = RequestParser.Progress.complete(byteCount: known.byteCount)
            if known.byteCount == 0 {
                do throws(RequestError) {
                    progress = try parser.parse(
                        rest, resuming: &services.connections[index].partial,
                        into: &frame)
                } catch {
                    refuse(index, error)
                    return used
                }
            }
            let disposition: Disposition
            let usedByteCount: Int
            switch progress {
            case .incomplete: return used
            case .empty(let byteCount):
                disposition = .executed
                usedByteCount = byteCount
            case .inline(let byteCount):
                disposition = useInline(rest.extracting(0..<byteCount), of: index, now: now)
                usedByteCount = byteCount
            case .complete(let byteCount):
                services.connections[index].goToSubrequest()
                disposition = execute(
                    Request(bytes: rest.extracting(0..<byteCount), frame: frame),
                    for: Requester(index), slot: known.slot, isFollowed: byteCount < rest.count,
                    now: now)
                usedByteCount = byteCount
            }
            switch disposition {
            case .refused where services.connections[index].isClosing: return bytes.count
            case .executed, .refused, .accepted:
                services.connections.requestUsed(by: index)
                used += usedByteCount
                services.connections[index].subrequestUsed()
            case .executedThenWait, .acceptedThenWait:
                services.connections.requestUsed(by: index)
                services.connections.suspend(index, until: .replies, now: now)
                return used + usedByteCount
            case .wait(let reason):
                // It is counted when it is tried again.
                if !services.connections[index].carriesSubrequests {
                    services.statistics.commands -= 1
                }
                services.connections.suspend(index, until: reason, now: now)
                return used
            case .close:
                services.connections.requestUsed(by: index)
                return bytes.count
            }
        }
        return used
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
    ///   - hint: The slot of the first argument, where it is known.
    ///   - isFollowed: Whether more of a pipeline follows.
    ///   - now: The time.
    /// - Returns: Whether the request is used up.
    private mutating func execute(
        _ request: borrowing Request, for requester: Requester, slot hint: SlotID? = nil,
        isFollowed: Bool = false, now: Moment
    ) -> Disposition {
        services.executor.calls.begin()
        let errorCount = services.connections.writer.errorCount
        var row = -1
        let disposition = route(request, for: requester, slot: hint, row: &row, now: now)
        if replicas.hasEvents { takeReplicaEvents(now: now) }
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

    // MARK: Other loops and nodes

    /// Executes what a channel has asked for, up to a request that has to wait or is refused.
    mutating func useForwarded(of index: SessionIndex, now: Moment) {
        var requests = incoming.takeRequests(of: index)
        guard !requests.isEmpty else { return }
        services.executor.calls.pause()
        var frame = RequestFrame()
        for position in requests.indices {
            let request = requests[position]
            if services.isTurnSpent {
                services.connections.suspend(index, until: .turn, now: now)
                return incoming.putBack(Array(requests[position...]), to: index, using: &services)
            }
            if isSendingReply(to: index) {
                services.connections.suspend(index, until: .longReply, now: now)
                return incoming.putBack(Array(requests[position...]), to: index, using: &services)
            }
            guard let number = incoming.number(of: request, index) else { return }
            guard let shard = replicas.shard(of: request.target.slot),
                case let view = replicas.view(of: shard, now: now),
                request.occasion == .replica
                    || view.isLeader
                        && incoming.mayDo(index, in: replicas.shards[shard].group, term: view.term)
            else { return incoming.refuse(index, from: number, using: &services) }
            services.connections[index].version = request.version
            services.connections[index].touchesKeys = request.touchesKeys
            services.connections[index].database = request.target.database
            services.connections[index].shardSlot = request.target.slot
            let bytes = request.bytes.span
            if bytes.count > services.settings.partByteCount {
                services.longInput = request.bytes
            }
            defer { services.longInput = [] }
            guard let row = services.executor.parseKept(bytes, into: &frame),
                services.executor.table.rows[row].isDoneByShard
            else {
                services.statistics.badFrames += 1
                return incoming.refuse(index, from: number, using: &services)
            }
            var requester = Requester(index, sequence: number.sequence)
            if case .again(let wait) = request.occasion { requester.formerWait = wait }
            let disposition = execute(
                Request(bytes: bytes, frame: frame), for: requester, now: now)
            if case .wait(let reason) = disposition {
                services.connections.suspend(index, until: reason, now: now)
                return incoming.putBack(Array(requests[position...]), to: index, using: &services)
            }
        }
        // The array's memory is used for the next requests.
        requests.removeAll(keepingCapacity: true)
        incoming.putBack(requests, to: index, using: &services)
    }

    // MARK: Requests that had to wait

    /// Tries again what had to wait.
    mutating func resumeSuspended(now: Moment) {
        let suspended = services.connections.takeSuspended()
        guard !suspended.isEmpty else { return }
        services.statistics.resumptions += suspended.count
        var waiting: [SessionIndex] = []
        for index in suspended {
            guard services.connections[index].isOpen,
                let reason = services.connections[index].waitReason
            else { continue }
            guard isOver(reason, for: index, now: now) else {
                // The connections know when another reason is over, and list the session again.
                if reason.isPolled { waiting.append(index) }
                continue
            }
            services.connections[index].waitReason = nil
            switch services.connections[index].origin {
            case .client, .split: useInput(of: index, now: now)
            case .channel: useForwarded(of: index, now: now)
            }
            services.connections.resumeInput(of: index, into: &services.outbox)
        }
        services.connections.keepSuspended(waiting)
    }

    /// Whether a long reply to a channel is still on its way: more of them would fill the memory.
    private func isSendingReply(to index: SessionIndex) -> Bool {
        guard case .channel(let address) = services.connections[index].origin else { return false }
        return services.outbox.isSendingReply(to: address)
    }

    private func isOver(_ reason: WaitReason, for index: SessionIndex, now: Moment) -> Bool {
        switch reason {
        case .backlog(let group):
            replicas.shardIndexes[group].map {
                !replicas.shards[$0].isLeader
                    || replicas.hasRoom($0, for: 0, limit: services.settings.proposalByteCount)
            } ?? true
        case .longRequest(let group):
            replicas.shardIndexes[group].map { replicas.shards[$0].longRequest == nil } ?? true
        case .memory: replicas.memory.isJustCounted
        case .longReply: !isSendingReply(to: index)
        case .turn: !services.isTurnSpent
        case .leader, .round, .replies, .output, .pendingReplies, .pause:
            services.connections.isOver(reason, for: index, now: now)
        }
    }
}

/// For a larger request, waiting for its key is a small part of the cost.
private let arrivalByteLimit = 512
