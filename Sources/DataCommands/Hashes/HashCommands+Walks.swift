import Commands
import Keyspace
import Primitives
import RESP

/// The commands that answer some of a hash's fields: the next ones of a walk, or any.
extension HashCommands {
    /// How many fields a page of a walk passes at most, whatever it was asked for: the next one goes on.
    static let scanLimit = 1 << 14

    static let hscan: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard let cursor = ScanRequest.cursorNumber(request[2]) else { throw .invalidCursor }
        let place = try context.locateFields(request[1], in: keyspace)
        guard place.isPresent else {
            return ScanRequest.answer(next: 0, found: [], into: &reply)
        }
        let options = try ElementScanOptions(
            parsing: request, for: .hash, featureVersion: context.featureVersion)
        let inlineWork = context.inlineWork
        var work = 0
        var found: [[UInt8]] = []
        var passedCount = 0
        let next = keyspace.scanFields(
            at: place, from: ShortCursor.widened(cursor), count: min(options.count, scanLimit)
        ) { name, value in
            passedCount += 1
            work += options.work(for: name)
            guard work <= inlineWork, options.matches(name) else { return }
            work += name.count + (options.withValues ? value.count : 0)
            found.append([UInt8](copying: name))
            if options.withValues { found.append([UInt8](copying: value)) }
        }
        try context.willWork(work)
        context.report.work += passedCount * 64
        ScanRequest.answer(next: next, found: found, into: &reply)
    }

    static let hrandfield: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        guard request.count > 2 else {
            let place = try context.locateFields(request[1], in: keyspace)
            guard place.isPresent else { return reply.null() }
            let isIndexed = try drawsByIndex(from: keyspace.fieldCount(at: place), &context)
            keyspace.drawFields(1, at: place, seed: context.seed, isIndexed: isIndexed) { name, _ in
                reply.bulk(name)
            }
            return
        }
        let count = Int64(try request[2].signedCount())
        let withValues = request.count > 3
        if withValues {
            guard request.count == 4, request[3].equalsIgnoringCase("withvalues") else {
                throw .syntax
            }
            guard -Int64.max / 2...Int64.max / 2 ~= count else { throw .outOfRange }
        }
        let place = try context.locateFields(request[1], in: keyspace)
        guard place.isPresent, count != 0 else { return reply.array(0) }
        guard count > -Int64(context.drawLimit) else { throw .outOfRange }
        let drawnCount =
            count < 0 ? Int(-count) : min(Int(count), keyspace.fieldCount(at: place))
        let isIndexed = try drawsByIndex(from: keyspace.fieldCount(at: place), &context)
        let arePairs = withValues && reply.version == .three
        let hasElementLimits = context.hasElementLimits
        if hasElementLimits {
            context.report.work += drawnCount * 32
        } else {
            try context.willDo(commonWork: drawnCount * 128)
        }
        reply.array(withValues && !arePairs ? drawnCount * 2 : drawnCount)
        func write(_ name: Span<UInt8>, _ value: Span<UInt8>) {
            if reply.isTooLong, !hasElementLimits { return }
            if arePairs { reply.array(2) }
            reply.bulk(name)
            if withValues { reply.bulk(value) }
        }
        let byteLimit = try context.willReply(&reply)
        if count < 0 {
            keyspace.drawFields(
                drawnCount, at: place, seed: context.seed, isIndexed: isIndexed, write)
        } else {
            keyspace.drawDistinctFields(
                drawnCount, at: place, seed: context.seed, isIndexed: isIndexed, write)
        }
        try context.didReply(&reply, restoring: byteLimit)
    }

    /// Whether all replicas must draw the same fields. Their tables differ; the order of the fields doesn't.
    private static func drawsByIndex(from fieldCount: Int, _ context: inout ExecutionContext)
        throws(CommandError) -> Bool
    {
        if context.isInScript {
            try ScriptWalks.willPass(fieldCount, unitsEach: 2, &context)
            return true
        }
        guard context.isReplyKept, context.featureVersion >= FeatureVersion.scripts else {
            return false
        }
        try context.willWork(fieldCount * 8)
        context.report.work += fieldCount * 8
        return true
    }

    // MARK: HGETDEL

    static let hgetdel: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        var place = try context.locateHash(of: request, in: keyspace)
        let fields = try ElementList(parsing: request, at: 2)
        reply.array(fields.count)
        for index in fields.indices {
            answer(request[index], place, keyspace, &context, &reply)
            if place.isPresent { _ = keyspace.removeField(request[index], at: &place) }
        }
    }

    /// No such fields.
    static let peekHgetdel: PeekBody = { keyspace, request, context, reply throws(CommandError) in
        let place = try context.locateHash(of: request, in: keyspace)
        let fields = try ElementList(parsing: request, at: 2)
        if place.isPresent {
            for index in fields.indices where keyspace.field(request[index], at: place) != nil {
                return false
            }
        }
        reply.array(fields.count)
        for _ in fields.indices { reply.null() }
        return true
    }
}
