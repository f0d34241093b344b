import Commands
import Keyspace
import Primitives
import RESP

/// The commands that take elements from an end of a list or sorted set, at once or when there are some.
enum PopCommands {
    // MARK: One key

    /// `LPOP`, `RPOP`, `ZPOPMIN` and `ZPOPMAX`. Who polls an absent key costs no entry of the log.
    static func pop(_ type: ValueType, from end: End) -> Command.Body {
        .write(
            { keyspace, request, context, reply throws(CommandError) in
                let count = try count(in: request, type, end)
                var place = try context.locate(request[1], of: type, in: keyspace)
                guard place.isPresent else { return answerNone(type, count, &reply) }
                let positions = end.take(count ?? 1, of: keyspace.elements(at: place).positions)
                let layout =
                    type == .sortedSet && count == nil
                    ? .flat : ScoreLayout(withScores: type == .sortedSet, reply.version)
                if type == .sortedSet || count != nil { reply.array(positions.count, layout) }
                try context.write(
                    keyspace.elements(at: place), at: positions, from: end, layout, to: &reply)
                keyspace.removeElements(at: positions, at: &place)
            },
            peek: { keyspace, request, context, reply throws(CommandError) in
                let count = try count(in: request, type, end)
                if try context.locate(request[1], of: type, in: keyspace).isPresent { return false }
                answerNone(type, count, &reply)
                return true
            })
    }

    private static func count(
        in request: borrowing Request, _ type: ValueType, _ end: End
    ) throws(CommandError) -> Int? {
        guard request.count <= 3 else {
            throw type == .list ? .wrongArgumentCount(end == .first ? "lpop" : "rpop") : .syntax
        }
        return request.count == 3 ? try request[2].integer(from: 0, else: .notPositive) : nil
    }

    private static func answerNone(_ type: ValueType, _ count: Int?, _ reply: inout ReplyWriter) {
        if type == .sortedSet { return reply.array(0) }
        if count == nil { reply.null() } else { reply.nullArray() }
    }

    // MARK: Several keys

