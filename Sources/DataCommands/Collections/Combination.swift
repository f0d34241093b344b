import Commands
import Keyspace
import Primitives
import RESP

/// A union, intersection or difference of sets or sorted sets, as a request asks for it.
struct Combination {
    enum Operation: String {
        case union
        case intersection = "inter"
        case difference = "diff"
    }

    /// What is done with the result; the end of the command's name says it.
    enum Use: String {
        case answer = ""
        case store
        case count = "card"
    }

    private enum Aggregate: String, CaseIterable { case sum, min, max, count }

    private struct Source {
        /// Of its key in the request.
        var index: Int
        var count: Int
        /// See ``Elements/weight(of:as:_:)``.
        var byteCount: Int
        var weight = 1.0
    }

    private let operation: Operation
    private let type: ValueType
    private var sources: [Source] = []
    private var aggregate = Aggregate.sum
    private var withScores = false
    private var limit = Int.max
    /// Whether the result is stored with the deadlines of its members, which then take the place of scores.
    private var keepsDeadlines = false

    // MARK: Commands

    static func body(_ operation: Operation, of type: ValueType, _ use: Use) -> Command.Body {
        guard use == .store else {
            return .read { keyspace, request, context, reply throws(CommandError) in
                let combination = try Self(operation, type, use, request, keyspace, &context)
                if combination.reachesLimit { return reply.integer(combination.limit) }
                var members = try combination.members(request, keyspace, &context)
                if use == .count { return reply.integer(min(members.count, combination.limit)) }
                let layout = ScoreLayout(withScores: combination.withScores, reply.version)
                if type == .set {
                    if operation == .union { members.sort(as: type) }
                    reply.set(members.count)
                } else {
                    members.sort(as: type)
                    reply.array(members.count, layout)
                }
                let byteLimit = try context.willReply(&reply)
                members.forEach { reply.member($0, $1, layout) }
                try context.didReply(&reply, restoring: byteLimit)
            }
        }
        return .write(
            { keyspace, request, context, reply throws(CommandError) in
                let combination = try Self(operation, type, use, request, keyspace, &context)
                if context.hasElementLimits {
                    try context.willMake(min(combination.byteCount, ExecutionContext.madeByteLimit))
                }
                var members = try combination.members(request, keyspace, &context)
                if combination.keepsDeadlines { try context.willChangeDeadlines(members.count) }
                if !context.hasElementLimits {
                    // A member with a deadline is stored three times.
                    try context.willMake(
                        context.weight(of: members.count, byteCount: members.byteCount, as: type)
                            * (combination.keepsDeadlines ? 3 : 1))
                }
                var place = context.locate(request[1], in: keyspace)
                keyspace.store(&members, as: type, of: request[1], at: &place)
                if combination.keepsDeadlines {
                    members.forEach { member, score in
                        guard let deadline = Int64(exactly: score) else { return }
                        keyspace.setMemberDeadline(deadline, of: member, at: &place)
                    }
                }
                reply.integer(members.count)
            },
            weigh: { keyspace, request, context in
                (try? Self(operation, type, use, request, keyspace, &context))?.estimatedByteCount(
                    request, keyspace, context) ?? 0
            })
    }

    // MARK: Arguments

    private init(
        _ operation: Operation, _ type: ValueType, _ use: Use, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        self.operation = operation
        self.type = type
        let keys = try keys(of: request, use)
        // Which of two errors is answered goes by this order, as in Redis.
        if type == .set { try parseOptions(request, from: keys.upperBound, use) }
        for index in keys {
            let place = context.locate(request[index], in: keyspace)
            guard !place.isPresent || place.type == .set || place.type == type else {
                throw .wrongType
            }
            context.noteUncertainMembers(at: place, in: keyspace)
            let elements = keyspace.elements(at: place)
            let deadlineByteCount = elements.deadlineByteCount
            if deadlineByteCount > 0, type == .set, use == .store { keepsDeadlines = true }
            sources.append(
                Source(
                    index: index, count: elements.count,
                    byteCount: elements.weight(of: elements.count, as: type, context)
                        + deadlineByteCount))
        }
        // A member stays in the result for as long as the same command would find it.
        if keepsDeadlines { aggregate = operation == .union ? .max : .min }
        if type == .sortedSet { try parseOptions(request, from: keys.upperBound, use) }
        // Scores are added in this order too, which decides how they are rounded.
        if operation != .difference { sources.sort { $0.count < $1.count } }
    }

