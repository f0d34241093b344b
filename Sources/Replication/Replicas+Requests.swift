import Commands
import DequeModule
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Reads and writes of keys whose shard this loop leads.
extension Replicas {
    // MARK: Hot path

    /// What routing needs to know of a group, worked out again when something has happened to it.
    @inline(__always)
    package mutating func view(of shard: ShardIndex, now: Moment) -> RaftView {
        if shards[shard].viewTurn != views.turn { makeView(of: shard, now: now) }
        return shards[shard].view
    }

    /// Whether `group` has the slot, and is led by this event loop in `term`.
    package mutating func leads(_ slot: SlotID, in group: GroupID, term: Term, now: Moment) -> Bool
    {
        guard let shard = shard(of: slot) else { return false }
        if shards[shard].viewTurn != views.turn { makeView(of: shard, now: now) }
        return shards[shard].view.isLeader && shards[shard].view.term == term
            && shards[shard].group == group
    }

    /// Whether this node leads the shard, and no request has to be looked at for its keys.
    @inline(__always)
    package mutating func servesAnyKey(_ shard: ShardIndex, now: Moment) -> Bool {
        if shards[shard].viewTurn != views.turn { makeView(of: shard, now: now) }
        return shards[shard].view.isLeader && !shards[shard].view.isHalted
            && shards[shard].machine?.hasShardedStreams == false
    }

    @inline(never)
    private mutating func makeView(of shard: ShardIndex, now: Moment) {
        // An audit must have no effect: without it, the cached view would have been used.
        let isAudit = views.isAudit(shards[shard].viewTurn)
        let isAsleep = shards[shard].raft.isAsleep
        if !views.isPolling, !isAudit { shards[shard].use.note(now: now.boot, isAsleep: isAsleep) }
        if isAsleep, !isAudit { activate(shard) }
        if !isAudit { shards[shard].window.age(now: now.boot) }
        let standing = shards[shard].raft.standing(now: now)
        let isSplitting = self.isSplitting(shard)
        let isReadable =
            shards[shard].machine?.isReady == true
            && shards[shard].appliedIndex >= standing.readFloor
            && !isSplitting
        let (own, told) = (shards[shard].raft.memoryLeft, standing.followersMemoryLeft)
        let left = min(own, told - memory.rise)
        let fresh = RaftView(
            isLeader: standing.isLeader, term: standing.term,
            isPaused: standing.isTransferring || isSplitting, isHalted: shards[shard].isHalted,
            lacksRoom: standing.lacksRoom, memoryLeft: min(own, told), presentMemoryLeft: left,
            certainRoom: shards[shard].local.memory.hasQuota
                || shards[shard].machine?.captureUse == .values ? 0 : left,
            hasLongRequest: shards[shard].longRequest != nil,
            holdsWrites: shards[shard].holdsWrites || writeGate.isPaused
                || lacksReplicas(shard, now: now)
                || standing.isLeader
                    && shards[shard].local.audience.awaitsListeners(in: standing.term),
            featureVersion: shards[shard].featureVersion,
            readableUntil: isReadable ? standing.leaseEnd : .zero,
            ticketLimit: isReadable && standing.isLeader
                ? shards[shard].confirmation.limit : .confirmed, present: standing.stamp)
        guard !isAudit else {
            return views.compare(
                shards[shard].view, with: fresh, of: shards[shard].group, now: now.boot)
        }
        (shards[shard].view, shards[shard].viewTurn) = (fresh, views.tag)
    }

    /// The first key of a client's request that is a sharded stream's, going by what is applied.
    package func shardedStream(
        in request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        using services: borrowing LoopServices
    ) -> (keyIndex: Int, sharding: StreamSharding)? {
        services.executor.shardedStream(
            in: request, row: row, of: shards[shard].ownedMachine, in: location.database,
            now: shards[shard].appliedStamp)
    }

