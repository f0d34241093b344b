import Commands
import Keyspace
import RESP

/// The commands about deadlines of fields.
extension HashCommands {
    static let hexpire = ElementTTLs.expire("hexpire", of: .field, .seconds, isRelative: true)
    static let hpexpire = ElementTTLs.expire(
        "hpexpire", of: .field, .milliseconds, isRelative: true)
    static let hexpireat = ElementTTLs.expire("hexpireat", of: .field, .seconds, isRelative: false)
    static let hpexpireat = ElementTTLs.expire(
        "hpexpireat", of: .field, .milliseconds, isRelative: false)
    static let hpersist = ElementTTLs.persist(.field)

    static let peekHexpire = peekExpire("hexpire", .seconds, isRelative: true)
    static let peekHpexpire = peekExpire("hpexpire", .milliseconds, isRelative: true)
    static let peekHexpireat = peekExpire("hexpireat", .seconds, isRelative: false)
    static let peekHpexpireat = peekExpire("hpexpireat", .milliseconds, isRelative: false)

    /// Only fields that aren't there, or that the condition leaves alone whatever the entry's stamp.
    private static func peekExpire(_ name: String, _ unit: Expiration.Unit, isRelative: Bool)
        -> PeekBody
    {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locateHash(of: request, in: keyspace)
            let deadline = try ElementExpiration.deadline(
                request[2], unit, isRelative: isRelative, command: name, now: context.present,
                correction: keyspace.clockCorrection)
            let options = try ElementExpireOptions(parsing: request)
            var answers: [Int] = []
            for index in options.elements.indices {
                guard place.isPresent,
                    let current = context.fieldDeadline(request[index], at: place, in: keyspace)
                else {
                    answers.append(-2)
                    continue
                }
                let isAllowed =
                    isRelative
                    ? options.conditions.allowsSome(insteadOf: current)
                    : options.conditions.allows(deadline, instead: current)
                if isAllowed { return false }
                answers.append(0)
            }
            reply.array(answers.count)
            for answer in answers { reply.integer(answer) }
            return true
        }
    }

    /// No field with a deadline.
    static let peekHpersist: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        let fields = try ElementList(parsing: request, at: 2)
        var answers: [Int] = []
        for index in fields.indices {
            let deadline =
                place.isPresent ? keyspace.fieldDeadline(request[index], at: place) : nil
            if let deadline, deadline != Keyspace.noDeadline { return false }
            answers.append(deadline == nil ? -2 : -1)
        }
        reply.array(answers.count)
        for answer in answers { reply.integer(answer) }
        return true
    }

    // MARK: Reading deadlines

    static let httl: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        try answer(keyspace, request, &context, &reply) { ($0 - $1 + 999) / 1000 }
    }

    static let hpttl: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        try answer(keyspace, request, &context, &reply) { $0 - $1 }
    }

    static let hexpiretime: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let correction = keyspace.clockCorrection
        try answer(keyspace, request, &context, &reply) { deadline, _ in
            (correction.wallTime(of: deadline) &+ 999) / 1000
        }
    }

    static let hpexpiretime: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let correction = keyspace.clockCorrection
        try answer(keyspace, request, &context, &reply) { deadline, _ in
            correction.wallTime(of: deadline)
        }
    }

    /// For each field -2 without it, -1 without a deadline, else what `shown` makes of deadline and
    /// time.
    private static func answer(
        _ keyspace: borrowing Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter,
        _ shown: (_ deadline: Int64, _ present: Int64) -> Int64
    ) throws(CommandError) {
        let place = try context.locateHash(of: request, in: keyspace)
        let fields = try ElementList(parsing: request, at: 2)
        reply.array(fields.count)
        for index in fields.indices {
            let deadline =
                place.isPresent
                ? context.fieldDeadline(request[index], at: place, in: keyspace) : nil
            guard let deadline else {
                reply.integer(-2)
                continue
            }
            reply.integer(
                deadline == Keyspace.noDeadline
                    ? -1 : max(shown(deadline, context.present), 0))
        }
    }

    // MARK: HGETEX and HSETEX

    static let hgetex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try ElementSetOptions(
            parsing: request, .hgetex, now: context.now, correction: keyspace.clockCorrection)
        var place = try context.locateHash(of: request, in: keyspace)
        reply.array(options.count)
        for index in options.names {
            answer(request[index], place, keyspace, &context, &reply)
            guard place.isPresent,
                let current = keyspace.fieldDeadline(request[index], at: place)
            else { continue }
            switch options.time {
            case .deadline(let deadline) where deadline <= context.now:
                _ = keyspace.removeField(request[index], at: &place)
            case .deadline(let deadline):
                keyspace.setFieldDeadline(deadline, of: request[index], at: &place)
            case .persist where current != Keyspace.noDeadline:
                keyspace.setFieldDeadline(Keyspace.noDeadline, of: request[index], at: &place)
            case .none, .keep, .persist: break
            }
        }
    }

    static let peekHgetex: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try ElementSetOptions(
            parsing: request, .hgetex, now: context.present, correction: keyspace.clockCorrection)
        let place = try context.locateHash(of: request, in: keyspace)
        if options.time != .none, place.isPresent {
            for index in options.names {
                guard let current = keyspace.fieldDeadline(request[index], at: place) else {
                    continue
                }
                if options.time != .persist || current != Keyspace.noDeadline { return false }
            }
        }
        reply.array(options.count)
        for index in options.names { answer(request[index], place, keyspace, &context, &reply) }
        return true
    }

    static let hsetex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try ElementSetOptions(
            parsing: request, .hsetex, now: context.now, correction: keyspace.clockCorrection,
            featureVersion: context.featureVersion)
        var place = try context.locateHash(of: request, in: keyspace)
        guard allows(options, request, place, keyspace, &context) else { return reply.integer(0) }
        for index in options.names {
            switch options.time {
            case .deadline(let deadline) where deadline <= context.now:
                if place.isPresent { _ = keyspace.removeField(request[index], at: &place) }
            case .deadline(let deadline):
                keyspace.setField(
                    request[index], to: request[index + 1], deadline: deadline, of: request[1],
                    at: &place)
            case .keep:
                keyspace.setField(
                    request[index], to: request[index + 1], deadline: nil, of: request[1],
                    at: &place)
            case .none, .persist:
                keyspace.setField(
                    request[index], to: request[index + 1], of: request[1], at: &place)
            }
        }
        reply.integer(1)
    }

    static let peekHsetex: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try ElementSetOptions(
            parsing: request, .hsetex, now: context.present, correction: keyspace.clockCorrection,
            featureVersion: context.featureVersion)
        let place = try context.locateHash(of: request, in: keyspace)
        if allows(options, request, place, keyspace, &context) { return false }
        reply.integer(0)
        return true
    }

    private static func allows(
        _ options: ElementSetOptions, _ request: borrowing Request, _ place: borrowing Place,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) -> Bool {
        if let mustExist = options.mustKeyExist, mustExist != place.isPresent { return false }
        guard options.condition != .none else { return true }
        for index in options.names {
            let isPresent =
                place.isPresent
                && context.fieldDeadline(request[index], at: place, in: keyspace) != nil
            if isPresent != (options.condition == .allPresent) { return false }
        }
        return true
    }
}
