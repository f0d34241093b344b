import Commands
import Keyspace
import RESP

/// `ZMOVE` and `BZMOVE`, which move the members at one end of a sorted set, or in a range of scores (redis.io: "ZMOVE").
struct SortedSetMove {
    private var end = End.first
    private var scores: MemberRange?
    private var count = 1
    private var timeout: Int64?

    private init(parsing request: borrowing Request, isBlocking: Bool) throws(CommandError) {
        var next = 4
        if !isBlocking, request.count >= 6, request[3].equalsIgnoringCase("byscore") {
            (scores, count, next) = (try MemberRange(.score, request[4], request[5]), .max, 6)
        } else {
            end = try End(request[3], ofList: false)
            if isBlocking { (timeout, next) = (try request[4].timeout(), 5) }
        }
        if request.count == next { return }
        guard request.count == next + 2, request[next].equalsIgnoringCase("count") else {
            throw .syntax
        }
        count = try request[next + 1].integer(from: 1, else: .noCount)
    }

    static func body(isBlocking: Bool) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let move = try Self(parsing: request, isBlocking: isBlocking)
            let taken = try move.positions(request, keyspace, &context)
            guard !taken.isEmpty else {
                let timeout = request[1].isSame(as: request[2]) ? nil : move.timeout
                return context.wait(for: .sortedSet, timeout) ? () : reply.nullArray()
            }
            try move.run(taken, request, &keyspace, &context, &reply)
        }
    }

    /// Answers if there is nothing to move.
    static let peek: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let move = try Self(parsing: request, isBlocking: false)
        guard try move.positions(request, keyspace, &context).isEmpty else { return false }
        reply.nullArray()
        return true
    }

    /// Where the members to move are in the source.
    private func positions(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Range<Int> {
        guard try context.canMoveMembers(of: request, in: keyspace) else { return 0..<0 }
        let source = keyspace.locate(request[1], slot: context.slot, now: context.now)
        let elements = keyspace.elements(at: source)
        guard let scores else { return end.take(count, of: elements.positions) }
        return end.take(count, of: scores.positions(in: elements))
    }

    private func run(
        _ taken: Range<Int>, _ request: borrowing Request, _ keyspace: inout Keyspace,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var source = keyspace.locate(request[1], slot: context.slot, now: context.now)
        try context.willPass(taken.count, of: .sortedSet)
        try context.willMake(keyspace.elements(at: source).byteCount(at: taken))
        reply.array(taken.count)
        reply.each(of: keyspace.elements(at: source), at: taken, from: end, .pairs)
        var batch = MemberList()
        batch.append(taken, of: keyspace.elements(at: source))
        keyspace.removeElements(at: taken, at: &source)
        var target = keyspace.locate(request[2], slot: context.slot, now: context.now)
        batch.forEach { member, score in
            keyspace.receive(member, score, in: request[2], at: &target)
        }
    }
}

/// `ZMOVEMEMBER`, which moves members by name (redis.io: "ZMOVEMEMBER").
struct MemberMove {
    /// Where the members are in the request.
    private var members = 0..<0
    /// `XX` or `NX`: whether the destination must have the member.
    private var mustExist: Bool?

    private init(parsing request: borrowing Request) throws(CommandError) {
        var index = 3
        while index < request.count {
            let isXX = request[index].equalsIgnoringCase("xx")
            if isXX || request[index].equalsIgnoringCase("nx") {
                guard mustExist != !isXX else {
                    throw CommandError("ERR XX and NX options at the same time are not compatible")
                }
                (mustExist, index) = (isXX, index + 1)
                continue
            }
            guard members.isEmpty, index + 1 < request.count,
                request[index].equalsIgnoringCase("members")
            else { throw .syntax }
            let count = try request[index + 1].integer(
                from: 1, else: CommandError("ERR num-members should be greater than 0"))
            guard count <= request.count - index - 2 else {
                throw CommandError("ERR num-members is greater than the number of members given")
            }
            members = index + 2..<index + 2 + count
            index = members.upperBound
        }
        guard !members.isEmpty else { throw .syntax }
    }

    static let body: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        let move = try Self(parsing: request)
        guard try context.canMoveMembers(of: request, in: keyspace) else {
            return reply.nullArray()
        }
        try context.willPass(2 * move.members.count, of: .sortedSet)
        var moved: [(index: Int, score: Double)] = []
        for index in move.members {
            var source = keyspace.locate(request[1], slot: context.slot, now: context.now)
            var target = keyspace.locate(request[2], slot: context.slot, now: context.now)
            let exists = keyspace.elements(at: target).score(of: request[index]) != nil
            guard let score = keyspace.elements(at: source).score(of: request[index]),
                move.mustExist ?? exists == exists
            else { continue }
            keyspace.removeMember(request[index], at: &source)
            target = keyspace.locate(request[2], slot: context.slot, now: context.now)
            keyspace.receive(request[index], score, in: request[2], at: &target)
            moved.append((index, score))
        }
        guard !moved.isEmpty else { return reply.nullArray() }
        reply.array(moved.count)
        for (index, score) in moved { reply.member(request[index], score, .pairs) }
    }
}

extension ExecutionContext {
    /// Whether a request's source exists and differs from its destination.
    ///
    /// - Throws: When the source exists and either key has another type.
    fileprivate mutating func canMoveMembers(
        of request: borrowing Request, in keyspace: borrowing Keyspace
    ) throws(CommandError) -> Bool {
        guard try firstKey(of: .sortedSet, among: 1..<2, of: request, in: keyspace) != nil
        else { return false }
        _ = try locate(request[2], of: .sortedSet, in: keyspace)
        return !request[1].isSame(as: request[2])
    }
}

extension Keyspace {
    fileprivate mutating func receive(
        _ member: Span<UInt8>, _ score: Double, in key: Span<UInt8>, at place: inout Place
    ) {
        let former = elements(at: place).score(of: member)
        if former != score { setScore(score, former: former, of: member, in: key, at: &place) }
    }
}
