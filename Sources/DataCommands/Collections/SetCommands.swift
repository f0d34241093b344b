import Commands
import Keyspace
import Primitives
import RESP

/// The commands on sets; those that combine several are in ``Combination``.
enum SetCommands {
    static let sadd: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locateElements(request[1], of: .set, in: keyspace)
        try context.willPass(request.count - 2, of: .set)
        var count = 0
        for index in 2..<request.count
        where keyspace.add(request[index], toSet: request[1], at: &place) {
            count += 1
        }
        reply.integer(count)
    }

    static let smembers: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateElements(request[1], of: .set, in: keyspace)
        let elements = keyspace.elements(at: place)
        reply.set(elements.count)
        try context.write(elements, at: elements.positions, to: &reply)
    }

    /// `SISMEMBER` and `SMISMEMBER`.
    static func isMember(asArray: Bool) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locate(request[1], of: .set, in: keyspace)
            try context.willPass(request.count - 2, of: .set)
            let elements = keyspace.elements(at: place)
            if asArray { reply.array(request.count - 2) }
            for index in 2..<request.count {
                reply.integer(context.deadline(of: request[index], in: elements) == nil ? 0 : 1)
            }
        }
    }

    static let smove: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var source = try context.locateElements(request[1], of: .set, in: keyspace)
        guard source.isPresent else { return reply.integer(0) }
        _ = try context.locateElements(request[2], of: .set, in: keyspace)
        guard let position = keyspace.elements(at: source).position(of: request[3]) else {
            return reply.integer(0)
        }
        reply.integer(1)
        if request[1].isSame(as: request[2]) { return }
        let deadline = keyspace.elements(at: source).storedDeadline(of: request[3])
        if context.fault != .movedMemberStays {
            keyspace.removeElements(at: position..<position + 1, at: &source)
        }
        var target = keyspace.locate(request[2], slot: context.slot, now: context.now)
        if keyspace.add(request[3], toSet: request[2], at: &target), deadline != Keyspace.noDeadline
        {
            keyspace.setMemberDeadline(deadline, of: request[3], at: &target)
        }
    }

    static let spop: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let (hasCount, count) = (request.count == 3, try popCount(of: request))
        var place = try context.locateElements(request[1], of: .set, in: keyspace)
        let total = keyspace.elements(at: place).count
        let positions = keyspace.elements(at: place).positions
        if hasCount { reply.set(min(count, total)) } else if total == 0 { reply.null() }
        guard count < total else {
            try context.write(keyspace.elements(at: place), at: positions, to: &reply)
            return keyspace.removeElements(at: positions, at: &place)
        }
        try context.willPass(count, of: .set)
        if count > 1, !keyspace.isCompact(at: place) {
            try context.willWork(keyspace.elements(at: place).byteCount / positions.count * count)
        }
        var generator = SeededGenerator(seed: context.seed)
        let draw = try MemberDraw(count, from: keyspace.elements(at: place), &context)
        let drawn = draw.distinct(count, from: keyspace.elements(at: place), &generator)
        for position in drawn.reversed() {
            reply.each(of: keyspace.elements(at: place), at: position..<position + 1)
            keyspace.removeElements(at: position..<position + 1, at: &place)
        }
    }

    /// Answers if the key is absent.
    static let peekSpop: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        _ = try popCount(of: request)
        if try context.locate(request[1], of: .set, in: keyspace).isPresent { return false }
        if request.count == 3 { reply.set(0) } else { reply.null() }
        return true
    }

    private static func popCount(of request: borrowing Request) throws(CommandError) -> Int {
        guard request.count <= 3 else { throw .syntax }
        return request.count == 3 ? try request[2].integer(from: 0, else: .notPositive) : 1
    }
}
