import Commands
import Keyspace
import Primitives
import RDB
import RESP

/// `DUMP` and `RESTORE`: values in the format of Redis, so that they can move between it and Martlet.
enum DumpCommands {
    static let rows: [Command] = [
        Command(
            "DUMP key", "Answers a key's value in the format that RESTORE takes.",
            since: "2.6.0", group: .generic, complexity: "O(N) for a value of N bytes.",
            flags: [.readonly], keys: "RO access", tips: "nondeterministic_output",
            featureVersion: FeatureVersion.collections,
            differs: """
                Writes the Redis 7.0 format, uncompressed. The payload omits consumers' active \
                times, `IDMP` counters, and the time at which a cached value becomes stale. \
                Restoring a hash with field TTLs requires Redis 7.4, a stream with `XNACK`, \
                `XCFGSET` or `IDMP` state 8.8, and a set with member TTLs 8.12; Valkey accepts \
                none of these. A JSON document requires a JSON module. Not supported: \
                Martlet-specific types; streams with partitions, delayed or redriven entries, or \
                `STREAM.SET` settings; payloads over 1 GiB. As with Redis 7.0 dumps, Redis 8.8 and \
                Valkey 9 may reject a stream with a name or value of exactly 16,378 or 2,097,146 \
                bytes.
                """,
            does: .read(.long, .namedKeys, .follower), body: .read(dump)),
        Command(
            "RESTORE key ttl:integer serialized-value [REPLACE]@3.0.0 [ABSTTL]@5.0.0"
                + " [IDLETIME seconds]@5.0.0 [FREQ frequency:integer]@5.0.0",
            "Makes a key of what DUMP has answered.",
            since: "2.6.0", group: .generic, complexity: "O(N log N) for a value of N elements.",
            flags: [.write, .denyOOM], keys: "OW update", categories: [.keyspace, .dangerous],
            featureVersion: FeatureVersion.collections,
            differs: """
                Accepts Redis 8.12's sets with member TTLs, and payloads from Redis up to 8.8 and \
                Valkey up to 9.1, except arrays and module values other than JSON. It always \
                validates them fully. A value is rejected if it expands \
                to more than both 128 MiB and 1024 times its payload, or to more than 576 to 1000 \
                MiB, depending on the script memory limit. Each string or number counts 16 bytes \
                of overhead.
                """,
            does: .write(.long, .namedKeys, .replace("restore")),
            body: .write(restore, weigh: weighRestore)),
    ]

    /// The most bytes of a value below ``FeatureVersion/longCommands``.
    private static let byteLimit = ExecutionContext.madeByteLimit / workPerByte
    /// No reply is longer.
    private static let dumpByteLimit = 1 << 30
    /// How much of a value admission reads to estimate its size.
    private static let sampleByteCount = 256 << 10
    /// Each byte is copied twice and goes through the checksum.
    private static let workPerByte = 4

