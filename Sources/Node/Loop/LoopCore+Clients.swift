import Commands
package import NodeProtocol
package import Primitives
import RESP
package import Sessions
import ShardState

/// Clients that come and go, and what they are sent.
extension LoopCore {
    /// A client has connected.
    ///
    /// - Parameters:
    ///   - listener: Which listener it came in on.
    ///   - remote: Its address.
    ///   - now: The time.
    /// - Returns: What names the connection from now on.
    package mutating func clientConnected(
        _ listener: ListenerKind, remote: Address, now: Moment
    ) -> ConnectionID {
        services.statistics.connections += 1
        let index = open(.client(listener, remote: remote), now: now)
        if services.connections[index].isStandaloneClient {
            services.connections[index].database = services.cluster.plainDatabaseZero
        }
        access.logOut(index, &services)
        return services.connections.id(of: index)
    }

    /// The client that has just connected is beyond `maxclients`.
    package mutating func clientIsSpare(_ id: ConnectionID) {
        if let index = services.connections.session(id) { spareClients.add(index, &services) }
    }

    /// A client has completed a handshake of TLS.
    package mutating func clientSpeaksTLS(_ id: ConnectionID) {
        guard let index = services.connections.session(id) else { return }
        services.connections[index].changeClient { $0.speaksTLS = true }
    }

    /// A connection has ended because of TLS, or because it had none.
    package mutating func noteTLSFailure() { services.statistics.tlsFailures += 1 }

    mutating func open(_ origin: SessionOrigin, now: Moment) -> SessionIndex {
        let index = services.connections.open(origin, now: now)
        if services.connections[index].usesForwarding { forwarding.open(index) }
        migrator.open(index)
        return index
    }

    /// The client's socket has failed or was reset. The requests that it has delivered still run, unless the ``OverloadGate`` drops them.
    ///
    /// - Returns: Whether the session has ended. Otherwise ``LoopEffect/dropClient(_:)`` follows when it does.
    package mutating func clientDisconnected(_ id: ConnectionID, now: Moment) -> Bool {
        guard let index = services.connections.session(id) else { return true }
        if dropIfAbandoned(index, now: now) { return false }
        endInput(of: index, now: now)
        if HalfClosedClients.isFinished(services.connections[index]) {
            clientClosed(id, now: now)
            return true
        }
        halfClosed.add(index, isDisconnected: true, now: now.boot, in: services.connections)
        return false
    }

    /// Ends a session and discards its waiting input. Requests that have started may still take effect.
    package mutating func clientClosed(_ id: ConnectionID, now: Moment) {
        guard let index = services.connections.session(id) else { return }
        endInput(of: index, now: now)
        endParts(of: services.key(of: index))
        endFsyncWait(services.connections[index].waitNumber)
        close(carriers: gathers.disconnect(index, services.connections))
        subscribers.forget(index, using: &services)
        if services.connections[index].usesForwarding {
            forwarding.close(index, using: &services)
        }
        services.connections.remove(index)
        replicas.endCancelledWaits(now: now, using: &services)
        services.outbox.postToOtherLoops(.closed(id))
    }

    /// The client has closed its sending side. It gets the replies that it is owed, and is then closed.
    package mutating func clientHalfClosed(_ id: ConnectionID, now: Moment) {
        guard let index = services.connections.session(id),
            !dropIfAbandoned(index, now: now)
        else { return }
        halfClosed.add(index, isDisconnected: false, now: now.boot, in: services.connections)
        endInput(of: index, now: now)
    }

    /// Ends the session of a client that has timed out during an overload, without running its input.
    private mutating func dropIfAbandoned(_ index: SessionIndex, now: Moment) -> Bool {
        guard overload.noteDeparture(of: index, now: now.boot, &services) else { return false }
        services.connections[index].hasInputEnded = true
        drop(index, now: now)
        return true
    }

    /// Closes a client's connection at once, unless it is gone.
    package mutating func dropClient(_ id: ConnectionID, now: Moment) {
        if let index = services.connections.session(id) { drop(index, now: now) }
    }

    /// The node is about to stop, and reads nothing more from the client.
    package mutating func stopReading(from id: ConnectionID, now: Moment) {
        if let index = services.connections.session(id) { endInput(of: index, now: now) }
    }