    /// The fast path of ``write(_:_:at:on:for:now:using:)``, for a small write that only the log can answer, and that nothing
    /// delays. It isn't used for scripts or transactions.
    ///
    /// - Returns: Whether it is in the open batch; else nothing is done.
    @inline(__always)
    package mutating func takeAsItIs(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, using services: inout LoopServices
    ) -> Bool {
        // Behind the client's own write there is no dry run.
        guard
            request.count < services.executor.table.rows[row].onlyLoggedCount
                || !services.executor.table.rows[row].mayGrow
                    && !services.executor.table.rows[row].isMetered
                    && isBehindOwnWrite(requester.session, shard, services),
            hasCertainRoom(shard, for: request.bytes.count, services),
            services.connections[requester.session].roundReadCount == 0
        else { return false }
        prefetchKey(of: request, at: location, services)
        let operation = PendingOperation(
            ticket: services.connections.reserveReply(for: requester), location: location,
            row: Int16(truncatingIfNeeded: row))
        take(request.bytes, as: operation, on: shard, using: &services)
        return true
    }

    /// Whether nothing delays a write of so many bytes that makes no more than it brings.
    @inline(__always)
    package func hasCertainRoom(
        _ shard: ShardIndex, for byteCount: Int, _ services: borrowing LoopServices
    )
        -> Bool
    {
        shards[shard].view.takesWrites
            && byteCount
                <= min(services.settings.limits.writeByteCount, services.settings.partByteCount)
            && byteCount < shards[shard].view.certainRoom &- memory.awaitedGrowth
            && hasRoom(shard, for: byteCount, limit: services.settings.proposalByteCount)
            && fitsIntoBatch(shard, byteCount)
    }

    /// Adds such a write to the shard's open batch.
    @inline(__always)
    package mutating func take(
        _ request: Span<UInt8>, as operation: PendingOperation, on shard: ShardIndex,
        using services: inout LoopServices
    ) {
        append(request, at: operation.location, to: shard, operation, using: &services)
        memory.awaitedGrowth &+= request.count
    }

