import Commands
import Keyspace
import Primitives
import RESP

/// What the commands on lists, sets and sorted sets have in common.
enum CollectionCommands {

    static func count(of type: ValueType) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let place = try context.locateElements(request[1], of: type, in: keyspace)
            reply.integer(keyspace.elements(at: place).count)
        }
    }

    /// `SREM` and `ZREM`.
    static func removeMembers(of type: ValueType) -> WriteBody {
        { keyspace, request, context, reply throws(CommandError) in
            var place = try context.locateElements(request[1], of: type, in: keyspace)
            try context.willPass(request.count - 2, of: type)
            var count = 0
            for index in 2..<request.count where keyspace.removeMember(request[index], at: &place) {
                count += 1
            }
            reply.integer(count)
        }
    }

    /// Answers `LREM`, `SREM` or `ZREM` if the key is absent. An invalid count of `LREM` is an error even then.
    static func peekRemoval(from type: ValueType) -> PeekBody {
        { keyspace, request, context, reply throws(CommandError) in
            if type == .list { _ = try request[2].integerArgument() }
            if try context.locate(request[1], of: type, in: keyspace).isPresent { return false }
            reply.integer(0)
            return true
        }
    }

    /// `SSCAN` and `ZSCAN`.
    static func scan(_ type: ValueType) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            guard let cursor = ScanRequest.cursorNumber(request[2]) else { throw .invalidCursor }
            let place = try context.locateElements(request[1], of: type, in: keyspace)
            guard place.isPresent else {
                return ScanRequest.answer(next: 0, found: [], into: &reply)
            }
            let options = try ElementScanOptions(
                parsing: request, for: type, featureVersion: context.featureVersion)
            guard options.withValues else { throw .syntax }
            let inlineWork = context.inlineWork
            var work = 0
            var found: [[UInt8]] = []
            let count = min(options.count, HashCommands.scanLimit)
            let isShort = type == .set && context.featureVersion >= FeatureVersion.longCommands
            let start = isShort ? ShortCursor.setOrder(of: cursor) : cursor
            let end = keyspace.elements(at: place).scan(from: start, count: count) {
                member, score in
                work += options.work(for: member) + member.count
                guard work <= inlineWork, options.matches(member) else { return }
                found.append([UInt8](copying: member))
                if options.withScores { found.append(DoubleText.write(score)) }
            }
            try context.willWork(work)
            context.report.work += max(count, found.count) * 64
            let next = isShort ? ShortCursor.cursor(ofSetOrder: end) : end
            ScanRequest.answer(next: next, found: found, into: &reply)
        }
    }

    /// `SRANDMEMBER` and `ZRANDMEMBER`.
    static func draw(from type: ValueType) -> ReadBody {
        { keyspace, request, context, reply throws(CommandError) in
            let withScores = request.count > 3
            if withScores, type == .set { throw .syntax }
            let count = request.count > 2 ? try request[2].signedCount() : 1
            if withScores {
                guard request.count == 4, request[3].equalsIgnoringCase("withscores") else {
                    throw .syntax
                }
                guard count.magnitude <= Int.max / 2 else { throw .outOfRange }
            }
            let place = try context.locateElements(request[1], of: type, in: keyspace)
            guard place.isPresent else { return request.count > 2 ? reply.array(0) : reply.null() }
            guard count > -context.drawLimit else { throw .outOfRange }
            let elements = keyspace.elements(at: place)
            let total = elements.count
            try context.willPass(count < 0 ? -count : min(count, total), of: .set)
            var generator = SeededGenerator(seed: context.seed)
            let draw = try MemberDraw(abs(count), from: elements, &context)
            let distinct = count < 0 ? [] : draw.distinct(count, from: elements, &generator)
            let drawnCount = count < 0 ? -count : distinct.count
            let layout = ScoreLayout(withScores: withScores, reply.version)
            if request.count > 2 { reply.array(drawnCount, layout) }
            let byteLimit = try context.willReply(&reply)
            for index in 0..<drawnCount {
                let position = count < 0 ? draw.next(from: elements, &generator) : distinct[index]
                reply.each(of: elements, at: position..<position + 1, layout)
                if reply.isTooLong, !context.hasElementLimits { break }
            }
            try context.didReply(&reply, restoring: byteLimit)
        }
    }
}

extension ExecutionContext {
    /// The bound for draws with repetition. With 2²⁷ strings a reply reaches its limit of 1 GiB.
    var drawLimit: Int { hasElementLimits ? 1 << 20 : 1 << 27 }
}