    /// Executes the client's last request, and cancels it if it blocks: ahead of what other clients have sent in this turn.
    private mutating func endInput(of index: SessionIndex, now: Moment) {
        guard !services.connections[index].hasInputEnded else { return }
        if services.connections[index].hasArrived {
            services.connections[index].hasArrived = false
            if services.connections[index].waitReason == nil { useInput(of: index, now: now) }
        }
        if services.connections[index].waitReason == .admission {
            services.connections.suspend(index, until: .turn, now: now)
        }
        if services.connections[index].waitReason == .readIndex {
            // Writes may follow the read, so the input is forwarded now.
            services.connections[index].waitReason = nil
            services.connections[index].skippedFollowerReadCount = 1
            useInput(of: index, now: now)
        }
        services.connections[index].hasInputEnded = true
        cancelBlockingRequest(of: index, now: now)
    }

    /// Forgets what was to be done for a connection that is gone.
    mutating func endParts(of connection: NodeConnection) {
        deferredParts.removeAll { part in
            if case .scan(let walk) = part.kind { walk.connection == connection } else { false }
        }
        for number in replicas.removeWaits(of: connection) {
            finishPart(number)
        }
    }

    /// Closes a client's connection at once.
    mutating func drop(_ index: SessionIndex, now: Moment) {
        let id = services.connections.id(of: index)
        services.outbox.add(.dropClient(id))
        clientClosed(id, now: now)
    }

    /// Closes clients; the one that asks for it has its reply first.
    ///
    /// - Returns: How many.
    mutating func kill(_ filter: ClientFilter, now: Moment) -> Int {
        let killed = ClientList.clients(filter, subscribers, services)
        for index in killed {
            if filter.asker == services.key(of: index) {
                services.connections.close(index, into: &services.outbox)
            } else {
                drop(index, now: now)
            }
        }
        return killed.count
    }

    // MARK: Migration

    /// The loop for new standalone clients and proxies; `nil` if any will do.
    package var loopOfDatabaseZero: Int? {
        guard services.settings.hasLoopAffinity else { return nil }
        return services.cluster.loop(ofDatabase: services.cluster.plainDatabaseZero)
    }

    mutating func considerMigration(of index: SessionIndex, now: Moment) {
        // Logins are checked again once the users are current, which would miss a client between two loops.
        guard case .current = access.knowledge,
            spareClients.isEmpty || services.connections[index].client?.isSpare != true
        else { return }
        migrator.noteRead(of: index, subscribers, now: now, using: &services)
    }

    /// Performs ``LoopEffect/migrateClients``.
    ///
    /// `detach` posts a client and its socket to the given loop, or returns `false` to keep them here. It must not call the core.
    package mutating func migrateClients(
        now: Moment, detach: (ConnectionID, MigratingClient, _ loop: Int) -> Bool
    ) {
        for (index, loop) in migrator.takeDepartures(services.connections, subscribers) {
            var written = forwarding.groupsWrittenElsewhere(by: index)
            for shard in replicas.shards.indices
            where services.connections[index].lastWrite(to: shard) > 0 {
                written.append(replicas.shards[shard].group)
            }
            let id = services.connections.id(of: index)
            let client = MigratingClient(services.connections[index], writtenGroups: written)
            if detach(id, client, loop) { clientClosed(id, now: now) }
        }
        migrator.barrier.release(into: &services.outbox)
        startReleasedQueries(now: now)
    }

    /// Takes over a client from another loop. Its unread input is executed at the end of the turn.
    package mutating func clientMigrated(_ client: MigratingClient, now: Moment) -> ConnectionID {
        services.statistics.clientMigrations += 1
        let index = open(client.origin, now: now)
        client.restore(into: &services.connections[index])
        services.connections[index].noteUnfinishedWrites()
        if services.connections[index].client?.stalenessMilliseconds != nil {
            services.connections.mayReadStale = true
        }
        forwarding.noteEarlierWrites(to: client.writtenGroups, by: index)
        services.connections.suspend(index, until: .migration, now: now)
        // Its user may have been changed or deleted meanwhile.
        adoptUser(of: index, now: now)
        return services.connections.id(of: index)
    }

    // MARK: RDB transfers

