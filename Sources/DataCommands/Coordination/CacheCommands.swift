import Commands
import Keyspace
import RESP

/// `CACHE.FETCH` and `CACHE.FILL`: of all clients that miss a value, one computes it.
enum CacheCommands {
    // MARK: Hot path

    static let fetch: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try FetchOptions(parsing: request)
        var place = try context.locate(request[1], of: .string, in: keyspace)
        guard needsLease(place, keyspace, at: context.now) else {
            if !place.isPresent, context.mayWait, let milliseconds = options.waitMilliseconds {
                context.report.wait = CommandReport.Wait(
                    milliseconds: milliseconds, request: nil, line: 0)
                return
            }
            return answer(place, token: nil, keyspace, &reply)
        }
        let token = context.nextToken()
        keyspace.lease(
            token, until: context.now + options.leaseMilliseconds, of: request[1], at: &place)
        answer(place, token: token, keyspace, &reply)
    }

    /// A value that is fresh, or that somebody else replaces already.
    static let peekFetch: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try FetchOptions(parsing: request)
        let place = try context.locate(request[1], of: .string, in: keyspace)
        if needsLease(place, keyspace, at: context.present) { return false }
        if !place.isPresent, context.mayWait, options.waitMilliseconds != nil { return false }
        answer(place, token: nil, keyspace, &reply)
        return true
    }

    /// Whether the value is missing or stale, and nobody computes another one.
    private static func needsLease(
        _ place: borrowing Place, _ keyspace: borrowing Keyspace, at time: Int64
    ) -> Bool {
        guard let mark = keyspace.mark(at: place) else { return !place.isPresent }
        return mark.staleTime <= time && mark.leaseEnd <= time
    }

    private static func answer(
        _ place: borrowing Place, token: UInt64?, _ keyspace: borrowing Keyspace,
        _ reply: inout ReplyWriter
    ) {
        reply.array(2)
        if place.isPresent { reply.bulk(keyspace.string(at: place)) } else { reply.null() }
        if let token { reply.integer(Int64(token)) } else { reply.null() }
    }

    // MARK: Filling

    static let fill: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try FillOptions(parsing: request)
        var place = context.locate(request[1], in: keyspace)
        guard let mark = keyspace.mark(at: place), mark.token == options.token,
            mark.leaseEnd > context.now
        else { return reply.integer(0) }
        let staleTime = context.now + options.freshMilliseconds
        if let stale = options.staleMilliseconds {
            keyspace.setCached(
                request[3], CacheMark(staleTime: staleTime), of: request[1], at: &place,
                deadline: staleTime + stale)
        } else {
            keyspace.setString(request[3], of: request[1], at: &place, deadline: staleTime)
        }
        reply.integer(1)
    }

    // MARK: Rows

    static let rows: [Command] = [
        Command(
            "CACHE.FETCH key lease:integer [BLOCK milliseconds]",
            "Answers a cached string, and a token to the one client that is to compute it when it is missing or"
                + " stale.",
            since: "0.1.0", group: .cache, complexity: "O(1)",
            flags: [.write, .blocking, .fast, .coordinates], keys: "RW access update",
            does: .write(.brief, .namedKeys, .expiryOnly), body: .write(fetch, peek: peekFetch)),
        Command(
            "CACHE.FILL key token:integer value PX ttl:integer [STALE stale:integer]",
            "Caches a string, if the token is still good.",
            since: "0.1.0", group: .cache, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .set), body: .write(fill)),
    ]
}

/// The arguments of `CACHE.FETCH key lease [BLOCK ms]`.
private struct FetchOptions {
    let leaseMilliseconds: Int64
    /// How long to wait for a value that somebody computes; 0: for ever, `nil`: not at all.
    let waitMilliseconds: Int64?

    init(parsing request: borrowing Request) throws(CommandError) {
        leaseMilliseconds = try request[2].duration("lease")
        guard request.count > 3 else {
            waitMilliseconds = nil
            return
        }
        guard request.count == 5, request[3].equalsIgnoringCase("block") else { throw .syntax }
        waitMilliseconds = try request[4].duration("BLOCK", from: 0)
    }
}

/// The arguments of `CACHE.FILL key token value PX ttl [STALE ms]`.
private struct FillOptions {
    let token: UInt64
    let freshMilliseconds: Int64
    let staleMilliseconds: Int64?

    init(parsing request: borrowing Request) throws(CommandError) {
        guard let number = request[2].decimalInteger(), number > 0 else {
            throw CommandError("ERR token is not one that CACHE.FETCH has answered")
        }
        token = UInt64(number)
        guard request[4].equalsIgnoringCase("px") else { throw .syntax }
        freshMilliseconds = try request[5].duration("PX")
        guard request.count > 6 else {
            staleMilliseconds = nil
            return
        }
        guard request.count == 8, request[6].equalsIgnoringCase("stale") else { throw .syntax }
        staleMilliseconds = try request[7].duration("STALE")
    }
}
