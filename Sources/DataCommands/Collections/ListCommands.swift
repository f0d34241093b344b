import Commands
import Keyspace
import RESP

/// The commands on lists; those that take from an end are in ``PopCommands``.
enum ListCommands {
    /// What a look at an element counts for in ``CommandReport/work``.
    private static let lookCost = 8

    static func push(at end: End, makesKey: Bool = true) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            var place = try context.locate(request[1], of: .list, in: keyspace)
            guard place.isPresent || makesKey else { return reply.integer(0) }
            try context.willPass(request.count - 2, of: .list)
            var count = keyspace.elements(at: place).count
            for index in 2..<request.count {
                keyspace.insert(
                    request[index], at: end == .first ? 0 : count, ofList: request[1], at: &place)
                count += 1
            }
            reply.integer(count)
        }
    }

    static let lrange: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let range = try IndexRange(request[2], request[3])
        let place = try context.locate(request[1], of: .list, in: keyspace)
        let elements = keyspace.elements(at: place)
        let positions = range.positions(among: elements.count)
        reply.array(positions.count)
        try context.write(elements, at: positions, to: &reply)
    }

    static let lindex: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locate(request[1], of: .list, in: keyspace)
        guard place.isPresent else { return reply.null() }
        let elements = keyspace.elements(at: place)
        let positions = try IndexRange(request[2], request[2]).positions(among: elements.count)
        if positions.isEmpty {
            reply.null()
        } else {
            try context.write(elements, at: positions, to: &reply)
        }
    }

    static let lset: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locate(request[1], of: .list, in: keyspace)
        guard place.isPresent else { throw .noSuchKey }
        let count = keyspace.elements(at: place).count
        guard let position = try IndexRange(request[2], request[2]).positions(among: count).first
        else { throw CommandError("ERR index out of range") }
        keyspace.replace(position, with: request[3], ofList: request[1], at: &place)
        reply.ok()
    }

    static let ltrim: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let range = try IndexRange(request[2], request[3])
        var place = try context.locate(request[1], of: .list, in: keyspace)
        let count = keyspace.elements(at: place).count
        let kept = range.positions(among: count)
        try context.willRemove(kept.upperBound..<count, at: place, in: keyspace)
        try context.willRemove(0..<kept.lowerBound, at: place, in: keyspace)
        keyspace.removeElements(at: kept.upperBound..<count, at: &place)
        keyspace.removeElements(at: 0..<kept.lowerBound, at: &place)
        reply.ok()
    }

    /// Answers if the key is absent. Trimming an existing list causes a keyspace event even if it removes nothing.
    static let peekLtrim: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        _ = try IndexRange(request[2], request[3])
        if try context.locate(request[1], of: .list, in: keyspace).isPresent { return false }
        reply.ok()
        return true
    }

    // MARK: Searches

    /// Calls `visit` with the position of each element that is `wanted`, among the first `limit` from an end, until it returns
    /// false.
    private static func search(
        _ elements: Elements, for wanted: Span<UInt8>, from end: End, limit: Int = .max,
        _ context: inout ExecutionContext, _ visit: (Int) -> Bool
    ) throws(CommandError) {
        var (passed, comparedByteCount) = (0, 0)
        let (count, inlineWork) = (elements.count, context.inlineWork)
        // The search stops as soon as it has done enough to be suspended.
        let limit = min(limit, inlineWork / lookCost + 1)
        elements.forEach(at: end.take(limit, of: 0..<count), isReversed: end == .last) {
            element, _ in
            passed += 1
            guard element.count == wanted.count else { return true }
            comparedByteCount += element.count
            if comparedByteCount >> 3 > inlineWork { return false }
            guard element.isSame(as: wanted) else { return true }
            return visit(end == .first ? passed - 1 : count - passed)
        }
        try context.willDo(commonWork: passed * lookCost + comparedByteCount / 8)
    }

    static let linsert: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let isAfter = request[2].equalsIgnoringCase("after")
        guard isAfter || request[2].equalsIgnoringCase("before") else { throw .syntax }
        var place = try context.locate(request[1], of: .list, in: keyspace)
        guard place.isPresent else { return reply.integer(0) }
        var pivot: Int?
        try search(keyspace.elements(at: place), for: request[3], from: .first, &context) {
            pivot = $0
            return false
        }
        guard let pivot else { return reply.integer(-1) }
        keyspace.insert(request[4], at: pivot + (isAfter ? 1 : 0), ofList: request[1], at: &place)
        reply.integer(keyspace.elements(at: place).count)
    }

    static let lrem: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let limit = try request[2].integerArgument()
        var place = try context.locate(request[1], of: .list, in: keyspace)
        let end: End = limit < 0 ? .last : .first
        // Neighbours go at once.
        var runs: [Range<Int>] = []
        var count = 0
        try search(keyspace.elements(at: place), for: request[3], from: end, &context) {
            if let last = runs.last, last.upperBound == $0 || last.lowerBound == $0 + 1 {
                runs[runs.count - 1] = min(last.lowerBound, $0)..<max(last.upperBound, $0 + 1)
            } else {
                runs.append($0..<$0 + 1)
            }
            count += 1
            return count != limit.magnitude
        }
        // A change in the middle of a list costs as much as one of a set.
        try context.willPass(runs.count, of: .set)
        if context.isInScript { try context.willWork(count * (64 + request[3].count)) }
        if end == .first { runs.reverse() }
        for run in runs { keyspace.removeElements(at: run, at: &place) }
        reply.integer(count)
    }

    static let lpos: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let options = try PositionOptions(parsing: request)
        let place = try context.locate(request[1], of: .list, in: keyspace)
        var found: [Int] = []
        var matchCount = 0
        try search(
            keyspace.elements(at: place), for: request[2], from: options.rank < 0 ? .last : .first,
            limit: options.length == 0 ? .max : options.length, &context
        ) {
            matchCount += 1
            guard matchCount >= options.rank.magnitude else { return true }
            found.append($0)
            return found.count != options.count ?? 1
        }
        try context.willWork(found.count * ExecutionContext.workOfReplyItem)
        if options.count != nil { reply.array(found.count) } else if found.isEmpty { reply.null() }
        for position in found { reply.integer(position) }
    }
}

/// The options of `LPOS`; a count or length of 0 stands for all.
private struct PositionOptions {
    private(set) var rank = 1
    private(set) var count: Int?
    private(set) var length = 0

    init(parsing request: borrowing Request) throws(CommandError) {
        for index in stride(from: 3, to: request.count, by: 2) {
            guard index + 1 < request.count else { throw .syntax }
            let value = request[index + 1]
            if request[index].equalsIgnoringCase("rank") {
                rank = try value.signedCount()
                guard rank != 0 else {
                    throw CommandError(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the "
                            + "second ... or use negative to start from the end of the list")
                }
            } else if request[index].equalsIgnoringCase("count") {
                count = try value.integer(
                    from: 0, else: CommandError("ERR COUNT can't be negative"))
            } else if request[index].equalsIgnoringCase("maxlen") {
                length = try value.integer(
                    from: 0, else: CommandError("ERR MAXLEN can't be negative"))
            } else {
                throw .syntax
            }
        }
    }
}