    /// Executes `REPLCONF`, `SYNC` or `PSYNC`.
    mutating func replication(_ request: borrowing Request, for requester: Requester) -> Disposition
    {
        let index = requester.session
        var options = services.connections[index].client?.syncOptions ?? SyncOptions()
        do throws(CommandError) {
            if request[0].equalsIgnoringCase(text: "replconf") {
                try options.configure(request)
                services.connections[index].changeClient { $0.syncOptions = options }
                return services.acknowledge(requester)
            }
            try options.check(request)
            guard services.connections[index].isStandaloneClient else {
                throw CommandError(
                    "ERR SYNC is served on the standalone port (listen.plain, usually 6379)")
            }
            guard !subscribers.listens(index) else {
                throw CommandError(
                    "ERR SYNC needs a connection without subscriptions, tracking or MONITOR")
            }
        } catch {
            return services.refuse(requester, error)
        }
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        services.outbox.add(.exportRDB(services.connections.id(of: index)))
        // The rest of the input is discarded, and the shell closes the connection after the file.
        return .close
    }

    /// Hands a session over to the node's exporter, whose requests bypass ACLs and may read snapshots. From now on the shell must
    /// pass neither the socket's input to the session, nor new output to the socket.
    ///
    /// - Returns: `nil` if the client has left, or has continued after `SYNC`.
    package mutating func beginExport(_ id: ConnectionID) -> RDBRequest? {
        guard let index = services.connections.session(id),
            let client = services.connections[index].client,
            services.connections[index].takesRequests, services.connections[index].isOrdinary,
            services.connections[index].isAnswered, services.connections[index].input.isEmpty,
            !subscribers.listens(index)
        else { return nil }
        services.connections[index].changeClient { $0.isExporting = true }
        services.connections[index].muting.turnOn(next: services.connections[index].replies.next)
        return RDBRequest(
            isFunctionsOnly: client.syncOptions.isFunctionsOnly,
            redisVersion: services.configuredRedisVersion,
            client: "user \(client.login.user) at \(services.connections.address(of: index))")
    }

    /// Opens the session through which the exporter reads for ``LoopEffect/saveRDB(delayMilliseconds:)``.
    package mutating func openSaveSession(now: Moment) -> (id: ConnectionID, redisVersion: String?)
    {
        let index = open(.client(.plain, remote: Address(host: "rdb-save", port: 0)), now: now)
        services.connections[index].database = services.cluster.plainDatabaseZero
        services.connections[index].isAuthenticated = true
        services.connections[index].changeClient { ($0.isExporting, $0.isInternal) = (true, true) }
        return (services.connections.id(of: index), services.configuredRedisVersion)
    }

    package mutating func rdbSaveStarted() { administration.rdbSaves.noteStart(replicas) }

    package mutating func rdbSaveEnded(_ outcome: RDBSaveOutcome, now: Moment) {
        for number in administration.rdbSaves.finish(outcome, now: now, into: &services.outbox) {
            switch outcome {
            case .saved: finishPart(number)
            case .failed(let reason):
                finishPart(number, failure: "ERR the RDB file was not saved: \(reason)")
            }
        }
    }

    // MARK: Browsers

    /// Closes a connection that speaks HTTP, without an answer, as Redis does.
    mutating func closeBrowser(_ index: SessionIndex, now: Moment) -> Disposition {
        // At most once a minute: a client that connects again and again must not fill the log.
        if administration.lastBrowserWarningAt.map({ now.boot.milliseconds(since: $0) >= 60_000 })
            ?? true
        {
            administration.lastBrowserWarningAt = now.boot
            services.outbox.log(
                .warning,
                "closed a connection of \(services.connections.address(of: index)) that sent HTTP (POST or "
                    + "Host:): possible cross-protocol scripting attack")
        }
        services.connections.close(index, into: &services.outbox)
        return .close
    }

    // MARK: Busy shards

    /// Handles a request for a shard whose state a worker has: it waits, is refused, or stops the script.
    @inline(never)
    mutating func holdBack(
        _ request: borrowing Request, from shard: ShardIndex, for requester: Requester, now: Moment
    ) -> Disposition {
        let wait = Disposition.wait(.busy(replicas.shards[shard].group))
        guard let offload = replicas.shards[shard].offload else { return wait }
        if StoreRequests.isKill(request) {
            guard offload.kind == .readOnlyScript else {
                return services.refuse(requester, offload.kind == .command ? .notBusy : .unkillable)
            }
            services.outbox.add(.interrupt(job: offload.number))
            return services.acknowledge(requester)
        }
        // `BUSY` says that nothing was done, which isn't certain for a part of a command or for a former wait.
        // A blocking command may have blocked under the previous leader, before the script began.
        guard
            offload.refusesRequests(
                afterMilliseconds: administration.parameters.busyMilliseconds, now: now.boot),
            requester.formerWait == nil,
            !services.connections[requester.session].carriesSubrequests,
            services.executor.table.find(request).map({
                services.executor.table.rows[$0].isBlocking
            }) != true
        else { return wait }
        return services.refuse(requester, .busy)
    }

