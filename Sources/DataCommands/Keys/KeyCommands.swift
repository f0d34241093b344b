import Commands
import Keyspace
import RESP

/// Commands on keys of any type (Redis: "Generic commands"), but for those about their deadlines.
enum KeyCommands {
    static let delete: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var removed = 0
        for index in 1..<request.count {
            var place = context.locate(request[index], in: keyspace)
            if keyspace.remove(&place) { removed += 1 }
        }
        reply.integer(removed)
    }

    /// Nothing to delete, not even the lease of a missing key.
    static let peekDelete: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        for index in 1..<request.count {
            let place = context.locate(request[index], in: keyspace)
            if place.isPresent { return false }
            if keyspace.mark(at: place) != nil, context.fault != .leaseOutlivesDelete {
                return false
            }
        }
        reply.integer(0)
        return true
    }

    /// `EXISTS`, and `TOUCH`, which uses the keys.
    static func count(touches: Bool) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            var present = 0
            for index in 1..<request.count {
                let place =
                    touches
                    ? context.touch(request[index], in: keyspace)
                    : context.inspect(request[index], in: keyspace)
                if place.isPresent { present += 1 }
            }
            reply.integer(present)
        }
    }

    static let type: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        reply.simple(context.inspect(request[1], in: keyspace).type?.name ?? "none")
    }
}
