import Commands
import Keyspace
import Primitives
import RESP

/// Commands on hashes (Redis: "Hash commands").
enum HashCommands {
    // MARK: Hot path

    static let hget: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        if place.isPresent, let value = context.field(request[2], at: place, in: keyspace) {
            try context.write(value, to: &reply)
        } else {
            reply.null()
        }
    }

    static let hmget: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        reply.array(request.count - 2)
        let byteLimit = try context.willReply(&reply)
        for index in 2..<request.count { answer(request[index], place, keyspace, &context, &reply) }
        try context.didReply(&reply, restoring: byteLimit)
    }

    static func answer(
        _ name: Span<UInt8>, _ place: borrowing Place, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) {
        if place.isPresent, let value = context.field(name, at: place, in: keyspace) {
            reply.bulk(value)
        } else {
            reply.null()
        }
    }

    static let hset: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        reply.integer(try setAll("hset", &keyspace, request, &context))
    }

    static let hmset: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        _ = try setAll("hmset", &keyspace, request, &context)
        reply.ok()
    }

    private static func setAll(
        _ command: String, _ keyspace: inout Keyspace, _ request: borrowing Request,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Int {
        guard request.count % 2 == 0 else { throw .wrongArgumentCount(command) }
        var place = try context.locateHash(of: request, in: keyspace)
        var added = 0
        for index in stride(from: 2, to: request.count, by: 2)
        where keyspace.setField(
            request[index], to: request[index + 1], of: request[1], at: &place)
        {
            added += 1
        }
        return added
    }

    static let hsetnx: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locateHash(of: request, in: keyspace)
        if place.isPresent, keyspace.field(request[2], at: place) != nil {
            return reply.integer(0)
        }
        keyspace.setField(request[2], to: request[3], of: request[1], at: &place)
        reply.integer(1)
    }

    static let peekHsetnx: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        guard place.isPresent, context.field(request[2], at: place, in: keyspace) != nil else {
            return false
        }
        reply.integer(0)
        return true
    }

    // MARK: Removal

    static let hdel: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locateHash(of: request, in: keyspace)
        var removed = 0
        for index in 2..<request.count where place.isPresent {
            if keyspace.removeField(request[index], at: &place) { removed += 1 }
        }
        reply.integer(removed)
    }

    static let peekHdel: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        if place.isPresent {
            for index in 2..<request.count
            where keyspace.field(request[index], at: place) != nil {
                return false
            }
        }
        reply.integer(0)
        return true
    }

    // MARK: Counters

    static let hincrby: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let increment = try request[3].integerArgument()
        var place = try context.locateHash(of: request, in: keyspace)
        var value: Int64 = 0
        if place.isPresent, let text = keyspace.field(request[2], at: place) {
            guard let number = text.decimalInteger() else {
                throw CommandError("ERR hash value is not an integer")
            }
            value = number
        }
        let (sum, overflow) = value.addingReportingOverflow(increment)
        guard !overflow else { throw .overflow }
        keyspace.setField(
            request[2], to: DecimalText(sum).bytes, deadline: nil, of: request[1], at: &place)
        reply.integer(sum)
    }

    static let hincrbyfloat: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let increment = try ExtendedFloat.argument(request[3])
        guard increment.isFinite else { throw CommandError("ERR value is NaN or Infinity") }
        var place = try context.locateHash(of: request, in: keyspace)
        var value = ExtendedFloat.zero
        if place.isPresent, let text = keyspace.field(request[2], at: place) {
            context.report.add(commonWork: FloatText.work(on: text))
            guard let number = ExtendedFloat(parsing: text) else {
                throw CommandError("ERR hash value is not a float")
            }
            value = number
        }
        let sum = value + increment
        guard sum.isFinite else { throw .notFinite }
        let text = sum.text
        context.report.add(commonWork: FloatText.work(on: text.bytes))
        keyspace.setField(
            request[2], to: text.bytes, deadline: nil, of: request[1], at: &place)
        reply.bulk(text.bytes)
    }

    // MARK: Reading

    /// The work of writing a field to a reply, beside its bytes.
    private static let workOfField = 96

    static let hexists: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        let exists = place.isPresent && context.field(request[2], at: place, in: keyspace) != nil
        reply.integer(exists ? 1 : 0)
    }

    static let hstrlen: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        if place.isPresent, let value = context.field(request[2], at: place, in: keyspace) {
            reply.integer(value.count)
        } else {
            reply.integer(0)
        }
    }

    static let hlen: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateFields(request[1], in: keyspace)
        reply.integer(place.isPresent ? keyspace.fieldCount(at: place) : 0)
    }

    static let hgetall: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateFields(request[1], in: keyspace)
        guard place.isPresent else { return reply.map(0) }
        let count = keyspace.fieldCount(at: place)
        reply.map(count)
        let byteLimit = try context.willReply(&reply, work: count &* workOfField)
        keyspace.forEachField(at: place) { name, value in
            reply.bulk(name)
            reply.bulk(value)
        }
        try context.didReply(&reply, restoring: byteLimit)
    }

    static let hkeys: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateFields(request[1], in: keyspace)
        guard place.isPresent else { return reply.array(0) }
        let count = keyspace.fieldCount(at: place)
        reply.array(count)
        let byteLimit = try context.willReply(&reply, work: count &* workOfField)
        keyspace.forEachField(at: place) { name, _ in reply.bulk(name) }
        try context.didReply(&reply, restoring: byteLimit)
    }

    static let hvals: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateFields(request[1], in: keyspace)
        guard place.isPresent else { return reply.array(0) }
        let count = keyspace.fieldCount(at: place)
        reply.array(count)
        let byteLimit = try context.willReply(&reply, work: count &* workOfField)
        keyspace.forEachField(at: place) { _, value in reply.bulk(value) }
        try context.didReply(&reply, restoring: byteLimit)
    }
}
