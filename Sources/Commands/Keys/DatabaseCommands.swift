import Keyspace
import Primitives
import RESP

/// Commands without keys that concern one database, as they are on a whole database.
package enum DatabaseCommands {
    static let dbsize: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        reply.integer(keyspace.shownKeyCount)
    }

    package static let scan: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let scan = try ScanRequest(parsing: request)
        context.noteUncertainDeadlines(in: keyspace)
        let (next, keys) = try walk(
            keyspace, from: scan.cursor, count: scan.count, scan.filter, &context)
        ScanRequest.answer(next: next, keys: keys, into: &reply)
    }

    static let keys: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        context.noteUncertainDeadlines(in: keyspace)
        let filter = ScanFilter(pattern: try GlobPattern(argument: request[1]))
        let keys = try walk(keyspace, from: .beginning, count: .max, filter, &context).keys
        ScanRequest.answer(keys: keys, into: &reply)
    }

    private static func walk(
        _ keyspace: borrowing Keyspace, from cursor: ScanCursor, count: Int, _ filter: ScanFilter,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> (next: ScanCursor?, keys: [[UInt8]]) {
        // Each key is a cache miss, and each match an allocation.
        try context.willWork(min(count, keyspace.keyCount) * 256)
        var budget = ScanBudget(keyCount: count, work: context.inlineWork)
        var keys: [[UInt8]] = []
        let next = keyspace.scan(
            from: cursor, budget: &budget, filter: filter, now: context.now, into: &keys)
        if budget.work <= 0 { try context.willWork(.max) }
        context.report.work += context.inlineWork - budget.work
        return (next, keys)
    }

    static let randomkey: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        context.noteUncertainDeadlines(in: keyspace)
        var generator = SeededGenerator(seed: context.seed)
        if let key = keyspace.randomKey(now: context.now, from: &generator).key {
            reply.bulk(key)
        } else {
            reply.null()
        }
    }

    static let flushdb: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        if PartitionFlush.keepsNames(request, context) {
            let hadStreams = PartitionFlush.removeAllButNames(from: &keyspace, now: context.now)
            return hadStreams ? reply.integer(1) : reply.ok()
        }
        try checkFlushMode(request)
        // A flush of several shards names another slot than the database's.
        if keyspace.shardedStreamCount > 0, let own = context.database.slot,
            let slot = context.slot, slot != own
        {
            PartitionFlush.removeAllButNames(from: &keyspace, now: context.now)
        } else {
            keyspace.removeAll()
            keyspace.flushedAt = context.now
        }
        reply.ok()
    }

    /// Whether the keys go at once or their memory later is all the same here.
    package static func checkFlushMode(_ request: borrowing Request) throws(CommandError) {
        guard request.count <= 2 else { throw .syntax }
        guard request.count == 2 else { return }
        guard request[1].equalsIgnoringCase("SYNC") || request[1].equalsIgnoringCase("ASYNC")
        else { throw .syntax }
    }
}
