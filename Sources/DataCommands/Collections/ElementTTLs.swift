import Commands
import Keyspace
import RESP

/// The bodies of the commands that change the TTLs of hash fields and of set members.
enum ElementTTLs {
    /// The `HEXPIRE` and `SEXPIRE` families.
    static func expire(
        _ name: String, of noun: ElementNoun, _ unit: Expiration.Unit, isRelative: Bool
    ) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            var place = try locate(noun, request, keyspace, &context)
            let deadline = try ElementExpiration.deadline(
                request[2], unit, isRelative: isRelative, command: name, now: context.now,
                correction: keyspace.clockCorrection)
            let options = try ElementExpireOptions(parsing: request, of: noun)
            if noun == .member { try context.willChangeDeadlines(options.elements.count) }
            reply.array(options.elements.count)
            for index in options.elements.indices {
                guard let current = currentDeadline(noun, request[index], place, keyspace, &context)
                else {
                    reply.integer(-2)
                    continue
                }
                if !options.conditions.allows(deadline, instead: current) {
                    reply.integer(0)
                } else if deadline <= context.now {
                    keyspace.remove(noun, request[index], at: &place)
                    reply.integer(2)
                } else {
                    keyspace.setDeadline(deadline, of: noun, request[index], at: &place)
                    reply.integer(1)
                }
            }
        }
    }

    /// `HPERSIST` and `SPERSIST`.
    static func persist(_ noun: ElementNoun) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            var place = try locate(noun, request, keyspace, &context)
            let elements = try ElementList(parsing: request, at: 2, of: noun)
            if noun == .member { try context.willChangeDeadlines(elements.count) }
            reply.array(elements.count)
            for index in elements.indices {
                let current = currentDeadline(noun, request[index], place, keyspace, &context)
                if let current, current != Keyspace.noDeadline {
                    keyspace.setDeadline(Keyspace.noDeadline, of: noun, request[index], at: &place)
                    reply.integer(1)
                } else {
                    reply.integer(current == nil ? -2 : -1)
                }
            }
        }
    }

    @inline(__always)
    private static func locate(
        _ noun: ElementNoun, _ request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Place {
        if noun == .field { return try context.locateHash(of: request, in: keyspace) }
        return try context.locate(request[1], of: .set, in: keyspace)
    }

    /// Returns `nil` if the key or the element is absent.
    @inline(__always)
    private static func currentDeadline(
        _ noun: ElementNoun, _ name: Span<UInt8>, _ place: borrowing Place,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) -> Int64? {
        if noun == .member { return context.deadline(of: name, in: keyspace.elements(at: place)) }
        return place.isPresent ? keyspace.fieldDeadline(name, at: place) : nil
    }
}

extension Keyspace {
    fileprivate mutating func remove(
        _ noun: ElementNoun, _ name: Span<UInt8>, at place: inout Place
    ) {
        switch noun {
        case .field: _ = removeField(name, at: &place)
        case .member: removeMember(name, at: &place)
        }
    }

    fileprivate mutating func setDeadline(
        _ deadline: Int64, of noun: ElementNoun, _ name: Span<UInt8>, at place: inout Place
    ) {
        switch noun {
        case .field: setFieldDeadline(deadline, of: name, at: &place)
        case .member: setMemberDeadline(deadline, of: name, at: &place)
        }
    }
}
