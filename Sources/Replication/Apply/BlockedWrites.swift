import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// Queues, serves and cancels a shard's blocked writes during entry `index`. All replicas serve them in the same order.
struct BlockedWrites {
    let shard: ShardIndex
    let index: LogIndex
    let machine: StateMachine
    let local: LocalShardState
    let now: Moment

    /// A write has said that it must wait.
    @inline(never)
    func add(
        _ request: borrowing Request, row: Int, at location: KeyLocation,
        _ report: borrowing CommandReport, for ticket: ReplyTicket?, tag: RequestTag,
        _ host: inout some Host, _ services: inout some Services
    ) {
        guard let wait = report.wait else { return }
        machine.forgetChanges(in: location.database)
        if local.audience.hasChangedKeys { local.audience.tellChangedKeys(by: nil, on: machine) }
        if wait.isDetour {
            let dropsChain = machine.discovery.miss?.isReplicated == true
            if dropsChain { machine.isChainBroken = true }
            return detour(
                ticket, tag: tag, keys: machine.discovery.keys, dropsChain: dropsChain, &host)
        }
        let number = machine.blockedClients.add(
            request, row: row, wait, at: location, tag: tag, services)
        let place = WaitingPlace(shard: shard, number: number, isRead: false)
        services.onLoop { host.noteStart(of: wait, at: place, for: ticket, now: now, using: &$0) }
    }

    /// Reports a write that had no effect, and that its client's node must send to the home shard.
    func detour(
        _ ticket: ReplyTicket?, tag: RequestTag, keys: [[UInt8]], dropsChain: Bool,
        _ host: inout some Host
    ) {
        if tag.isSet { local.receipts.addDropped(tag, at: index) }
        if let ticket { host.add(.detour(ticket, shard, keys: keys, dropsChain: dropsChain)) }
    }

    /// Serves who waits for what a write has changed.
    @inline(never)
    func serve(
        after request: borrowing Request, row: Int, in database: DatabaseID,
        _ context: inout ExecutionContext, _ host: inout some Host, _ services: inout some Services
    ) {
        guard machine.hasBlockedClients else { return }
        let changed = changedKeys(by: request, row: row, in: database, &services)
        serve(for: changed, &context, &host, &services)
    }

    /// Takes what a write has changed, which must have been the last one on `machine`.
    private func changedKeys(
        by request: borrowing Request, row: Int, in database: DatabaseID,
        _ services: inout some Services
    ) -> ChangedKeys {
        let changed = machine.takeChanges(in: database)
        guard machine.featureVersion < FeatureVersion.changes else { return changed }
        // There, a write changes what it names.
        guard let named = services.executor.keyHashes(of: request, row: row, in: database) else {
            return ChangedKeys(of: database)
        }
        var keys = ChangedKeys(named.filter { machine.mayWait(for: $0) })
        keys.append(changed)
        return keys
    }

    /// Serves the requests that waited for keys which have changed, and those that waited for what these change.
    /// `context` is that of the entry being applied.
    func serve(
        for keys: ChangedKeys, _ context: inout ExecutionContext, _ host: inout some Host,
        _ services: inout some Services
    ) {
        if keys.isEmpty { return }
        if let database = keys.emptied {
            return serve(of: database, &context, &host, &services)
        }
        var changed = keys
        var position = 0
        var servedCount = 0
        while position < changed.hashes.count {
            lines: for line in machine.blockedClients.lines(waitingFor: changed.hashes[position]) {
                var last: UInt64 = 0
                while let number = machine.blockedClients.next(in: line, after: last) {
                    guard servedCount < BlockedClients.batchLimit else {
                        // Another entry serves the rest. If it is lost, so is the term, which ends their waits.
                        report(.blockedClientsLeft(key: changed.hashes[position]), &host, &services)
                        break lines
                    }
                    guard
                        let served = retry(
                            number, mayWait: true, for: changed.hashes[position], &context, &host,
                            &services)
                    else { break }
                    // An element may move to a list whose line has had its turn.
                    changed.append(
                        served,
                        from: machine.featureVersion < FeatureVersion.collections ? 0 : position)
                    last = number
                    servedCount += 1
                }
            }
            position += 1
        }
        if local.waitingReads.isEmpty { return }
        services.onLoop {
            host.wakeReads(for: changed, on: shard, context: context, now: now, using: &$0)
        }
    }

    /// Retries all requests that are blocked in a database that was emptied.
    private func serve(
        of database: DatabaseID, _ context: inout ExecutionContext, _ host: inout some Host,
        _ services: inout some Services
    ) {
        for number in machine.blockedClients.numbers
        where machine.blockedClients[number]?.database == database {
            let served = retry(number, mayWait: true, &context, &host, &services)
            guard let served, machine.featureVersion >= FeatureVersion.collections else { continue }
            serve(for: served, &context, &host, &services)
        }
        report(.emptied(database, context), &host, &services)
    }