    // MARK: Blocking requests

    /// Dispatches a client's request that may block, and remembers it until it is answered.
    @inline(never)
    mutating func routeBlocking(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        let index = requester.session
        let hasInputEnded = services.connections[index].hasInputEnded
        if hasInputEnded, !services.connections[index].blocking.wasCancelled {
            // This request was held up, and could take an element that came after its client had died. A pipeline
            // continues only behind a request that was served ahead of its cancellation.
            _ = services.connections.reserveReply(for: requester)
            services.connections[index].blocking.noteWithdrawn()
            return .acceptedThenWait
        }
        // Behind a request that is forwarded in parts, other clients' writes would overtake the cancellation.
        let isBehindLongRequest =
            services.connections[index].forwardedByteCount > services.settings.partByteCount
            && !services.connections[index].hasNoPendingReplies
        let disposition =
            isBehindLongRequest
            ? .wait(.replies)
            : screen(request, kind, for: requester, slot: hint, row: &row, now: now)
        let isStarted: Bool
        switch disposition {
        case .acceptedThenWait: isStarted = true
        case .wait: isStarted = false
        case .executed, .executedThenWait, .refused, .accepted, .close: return disposition
        }
        services.connections[index].blocking.begin(
            [UInt8](copying: request.bytes), isStarted: isStarted)
        if hasInputEnded { cancelBlockingRequest(of: index, now: now) }
        return disposition
    }

    /// Cancels a client's blocking request wherever it is. Unless a write has served it first, it is answered with `denial`.
    mutating func cancelBlockingRequest(of index: SessionIndex, denial: String? = nil, now: Moment)
    {
        guard services.connections[index].blocking.isStarted else { return }
        services.connections.cancelWait(
            of: index, before: services.connections[index].replies.next, denial: denial)
        if services.connections[index].usesForwarding {
            forwarding.cancelWait(of: index, using: &services)
        }
        unblockFanOuts(of: index, .gone, now: now)
        replicas.endCancelledWaits(now: now, using: &services)
    }

    /// Ends a client's `WAIT`, or the wait of its request to be served.
    ///
    /// - Returns: Whether it was one of this loop, and waited.
    mutating func unblock(_ id: UInt64, isError: Bool, now: Moment) -> Bool {
        guard let index = services.client(withID: id),
            services.connections[index].waitNumber != nil
                || services.connections[index].waitsToBeServed
        else { return false }
        let ending = isError ? WaitEnding.error : .timeOut
        if let number = services.connections[index].waitNumber, isError {
            gathers.setFailure(CommandError.unblockedByClient.text, of: number)
        }
        let key = services.key(of: index)
        services.outbox.postToOtherLoops(.unblocked(key.connection))
        replicas.endWaits(of: key)
        endFsyncWait(services.connections[index].waitNumber)
        endWait(of: index, ending, now: now)
        if services.connections[index].usesForwarding {
            _ = forwarding.unblock(index, ending, using: &services)
        }
        return true
    }

    /// Ends the wait of a session's request, if it waits on this loop to be served.
    mutating func endWait(of index: SessionIndex, _ ending: WaitEnding, now: Moment) {
        if let place = services.connections[index].waitingPlace {
            replicas.endWait(at: place, ending, now: now, using: &services)
        }
        unblockFanOuts(of: index, ending, now: now)
        takeReplicaEvents(now: now)
    }

    // MARK: Output

    /// Whether the connection has bytes to send.
    package func hasOutput(_ id: ConnectionID) -> Bool {
        guard let index = services.connections.session(id) else { return false }
        return services.connections[index].unsentByteCount > 0
    }

    /// Whether nothing more is to be read from the connection until ``LoopEffect/resumeClient(_:)``.
    package func isPaused(_ id: ConnectionID) -> Bool {
        services.connections.session(id).map { services.connections[$0].isPaused } ?? false
    }

    package var isClientBudgetExceeded: Bool { services.connections.budget.isExceeded }

    /// Whether all that the connection has asked for is answered, and the answers have left.
    package func owesNothing(_ id: ConnectionID) -> Bool {
        guard let index = services.connections.session(id) else { return true }
        return services.connections[index].isAnswered
            && services.connections[index].unsentByteCount == 0
    }

