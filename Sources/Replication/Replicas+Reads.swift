import Commands
import Consensus
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Reads are answered from applied state: once the leadership is confirmed, or behind the session's last write.
extension Replicas {
    // MARK: Hot path

    /// Answers a read from applied state, or keeps it until it may be answered. Otherwise as
    /// ``write(_:_:at:on:for:now:using:)``.
    package mutating func read(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        let group = shards[shard].group
        let view = shards[shard].view
        if view.isPaused, isSplitting(shard) { return nil }
        if view.hasLongRequest,
            mustWaitForLongRequest(requester.session, isLong: false, on: shard)
        {
            return .wait(.longRequest(group))
        }
        if services.connections.probesReplies, !services.executor.table.isOfPartitions(row),
            services.holdsLargeReplies(to: requester.session),
            let disposition = readIfSmall(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
        {
            return disposition
        }
        // An earlier read of the session must not see a newer state than this one.
        if services.connections[requester.session].roundReadCount > 0 {
            return .wait(.round(group))
        }
        let isCurrent = isCurrent(shard, for: requester.session, now: now, services)
        if isBehindOwnWrite(requester.session, shard, services) {
            // An entry of its own would cost an fsync, and the session's next read would need another.
            if !isCurrent, view.ticketLimit > .confirmed,
                services.connections[requester.session].lastWrite(to: shard)
                    <= shards[shard].closedOperation
            {
                return awaitConfirmation(of: shard, for: requester, now: now, using: &services)
            }
            guard
                hasRoom(
                    shard, for: request.bytes.count, limit: services.settings.proposalByteCount)
            else {
                return .wait(.backlog(group))
            }
            guard entersWindow(row, of: shard, now: now, services) else {
                return .wait(.window(group))
            }
            readAfterWrite(
                request.bytes, at: location, on: shard, for: requester,
                isCurrent: isCurrent, using: &services)
            return .accepted
        }
        guard isCurrent else {
            return awaitConfirmation(of: shard, for: requester, now: now, using: &services)
        }
        if let disposition = serve(
            request, row, at: location, on: shard, for: requester, now: now, using: &services)
        {
            services.statistics.leaseReads += 1
            return disposition
        }
        // A loan would close before the read's turn came.
        guard
            entersWindow(row, of: shard, now: now, services)
                || !shards[shard].ownedMachine.ledger.isEmpty
        else {
            return .wait(.window(group))
        }
        return readAfterEntry(
            request.bytes, at: location, on: shard, for: requester, isCurrent: true,
            using: &services)
    }

    /// The same for a read that includes replies of other shards. Those may be newer than its ticket's round, so without a lease it
    /// follows the next entry.
    @inline(never)
    package mutating func read(
        behindReplies request: borrowing Request, _ row: Int, at location: KeyLocation,
        on shard: ShardIndex,
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        let (view, session) = (shards[shard].view, requester.session)
        if now.boot < view.readableUntil {
            return read(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
        }
        if view.isPaused { return nil }
        if view.hasLongRequest, mustWaitForLongRequest(session, isLong: false, on: shard) {
            return .wait(.longRequest(shards[shard].group))
        }
        if services.connections[session].roundReadCount > 0 {
            return .wait(.round(shards[shard].group))
        }
        return readAfterEntry(
            request.bytes, at: location, on: shard, for: requester, isCurrent: false,
            using: &services)
    }

    /// Runs a read while large replies must wait. Only running it reveals its size.
    ///
    /// - Returns: `nil` if it needs the usual way, because it needs confirmation, blocks or meets a deadline.
    @inline(never)
    private mutating func readIfSmall(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        let session = requester.session
        guard isCurrent(shard, for: session, now: now, services),
            services.connections[session].roundReadCount == 0
        else { return nil }
        // A read that is bound to a position in the log could no longer wait.
        if isBehindOwnWrite(session, shard, services) {
            return .wait(.backlog(shards[shard].group))
        }
        let point = shards[shard].readPoint(in: location.database)
        var context = services.executor.readContext(
            at: location, index: point.index, appliedStamp: point.stamp,
            present: shards[shard].view.present)
        context.mayWait = true
        let reply = services.connections.beginReply(to: requester)
        shards[shard].withMachine { services.read(row, request, on: $0, &context, for: session) }
        let isLarge =
            context.report.isSuspended
            || services.connections.writer.replyByteCount > ClientBudget.smallByteCount
        guard !isLarge, context.report.wait == nil, !context.report.sawUncertainDeadline else {
            services.executor.dropContinuation()
            services.connections.postpone(reply, of: session)
            return isLarge ? .wait(.replyMemory) : nil
        }
        services.countLookups(context)
        services.statistics.leaseReads += 1
        services.endReply(reply)
        return .executed
    }

    /// Whether ``read(_:_:at:on:for:now:using:)`` would serve any key of the shard at once.
    @inline(__always)
    package mutating func servesAtOnce(
        _ shard: ShardIndex, for session: SessionIndex, now: Moment,
        _ services: borrowing LoopServices
    ) -> Bool {
        servesAtOnce(shard, services.connections[session].readTicket, now: now)
            && !isBehindOwnWrite(session, shard, services)
            && services.connections[session].roundReadCount == 0
            && !services.connections.probesReplies
    }

    /// The same for a client that has no request in progress.
    @inline(always)
    package mutating func servesAtOnce(_ shard: ShardIndex, _ ticket: ReadTicket, now: Moment)
        -> Bool
    {
        servesAnyKey(shard, now: now)
            && (now.boot < shards[shard].view.readableUntil
                || ticket < shards[shard].view.ticketLimit)
            && !shards[shard].view.hasLongRequest && !shards[shard].view.lacksRoom
    }

    /// Keeps a read that has met a deadline until an entry has decided about that. A long read takes this way too: a worker thread
    /// gets the state only at a position in the log.
    @inline(never)
    package mutating func readAfterEntry(
        _ request: Span<UInt8>, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, isCurrent: Bool, using services: inout LoopServices
    ) -> Disposition {
        if shards[shard].view.lacksRoom, !wal.hasRoomForEntries {
            return refuseForRoom(requester, using: &services)
        }
        guard
            hasRoom(shard, for: request.count, limit: services.settings.proposalByteCount)
        else {
            return .wait(.backlog(shards[shard].group))
        }
        services.statistics.tickReads += 1
        readAfterWrite(
            request, at: location, on: shard, for: requester, isCurrent: isCurrent,
            using: &services)
        return .accepted
    }

    /// Serves a read from applied state.
    ///
    /// - Returns: `nil` when the read met a deadline later than the last applied stamp, or is long: nothing is
    ///   written then, and the read must follow an entry.
    @inline(__always)
    private mutating func serve(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        let point = shards[shard].readPoint(in: location.database)
        var context = services.executor.readContext(
            at: location, index: point.index, appliedStamp: point.stamp,
            present: shards[shard].view.present)
        if shards[shard].view.lacksRoom { context.inlineWork = inlineWorkWithoutLog }
        let reply = services.connections.beginReply(to: requester)
        if answer(
            request, row, on: shard, &context, reply, for: requester.session, using: &services)
        {
            return .executed
        }
        guard let wait = context.report.wait else { return nil }
        beginWait(
            wait, ofRead: request, row: row, at: location, on: shard,
            for: services.connections.reserveReply(for: requester), now: now, using: &services)
        return .accepted
    }

    /// Binds a read to the position behind the session's last write, or to the next entry.
    ///
    /// Before the read came, a later leader may have committed that write's entry, and more entries after it.
    /// So only with confirmed leadership is that position new enough for the read. The next entry always is, if it is
    /// committed: it is proposed after the read came.
    @inline(never)
    private mutating func readAfterWrite(
        _ request: Span<UInt8>, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, isCurrent: Bool, using services: inout LoopServices
    ) {
        services.statistics.boundReads += 1
        var operation = PendingOperation(
            ticket: services.connections.reserveReply(for: requester), location: location)
        operation.readFloor = shards[shard].machine?.lastReadScriptTime ?? 0
        let last = services.connections[requester.session].lastWrite(to: shard)
        // That write's entry may be periodic.
        if isCurrent, last > shards[shard].resolvedOperation,
            !services.cluster.hasHadPeriodicDatabases
                || !shards[shard].isSynced(besidePeriodic: location.database)
        {
            if scheduler.addRead(request, operation, behind: last, of: shard) { return }
            if let batch = shards[shard].proposedIndex(holding: last) {
                shards[shard].proposed[batch].batch.addRead(request, operation)
                shards[shard].proposedByteCount += request.count
                return
            }
        }
        let number = shards[shard].appendRead(request, operation)
        // The session's next requests must not be answered from an older state.
        services.connections[requester.session].noteWrite(number, to: shard)
    }

    /// Runs a read, and answers it if its reply is final.
    ///
    /// `session` is `nil` when the connection is gone. A read that `isBound` has a place in the log, so the entry's stamp decides
    /// about all deadlines. `isFollowed`: whether another call is timed right behind this one; `nil` when the caller counts this one.
    /// - Returns: Whether it is answered. If not, it must wait as the context says, or for an entry that decides about
    ///   a deadline.
    @inline(__always)
    private mutating func answer(
        _ request: borrowing Request, _ row: Int, on shard: ShardIndex,
        _ context: inout ExecutionContext, _ reply: consuming OpenReply, for session: SessionIndex?,
        isBound: Bool = false, isFollowed: Bool? = nil, using services: inout LoopServices
    ) -> Bool {
        context.mayWait = true
        let errorCount = services.connections.writer.errorCount
        shards[shard].withMachine { services.read(row, request, on: $0, &context, for: session) }
        guard context.report.wait == nil, !context.report.isSuspended,
            isBound || !context.report.sawUncertainDeadline
        else {
            if !isBound { services.executor.dropContinuation() }
            services.connections.cancelReply(reply)
            return false
        }
        if let number = context.blockedClient { endWaitOfRead(number, on: shard, using: &services) }
        services.countLookups(context)
        if let isFollowed {
            services.countCall(
                row, request.bytes, of: session,
                hasFailed: services.connections.writer.errorCount != errorCount,
                isFollowed: isFollowed)
        }
        services.connections.endReplyInPlace(reply, into: &services.outbox)
        return true
    }

    /// The same for a read that was kept. It begins to wait if it must, or goes on waiting.
    package mutating func answer(
        kept bytes: Span<UInt8>, at location: KeyLocation, on shard: ShardIndex,
        _ context: inout ExecutionContext, for ticket: ReplyTicket, isBound: Bool = false,
        isFollowed: Bool = false, now: Moment, using services: inout LoopServices
    ) -> Bool {
        guard shards[shard].slots.serves(location.slot) else {
            // One that waits is sent elsewhere at the end of the split.
            guard context.blockedClient == nil else { return false }
            if isBound {
                services.fail(ticket, slotHasLeft(location.slot))
            } else {
                failRequest(ticket, slot: location.slot, of: shard, now: now, using: &services)
            }
            return true
        }
        if services.cluster.hasHadRules, !isBound || context.blockedClient != nil,
            !services.executor.hasCustody(
                ofKept: [UInt8](copying: bytes), on: shards[shard].ownedMachine,
                in: location.database)
        {
            if let number = context.blockedClient {
                endWaitOfRead(number, on: shard, using: &services)
            }
            failRequest(ticket, slot: location.slot, of: shard, now: now, using: &services)
            return true
        }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes, into: &frame),
            case .read = services.executor.table.rows[row].kind(onOneShard: true)
        else { preconditionFailure("a read that was kept can't be read") }
        if let number = context.blockedClient,
            let session = services.connections.session(ticket.session),
            services.connections[session].isForwarded,
            let found = services.executor.shardedStream(
                in: Request(bytes: bytes, frame: frame), row: row, of: shards[shard].ownedMachine,
                in: location.database, now: context.now), found.sharding.isReady
        {
            // The awaited key has become a sharded stream. The client's node resends the read to its partitions.
            endWaitOfRead(number, on: shard, using: &services)
            add(.notDone(ticket))
            return true
        }
        let reply = services.connections.beginReply(ticket)
        services.executor.calls.begin()
        let isAnswered = answer(
            Request(bytes: bytes, frame: frame), row, on: shard, &context, reply,
            for: services.connections.session(ticket.session), isBound: isBound,
            isFollowed: isFollowed, using: &services)
        if isBound, context.report.isSuspended {
            services.suspend(row, bytes, isRead: true, context, for: ticket)
        } else if let wait = context.report.wait, context.blockedClient == nil {
            beginWait(
                wait, ofRead: Request(bytes: bytes, frame: frame), row: row, at: location,
                on: shard, for: ticket, now: now, using: &services)
        }
        return isAnswered
    }

    /// Runs a read that is bound to a position in the log, and answers it; its request is in `bytes`.
    ///
    /// - Returns: Whether it is suspended.
    mutating func runBound(
        _ read: PendingOperation, _ bytes: [UInt8], on shard: ShardIndex,
        context: ExecutionContext, present: Int64, isLast: Bool, isFollowed: Bool, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        var context = context
        services.executor.prepare(&context, forReadAt: read.location, isLast: isLast)
        context.present = max(context.now, present)
        if read.readFloor != 0 { shards[shard].ownedMachine.setScriptReadFloor(read.readFloor) }
        _ = answer(
            kept: bytes.span.extracting(read.read), at: read.location, on: shard, &context,
            for: read.ticket, isBound: true, isFollowed: isFollowed, now: now, using: &services)
        return context.report.isSuspended
    }

    // MARK: Read indexes

    /// Whether the state is at hand, and is exactly the result of the log up to the applied index.
    package func isBetweenEntries(_ index: ShardIndex) -> Bool {
        shards[index].machine?.isReady == true && !shards[index].isRetired
            && !shards[index].isHalted && shards[index].differsAfter == nil
            && !isPartlyApplied(index) && !isSplitting(index)
    }

    /// Asks a follower's leader for a read index.
    package func requestReadIndex(
        _ number: UInt64, of index: ShardIndex, from leader: Member,
        using services: inout LoopServices
    ) {
        services.statistics.readIndexRequests += 1
        services.outbox.send(
            RaftMessage(
                group: shards[index].group,
                from: Member(replica: shards[index].replica, node: services.settings.nodeID),
                to: leader, term: shards[index].raft.term, body: .readIndexRequest(number: number)))
    }

    /// See ``RaftGroup/requestRead(now:into:)``.
    package mutating func confirmLeadership(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) -> ReadPermission {
        defer { handleRaftEffects(of: index, now: now, using: &services) }
        return shards[index].raft.requestRead(now: now, into: &raftEffects)
    }

    // MARK: Wait for a round

    mutating func serveRoundReads(
        of index: ShardIndex, through round: UInt64, now: Moment, using services: inout LoopServices
    ) {
        shards[index].confirmedRound = max(shards[index].confirmedRound, round)
        serveConfirmedReads(of: index, now: now, using: &services)
    }

    /// Serves the reads whose round is confirmed, once all entries are applied that a leader must have
    /// applied.
    mutating func serveConfirmedReads(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        guard !shards[index].roundReads.isEmpty, shards[index].machine?.isReady == true,
            shards[index].appliedIndex >= shards[index].raft.readFloor
        else { return }
        var isFirst = true
        for read in exchange(&shards[index].roundReads, with: []) {
            if read.round <= shards[index].confirmedRound, isFirst || !services.isTurnSpent {
                isFirst = false
                finish(read, of: index, now: now, using: &services)
            } else {
                shards[index].roundReads.append(read)
            }
        }
    }

    private mutating func finish(
        _ read: RoundRead, of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        if let session = services.connections.session(read.ticket.session) {
            services.connections.endRoundRead(of: session)
            if isBehindOwnWrite(session, index, services) {
                return postpone(read, on: index, now: now, using: &services)
            }
        }
        let point = shards[index].readPoint(in: read.location.database)
        var context = services.executor.readContext(
            at: read.location, index: point.index, appliedStamp: point.stamp,
            present: shards[index].stamp(now: now))
        if view(of: index, now: now).lacksRoom { context.inlineWork = inlineWorkWithoutLog }
        services.executor.calls.pause()
        let isAnswered = answer(
            kept: read.request.span, at: read.location, on: index, &context, for: read.ticket,
            now: now, using: &services)
        if !isAnswered, context.report.wait == nil {
            postpone(read, on: index, now: now, using: &services)
        }
    }

    /// Makes a read wait for the next entry.
    private mutating func postpone(
        _ read: RoundRead, on index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        // An unapplied loan step may take its keys first, so it must be admitted again.
        if services.cluster.spreads(read.location.database),
            shards[index].lastOperation > shards[index].resolvedOperation
        {
            return failRequest(
                read.ticket, slot: read.location.slot, of: index, now: now, using: &services)
        }
        var operation = PendingOperation(ticket: read.ticket, location: read.location)
        operation.readFloor = shards[index].machine?.lastReadScriptTime ?? 0
        let number = shards[index].appendRead(read.request.span, operation)
        if let session = services.connections.session(read.ticket.session) {
            services.connections[session].noteWrite(number, to: index)
        }
    }

    mutating func dropRoundReads(
        of index: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        shards[index].confirmation.cancel(&services.connections)
        for read in exchange(&shards[index].roundReads, with: []) {
            if let session = services.connections.session(read.ticket.session) {
                services.connections.endRoundRead(of: session)
            }
            failRequest(
                read.ticket, slot: read.location.slot, of: index, now: now, using: &services)
        }
    }
}

/// While the disks have no room for an entry, a read may keep the event loop for about a second before it is refused.
private var inlineWorkWithoutLog: Int { 1 << 30 }