    private func keys(of request: borrowing Request, _ use: Use) throws(CommandError) -> Range<Int>
    {
        let start = use == .store ? 2 : 1
        guard type == .sortedSet || use == .count else { return start..<request.count }
        let count =
            type == .set
            ? try request[start].integer(from: 1, else: .noKeyCount)
            : Int(try request[start].integerArgument())
        guard count > 0 else {
            throw CommandError(
                "ERR at least 1 input key is needed for 'z\(operation.rawValue)\(use.rawValue)' command"
            )
        }
        guard count < request.count - start else {
            throw type == .set
                ? CommandError("ERR Number of keys can't be greater than number of args") : .syntax
        }
        return start + 1..<start + 1 + count
    }

    private mutating func parseOptions(
        _ request: borrowing Request, from start: Int, _ use: Use
    ) throws(CommandError) {
        let combinesScores = operation != .difference && use != .count
        var index = start
        while index < request.count {
            let word = request[index]
            index += 1
            let rest = request.count - index
            if combinesScores, rest >= sources.count, word.equalsIgnoringCase("weights") {
                for source in sources.indices {
                    sources[source].weight = try request[index + source].score(
                        else: CommandError("ERR weight value is not a float"))
                }
                index += sources.count
            } else if combinesScores, rest > 0, word.equalsIgnoringCase("aggregate") {
                let name = request[index]
                let named = Aggregate.allCases.first { name.equalsIgnoringCase(text: $0.rawValue) }
                guard let named else { throw .syntax }
                aggregate = named
                index += 1
            } else if use == .answer, word.equalsIgnoringCase("withscores") {
                withScores = true
            } else if use == .count, rest > 0, word.equalsIgnoringCase("limit") {
                let given = try request[index].integer(from: 0, else: .negativeLimit)
                limit = given == 0 ? .max : given
                index += 1
            } else if use == .count, operation == .union, word.equalsIgnoringCase("approx") {
                continue
            } else {
                throw .syntax
            }
        }
    }

    // MARK: The result

    /// Whether one source of a union has as many members as are counted.
    private var reachesLimit: Bool { operation == .union && sources.contains { $0.count >= limit } }

    /// About the most that the result takes.
    private var byteCount: Int {
        operation == .union ? sources.reduce(0) { $0 + $1.byteCount } : sources[0].byteCount
    }

    /// Estimates the result's memory from how many sources have each of a few sampled members.
    private func estimatedByteCount(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace, _ context: ExecutionContext
    ) -> Int {
        let most = byteCount
        guard !context.hasElementLimits, most > 256 << 10, sources.count > 1 else { return most }
        let sampleCount = max(1, min(64, 2048 / sources.count))
        let longestSampled = (8 << 20) / (sampleCount * sources.count)
        let share = most / sampleCount
        var generator = SeededGenerator(seed: 0)
        var (source, end, estimate) = (0, sources[0].byteCount, 0)
        for sample in 0..<sampleCount {
            while end <= sample * share + share / 2 {
                source += 1
                end += sources[source].byteCount
            }
            let place = keyspace.locate(
                request[sources[source].index], slot: context.slot, now: context.now)
            let position = generator.below(sources[source].count)
            var member: [UInt8]?
            keyspace.elements(at: place).forEach(at: position..<position + 1) { bytes, _ in
                if bytes.count <= longestSampled { member = [UInt8](copying: bytes) }
                return false
            }
            guard let member else {
                estimate += share
                continue
            }
            var holderCount = 0
            for other in sources {
                let place = keyspace.locate(
                    request[other.index], slot: context.slot, now: context.now)
                if keyspace.elements(at: place).score(of: member.span) != nil { holderCount += 1 }
            }
            switch operation {
            case .union: estimate += share / max(1, holderCount)
            case .intersection: estimate += holderCount == sources.count ? share : 0
            case .difference: estimate += holderCount == 1 ? share : 0
            }
        }
        return max(
            estimate, operation == .union ? sources.reduce(0) { max($0, $1.byteCount) } : share)
    }

