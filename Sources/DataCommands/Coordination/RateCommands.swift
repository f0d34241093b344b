import Commands
import Keyspace
import Primitives
import RESP

/// The commands that limit how often something is done.
enum RateCommands {
    static let rows: [Command] = [
        Command(
            "CL.THROTTLE key max_burst:integer count:integer period:integer [quantity:integer]",
            "Allows so many requests in a period of seconds, evenly spaced but for a burst.",
            since: "0.1.0", group: .rate, complexity: "O(1)", flags: [.write, .denyOOM, .fast],
            keys: "RW access update",
            differs: """
                Implements the command of the redis-cell module. The remaining count is exact, \
                whereas the module rounds to microseconds. A negative quantity refunds tokens.
                """,
            does: .write(.brief, .namedKeys, .change("cl.throttle", .module)),
            body: .write(throttle, peek: peekThrottle)),
        Command(
            "RATE.LIMIT key <limit: max:integer period:integer> ... [COST cost:integer]",
            "Allows at most so many in any period of milliseconds, by one limit or several.",
            since: "0.1.0", group: .rate, complexity: "O(N) for N limits.",
            flags: [.write, .denyOOM, .fast], keys: "RW access update",
            does: .write(.brief, .namedKeys, .change("rate.limit", .module)),
            body: .write(limit, peek: peekLimit)),
    ]

    static let limit: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let asked = try RateRequest(parsing: request)
        var place = try context.locate(request[1], of: .rate, in: keyspace)
        var value = place.isPresent ? RateValue(keyspace.bytes(at: place)) : RateValue()
        let before = asked.outcome(ofTaking: asked.cost, from: value, at: context.now)
        guard before.isAllowed, asked.changes(value, at: context.now) else {
            return before.write(present: context.now, to: &reply)
        }
        try asked.take(from: &value, at: context.now)
        if value.isEmpty {
            keyspace.remove(&place)
        } else {
            let bytes = value.encoded
            keyspace.setBytes(bytes.span, .rate, of: request[1], at: &place, deadline: value.end)
        }
        asked.outcome(ofTaking: 0, from: value, at: context.now)
            .write(present: context.now, to: &reply)
    }

    /// Not allowed, or nothing to change.
    ///
    /// What isn't allowed at present wasn't before. But the reply says how much remains, which must not have changed
    /// since the last entry.
    static let peekLimit: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let asked = try RateRequest(parsing: request)
        let place = try context.locate(request[1], of: .rate, in: keyspace)
        let value = place.isPresent ? RateValue(keyspace.bytes(at: place)) : RateValue()
        let outcome = asked.outcome(ofTaking: asked.cost, from: value, at: context.present)
        let isFinal = !outcome.isAllowed || !asked.changes(value, at: context.now)
        guard isFinal || context.fault == .rateTakenUnlogged else { return false }
        let last = asked.outcome(ofTaking: 0, from: value, at: context.now)
        if outcome.remaining != last.remaining {
            context.report.sawUncertainDeadline = true
        }
        outcome.write(present: context.present, to: &reply)
        return true
    }

    static let throttle: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let asked = try ThrottleRequest(parsing: request)
        var place = try context.locate(request[1], of: .string, in: keyspace)
        let arrival = place.isPresent ? try keyspace.string(at: place).integerArgument() : 0
        let outcome = asked.outcome(on: arrival, at: context.now)
        if outcome.isAllowed, asked.mayChange {
            guard let arrival = Int64(exactly: outcome.arrival) else {
                throw CommandError("ERR max_burst is too great for this count and period")
            }
            let unit = ThrottleRequest.millisecond
            let deadline = Int64((outcome.arrival + unit - 1) / unit)
            if deadline <= context.now {
                keyspace.remove(&place)
            } else {
                keyspace.setString(
                    DecimalText(arrival).bytes, of: request[1], at: &place, deadline: deadline)
            }
        }
        outcome.write(to: &reply)
    }

    /// As ``peekLimit``.
    static let peekThrottle: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let asked = try ThrottleRequest(parsing: request)
        let place = try context.locate(request[1], of: .string, in: keyspace)
        let arrival = place.isPresent ? try keyspace.string(at: place).integerArgument() : 0
        let outcome = asked.outcome(on: arrival, at: context.present)
        guard !outcome.isAllowed || !asked.mayChange else { return false }
        if outcome.remaining != asked.outcome(on: arrival, at: context.now).remaining {
            context.report.sawUncertainDeadline = true
        }
        outcome.write(to: &reply)
        return true
    }
}
