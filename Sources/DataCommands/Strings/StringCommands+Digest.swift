import Commands
import Keyspace
import RESP

/// `DIGEST`, and the conditional deletions `DELEX` and `DELIFEQ`.
extension StringCommands {
    static let digest: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .string, in: keyspace)
        if place.isPresent {
            reply.bulk(try ValueComparison.digestText(of: place, keyspace, &context))
        } else {
            reply.null()
        }
    }

    static let delex: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = context.locate(request[1], in: keyspace)
        guard try mayDelete(request, place, keyspace, &context) else { return reply.integer(0) }
        reply.integer(keyspace.remove(&place) ? 1 : 0)
    }

    static let peekDelex: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        if try mayDelete(request, place, keyspace, &context) { return false }
        reply.integer(0)
        return true
    }

    static let delifeq: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .string, in: keyspace)
        guard place.isPresent, keyspace.string(at: place).equals(request[2]) else {
            return reply.integer(0)
        }
        reply.integer(keyspace.remove(&place) ? 1 : 0)
    }

    static let peekDelifeq: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .string, in: keyspace)
        if place.isPresent, keyspace.string(at: place).equals(request[2]) { return false }
        reply.integer(0)
        return true
    }

    private static func mayDelete(
        _ request: borrowing Request, _ place: borrowing Place, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Bool {
        if request.count == 2 { return place.isPresent || keyspace.mark(at: place) != nil }
        guard request.count == 4 else { throw .wrongArgumentCount("delex") }
        guard let type = place.type else { return false }
        guard type == .string else {
            throw CommandError("ERR Key should be of string type if conditions are specified")
        }
        guard let comparison = ValueComparison(request[2], argument: 3) else {
            throw CommandError("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
        }
        return try comparison.holds(request, place, keyspace, &context)
    }
}
