import Commands
import Keyspace
import Primitives
import RESP

/// The commands about deadlines.
extension KeyCommands {
    static let expire: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try expire("expire", .seconds, true, &keyspace, request, &context, &reply)
    }

    static let pexpire: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try expire("pexpire", .milliseconds, true, &keyspace, request, &context, &reply)
    }

    static let expireat: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try expire("expireat", .seconds, false, &keyspace, request, &context, &reply)
    }

    static let pexpireat: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try expire("pexpireat", .milliseconds, false, &keyspace, request, &context, &reply)
    }

    private static func expire(
        _ name: String, _ unit: Expiration.Unit, _ isRelative: Bool,
        _ keyspace: inout Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        let options = try ExpireOptions(parsing: request)
        let deadline = try Expiration.deadline(
            try request[2].integerArgument(), unit, isRelative, command: name, now: context.now,
            correction: keyspace.clockCorrection)
        var place = context.locate(request[1], in: keyspace)
        try checkMayEndOtherwise(place)
        guard place.isPresent, options.allows(deadline, instead: place.deadline) else {
            return reply.integer(0)
        }
        if deadline <= context.now {
            keyspace.remove(&place)
        } else {
            keyspace.setDeadline(deadline, at: &place)
        }
        reply.integer(1)
    }

    /// No key, or one that `NX` or `XX` leaves alone. `GT` and `LT` depend on the entry's stamp.
    static let peekExpire: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try ExpireOptions(parsing: request)
        guard request[2].decimalInteger() != nil else { throw .notInteger }
        let place = context.locate(request[1], in: keyspace)
        if place.isPresent, place.type == .lock || options.allowsSome(insteadOf: place.deadline) {
            return false
        }
        // An overflow is refused first, and that is judged at the entry's stamp.
        guard (Int64.min / 2000...Int64.max / 2000) ~= (request[2].decimalInteger() ?? 0) else {
            return false
        }
        reply.integer(0)
        return true
    }

    static let persist: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = context.locate(request[1], in: keyspace)
        try checkMayEndOtherwise(place)
        guard place.isPresent, place.deadline != Keyspace.noDeadline else {
            return reply.integer(0)
        }
        keyspace.setDeadline(Keyspace.noDeadline, at: &place)
        reply.integer(1)
    }

    static let peekPersist: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        try checkMayEndOtherwise(place)
        if place.isPresent, place.deadline != Keyspace.noDeadline { return false }
        reply.integer(0)
        return true
    }

    private static func checkMayEndOtherwise(_ place: borrowing Place) throws(CommandError) {
        guard place.type == .lock else { return }
        throw CommandError("ERR a lock ends with the time of its holders: see LOCK.RENEW")
    }

    // MARK: Reading deadlines

    static let ttl: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        answer(keyspace, request, &context, &reply) { ($0 - $1 + 500) / 1000 }
    }

    static let pttl: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        answer(keyspace, request, &context, &reply) { $0 - $1 }
    }

    static let expiretime: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let wraps = context.featureVersion < FeatureVersion.largestExpireTime
        let correction = keyspace.clockCorrection
        answer(keyspace, request, &context, &reply) { deadline, _ in
            let time = correction.wallTime(of: deadline)
            return wraps ? (time &+ 500) / 1000 : time / 1000 + (time % 1000 + 500) / 1000
        }
    }

    static let pexpiretime: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let correction = keyspace.clockCorrection
        answer(keyspace, request, &context, &reply) { deadline, _ in
            correction.wallTime(of: deadline)
        }
    }

    /// -2 without a key, -1 without a deadline, else what `shown` makes of deadline and time.
    ///
    /// What is left is counted from the present: on an idle shard the last applied stamp is old.
    private static func answer(
        _ keyspace: borrowing Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter,
        _ shown: (_ deadline: Int64, _ present: Int64) -> Int64
    ) {
        let place = context.inspect(request[1], in: keyspace)
        if !place.isPresent {
            reply.integer(-2)
        } else if place.deadline == Keyspace.noDeadline {
            reply.integer(-1)
        } else {
            reply.integer(max(shown(place.deadline, context.present), 0))
        }
    }
}