    /// Hands out the connection's unsent bytes.
    ///
    /// - Parameters:
    ///   - id: The connection.
    ///   - send: Gets the bytes; says how many of them the socket took.
    package mutating func sendOutput(of id: ConnectionID, _ send: (Span<UInt8>) -> Int) {
        guard let index = services.connections.session(id) else { return }
        if services.connections.mayReadStale {
            services.connections[index].noteEndOfWrites(now: services.executor.present.boot)
        }
        let limit = services.connections.replyLimits.hardByteCount
        if limit < .max, services.connections[index].unsentByteCount > limit,
            closeSlowReader(index, over: limit)
        {
            return
        }
        services.statistics.outputByteCount += services.connections.sendOutput(of: index, send)
    }

    /// Enforces the class `normal` of `client-output-buffer-limit`. Returns `false` for subscribers and administrative commands, which are exempt.
    @inline(never) @discardableResult
    private mutating func closeSlowReader(_ index: SessionIndex, over limit: Int) -> Bool {
        guard let client = services.connections[index].client, !client.isExporting,
            !subscribers.expectsNews(index),
            client.lastCommand < 0
                || !services.executor.table.commands[client.lastCommand].flags.contains(.admin)
        else { return false }
        if services.connections[index].takesRequests {
            services.statistics.stalledClients += 1
            services.outbox.log(
                .warning,
                "the client at \(services.connections.address(of: index)) is closed: more than \(limit) bytes of "
                    + "replies are pending (client-output-buffer-limit, class normal)")
        }
        services.connections.doom(index)
        return true
    }

    /// Closes clients that have taken none of their output for a long time, though there is much of it.
    mutating func dropStalledClients(now: Moment) {
        var overSoftLimit: [SessionIndex] = []
        let stalled = services.connections.stalledSessions(now: now, overSoftLimit: &overSoftLimit)
        for index in overSoftLimit {
            closeSlowReader(index, over: services.connections.replyLimits.softByteCount)
        }
        for (index, milliseconds) in stalled {
            let clientID = services.connections[index].clientID
            let byteCount = services.connections[index].unsentByteCount
            services.statistics.stalledClients += 1
            services.outbox.log(
                .warning,
                "client \(clientID) is closed: it has read none of its \(byteCount) pending bytes for "
                    + "\(milliseconds / 1000) s"
            )
            drop(index, now: now)
        }
    }

    /// Closes clients that have asked for nothing for longer than `timeout` allows; about once a second.
    mutating func dropIdleClients(now: Moment) {
        let limit = administration.parameters.idleSeconds
        guard limit > 0, now.boot.milliseconds(since: administration.lastIdleCheckAt) >= 1000
        else { return }
        administration.lastIdleCheckAt = now.boot
        for index in services.connections.indices
        where services.connections[index].hasSocket && !subscribers.expectsNews(index)
            && services.connections[index].takesRequests
            && services.connections[index].client?.isExporting != true
            && services.connections[index].hasNoPendingReplies
            && services.connections[index].waitReason == nil
            && services.connections[index].unsentByteCount == 0
            && now.boot.milliseconds(
                since: services.connections[index].client?.lastActiveAt ?? now.boot) / 1000 > limit
        {
            drop(index, now: now)
        }
    }

    // MARK: How many clients there may be

    package var descriptorPlan: DescriptorPlan { services.descriptorPlan }

    /// How many file descriptors the process needs for that many clients and for itself.
    package var neededDescriptorCount: Int { services.clientLimit + descriptorPlan.reservedCount }

    /// Whether a client that joins `count` others is within `maxclients`.
    package func hasPlaceForClient(besides count: Int) -> Bool { count < services.clientLimit }

    /// Decides whether one more client may connect without a spare place. The first loop accepts all of them, and decides.
    ///
    /// - Parameter count: How many the node has, over all its loops.
    /// - Returns: What the client is told before its connection is closed; `nil` when it may stay.
    package mutating func refusalOfClient(besides count: Int) -> String? {
        guard !hasPlaceForClient(besides: count) else { return nil }
        services.statistics.refusedConnections += 1
        return "-\(SpareClients.refusal.text)\r\n"
    }