    /// `BLPOP`, `BRPOP`, `BZPOPMIN` and `BZPOPMAX`.
    static func blockingPop(_ type: ValueType, from end: End) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let timeout = try request[request.count - 1].timeout()
            let keys = 1..<request.count - 1
            guard let index = try context.firstKey(of: type, among: keys, of: request, in: keyspace)
            else { return context.wait(for: type, timeout) ? () : reply.nullArray() }
            var place = keyspace.locate(request[index], slot: context.slot, now: context.now)
            let positions = end.take(1, of: keyspace.elements(at: place).positions)
            reply.array(type == .list ? 2 : 3)
            reply.bulk(request[index])
            try context.write(
                keyspace.elements(at: place), at: positions, type == .list ? .without : .flat,
                to: &reply)
            if context.fault == .servedElementStays, context.blockedClient != nil { return }
            keyspace.removeElements(at: positions, at: &place)
        }
    }

    /// `LMPOP`, `ZMPOP`, `BLMPOP` and `BZMPOP`.
    static func popSeveral(_ type: ValueType, isBlocking: Bool) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let (keys, end, count) = try parseSeveral(request, type, firstKey: isBlocking ? 3 : 2)
            let timeout = isBlocking ? try request[1].timeout() : nil
            guard let index = try context.firstKey(of: type, among: keys, of: request, in: keyspace)
            else { return context.wait(for: type, timeout) ? () : reply.nullArray() }
            var place = keyspace.locate(request[index], slot: context.slot, now: context.now)
            let positions = end.take(count, of: keyspace.elements(at: place).positions)
            reply.array(2)
            reply.bulk(request[index])
            reply.array(positions.count)
            try context.write(
                keyspace.elements(at: place), at: positions, from: end,
                type == .list ? .without : .pairs, to: &reply)
            keyspace.removeElements(at: positions, at: &place)
        }
    }

    /// Answers `LMPOP` or `ZMPOP` if all keys are absent.
    static func peekSeveral(_ type: ValueType) -> PeekBody {
        { keyspace, request, context, reply throws(CommandError) in
            let keys = try parseSeveral(request, type, firstKey: 2).keys
            guard try context.firstKey(of: type, among: keys, of: request, in: keyspace) == nil
            else { return false }
            reply.nullArray()
            return true
        }
    }

    private static func parseSeveral(
        _ request: borrowing Request, _ type: ValueType, firstKey first: Int
    ) throws(CommandError) -> (keys: Range<Int>, end: End, count: Int) {
        let keyCount = try request[first - 1].integer(from: 1, else: .noKeyCount)
        guard keyCount < request.count - first else { throw .syntax }
        let keys = first..<first + keyCount
        let end = try End(request[keys.upperBound], ofList: type == .list)
        var (count, next) = (1, keys.upperBound + 1)
        if next + 1 < request.count, request[next].equalsIgnoringCase("count") {
            count = try request[next + 1].integer(from: 1, else: .noCount)
            next += 2
        }
        guard next == request.count else { throw .syntax }
        return (keys, end, count)
    }

    // MARK: From list to list

    /// `LMOVE` and `BLMOVE`, whose requests name the ends; `RPOPLPUSH` and `BRPOPLPUSH`.
    static func move(isBlocking: Bool) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            let (from, to) = try ends(of: request)
            let timeout = isBlocking ? try request[request.count - 1].timeout() : nil
            guard try context.firstKey(of: .list, among: 1..<2, of: request, in: keyspace) != nil
            else {
                if context.wait(for: .list, timeout) { return }
                return context.blockedClient == nil ? reply.null() : reply.nullArray()
            }
            var target = try context.locate(request[2], of: .list, in: keyspace)
            var source = keyspace.locate(request[1], slot: context.slot, now: context.now)
            var element: [UInt8] = []
            let taken = from.take(1, of: keyspace.elements(at: source).positions)
            // A transaction could have one large element answered again and again.
            try context.willMake(keyspace.elements(at: source).byteCount(at: taken))
            keyspace.elements(at: source).forEach(at: taken) { bytes, _ in
                element = [UInt8](copying: bytes)
                return true
            }
            // It is added first, so that a list that is both source and target keeps its deadline.
            let position = to == .first ? 0 : keyspace.elements(at: target).count
            if context.fault != .movedElementLost || context.blockedClient == nil {
                keyspace.insert(element.span, at: position, ofList: request[2], at: &target)
            }
            source = keyspace.locate(request[1], slot: context.slot, now: context.now)
            let positions = from.take(1, of: keyspace.elements(at: source).positions)
            keyspace.removeElements(at: positions, at: &source)
            reply.bulk(element)
        }
    }

    /// Nothing to move.
    static let peekMove: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        _ = try ends(of: request)
        if try context.locate(request[1], of: .list, in: keyspace).isPresent { return false }
        reply.null()
        return true
    }

    private static func ends(of request: borrowing Request) throws(CommandError) -> (End, End) {
        request.count < 5 ? (.last, .first) : (try End(request[3]), try End(request[4]))
    }
}

extension ExecutionContext {
    /// The index of the first of a request's keys that has elements.
    ///
    /// A request that waits takes only from the key for which it has its turn: others may have waited longer for another
    /// one. And it goes on waiting while a key holds another type.
    mutating func firstKey(
        of type: ValueType, among indices: Range<Int>, of request: borrowing Request,
        in keyspace: borrowing Keyspace
    ) throws(CommandError) -> Int? {
        for index in indices {
            let key = request[index]
            if blockedClient == nil {
                if try locate(key, of: type, in: keyspace).isPresent { return index }
            } else if shard.servedKey == nil
                || shard.servedKey == BlockedClientQueue.hash(of: key, in: database),
                locate(key, in: keyspace).type == type
            {
                return index
            }
        }
        return nil
    }

    /// Has the request wait for an element, if it has a time-out and may. One that needs more elements waits in a line of its own.
    mutating func wait(for type: ValueType, leastCount: Int = 1, _ timeout: Int64?) -> Bool {
        guard mayWait, let timeout else { return false }
        let line = UInt64(min(leastCount - 1, 1 << 48)) << 8 | UInt64(type.rawValue)
        report.wait = CommandReport.Wait(milliseconds: timeout, line: line)
        return true
    }
}
