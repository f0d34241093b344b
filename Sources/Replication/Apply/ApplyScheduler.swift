import Commands
import Primitives
import Sessions
import ShardState

/// Tracks the apply work that outlasts an event-loop iteration: shards that exceeded their share, and entries that are applied in
/// part, possibly on a worker thread.
///
/// Invariants:
/// - A shard is in the backlog at most once, and exactly while ``Shard/isInBacklog`` is set.
/// - A shard has at most one partly applied entry. A worker's job starts only within such an entry.
package struct ApplyScheduler {
    /// For how many iterations one shard of the backlog is applied alone before another may be chosen.
    private static var exclusiveTurnCount: Int { 8 }

    /// Whether the last pass left work that can be done at once.
    package private(set) var hasRunnableWork = false
    /// Covers the shards that may have unapplied committed entries, or reads that wait for a heartbeat round.
    private(set) var candidates = ShardIndex(0)..<ShardIndex(0)
    /// When a worker thread last had a shard's state.
    package private(set) var lastJobAt = Instant.zero
    private(set) var backlog = BacklogQueue()
    /// The position of the first shard that the last pass had no budget for.
    private var firstSkipped = 0
    private var partial: [PartlyAppliedEntry] = []
    private var jobCount: UInt64 = 0

    // MARK: Passes

    /// Must follow each call of a Raft group.
    mutating func notePossibleWork(of index: ShardIndex) {
        let end = ShardIndex(index.rawValue + 1)
        candidates =
            candidates.isEmpty
            ? index..<end : min(candidates.lowerBound, index)..<max(candidates.upperBound, end)
    }

    /// Returns the candidate to apply first.
    mutating func beginPass() -> ShardIndex {
        defer { firstSkipped = 0 }
        return candidates.contains(ShardIndex(firstSkipped))
            ? ShardIndex(firstSkipped) : candidates.lowerBound
    }

    /// The caller notes again those that still have work.
    mutating func takeCandidates() -> Range<ShardIndex> {
        exchange(&candidates, with: ShardIndex(0)..<ShardIndex(0))
    }

    mutating func skip(_ index: ShardIndex) {
        if firstSkipped == 0 { firstSkipped = index.rawValue }
    }

    mutating func endPass(hasRunnableWork: Bool) { self.hasRunnableWork = hasRunnableWork }

    // MARK: Backlog

    mutating func addToBacklog(_ index: ShardIndex, _ shard: inout Shard) {
        assert(!backlog.shards.contains(index), "group \(shard.group) is in the backlog twice")
        shard.isInBacklog = true
        backlog.add(index)
    }

    mutating func removeFromBacklog(_ index: ShardIndex, _ shard: inout Shard) {
        assert(shard.isInBacklog, "group \(shard.group) is not in the backlog")
        shard.isInBacklog = false
        backlog.remove(index)
    }

    /// `ranks` are those of the backlog's shards.
    mutating func chooseFromBacklog(by ranks: [BacklogQueue.Rank]) -> ShardIndex? {
        backlog.choose(by: ranks)
    }

    /// Charges the chosen shard. `turnBudget` is what one iteration may cost.
    mutating func charge(_ cost: Int, turnBudget: Int) {
        backlog.spend(cost, limit: Self.exclusiveTurnCount * turnBudget)
    }

    // MARK: Partly applied entries

    @inline(__always)
    func isPartlyApplied(_ index: ShardIndex) -> Bool {
        partial.contains { $0.shard == index }
    }

    /// The size of the batch that became the shard's partly applied entry, if this replica proposed it.
    func partialBatchByteCount(of index: ShardIndex) -> Int? {
        partial.first { $0.shard == index }?.batch?.byteCount
    }

    @inline(__always)
    mutating func suspend(_ entry: PartlyAppliedEntry) {
        assert(!isPartlyApplied(entry.shard), "a shard applies two entries at once")
        partial.append(entry)
    }

    /// Removes the shard's partly applied entry, which must exist.
    mutating func takePartial(of index: ShardIndex) -> PartlyAppliedEntry {
        partial.remove(at: position(of: index))
    }

    /// Queues a read behind the shard's operation `number`, and returns whether a partly applied entry holds that.
    @inline(__always)
    mutating func addRead(
        _ request: Span<UInt8>, _ read: PendingOperation, behind number: UInt64,
        of index: ShardIndex
    ) -> Bool {
        guard let position = partial.firstIndex(where: { $0.holds(number, of: index) }) else {
            return false
        }
        partial[position].batch?.addRead(request, read)
        return true
    }

    private func position(of index: ShardIndex) -> Int {
        guard let position = partial.firstIndex(where: { $0.shard == index }) else {
            preconditionFailure("shard \(index.rawValue) has no partly applied entry")
        }
        return position
    }

    // MARK: Worker jobs

    /// Returns the job's number.
    mutating func beginJob(of index: ShardIndex, now: Instant) -> UInt64 {
        assert(isPartlyApplied(index), "a job starts outside an entry")
        jobCount += 1
        lastJobAt = now
        return jobCount
    }

    mutating func noteRunningJob(now: Instant) { lastJobAt = now }

    /// Lets the job's entry continue with the request's resulting context.
    mutating func endJob(_ job: WorkerJob, context: ExecutionContext, now: Instant) {
        partial[position(of: job.shard)].resume(after: job.request, context: context)
        notePossibleWork(of: job.shard)
        lastJobAt = now
    }
}