    /// Runs a waiting request again. If it is served, it waits no longer.
    ///
    /// - Returns: What it has changed; `nil` when it still waits.
    private func retry(
        _ number: UInt64, mayWait: Bool, for key: UInt64? = nil, _ context: inout ExecutionContext,
        _ host: inout some Host, _ services: inout some Services
    ) -> ChangedKeys? {
        guard let blockedClient = machine.blockedClients[number] else { return ChangedKeys() }
        let ticket = machine.blockedClients.ticket(of: number)
        if machine.checksOwnership,
            !services.executor.hasCustody(
                ofKept: blockedClient.request, on: machine, in: blockedClient.database)
        {
            dropBlockedClient(number)
            report(.dropped(number, blockedClient.slot, ticket), &host, &services)
            return ChangedKeys()
        }
        context.begin(
            in: blockedClient.database, slot: blockedClient.slot,
            seed: SplitMix64.mix(context.seed ^ number))
        // It is a part of the write that serves it.
        let inlineWork = exchange(&context.inlineWork, with: .max)
        defer { context.inlineWork = inlineWork }
        context.mayWait = mayWait
        context.blockedClient = number
        context.shard.servedKey = key
        var frame = RequestFrame()
        let bytes = blockedClient.request.span
        let reply = services.beginReply(ticket, tag: blockedClient.tag)
        services.executor.calls.begin()
        let errorCount = services.writer.errorCount
        let session = reply.recipient
        var row: Int?
        if case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame) {
            row = services.writeLogged(
                Request(bytes: bytes, frame: frame), row: -1, on: machine, &context, for: session)
        } else {
            services.writer.error(unreadableRequestText)
        }
        services.executor.workInTurn += context.report.work
        if local.audience.wantsKeys { local.audience.tellChangedKeys(by: nil, on: machine) }
        guard context.report.wait == nil else {
            machine.forgetChanges(in: blockedClient.database)
            services.cancelReply(reply)
            return nil
        }
        var changed = ChangedKeys()
        if let row {
            changed = changedKeys(
                by: Request(bytes: bytes, frame: frame), row: row, in: blockedClient.database,
                &services)
        }
        machine.blockedClients.remove(number)
        let place = WaitingPlace(shard: shard, number: number, isRead: false)
        services.onLoop { host.noteEnd(of: place, for: ticket, using: &$0) }
        if ticket != nil, let row {
            services.countCall(
                row, bytes, of: session, hasFailed: services.writer.errorCount != errorCount,
                sharesReading: false)
        }
        if services.settings.fault != .servedWithoutReceipt, blockedClient.tag.isSet {
            local.receipts.add(replyIn: services.writer, for: blockedClient.tag, at: index)
        }
        services.endReply(reply)
        return changed
    }

    /// Ends a blocked write's wait. For ``WaitEnding/nextTurn``, `number` is the hash of a key.
    func endWait(
        _ number: UInt64, _ ending: WaitEnding, _ context: inout ExecutionContext,
        _ host: inout some Host, _ services: inout some Services
    ) {
        if ending == .nextTurn {
            return serve(for: ChangedKeys([number]), &context, &host, &services)
        }
        var keys = keysHeldUp(by: number, &services)
        if ending == .timeOut {
            let served = retry(number, mayWait: false, &context, &host, &services)
            if let served, machine.featureVersion >= FeatureVersion.collections {
                keys.append(served)
            }
            return serve(for: keys, &context, &host, &services)
        }
        let (ticket, blockedClient) = (
            machine.blockedClients.ticket(of: number), machine.blockedClients[number]
        )
        if ending == .gone {
            dropBlockedClient(number)
        } else if let tag = blockedClient?.tag {
            machine.blockedClients.remove(number)
            let reply = Array("-\(CommandError.unblockedByClient.text)\r\n".utf8)
            if tag.isSet { local.receipts.add(reply.span, for: tag, at: index) }
        }
        report(.unblocked(number, blockedClient, ticket, ending), &host, &services)
        serve(for: keys, &context, &host, &services)
    }

    /// Applies a `settle` command.
    func endWaits(
        ofAttempts bytes: Span<UInt8>, _ context: inout ExecutionContext, _ host: inout some Host,
        _ services: inout some Services
    ) {
        var attempts = SortedMap<UInt64, Bool>()
        for position in 0..<bytes.count / 8 {
            attempts[bytes.littleEndian(UInt64.self, at: 8 * position)] = true
        }
        for number in machine.blockedClients.numbers
        where services.settings.fault != .waiterOutlivesSettle {
            guard let tag = machine.blockedClients[number]?.tag, attempts[tag.attempt] != nil else {
                continue
            }
            endWait(number, .gone, &context, &host, &services)
        }
        host.add(.settled(attempts.keys))
    }

    /// The hashes of the keys for which others may have their turn when a request waits no longer: those of a lock,
    /// where it may have been the one that had to be alone.
    private func keysHeldUp(by number: UInt64, _ services: inout some Services) -> ChangedKeys {
        guard let blockedClient = machine.blockedClients[number] else { return ChangedKeys() }
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(blockedClient.request.span, into: &frame),
            services.executor.table.rows[row].coordinates
        else { return ChangedKeys() }
        return ChangedKeys(
            services.executor.keyHashes(
                of: Request(bytes: blockedClient.request.span, frame: frame), row: row,
                in: blockedClient.database
            ) ?? [])
    }

    /// Ends the waits for the selected slots, and for keys without custody. None of them was served, so their nodes ask again.
    func drop(
        _ host: inout some Host, _ services: inout some Services, where isDropped: (SlotID) -> Bool
    ) {
        for number in machine.blockedClients.numbers {
            guard let blockedClient = machine.blockedClients[number],
                case let slot = blockedClient.slot
            else {
                continue
            }
            if !isDropped(slot),
                services.executor.hasCustody(
                    ofKept: blockedClient.request, on: machine, in: blockedClient.database)
            {
                continue
            }
            let ticket = machine.blockedClients.ticket(of: number)
            dropBlockedClient(number)
            report(.dropped(number, slot, ticket), &host, &services)
        }
    }

    /// Ends a wait without any effect, in the entry being applied.
    private func dropBlockedClient(_ number: UInt64) {
        if let tag = machine.blockedClients[number]?.tag, tag.isSet {
            local.receipts.addDropped(tag, at: index)
        }
        machine.blockedClients.drop(number)
    }

    private func report(
        _ event: ApplyEvent, _ host: inout some Host, _ services: inout some Services
    ) {
        services.onLoop { host.handle(event, on: shard, now: now, using: &$0) }
    }
}
