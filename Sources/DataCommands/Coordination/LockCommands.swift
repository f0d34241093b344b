import Commands
import Keyspace
import RESP

/// Locks and semaphores: who holds a key, for how long, and who is next.
///
/// Holders whose time has ended count as gone, whether expiry has removed them yet or not.
enum LockCommands {
    /// The most that the holders of a lock may take, since each change writes all of them.
    private static let lockByteLimit = 1 << 20
    private static let blockedClientLimit = 65_536

    // MARK: Acquire

    static let acquire: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let arguments = try LockArguments(parsing: request)
        var place = context.locate(request[1], in: keyspace)
        guard place.type == nil || place.type == .lock else {
            // Who waits already goes on waiting until the key is free.
            guard context.blockedClient != nil else { throw .wrongType }
            return try waitOrGiveUp(arguments, &context, &reply)
        }
        var lock = liveHolders(at: place, keyspace, &context)
        let end = context.now + arguments.milliseconds
        let holders = lock.summary(for: request[2])
        if let own = holders.own {
            lock.setEnd(end, of: own)
            reply.integer(Int64(own.token))
        } else {
            guard context.shard.blockedClientsAhead == 0, holders.haveRoom(arguments.limit) else {
                return try waitOrGiveUp(arguments, &context, &reply)
            }
            guard lock.byteCount(with: request[2]) <= lockByteLimit else {
                throw CommandError(
                    "ERR the holders of this lock take more than \(lockByteLimit) bytes: use "
                        + "shorter names for owners")
            }
            let token = context.nextToken()
            lock.add(request[2], token: token, end: end, limit: arguments.limit)
            reply.integer(Int64(token))
        }
        set(lock, of: request[1], at: &place, &keyspace)
    }

    private static func waitOrGiveUp(
        _ arguments: LockArguments, _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        guard context.mayWait, let milliseconds = arguments.waitMilliseconds else {
            return reply.null()
        }
        guard context.blockedClient != nil || context.shard.blockedClientsAhead < blockedClientLimit
        else {
            throw CommandError("ERR \(blockedClientLimit) clients wait for this lock: no more can")
        }
        // All in one line: who comes later isn't tried while the first one can't have the lock.
        context.report.wait = CommandReport.Wait(milliseconds: milliseconds, request: nil, line: 0)
    }

    /// The lock is another's, and the client doesn't wait.
    static let peekAcquire: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        // Most locks are free, and then only the log can say who gets it.
        guard place.isPresent || context.shard.blockedClientsAhead > 0 else { return false }
        let arguments = try LockArguments(parsing: request)
        guard !place.isPresent || place.type == .lock else { throw .wrongType }
        let lock = liveHolders(at: place, keyspace, &context)
        let holders = lock.summary(for: request[2])
        guard holders.own == nil, !context.report.sawUncertainDeadline,
            context.shard.blockedClientsAhead > 0 || !holders.haveRoom(arguments.limit),
            arguments.waitMilliseconds == nil || !context.mayWait
        else { return false }
        reply.null()
        return true
    }

    // MARK: Renew, release

    static let renew: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let arguments = try LockArguments(parsing: request)
        var place = try context.locate(request[1], of: .lock, in: keyspace)
        var lock = liveHolders(at: place, keyspace, &context)
        guard let own = lock.summary(for: request[2]).own else { return reply.integer(0) }
        lock.setEnd(context.now + arguments.milliseconds, of: own)
        set(lock, of: request[1], at: &place, &keyspace)
        reply.integer(1)
    }

    static let peekRenew: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        _ = try LockArguments(parsing: request)
        return try answerIfLost(keyspace, request, &context, &reply)
    }

    static let release: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .lock, in: keyspace)
        // As nearly always: then there is no need to copy the holders.
        if place.isPresent,
            LockValue.isHeld(by: request[2], alone: keyspace.bytes(at: place), now: context.now)
        {
            keyspace.remove(&place)
            return reply.integer(1)
        }
        var lock = liveHolders(at: place, keyspace, &context)
        let holders = lock.summary(for: request[2])
        guard let own = holders.own else { return reply.integer(0) }
        if holders.count == 1 {
            keyspace.remove(&place)
        } else {
            lock.remove(own)
            set(lock, of: request[1], at: &place, &keyspace)
        }
        reply.integer(1)
    }

    static let peekRelease: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        try answerIfLost(keyspace, request, &context, &reply)
    }

    /// The owner holds the lock no longer.
    private static func answerIfLost(
        _ keyspace: borrowing Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) -> Bool {
        let place = try context.locate(request[1], of: .lock, in: keyspace)
        let lock = liveHolders(at: place, keyspace, &context)
        guard lock.summary(for: request[2]).own == nil else { return false }
        reply.integer(0)
        return true
    }

    // MARK: Look

    static let `guard`: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard let token = request[2].decimalInteger(), token > 0 else {
            throw CommandError("ERR token must be an integer that LOCK.ACQUIRE has answered")
        }
        let place = try context.locate(request[1], of: .lock, in: keyspace)
        let lock = liveHolders(at: place, keyspace, &context)
        var isHolder = false
        lock.forEachHolder { if $0.token == UInt64(token) { isHolder = true } }
        guard isHolder else {
            throw CommandError("FENCED \(token) is not the token of a holder of this lock")
        }
        reply.integer(1)
    }

    static let info: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .lock, in: keyspace)
        let lock = liveHolders(at: place, keyspace, &context)
        reply.map(2)
        reply.bulk("holders")
        var holders: [LockValue.Holder] = []
        lock.forEachHolder { holders.append($0) }
        reply.array(holders.count)
        for holder in holders {
            reply.array(3)
            reply.bulk(lock.owner(of: holder))
            reply.integer(Int64(holder.token))
            // On an idle shard the last applied stamp is old.
            reply.integer(max(holder.end - context.present, 0))
        }
        reply.bulk("waiting")
        reply.integer(context.shard.blockedClientsAhead)
    }

    // MARK: Holders

    /// Who holds the lock now; notes where a time has ended since the last entry.
    private static func liveHolders(
        at place: borrowing Place, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) -> LockValue {
        guard place.isPresent else { return LockValue() }
        let bytes = keyspace.bytes(at: place)
        // They are looked through twice.
        context.report.add(commonWork: bytes.count / 2)
        var lock = LockValue(bytes)
        lock.removeEnded(now: context.now)
        if LockValue.earliestEnd(of: lock.bytes.span) <= context.present {
            context.report.sawUncertainDeadline = true
        }
        return lock
    }

    private static func set(
        _ lock: LockValue, of key: Span<UInt8>, at place: inout Place, _ keyspace: inout Keyspace
    ) {
        keyspace.setBytes(lock.bytes.span, .lock, of: key, at: &place, deadline: lock.end)
    }
}

extension LockValue.Summary {
    /// Whether one more holder with `limit` fits that limit and those of the present holders.
    fileprivate func haveRoom(_ limit: UInt32) -> Bool { count < min(limit, smallestLimit) }
}
