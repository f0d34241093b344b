import Commands
import Keyspace
import RESP

/// The commands on sorted sets; see ``PopCommands`` and ``Combination`` too.
enum SortedSetCommands {
    // MARK: Members

    /// `ZADD` and `ZINCRBY`.
    static func add(increments: Bool) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let options = try AddOptions(parsing: request, increments: increments)
            try context.willPass((request.count - options.first) / 2, of: .sortedSet)
            // All are read before anything changes. Most requests have one.
            let first = try request[options.first].score()
            var others: [Double] = []
            for index in stride(from: options.first + 2, to: request.count, by: 2) {
                others.append(try request[index].score())
            }
            var place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            var count = 0
            var result: Double?
            for pair in 0...others.count {
                let member = request[options.first + 2 * pair + 1]
                let given = pair == 0 ? first : others[pair - 1]
                keyspace.elements(at: place).prefetch(
                    member, score: options.increments ? nil : given)
                let former = keyspace.elements(at: place).score(of: member)
                result = try options.score(given, after: former)
                guard let result, result != former else { continue }
                if former == nil || options.countsChanges { count += 1 }
                if context.fault == .lowerScoreIgnored, let former, result < former { continue }
                keyspace.setScore(result, former: former, of: member, in: request[1], at: &place)
            }
            if options.increments { reply.score(result) } else { reply.integer(count) }
        }
    }

    /// `ZSCORE` and `ZMSCORE`.
    static func score(asArray: Bool) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            try context.willPass(request.count - 2, of: .sortedSet)
            let elements = keyspace.elements(at: place)
            if asArray { reply.array(request.count - 2) }
            for index in 2..<request.count { reply.score(elements.score(of: request[index])) }
        }
    }

    /// `ZRANK` and `ZREVRANK`.
    static func rank(from end: End) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            guard request.count <= 4 else {
                throw .wrongArgumentCount(end == .first ? "zrank" : "zrevrank")
            }
            let withScore = request.count == 4
            guard !withScore || request[3].equalsIgnoringCase("withscore") else { throw .syntax }
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            let elements = keyspace.elements(at: place)
            guard let position = elements.position(of: request[2]) else {
                return withScore ? reply.nullArray() : reply.null()
            }
            if withScore { reply.array(2) }
            reply.integer(end == .first ? position : elements.count - 1 - position)
            if withScore { reply.score(elements.score(of: request[2])) }
        }
    }

    // MARK: Ranges

    /// `ZCOUNT` and `ZLEXCOUNT`.
    static func count(by kind: MemberRange.Kind) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let range = try MemberRange(kind, request[2], request[3])
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            reply.integer(range.positions(in: keyspace.elements(at: place)).count)
        }
    }

    /// `ZREMRANGEBYRANK` and its like.
    static func removeRange(by kind: MemberRange.Kind) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let range = try MemberRange(kind, request[2], request[3])
            var place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            let positions = range.positions(in: keyspace.elements(at: place))
            // More than that are cut out at once.
            try context.willPass(min(positions.count, 128), of: .sortedSet)
            try context.willRemove(positions, at: place, in: keyspace)
            keyspace.removeElements(at: positions, at: &place)
            reply.integer(positions.count)
        }
    }

    /// Answers `ZREMRANGEBYRANK` and its like if the range is empty.
    static func peekRemoveRange(by kind: MemberRange.Kind) -> PeekBody {
        { keyspace, request, context, reply throws(CommandError) in
            let range = try MemberRange(kind, request[2], request[3])
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            guard range.positions(in: keyspace.elements(at: place)).isEmpty else { return false }
            reply.integer(0)
            return true
        }
    }

    /// `ZRANGE`; with `form`, one of the older commands whose names say what its options do.
    static func range(_ form: (MemberRange.Kind, End)? = nil) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let query = try RangeQuery(parsing: request, form: form)
            let place = try context.locate(request[1], of: .sortedSet, in: keyspace)
            let elements = keyspace.elements(at: place)
            let positions = query.positions(in: elements)
            let layout = ScoreLayout(withScores: query.withScores, reply.version)
            reply.array(positions.count, layout)
            try context.write(elements, at: positions, from: query.end, layout, to: &reply)
        }
    }

    static let zrangestore: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let query = try RangeQuery(parsing: request, stores: true)
        let source = try context.locate(request[2], of: .sortedSet, in: keyspace)
        let positions = query.positions(in: keyspace.elements(at: source))
        try context.willPass(positions.count, of: .sortedSet)
        try context.willMake(keyspace.elements(at: source).weight(at: positions, context))
        var members = MemberList()
        members.append(positions, of: keyspace.elements(at: source))
        var target = context.locate(request[1], in: keyspace)
        keyspace.store(&members, as: .sortedSet, of: request[1], at: &target)
        reply.integer(members.count)
    }

    static let weighRangeStore: WeighBody = { keyspace, request, context in
        let source = context.locate(request[2], in: keyspace)
        guard source.type == .sortedSet, let query = try? RangeQuery(parsing: request, stores: true)
        else { return 0 }
        let elements = keyspace.elements(at: source)
        let positions = query.positions(in: elements)
        guard (try? context.willPass(positions.count, of: .sortedSet)) != nil else { return 0 }
        return positions.count <= 4096 || context.hasElementLimits
            ? elements.weight(at: positions, context)
            : elements.weight(of: positions.count, as: .sortedSet, context)
    }
}

/// The options of `ZADD`.
private struct AddOptions {
    private var (onlyNew, onlyPresent, onlyGreater, onlyLess) = (false, false, false, false)
    private(set) var countsChanges = false
    private(set) var increments: Bool
    /// The index of the first score.
    private(set) var first = 2

    init(parsing request: borrowing Request, increments: Bool) throws(CommandError) {
        self.increments = increments
        while first < request.count, take(request[first]) { first += 1 }
        let rest = request.count - first
        guard rest > 0, rest % 2 == 0 else { throw .syntax }
        guard !(onlyNew && onlyPresent) else {
            throw CommandError("ERR XX and NX options at the same time are not compatible")
        }
        guard !(onlyGreater && onlyLess), !(onlyNew && (onlyGreater || onlyLess)) else {
            throw CommandError("ERR GT, LT, and/or NX options at the same time are not compatible")
        }
        guard !self.increments || rest == 2 else {
            throw CommandError("ERR INCR option supports a single increment-element pair")
        }
    }

    private mutating func take(_ word: Span<UInt8>) -> Bool {
        if word.equalsIgnoringCase("nx") {
            onlyNew = true
        } else if word.equalsIgnoringCase("xx") {
            onlyPresent = true
        } else if word.equalsIgnoringCase("gt") {
            onlyGreater = true
        } else if word.equalsIgnoringCase("lt") {
            onlyLess = true
        } else if word.equalsIgnoringCase("ch") {
            countsChanges = true
        } else if word.equalsIgnoringCase("incr") {
            increments = true
        } else {
            return false
        }
        return true
    }

    /// The score that a member gets; `nil` when a condition doesn't hold.
    func score(_ given: Double, after former: Double?) throws(CommandError) -> Double? {
        guard let former else { return onlyPresent ? nil : given }
        if onlyNew { return nil }
        let score = increments ? former + given : given
        guard !score.isNaN else { throw CommandError("ERR resulting score is not a number (NaN)") }
        return onlyGreater && score <= former || onlyLess && score >= former ? nil : score
    }
}