    /// Takes a write into the shard's open batch, or answers it at once if it changes nothing.
    ///
    /// This node must lead the shard. `row` is the command's in the ``DispatchTable``.
    /// - Returns: `nil` while no leader of the shard can do it.
    @inline(never)
    package mutating func write(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        terms: WriteTerms = WriteTerms(),
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        if let error = services.sizeError(request, row: row) {
            return services.refuse(requester, error)
        }
        let (group, view) = (shards[shard].group, shards[shard].view)
        if view.isPaused || shards[shard].offload != nil { return nil }
        if view.holdsWrites {
            if shards[shard].holdsWrites { return .wait(.backlog(group)) }
            if isGated(request, row, on: shard, now: now, services) {
                return gate(
                    request, row, at: location, on: shard, for: requester, now: now,
                    using: &services)
            }
        }
        if view.featureVersion < FeatureVersion.newest,
            awaitsFeatureVersion(
                request, row, at: view.featureVersion, of: requester.session, services)
        {
            return nil
        }
        if services.executor.table.isTransaction(row), TransactionRequest.hasWatchedKeys(request),
            let renewed = SpreadWatch.renewingWatches(
                of: request, on: shards[shard].ownedMachine, in: location.database,
                applied: shards[shard].appliedIndex.rawValue, now: shards[shard].appliedStamp)
        {
            return write(
                renewed: renewed, row, at: location, on: shard, terms: terms, for: requester,
                now: now, using: &services)
        }
        let isLong =
            isSentInParts(request.bytes.count, to: shard, using: services)
            && services.executor.table.mayTravelInParts(request)
        if view.hasLongRequest,
            mustWaitForLongRequest(requester.session, isLong: isLong, on: shard)
        {
            return .wait(.longRequest(group))
        }
        // To weigh a write may take long, and one that waits is tried again in each turn.
        if services.executor.table.rows[row].mayGrow, !view.lacksRoom,
            !hasRoom(shard, for: 0, limit: services.settings.proposalByteCount)
        {
            return .wait(.backlog(group))
        }
        let (estimate, addsEvents) = estimateGrowth(
            request, row, at: location, on: shard, present: view.present, services)
        let growth = estimate.byteCount
        guard
            view.lacksRoom
                || hasRoom(
                    shard, for: (isLong ? 0 : request.bytes.count) + growth,
                    limit: services.settings.proposalByteCount)
                    && (isLong || fitsIntoBatch(shard, request.bytes.count))
        else { return .wait(.backlog(group)) }
        if services.connections[requester.session].roundReadCount > 0 {
            return .wait(.round(group))
        }
        let mayDryRun =
            request.count >= services.executor.table.rows[row].dryRunCount
            && view.ticketLimit > .confirmed
            && !isBehindOwnWrite(requester.session, shard, services)
        if mayDryRun,
            let disposition = dryRun(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
        {
            return disposition
        }
        guard entersWindow(row, of: shard, now: now, services) || terms.hasBorrowedKey else {
            return .wait(.window(group))
        }
        if estimate.scriptByteCount > 0 || estimate.copyCount > 0, !view.lacksRoom,
            mustAwaitReservations(
                requester.session, in: location.database, of: shard, now: now, using: services)
        {
            return waitForMemory(requester, now: now, using: &services)
        }
        var memoryTerm = terms.isMemoryFull ? .full : terms.claim?.memory ?? .available
        let byteCount = request.bytes.count + growth + terms.extraByteCount
        if byteCount >= view.certainRoom - memory.awaitedGrowth {
            switch checkMemory(
                for: request, row, byteCount: byteCount, in: location.database, of: shard,
                growth: growth, addsEvents: addsEvents, term: memoryTerm, ownersClaim: terms.claim,
                isDiskFull: view.lacksRoom,
                mayDryRun: mayDryRun, requester, now: now, using: &services)
            {
            case .admitted(let term): memoryTerm = term
            case .stopped(let disposition): return disposition
            }
        }
        if view.lacksRoom { return refuseForRoom(requester, using: &services) }
        if estimate.countsSubscribers, !prepareToPublish(to: shard, now: now, using: &services) {
            return .wait(.backlog(group))
        }
        if let credit = terms.claim?.credit {
            services.connections[requester.session].requeueCredit.spend(credit, now: now.boot)
        }
        let operation = beginWrite(request, row, at: location, for: requester, now: now, &services)
        if isLong {
            begin(
                long: request, operation, on: shard, for: requester.session, growth: growth,
                term: memoryTerm, ownerLacksReplicas: terms.lacksReplicas, &services)
        } else {
            append(
                admitted: request, row, operation, at: location, terms: terms, to: shard,
                for: requester.session, estimate: estimate, addsEvents: addsEvents,
                term: memoryTerm, now: now, &services)
        }
        return .accepted
    }

    @inline(never)
    private mutating func write(
        renewed bytes: [UInt8], _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        terms: WriteTerms, for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        var frame = RequestFrame()
        guard services.executor.parseKept(bytes.span, into: &frame) == row else {
            preconditionFailure("a transaction with renewed watches can't be read")
        }
        return write(
            Request(bytes: bytes.span, frame: frame), row, at: location, on: shard, terms: terms,
            for: requester, now: now, using: &services)
    }

    /// Whether the write needs a feature version that the cluster has, and the shard is about to get.
    @inline(__always)
    private func awaitsFeatureVersion(
        _ request: borrowing Request, _ row: Int, at featureVersion: UInt16,
        of session: SessionIndex,
        _ services: borrowing LoopServices
    ) -> Bool {
        featureVersion < services.executor.featureVersion(of: row, request)
            || featureVersion < FeatureVersion.failover
                && services.connections[session].pinnedAttempt != 0
    }

    /// Returns the estimate, and whether the write appends events to a capture stream.
    @inline(__always)
    private func estimateGrowth(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        present: Int64, _ services: borrowing LoopServices
    ) -> (GrowthEstimate, addsEvents: Bool) {
        var estimate = services.executor.estimateGrowth(
            row, request, on: shards[shard].ownedMachine, at: location,
            appliedStamp: shards[shard].appliedStamp, present: present)
        let addsEvents =
            shards[shard].ownedMachine.captureUse != .none
            && services.executor.addCapturedEvents(
                of: row, request, on: shards[shard].ownedMachine, in: location.database,
                now: shards[shard].appliedStamp, pendingByteCount: shards[shard].inFlightByteCount,
                to: &estimate)
        return (estimate, addsEvents)
    }

    private enum MemoryVerdict {
        case admitted(ScriptTerms.Memory)
        /// The write waits or is refused; `nil` while that can't be decided.
        case stopped(Disposition?)
    }

    /// Checks a write that exceeds ``RaftView/certainRoom`` against the memory limits and reserves.
    @inline(never)
    private mutating func checkMemory(
        for request: borrowing Request, _ row: Int, byteCount: Int, in database: DatabaseID,
        of shard: ShardIndex,
        growth: Int, addsEvents: Bool, term: ScriptTerms.Memory, ownersClaim: ReserveClaim?,
        isDiskFull: Bool, mayDryRun: Bool,
        _ requester: Requester, now: Moment, using services: inout LoopServices
    ) -> MemoryVerdict {
        var term = term
        let isExempt =
            growth == 0
            && services.executor.helpsDrainStream(
                row, request, on: shards[shard].ownedMachine, in: database,
                now: shards[shard].appliedStamp)
        let error =
            isExempt
            ? nil : services.executor.memoryError(row, request) ?? (addsEvents ? .outOfMemory : nil)
        var room =
            error == nil && !services.executor.table.rows[row].mayRunScript
            ? Room.there
            : room(
                for: byteCount, growth: growth, in: database, of: shard, now: now, using: services)
        if room == .lacking || room == .overQuota, term != .full {
            let need = ReserveNeed(byteCount: byteCount, growth: growth, database: database)
            let cause: CommandError = room == .lacking ? .outOfMemory : .overQuota
            if services.executor.table.rows[row].loanStep == .room, !request[3].isEmpty {
                switch reportReserve(on: request[3], need, of: shard, now: now, services) {
                case .coming?: room = .coming
                case .there(let reports)?:
                    let error = ReserveReport.error(cause, with: reports)
                    return .stopped(services.refuse(requester, error))
                case nil: break
                }
            } else if let reserve = roomInReserve(
                for: request, row, need, ownersClaim: ownersClaim, of: shard,
                session: requester.session, now: now, using: &services)
            {
                room = reserve.room
                if term != .workersReserve, reserve.memory != .available { term = reserve.memory }
            }
        }
        if room == .coming, !isDiskFull {
            return .stopped(waitForMemory(requester, now: now, using: &services))
        }
        guard room == .lacking || room == .overQuota, let error else {
            return .admitted(room == .there ? term : .full)
        }
        // It may be done already. Then its replies are kept, and can be looked up soon.
        if services.executor.beginsWithOnce(row, request) {
            guard mayDryRun else { return .stopped(nil) }
            guard isCurrent(shard, for: requester.session, now: now, services) else {
                return .stopped(
                    awaitConfirmation(of: shard, for: requester, now: now, using: &services))
            }
        }
        guard room == .lacking else {
            return .stopped(refuseForQuota(request, row, requester, using: &services))
        }
        services.statistics.memoryRefusals += 1
        return .stopped(services.refuse(requester, memoryRefusal(error)))
    }

    /// Notes an admitted write in its session, and reserves the position of its reply.
    @inline(__always)
    private mutating func beginWrite(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, now: Moment, _ services: inout LoopServices
    ) -> PendingOperation {
        if services.executor.table.rows[row].alwaysBlocks {
            // The client's node counts it too.
            services.connections[requester.session].requeueCredit.noteTaken(1, now: now.boot)
        } else if services.creditsTakenJobs, services.executor.table.rows[row].isBlocking,
            services.executor.table.rows[row].takesJobs
        {
            services.creditTakenJobs(1, to: requester.session, now: now.boot)
        }
        if !services.executor.table.isTransaction(row) {
            prefetchKey(of: request, at: location, services)
        }
        return PendingOperation(
            ticket: services.connections.reserveReply(for: requester), location: location,
            row: Int16(row))
    }

    /// Starts to log an admitted write in parts.
    @inline(never)
    private mutating func begin(
        long request: borrowing Request, _ operation: PendingOperation, on shard: ShardIndex,
        for session: SessionIndex, growth: Int, term: ScriptTerms.Memory, ownerLacksReplicas: Bool,
        _ services: inout LoopServices
    ) {
        logUnloggedReplies(of: session, to: shard, using: &services)
        let array = services.array(of: request)
        begin(
            LongRequest(
                bytes: array.isEmpty ? [UInt8](copying: request.bytes) : array,
                operation: operation,
                tag: services.connections[session].tag(of: operation.ticket.sequence),
                growth: growth, memory: term, ownerLacksReplicas: ownerLacksReplicas), on: shard,
            fault: services.settings.fault)
    }

    /// Adds an admitted write to the open batch, behind its budget and script terms, and counts its memory.
    @inline(__always)
    private mutating func append(
        admitted request: borrowing Request, _ row: Int, _ operation: PendingOperation,
        at location: KeyLocation, terms: WriteTerms, to shard: ShardIndex,
        for session: SessionIndex, estimate: GrowthEstimate, addsEvents: Bool,
        term: ScriptTerms.Memory, now: Moment, _ services: inout LoopServices
    ) {
        if services.executor.table.rows[row].mayGrow && services.executor.table.rows[row].isBudgeted
            || addsEvents && estimate.scriptByteCount > 0, term != .full
        {
            reserve(for: estimate, in: location.database, of: shard, now: now, using: &services)
        }
        if services.executor.table.rows[row].mayRunScript {
            appendScriptTerms(
                memory: term, ownerLacksReplicas: terms.lacksReplicas, to: shard, using: &services)
        }
        let kind = terms.kind
        append(request.bytes, at: location, kind: kind, to: shard, operation, using: &services)
        if kind == .chainHead {
            shards[shard].open.chainSession = Int32(session.rawValue)
        } else if kind == .keyLoan, KeyLoanRequest.carriesValues(request.bytes) {
            shards[shard].open.loanByteCount += request.bytes.count
        } else if terms.extraByteCount < 0 {
            shards[shard].open.loanByteCount -= terms.extraByteCount
            memory.awaitedGrowth += terms.extraByteCount
        }
        shards[shard].open.growth += estimate.byteCount
        memory.awaitedGrowth += request.bytes.count + estimate.byteCount
    }

    /// Adds a write to the shard's open batch.
    @inline(__always)
    package mutating func append(
        _ request: Span<UInt8>, at location: KeyLocation, kind: EntryCommandKind = .request,
        to shard: ShardIndex, _ operation: PendingOperation, using services: inout LoopServices
    ) {
        let session = operation.ticket.session.index
        if services.connections[session].pinnedAttempt == 0 {
            appendCommand(request, at: location, kind: kind, to: shard, using: &services)
        } else {
            appendTagged(
                request, at: location, kind: kind, to: shard, of: session,
                sequence: operation.ticket.sequence, using: &services)
        }
        let number = shards[shard].append(operation)
        services.connections[session].noteWrite(number, to: shard)
    }

    @inline(never)
    private mutating func appendTagged(
        _ request: Span<UInt8>, at location: KeyLocation, kind: EntryCommandKind,
        to shard: ShardIndex, of session: SessionIndex, sequence: UInt64,
        using services: inout LoopServices
    ) {
        if !services.connections[session].unloggedReplies.isEmpty {
            logUnloggedReplies(of: session, to: shard, using: &services)
        }
        if shards[shard].payload.isEmpty { beginPayload(of: shard, using: &services) }
        shards[shard].append(
            request, at: location, kind: kind, tag: services.connections[session].tag(of: sequence))
    }

    @inline(never)
    private mutating func logUnloggedReplies(
        of session: SessionIndex, to shard: ShardIndex, using services: inout LoopServices
    ) {
        for (number, reply) in services.connections[session].unloggedReplies.take()
        where services.settings.fault != .noLiteralReceipts {
            if shards[shard].payload.isEmpty { beginPayload(of: shard, using: &services) }
            shards[shard].append(
                reply.span, at: .none, kind: .literal,
                tag: services.connections[session].tag(of: UInt64(number)))
        }
    }

    /// Logs a shadow read like a write of its flow, behind its original. If it can't be logged, its original has no receipt.
    ///
    /// - Returns: What it must wait for.
    @inline(never)
    package mutating func log(
        shadow: Span<UInt8>, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, using services: inout LoopServices
    ) -> WaitReason? {
        let (view, group, session) = (shards[shard].view, shards[shard].group, requester.session)
        guard let sequence = requester.sequence, services.connections[session].pinnedAttempt != 0,
            view.featureVersion >= FeatureVersion.failover,
            !view.lacksRoom, !view.isHalted
        else { return nil }
        if view.isPaused { return .leader(group) }
        if services.connections[session].roundReadCount > 0 { return .round(group) }
        if view.hasLongRequest, mustWaitForLongRequest(session, isLong: false, on: shard) {
            return .longRequest(group)
        }
        guard hasRoom(shard, for: shadow.count, limit: services.settings.proposalByteCount) else {
            return .backlog(group)
        }
        appendTagged(
            shadow, at: location, kind: .shadow, to: shard, of: session, sequence: sequence,
            using: &services)
        guard services.settings.fault != .dryRunPassesShadow else { return nil }
        shards[shard].lastOperation += 1
        services.connections[session].noteWrite(shards[shard].lastOperation, to: shard)
        return nil
    }

    /// Tells the replicas what the next write's scripts go by, unless the open batch has said that.
    mutating func appendScriptTerms(
        memory: ScriptTerms.Memory, ownerLacksReplicas: Bool, to shard: ShardIndex,
        using services: inout LoopServices
    ) {
        let featureVersion = shards[shard].featureVersion
        if featureVersion >= FeatureVersion.scriptClock {
            appendScriptTime(to: shard, using: &services)
        }
        var terms = services.executor.scriptTerms
        terms.memory = memory
        if writeGate.followerCount > 0, featureVersion >= FeatureVersion.clusterWideControls {
            terms.lacksReplicas =
                ownerLacksReplicas || lacksReplicas(shard, now: services.executor.present)
        }
        terms.memoryLimit = shards[shard].local.scriptMemoryLimit
        terms = terms.supported(at: featureVersion)
        guard
            terms != shards[shard].open.scriptTerms ?? ScriptTerms().supported(at: featureVersion),
            featureVersion >= FeatureVersion.scripts
        else { return }
        let bytes = terms.bytes
        appendCommand(bytes.span, at: .none, kind: .scriptTerms, to: shard, using: &services)
        shards[shard].open.scriptTerms = terms
    }

    /// Logs the present in microseconds: once per batch, and again after a read-only script, whose time the next script must pass.
    private mutating func appendScriptTime(to shard: ShardIndex, using services: inout LoopServices)
    {
        let lastRead = shards[shard].machine?.lastReadScriptTime ?? 0
        guard shards[shard].open.scriptTime <= lastRead else { return }
        let correction = shards[shard].machine?.clockCorrection ?? .none
        let present = ScriptClock.microseconds(
            stamp: correction.wallTime(of: shards[shard].view.present),
            now: services.executor.present)
        shards[shard].open.scriptTime = max(present, lastRead + 1)
        let bytes = ScriptClock.encode(shards[shard].open.scriptTime)
        appendCommand(bytes.span, at: .none, kind: .scriptTime, to: shard, using: &services)
    }

    /// Adds a command to the payload of the shard's open batch.
    @inline(__always)
    package mutating func appendCommand(
        _ request: Span<UInt8>, at location: KeyLocation, kind: EntryCommandKind,
        to shard: ShardIndex, using services: inout LoopServices
    ) {
        if shards[shard].payload.isEmpty { beginPayload(of: shard, using: &services) }
        EntryPayload.append(
            request, at: location, kind: kind, to: &shards[shard].payload)
        shards[shard].open.commandCount += 1
    }

    /// Begins the payload of the shard's open batch.
    @inline(never)
    mutating func beginPayload(of shard: ShardIndex, using services: inout LoopServices) {
        if shards[shard].raft.isAsleep { activate(shard) }
        EntryPayload.begin(
            in: &shards[shard].payload, featureVersion: shards[shard].featureVersion,
            seed: services.generator.next())
        if !eventClasses.isEmpty { logEventClasses(to: shard) }
        guard services.executor.streamNodeSize != .standard, shards[shard].kind == .shard,
            shards[shard].featureVersion >= FeatureVersion.streamNodeSize
        else { return }
        let size = services.executor.streamNodeSize.bytes
        EntryPayload.append(size.span, at: .none, kind: .streamNodeSize, to: &shards[shard].payload)
        shards[shard].open.commandCount += 1
    }

    /// Whether the shard may take an operation of `byteCount` bytes if `limit` may be in flight. A large one gets an
    /// entry of its own, so that no entry is larger than the limit and no larger than its largest request.
    @inline(__always)
    package func hasRoom(_ shard: ShardIndex, for byteCount: Int, limit: Int) -> Bool {
        let open = shards[shard].openByteCount
        return shards[shard].proposedByteCount &+ open < limit
            && (open == 0 || open &+ byteCount <= limit)
    }

    /// Whether the ``WorkWindow`` lets a request into the log. One that full disks will refuse doesn't wait.
    @inline(__always)
    mutating func entersWindow(
        _ row: Int, of shard: ShardIndex, now: Moment, _ services: borrowing LoopServices
    ) -> Bool {
        !services.executor.table.rows[row].isMetered
            || shards[shard].enterWindow(roundWork: services.settings.roundWork, now: now.boot)
            || shards[shard].view.lacksRoom
    }

    /// Whether the open batch stays small with a request. Many of some hundred KB would else become one entry while the disk
    /// is busy, and what other shards write would wait for all of it.
    @inline(__always)
    private func fitsIntoBatch(_ shard: ShardIndex, _ byteCount: Int) -> Bool {
        let open = shards[shard].payload.count
        return open == 0 || open &+ byteCount <= batchByteCount
    }

    @inline(__always)
    package func isBehindOwnWrite(
        _ session: SessionIndex, _ shard: ShardIndex, _ services: borrowing LoopServices
    ) -> Bool {
        services.connections[session].lastWrite(to: shard)
            > shards[shard].resolvedOperation && services.settings.fault != .readBeforeOwnWrite
    }

    /// Answers a write that changes nothing. Without confirmed leadership it is only rehearsed, so that a write that needs an entry
    /// doesn't wait for a round first.
    ///
    /// - Returns: `nil` if it needs an entry.
    mutating func dryRun(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation, on shard: ShardIndex,
        for requester: Requester, now: Moment, using services: inout LoopServices
    ) -> Disposition? {
        let isRehearsal =
            !isCurrent(shard, for: requester.session, now: now, services)
            && services.settings.fault != .dryRunUnconfirmed
        let point = shards[shard].readPoint(in: location.database)
        var context = services.executor.readContext(
            at: location, index: point.index, appliedStamp: point.stamp,
            present: shards[shard].view.present)
        // What would have to wait has no final reply.
        context.mayWait = true
        context.touchesKeys = !isRehearsal && services.touchesKeys(requester.session)
        // In doubt, a script's trial leaves the refusal of its writes to the log.
        context.scriptTerms.isMemoryFull =
            request.bytes.count >= shards[shard].view.certainRoom &- memory.awaitedGrowth
        context.scriptTerms.lacksReplicas = shards[shard].view.holdsWrites
        let byteLimit = services.connections[requester.session].unloggedReplies.trialByteLimit
        let reply = services.connections.beginReply(to: requester)
        let isFinal = services.executor.dryRun(
            row, request, on: shards[shard].ownedMachine, &context, trialByteLimit: byteLimit,
            isRehearsal: isRehearsal, into: &services.connections.writer)
        guard isFinal, !isRehearsal else {
            services.connections.cancelReply(reply)
            return isFinal
                ? awaitConfirmation(of: shard, for: requester, now: now, using: &services) : nil
        }
        services.endReply(reply)
        services.statistics.dryRuns += 1
        return .executed
    }

    func refuseForRoom(
        _ requester: Requester, using services: inout LoopServices
    ) -> Disposition {
        services.statistics.diskRefusals += 1
        return services.refuse(requester, CommandError(noRoomError))
    }

    /// Proposes the removal of all keys to the shards that are led here.
    ///
    /// - Returns: How many there are: each ends in an event for the gather.
    package mutating func flushShards(
        for gather: UInt64, now: Moment, using services: inout LoopServices
    ) -> Int {
        var count = 0
        for shard in shards.indices
        where shards[shard].isLeader && shards[shard].kind == .shard {
            count += 1
            if shards[shard].isHalted {
                let error = haltError(of: shard, using: services)
                add(.shardFailed(gather: gather, error.text, mayBeDone: false))
            } else if shards[shard].raft.lacksRoom(now: now) {
                add(.shardFailed(gather: gather, noRoomError, mayBeDone: false))
            } else if writeGate.isPaused {
                add(.shardFailed(gather: gather, "TRYAGAIN writes are paused", mayBeDone: false))
            } else if lacksReplicas(shard, now: now) {
                add(.shardFailed(gather: gather, WriteGate.refusal, mayBeDone: false))
            } else {
                appendCommand(
                    Span<UInt8>(), at: .none, kind: .flushDatabase, to: shard, using: &services)
                _ = shards[shard].append(.gatherPart(gather))
            }
        }
        return count
    }

    // MARK: Who leads

    /// Whether other nodes know better who leads the group: no replica of it is here, or one that gives up its place. The
    /// others don't talk to that any more, so it mustn't take their silence for the loss of the leader.
    package func goesByHints(of group: GroupID, _ cluster: borrowing ClusterView) -> Bool {
        guard let index = shardIndexes[group] else { return true }
        guard let record = cluster.metadata.shards[group] else { return false }
        return !record.target.contains { $0.replica == shards[index].replica }
    }

    /// Another node that is known to lead the group at the newest term.
    package func otherLeader(of group: GroupID, by cluster: borrowing ClusterView) -> NodeID? {
        guard let entry = cluster.leaders[group], let leader = entry.leader,
            leader != cluster.nodeID
        else { return nil }
        if let index = shardIndexes[group], shards[index].raft.term > entry.term { return nil }
        return leader
    }

    /// Where a group is led; `nil` while no reachable leader is known. The turn's requests for that leader get a follower's ``ReadVote``.
    package mutating func target(
        of group: GroupID, hostedAs shard: ShardIndex?, now: Moment,
        _ services: borrowing LoopServices
    )
        -> ForwardTarget?
    {
        if let shard {
            let view = view(of: shard, now: now)
            if view.isLeader { return .here(view.term) }
            if !exchange(&shards[shard].hasForwarded, with: true) { forwardingShards.append(shard) }
        }
        if let node = otherLeader(of: group, by: services.cluster) {
            return services.outbox.bulkLinks[node] == nil ? nil : .node(node)
        }
        // One of this loop may lack a slot that it is giving to a child.
        let isOnOtherLoop =
            services.cluster.loop(of: group) != services.settings.loopIndex
            && services.cluster.isReplicatedHere(group)
        return isOnOtherLoop && services.cluster.leaders[group]?.leader == services.settings.nodeID
            ? .loop(services.cluster.loop(of: group)) : nil
    }

    /// A `MOVED` error to another node that is known to lead the group at the newest term.
    package func moved(slot: SlotID, group: GroupID, by cluster: borrowing ClusterView) -> String? {
        guard let leader = otherLeader(of: group, by: cluster) else { return nil }
        return cluster.movedError(slot, to: leader)
    }
}

/// How large an entry of several requests becomes.
private let batchByteCount = 1 << 20