    /// Logs how many clients can connect, if that is fewer than the operator has set; once for each number.
    mutating func noteClientLimit() {
        let limit = services.clientLimit
        guard services.settings.loopIndex == 0, administration.clientLimit != limit else { return }
        administration.clientLimit = limit
        let (wanted, plan) = (services.wantedClientCount, descriptorPlan)
        guard limit < wanted else { return }
        services.outbox.log(
            .warning,
            "the file descriptor limit is \(plan.count) and the node reserves \(plan.reservedCount): only "
                + "\(limit) clients can connect at a time, not \(wanted); raise the limit to "
                + "\(wanted + plan.reservedCount) (ulimit -n, or LimitNOFILE= in systemd), or lower "
                + "limits.max-clients")
    }

    // MARK: Requests that had to wait

    /// Tries again what had to wait.
    @inline(always)
    mutating func resumeSuspended(now: Moment) {
        guard services.connections.hasSuspended else { return }
        resume(services.connections.takeSuspended(), now: now)
    }

    @inline(never)
    private mutating func resume(_ suspended: [SessionIndex], now: Moment) {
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
            services.connections[index].blocking.end()
            switch services.connections[index].origin {
            case .client, .split:
                if promotedClients.hold(index, now: now, &services) { continue }
                if let held = services.connections[index].heldInput {
                    use(held, of: index, now: now)
                } else {
                    useInput(of: index, now: now)
                }
            case .flow: useForwarded(of: index, now: now)
            }
            services.connections.resumeInput(of: index, into: &services.outbox)
        }
        services.connections.keepSuspended(waiting)
    }

    /// Whether a long reply to a flow is still on its way: more of them would fill the memory.
    func isSendingReply(to index: SessionIndex) -> Bool {
        guard services.outbox.hasLongItems,
            case .flow(let address) = services.connections[index].origin
        else { return false }
        return services.outbox.isSendingReply(to: address)
    }

    private mutating func isOver(_ reason: WaitReason, for index: SessionIndex, now: Moment) -> Bool
    {
        switch reason {
        case .backlog(let group):
            replicas.shardIndexes[group].map {
                !replicas.shards[$0].isLeader
                    || !replicas.shards[$0].holdsWrites
                        && replicas.hasRoom($0, for: 0, limit: services.settings.proposalByteCount)
                        && !isParkedAtGate(index, now: now.boot)
            } ?? true
        case .window(let group):
            replicas.shardIndexes[group].map {
                !replicas.shards[$0].isLeader || replicas.shards[$0].pollWindow()
            } ?? true
        case .longRequest(let group):
            replicas.shardIndexes[group].map { replicas.shards[$0].longRequest == nil } ?? true
        case .busy(let group):
            replicas.shardIndexes[group].map {
                !replicas.shards[$0].isLeader
                    || replicas.shards[$0].offload?.refusesRequests(
                        afterMilliseconds: administration.parameters.busyMilliseconds, now: now.boot
                    ) != false
            } ?? true
        case .rollCall(let group): passesRollCall(nil, of: index, to: group)
        case .memory: replicas.memory.isJustCounted
        case .longReply: !isSendingReply(to: index)
        case .replyMemory: !services.isTurnSpent && !services.holdsLargeReplies(to: index)
        case .turn: !services.isTurnSpent
        case .migration: !migrator.holds(index)
        case .masterCheck: !promotedClients.isHolding
        case .leader, .round, .confirmation, .readIndex, .replies, .output, .pendingReplies, .pause,
            .requestMemory, .admission:
            services.connections.isOver(reason, for: index, now: now)
        }
    }

    /// Refuses a command that some node may not know, unless the cluster is just getting its feature version.
    mutating func waitForFeatureVersion(
        _ featureVersion: UInt16, of row: Int, named subject: String? = nil,
        for requester: Requester,
        now: Moment
    ) -> Disposition {
        // Another node has seen the feature version already, or this one knows no cluster yet.
        guard services.connections[requester.session].hasSocket, services.cluster.metadata.isFormed
        else { return waitForLeader(.metadata, for: requester, now: now) }
        let command = services.executor.table.commands[row]
        let waited = services.connections.waitedMilliseconds(
            requester.session, for: .leader(.metadata), now: now)
        if waited < services.settings.parkMilliseconds, services.cluster.mayRise(to: featureVersion)
        {
            return .wait(.leader(.metadata))
        }
        return services.refuse(
            requester,
            CommandError(
                "ERR "
                    + services.cluster.featureVersionText(
                        featureVersion, for: subject ?? "'\(command.fullName)'"))
        )
    }
}