    private static let dump: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let place = context.locate(request[1], in: keyspace)
        guard let type = place.type else { return reply.null() }
        if !context.hasElementLimits {
            let byteCount = keyspace.contentSize(at: place).byteCount
            guard byteCount <= dumpByteLimit else {
                throw .expandsTooMuch("DUMP", byteLimit: dumpByteLimit)
            }
            try context.willWork(byteCount * workPerByte)
        }
        var writer = RDBWriter(byteLimit: context.hasElementLimits ? byteLimit : dumpByteLimit)
        switch type {
        case .string: writer.string(keyspace.string(at: place))
        case .json: writer.document(keyspace.bytes(at: place))
        case .list, .set, .sortedSet:
            let elements = keyspace.elements(at: place)
            // They are only read in their order, which costs the same for all three.
            try context.willPass(elements.positions.count, of: .list)
            context.noteUncertainMembers(at: place, in: keyspace)
            writer.collection(at: place, in: keyspace)
        case .hash:
            if keyspace.earliestFieldDeadline(at: place) <= context.present {
                context.report.sawUncertainDeadline = true
            }
            try context.willPass(keyspace.fieldCount(at: place), of: .hash)
            writer.hash(at: place, in: keyspace)
        case .stream:
            try writer.stream(
                keyspace[keyspace.findStream(at: place)], keyspace.clockCorrection, &context)
        case .sharding: throw context.foundShardedStream(request[1])
        case .lock, .rate, .once, .index: throw .notDumpable("a key of the type \(type.name)")
        }
        context.report.add(commonWork: writer.bytes.count * workPerByte)
        try writer.end()
        reply.bulk(writer.bytes)
    }

    private static let restore: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let options = try RestoreOptions(parsing: request)
        var place = context.locate(request[1], in: keyspace)
        guard options.replaces || !place.isPresent else {
            throw CommandError("BUSYKEY Target key name already exists.")
        }
        guard place.type != .sharding else { throw context.foundShardedStream(request[1]) }
        let deadline = try options.deadline(
            request[2], now: context.now, correction: keyspace.clockCorrection)
        let value = try read(request[3], verifiesChecksum: true, &context)
        try context.willPass(value.effort.count, of: value.effort.type)
        if value.hasMemberDeadlines { try context.willChangeDeadlines(value.effort.count) }
        try context.willMake(weight(of: value, payload: request[3], context))
        try value.store(as: request[1], at: &place, deadline: deadline, in: &keyspace)
        if place.isPresent {
            keyspace.setUse(options.use(now: context.now), at: place)
        }
        reply.ok()
    }

    private static let weighRestore: WeighBody = { _, request, context in
        guard context.hasElementLimits else { return sampledWeight(of: request[3], context) }
        guard let value = try? read(request[3], verifiesChecksum: false, &context) else { return 0 }
        return weight(of: value, payload: request[3], context)
    }

    /// Extrapolates a value's weight from the beginning of its payload.
    private static func sampledWeight(
        of payload: Span<UInt8>, _ context: borrowing ExecutionContext
    ) -> Int {
        guard let version = try? RDBFooter.check(payload, verifiesChecksum: false) else { return 0 }
        var value = RDBValue(byteLimit: sampleByteCount)
        var reader = RDBReader(payload.extracting(droppingLast: RDBFooter.byteCount))
        do throws(CommandError) {
            let type = try RDBType(
                reader.byte(), version: version, featureVersion: context.featureVersion)
            try value.read(type, from: &reader)
        } catch {
            guard value.isOverLimit else { return 0 }
        }
        let sampled = min(value.memoryByteCount, restoredByteLimit(for: payload, context))
        return max(0, sampled * reader.bytes.count / reader.offset - payload.count)
    }

    /// The most bytes that a payload may expand to. Compression alone stays below the factor; the shared field names of a stream
    /// have no such bound.
    private static func restoredByteLimit(
        for payload: Span<UInt8>, _ context: borrowing ExecutionContext
    ) -> Int {
        if context.hasElementLimits { return byteLimit }
        // All of it may be one field or stream entry, which must stay below 1 GiB.
        let most = min(context.expansionByteLimit, context.scriptMemoryLeft, 1000 << 20)
        return max(byteLimit, min(1024 * payload.count, most))
    }

    /// What a value makes beside its payload, counted as for `COPY`.
    private static func weight(
        of value: RDBValue, payload: Span<UInt8>, _ context: borrowing ExecutionContext
    ) -> Int {
        guard context.hasElementLimits else { return max(0, value.memoryByteCount - payload.count) }
        let (count, type) = value.effort
        let byteCount =
            max(value.byteCount - payload.count, 0) + count * type.copiedElementByteCount
        return min(byteCount, ExecutionContext.madeByteLimit)
    }

    /// Reads what ``RDBWriter`` or Redis has written.
    private static func read(
        _ payload: Span<UInt8>, verifiesChecksum: Bool, _ context: inout ExecutionContext
    ) throws(CommandError) -> RDBValue {
        guard payload.count <= byteLimit || !context.hasElementLimits else {
            throw .valueTooLarge(byteLimit: byteLimit)
        }
        try context.willWork(payload.count * workPerByte)
        let limit = restoredByteLimit(for: payload, context)
        let inlineLimit = context.inlineWork / workPerByte
        var value = RDBValue(byteLimit: min(limit, inlineLimit))
        defer {
            if !context.report.isSuspended {
                context.report.add(commonWork: max(payload.count, value.byteCount) * workPerByte)
            }
        }
        let version = try RDBFooter.check(payload, verifiesChecksum: verifiesChecksum)
        var reader = RDBReader(payload.extracting(droppingLast: RDBFooter.byteCount))
        do throws(CommandError) {
            let type = try RDBType(
                reader.byte(), version: version, featureVersion: context.featureVersion)
            try value.read(type, from: &reader)
        } catch {
            // Neither the error nor the work that is counted may depend on the inline limit.
            if inlineLimit < limit, value.isOverLimit || value.byteCount == inlineLimit {
                try context.willWork(.max)
            }
            if value.isOverLimit, context.featureVersion >= FeatureVersion.scriptAdmission,
                context.scriptMemoryLeft <= limit
            {
                // The script is aborted, or runs again under a grant.
                context.scriptMemoryLeft = -1
            }
            throw value.isOverLimit && !context.hasElementLimits
                ? .expandsTooMuch("RESTORE", byteLimit: limit) : error
        }
        if value.byteCount > StringCommands.stringByteLimit,
            value.longestByteCount > StringCommands.stringByteLimit
        {
            throw .stringTooLong
        }
        if let unstorable = value.unstorable { throw .notRestorable(unstorable) }
        guard reader.isAtEnd, !value.isEmpty else { throw .badFormat }
        return value
    }
}
