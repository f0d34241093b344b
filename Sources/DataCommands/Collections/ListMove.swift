import Commands
import Keyspace
import RESP

/// `LMOVEM` and `BLMOVEM`, which move a batch of elements between lists (redis.io: "LMOVEM").
struct ListMove {
    private let from: End
    private let to: End
    private var timeout: Int64?
    /// How many elements must be there, and how many are moved at most.
    private var counts = 1...1
    /// `OBO`: each element is pushed separately.
    private var isOneByOne = false

    private init(parsing request: borrowing Request, isBlocking: Bool) throws(CommandError) {
        (from, to) = (try End(request[3]), try End(request[4]))
        if isBlocking { timeout = try request[5].timeout() }
        let start = isBlocking ? 6 : 5
        if request.count == start { return }
        guard request.count == start + 3 else { throw .syntax }
        let isExact = request[start].equalsIgnoringCase("exactly")
        isOneByOne = request[start + 2].equalsIgnoringCase("obo")
        guard isExact || request[start].equalsIgnoringCase("count"),
            isOneByOne || request[start + 2].equalsIgnoringCase("bulk")
        else { throw .syntax }
        let count = try request[start + 1].integer(from: 1, else: .noCount)
        counts = (isExact ? count : 1)...count
    }

    static func body(isBlocking: Bool) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let move = try Self(parsing: request, isBlocking: isBlocking)
            guard try move.hasEnough(request, keyspace, &context) else {
                if context.wait(for: .list, leastCount: move.counts.lowerBound, move.timeout) {
                    return
                }
                return reply.nullArray()
            }
            try move.run(request, &keyspace, &context, &reply)
        }
    }

    /// Answers if the source has too few elements.
    static let peek: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let move = try Self(parsing: request, isBlocking: false)
        if try move.hasEnough(request, keyspace, &context) { return false }
        reply.nullArray()
        return true
    }

    private func hasEnough(
        _ request: borrowing Request, _ keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Bool {
        guard try context.firstKey(of: .list, among: 1..<2, of: request, in: keyspace) != nil
        else { return false }
        let source = keyspace.locate(request[1], slot: context.slot, now: context.now)
        return keyspace.elements(at: source).count >= counts.lowerBound
    }

    private func run(
        _ request: borrowing Request, _ keyspace: inout Keyspace,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        var target = try context.locate(request[2], of: .list, in: keyspace)
        var source = keyspace.locate(request[1], slot: context.slot, now: context.now)
        let taken = from.take(counts.upperBound, of: keyspace.elements(at: source).positions)
        try context.willPass(2 * taken.count, of: .list)
        try context.willMake(keyspace.elements(at: source).byteCount(at: taken))
        var batch = MemberList()
        batch.append(taken, of: keyspace.elements(at: source))
        // The batch is added first, so that a list that is both source and destination keeps its TTL.
        let start = to == .first ? 0 : keyspace.elements(at: target).count
        let (isReversed, isSameKey) = (isOneByOne && from == to, request[1].isSame(as: request[2]))
        var position = start
        batch.forEach { element, _ in
            keyspace.insert(element, at: position, ofList: request[2], at: &target)
            if !isReversed { position += 1 }
        }
        reply.array(taken.count)
        reply.each(of: keyspace.elements(at: target), at: start..<start + taken.count)
        let shift = isSameKey && to == .first ? taken.count : 0
        source = keyspace.locate(request[1], slot: context.slot, now: context.now)
        keyspace.removeElements(
            at: taken.lowerBound + shift..<taken.upperBound + shift, at: &source)
    }
}
