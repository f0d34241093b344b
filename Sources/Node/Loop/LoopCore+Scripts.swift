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
            let group = services.cluster.directory.shard(of: location.slot),
            scriptCache.hasDeliveries || scriptCache.needsDelivery(use.key, to: group)
                || services.cluster.hasSpreadKeys,
            let disposition = deliver(
                [use], to: slots(ofScriptAt: location), row: row, for: index, now: now)
        {
            return disposition
        }
        let disposition = send(
            request, row, isWrite: services.executor.table.rows[row].kind.isWrite, at: location,
            for: requester, now: now)
        scriptCache.note(disposition, of: index)
        return disposition
    }

    /// A script on spread keys may take a detour to the home shard.
    func slots(ofScriptAt location: KeyLocation) -> [SlotID] {
        guard let home = location.database.slot, home != location.slot else {
            return [location.slot]
        }
        return [location.slot, home]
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
        case .text where services.cluster.directory.level >= ApplyLevel.longCommands:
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
            guard services.cluster.directory.level >= ApplyLevel.scripts else {
                let answer = try StorePlan.answerWithoutFunctions(request, command)
                return services.answer(requester) { $0.connections.writer.write(answer) }
            }
            let slots = services.cluster.shardSlots
            guard !slots.isEmpty else { return waitForLeader(.directory, for: requester, now: now) }
            let database = services.connections[index].database
            let own = services.cluster.spreads(database) ? nil : database.slot
            if command.storeOperation == .findScripts {
                let uses = (2..<request.count).map {
                    ScriptCache.Use(key: ScriptCache.key(of: request[$0]))
                }
                if let disposition = deliver(
                    uses, to: own.map { [$0] } ?? slots, row: row, for: index, now: now)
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
        let delivery = ScriptDelivery(items, allShards: services.cluster.shardSlots)
        let step = delivery.step(to: slots[...])
        let fanOut = FanOut(ReplyTicket(deliveryFor: client), row: row)
        perform(gathers.take(step, for: fanOut, now: now, using: &services), now: now)
        return .wait(.turn)
    }
}
