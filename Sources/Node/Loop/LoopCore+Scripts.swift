import Commands
import Primitives
import RESP
import ScatterGather
import Sessions
import ShardState

/// Routes script calls, `SCRIPT` and `FUNCTION`, and delivers cached scripts to the shards that lack them.
extension LoopCore {
    /// Sends `EVAL` or its like to the shard of its keys, consulting the ``ScriptCache`` on the client's node.
    @inline(never)
    mutating func sendScript(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        if services.connections[index].isPublishing { return .wait(.replies) }
        if let use = scriptUse(of: request, row, from: index, now: now), !use.hasText,
            let group = services.cluster.metadata.shard(of: location.slot),
            scriptCache.hasDeliveries || scriptCache.needsDelivery(use.key, to: group),
            let disposition = deliver(
                [use], to: [location.slot], row: row, for: requester, now: now)
        {
            return disposition
        }
        let disposition =
            needsSeed(index, in: location.database)
            ? sendWithSeed(request, row, at: location, for: requester, now: now)
            : send(
                request, row, isWrite: services.executor.table.rows[row].kind.isWrite,
                at: location, for: requester, now: now)
        scriptCache.note(disposition, of: index)
        return disposition
    }

    /// Whether a session's script may run several times, and has no ``ScriptSeed`` yet.
    @inline(always)
    func needsSeed(_ index: SessionIndex, in database: DatabaseID) -> Bool {
        services.cluster.spreads(database) && services.connections[index].hasSocket
            && services.cluster.metadata.featureVersion >= FeatureVersion.scriptSeeds
    }

    @inline(never)
    private mutating func sendWithSeed(
        _ request: borrowing Request, _ row: Int, at location: KeyLocation,
        for requester: Requester, now: Moment
    ) -> Disposition {
        let seeded = scriptSeeds.take(request, of: requester.session)
        let (bytes, input) = (seeded.bytes, services.longInput)
        if bytes.count > services.settings.partByteCount { services.longInput = bytes }
        defer { services.longInput = input }
        var frame = RequestFrame()
        guard services.executor.parseKept(bytes.span, into: &frame) == row else {
            preconditionFailure("a script with a seed can't be read")
        }
        let disposition = send(
            Request(bytes: bytes.span, frame: frame), row,
            isWrite: services.executor.table.rows[row].kind.isWrite, at: location, for: requester,
            now: now)
        if case .wait = disposition {
            scriptSeeds.putBack(
                seeded, for: request, in: input, of: requester.session, now: now.boot)
        }
        return disposition
    }

    /// Delivers the cached scripts of a request that a detour may have sent to the home shard. Delivering them there in
    /// advance would make every script on spread keys depend on it.
    ///
    /// - Returns: `nil` when the request may proceed.
    @inline(never)
    mutating func deliverScripts(
        ofResent request: borrowing Request, _ row: Int, to slot: SlotID, for requester: Requester,
        now: Moment
    ) -> Disposition? {
        guard !scriptCache.isEmpty else { return nil }
        let uses = namedScripts(in: request, row)
        return uses.isEmpty ? nil : deliver(uses, to: [slot], row: row, for: requester, now: now)
    }

    /// The scripts that a request, or a transaction's commands, name by SHA-1.
    private func namedScripts(in request: borrowing Request, _ row: Int) -> [ScriptCache.Use] {
        if services.executor.table.rows[row].script == .run(.id) {
            return [ScriptCache.Use(key: ScriptCache.key(of: request[1]))]
        }
        guard services.executor.table.isTransaction(row) else { return [] }
        var uses: [ScriptCache.Use] = []
        var frame = RequestFrame()
        for position in TransactionRequest.queued(in: request) ?? 0..<0 {
            let word = request[position]
            let bytes = word.extracting(droppingFirst: 1)
            guard TransactionRequest.Queued(word) == .command,
                let queued = services.executor.parseKept(bytes, into: &frame)
            else { continue }
            uses += namedScripts(in: Request(bytes: bytes, frame: frame), queued)
        }
        return uses
    }

