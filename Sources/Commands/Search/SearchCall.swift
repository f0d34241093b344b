import JSON
import Keyspace
import Primitives
import RESP
import Search

/// The metered part of one `FT.*` command on an index that is current. It turns a pause into a suspension.
///
/// Any method may suspend the command, which must not have changed anything yet.
package struct SearchCall {
    let index: SearchIndex
    private var meter: WorkMeter

    /// Brings the index up to date. Unless it `needsAllKeys`, a build may remain unfinished.
    package init(
        _ index: SearchIndex, needsAllKeys: Bool = true, in keyspace: borrowing Keyspace,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        if context.fault == .searchSkipsChanges { keyspace.forgetUnindexedKeys() }
        if context.fault == .searchSkipsBuild { keyspace.abandonBuild(of: index) }
        // How much that takes depends on the replica, so it is no common work.
        if let work = keyspace.catchUp(index, builds: needsAllKeys, work: context.inlineWork) {
            context.report.work += work
        } else {
            try context.willWork(.max)
            preconditionFailure("an index is outdated after unlimited work")
        }
        self.init(withoutRecordsOf: index, context)
    }

    /// For a command that reads only the definition and the keys.
    package init(withoutRecordsOf index: SearchIndex, _ context: borrowing ExecutionContext) {
        (self.index, meter) = (index, WorkMeter(pauseLimit: context.inlineWork))
    }

    package mutating func run<Result>(
        _ context: inout ExecutionContext, _ body: (inout WorkMeter) throws(SearchError) -> Result
    ) throws(CommandError) -> Result {
        let workBefore = meter.work
        do throws(SearchError) {
            let result = try body(&meter)
            context.report.work += meter.work - workBefore
            context.report.commonWork = max(context.report.commonWork, meter.work)
            return result
        } catch {
            if error == .paused { try context.willWork(.max) }
            // Where a search stops depends on the order of its records, so a refusal counts a fixed amount.
            context.report.work += meter.work - workBefore
            if meter.work > JSONLimits.baseWork { context.report.commonWork = JSONLimits.baseWork }
            throw CommandError(error)
        }
    }

    /// Visits the records that match, and notes an expiry that isn't certain yet.
    package mutating func forEachMatch(
        of query: Query, in keyspace: borrowing Keyspace, _ context: inout ExecutionContext,
        _ visit: (IndexRecord, inout WorkMeter) throws(SearchError) -> Void
    ) throws(CommandError) {
        let (index, now) = (index, context.now)
        let nextDue = try run(&context) { meter throws(SearchError) in
            try keyspace.forEachMatch(of: query, in: index, now: now, meter: &meter, visit)
        }
        if nextDue <= context.present { context.report.sawUncertainDeadline = true }
    }
}

extension CommandError {
    package init(_ error: SearchError) { self.init("ERR \(error.message)") }

    package static let indexInShardedKeyspace = CommandError(
        "ERR search indexes need a database on one shard: connect to the standalone port, "
            + "and SELECT another database if database 0 is sharded")

    // Clients compare these texts, which have no code in Redis either.
    package static let indexExists = CommandError("Index already exists")
    package static let unknownIndex = CommandError("Unknown index name")
    package static let unknownIndexToDrop = CommandError("Unknown Index name")

    package static func noSuchIndex(_ name: [UInt8]) -> CommandError {
        CommandError("No such index \(name.excerpt)")
    }
}

extension ExecutionContext {
    /// The slot of a numbered database.
    ///
    /// - Throws: In the sharded keyspace, which has no indexes.
    package func slotOfIndexes() throws(CommandError) -> SlotID {
        guard let slot = database.slot else { throw .indexInShardedKeyspace }
        return slot
    }

    /// The index that the first argument names.
    package func index(
        of request: borrowing Request, in keyspace: borrowing Keyspace,
        else error: @autoclosure () -> CommandError
    ) throws(CommandError) -> SearchIndex {
        _ = try slotOfIndexes()
        guard let index = keyspace.searchIndex(named: request.copy(1)) else { throw error() }
        return index
    }
}
