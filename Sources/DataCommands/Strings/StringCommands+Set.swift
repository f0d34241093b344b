import Commands
import Keyspace
import RESP

/// `SET` and the commands that are short forms of it.
extension StringCommands {
    // MARK: Hot path

    static let set: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        if request.count == 3 {
            var place = context.locate(request[1], in: keyspace)
            keyspace.setString(
                request[2], of: request[1], at: &place, deadline: Keyspace.noDeadline)
            return reply.ok()
        }
        let options = try SetOptions(parsing: request, from: 3, of: .set)
        let given = try options.deadline(
            request, command: "set", now: context.now, correction: keyspace.clockCorrection)
        var place = context.locate(request[1], in: keyspace)
        guard try options.allows(request, place, keyspace, &context) else {
            if options.answersOld {
                try old(place, keyspace, &context, &reply)
            } else {
                reply.null()
            }
            return
        }
        if options.answersOld { try old(place, keyspace, &context, &reply) } else { reply.ok() }
        let kept = options.keepsDeadline && place.isPresent ? place.deadline : Keyspace.noDeadline
        store(
            2, of: request, at: &place, in: &keyspace, deadline: given ?? kept, now: context.now)
    }

    static let peekSet: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try SetOptions(parsing: request, from: 3, of: .set)
        _ = try options.deadline(
            request, command: "set", now: context.present, correction: keyspace.clockCorrection)
        if options.condition == .none, !options.answersOld { return false }
        let place = context.locate(request[1], in: keyspace)
        if try options.allows(request, place, keyspace, &context) { return false }
        if options.answersOld { try old(place, keyspace, &context, &reply) } else { reply.null() }
        return true
    }

    /// Makes the key of `place`, argument `key`, the string that is argument `index`; a deadline that
    /// has passed removes it instead.
    static func store(
        _ index: Int, of request: borrowing Request, key: Int = 1, at place: inout Place,
        in keyspace: inout Keyspace, deadline: Int64, now: Int64
    ) {
        if deadline <= now {
            keyspace.remove(&place)
        } else {
            keyspace.setString(request[index], of: request[key], at: &place, deadline: deadline)
        }
    }

    private static func old(
        _ place: borrowing Place, _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        guard place.isPresent else { return reply.null() }
        try context.write(keyspace.string(at: place), to: &reply)
    }

    // MARK: Short forms

    static let setnx: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = context.locate(request[1], in: keyspace)
        guard !place.isPresent else { return reply.integer(0) }
        keyspace.setString(request[2], of: request[1], at: &place, deadline: Keyspace.noDeadline)
        reply.integer(1)
    }

    static let peekSetnx: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        guard context.locate(request[1], in: keyspace).isPresent else { return false }
        reply.integer(0)
        return true
    }

    static let setex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try set(.seconds, "setex", &keyspace, request, &context, &reply)
    }

    static let psetex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        try set(.milliseconds, "psetex", &keyspace, request, &context, &reply)
    }

    private static func set(
        _ unit: Expiration.Unit, _ name: String, _ keyspace: inout Keyspace,
        _ request: borrowing Request, _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        let expiration = Expiration(argument: 2, unit: unit, isRelative: true)
        let deadline = try expiration.deadline(
            request, command: name, now: context.now, correction: keyspace.clockCorrection)
        var place = context.locate(request[1], in: keyspace)
        store(3, of: request, at: &place, in: &keyspace, deadline: deadline, now: context.now)
        reply.ok()
    }

    static let getset: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .string, in: keyspace)
        try old(place, keyspace, &context, &reply)
        keyspace.setString(request[2], of: request[1], at: &place, deadline: Keyspace.noDeadline)
    }

    // MARK: GETDEL and GETEX

    static let getdel: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .string, in: keyspace)
        try old(place, keyspace, &context, &reply)
        keyspace.remove(&place)
    }

    static let peekGetdel: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .string, in: keyspace)
        if place.isPresent || keyspace.mark(at: place) != nil { return false }
        reply.null()
        return true
    }

    static let getex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try SetOptions(parsing: request, from: 2, of: .getex)
        var place = try context.locate(request[1], of: .string, in: keyspace)
        guard place.isPresent else { return reply.null() }
        let deadline = try options.deadline(
            request, command: "getex", now: context.now, correction: keyspace.clockCorrection)
        try old(place, keyspace, &context, &reply)
        if let deadline, deadline <= context.now {
            keyspace.remove(&place)
        } else if let deadline {
            keyspace.setDeadline(deadline, at: &place)
        } else if options.persists {
            keyspace.setDeadline(Keyspace.noDeadline, at: &place)
        }
    }

    static let peekGetex: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try SetOptions(parsing: request, from: 2, of: .getex)
        let place = try context.locate(request[1], of: .string, in: keyspace)
        if place.isPresent {
            if try options.deadline(
                request, command: "getex", now: context.present,
                correction: keyspace.clockCorrection) != nil
            {
                return false
            }
            if options.persists, place.deadline != Keyspace.noDeadline { return false }
        }
        try old(place, keyspace, &context, &reply)
        return true
    }
}