    /// The script that a client's request runs, if the ``ScriptCache`` may have it. A text is added to the cache.
    @inline(always)
    mutating func scriptUse(
        of request: borrowing Request, _ row: Int, from index: SessionIndex, now: Moment
    ) -> ScriptCache.Use? {
        guard case .run(let form)? = services.executor.table.rows[row].script,
            services.connections[index].hasSocket
        else { return nil }
        switch form {
        case .id where !scriptCache.isEmpty: return .init(key: ScriptCache.key(of: request[1]))
        case .text where services.cluster.metadata.featureVersion >= FeatureVersion.longCommands:
            return scriptCache.noteText(request[1], now: now.boot, into: &services.outbox).map {
                .init(key: $0, hasText: true)
            }
        case .id, .text, .function: return nil
        }
    }

    /// `SCRIPT` and `FUNCTION`, which shards do (``StorePlan``).
    mutating func scripts(
        _ request: borrowing Request, row: Int, for requester: Requester, now: Moment
    ) -> Disposition {
        let (index, command) = (requester.session, services.executor.table.commands[row])
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        do throws(CommandError) {
            guard services.cluster.metadata.featureVersion >= FeatureVersion.scripts else {
                let answer = try StorePlan.answerWithoutFunctions(request, command)
                return services.answer(requester) { $0.connections.writer.write(answer) }
            }
            let slots = services.cluster.shardSlots
            guard !slots.isEmpty else { return waitForLeader(.metadata, for: requester, now: now) }
            let database = services.connections[index].database
            let own = services.cluster.spreads(database) ? nil : database.slot
            if command.storeOperation == .findScripts {
                let uses = (2..<request.count).map {
                    ScriptCache.Use(key: ScriptCache.key(of: request[$0]))
                }
                if let disposition = deliver(
                    uses, to: own.map { [$0] } ?? slots, row: row, for: requester, now: now)
                {
                    return disposition
                }
                scriptCache.note(.accepted, of: index)
            }
            let asked =
                services.connections[index].isStandaloneClient ? nil : services.ownID(for: index)
            switch try StorePlan(request, command, slots: slots, own: own, asked: asked) {
            case .one(let part):
                return scatter(ScatterPlan([part], .same), row: row, for: index, now: now)
            case .steps(let step):
                let retry = retryAfterShardSplit(request)
                return scatter(step, row: row, retry: retry, for: Requester(index), now: now)
            }
        } catch {
            return services.refuse(requester, error)
        }
    }

    /// Delivers the cached scripts that a client's request needs to the shards of `slots`.
    ///
    /// - Returns: `nil` when the request may proceed; the disposition of a new one then goes to ``ScriptCache/note(_:of:)``.
    @inline(never)
    mutating func deliver(
        _ uses: [ScriptCache.Use], to slots: [SlotID], row: Int, for requester: Requester,
        now: Moment
    ) -> Disposition? {
        let (index, sequence) = (requester.session, requester.sequence)
        let client = services.connections.reference(to: index)
        if let progress = scriptCache.progress(of: client, sequence: sequence) {
            return progress == .running ? .wait(.turn) : nil
        }
        let groups = slots.compactMap { services.cluster.metadata.shard(of: $0) }
        let needed = uses.filter { use in
            groups.contains { scriptCache.needsDelivery(use.key, to: $0) }
        }
        guard !needed.isEmpty else { return nil }
        for group in groups where target(of: group, now: now) == nil {
            return waitForLeader(group, for: requester, now: now)
        }
        // The client's own `EVAL` may still be in flight. A resent request has waited for it already.
        guard sequence != nil || services.connections[index].hasNoPendingReplies else {
            return .wait(.replies)
        }
        let items = scriptCache.beginDelivery(
            of: needed, to: groups, for: client, sequence: sequence, into: &services.outbox)
        let delivery = ScriptDelivery(items, allShards: services.cluster.shardSlots)
        let step = delivery.step(to: slots[...])
        let fanOut = FanOut(ReplyTicket(deliveryFor: client), row: row)
        perform(gathers.take(step, for: fanOut, now: now, using: &services), now: now)
        return .wait(.turn)
    }
}