    private func members(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> MemberList {
        guard byteCount <= ExecutionContext.madeByteLimit || !context.hasElementLimits else {
            throw CommandError("ERR the sets are too large to be combined: more than 512 MiB")
        }
        var members = MemberList()
        guard operation == .union else {
            try filter(into: &members, request, keyspace, &context)
            return members
        }
        let total = sources.reduce(0) { $0 + $1.count }
        if context.hasElementLimits {
            try context.willPass(total, of: type)
        } else {
            try context.willDo(commonWork: total * 64 + byteCount)
        }
        for source in sources where members.count < limit {
            let place = keyspace.locate(request[source.index], slot: context.slot, now: context.now)
            let elements = keyspace.elements(at: place)
            members.unite(
                with: place, in: keyspace, weigh: { weighted($0, $1, source, elements).orZero },
                combine: combine)
        }
        if !context.hasElementLimits { try context.willPass(members.count, of: type) }
        return members
    }

    /// Looks up the members of the first source in the others, some at a time, so that a limit ends it early.
    private func filter(
        into members: inout MemberList, _ request: borrowing Request,
        _ keyspace: borrowing Keyspace, _ context: inout ExecutionContext
    ) throws(CommandError) {
        let (slot, now, work) = (context.slot, context.now, context.report.work)
        let first = keyspace.locate(request[sources[0].index], slot: slot, now: now)
        let others = sources.dropFirst().filter { $0.count > 0 }
        let firstElements = keyspace.elements(at: first)
        var rest = firstElements.positions
        let partCount = firstElements.isMostlyExpired ? rest.count : 512
        // Each member counts once, and again for each look-up after its first. Long ones count for several.
        var passedCount = 0
        if !context.hasElementLimits, !rest.isEmpty {
            let copiedCount = min(rest.count, max(limit, 512))
            try context.willDo(commonWork: sources[0].byteCount / rest.count * copiedCount)
        }
        while !rest.isEmpty, members.count < limit {
            let (start, part) = (members.count, rest.prefix(partCount))
            rest = rest.dropFirst(part.count)
            passedCount += part.count
            members.append(part, of: firstElements) {
                weighted($0, $1, sources[0], firstElements).orZero
            }
            for step in 0..<max(1, others.count) {
                if step > 0 { passedCount += members.count - start }
                context.report.work = work
                try context.willPass(passedCount + (limit == .max ? rest.count : 0), of: type)
                guard step < others.count, members.count > start else { break }
                let place = keyspace.locate(request[others[step].index], slot: slot, now: now)
                let elements = keyspace.elements(at: place)
                members.update(from: start) { member, score in
                    passedCount += member.count / 1024
                    let other = elements.score(of: member)
                    if operation == .difference { return other == nil ? score : nil }
                    guard let other else { return nil }
                    return combine(score, weighted(member, other, others[step], elements))
                }
            }
        }
    }

    private func weighted(
        _ member: Span<UInt8>, _ score: Double, _ source: Source, _ elements: Elements
    ) -> Double {
        // `noDeadline` is rounded up beyond the range of `Int64`.
        if keepsDeadlines { return Double(elements.storedDeadline(of: member)) }
        return aggregate == .count ? source.weight : score * source.weight
    }

    private func combine(_ score: Double, _ other: Double) -> Double {
        switch aggregate {
        case .sum, .count: (score + other).orZero
        case .min: other < score ? other : score
        case .max: other > score ? other : score
        }
    }
}

extension ExecutionContext {
    /// The estimated memory of so many new elements. All replicas come to the same.
    func weight(of count: Int, byteCount: Int, as type: ValueType) -> Int {
        hasElementLimits
            ? byteCount + count * 32
            : ContentSize(type, elementCount: count, byteCount: byteCount).memoryByteCount
    }
}

extension Elements {
    /// The estimated memory of a copy of so many average members.
    func weight(of memberCount: Int, as type: ValueType, _ context: borrowing ExecutionContext)
        -> Int
    {
        memberCount == 0
            ? 0
            : context.weight(
                of: memberCount, byteCount: memberCount * (byteCount / positions.count), as: type)
    }

    /// The same for certain members of a sorted set, which may be far larger than the others.
    func weight(at positions: Range<Int>, _ context: borrowing ExecutionContext) -> Int {
        context.weight(of: positions.count, byteCount: byteCount(at: positions), as: .sortedSet)
    }
}

extension Double {
    /// Infinity times 0, or less infinity, counts as 0.
    fileprivate var orZero: Double { isNaN ? 0 : self }
}
