import Primitives
import Sessions

/// The `WAITAOF`s of a loop and its `WAIT`s for remote leaders, by their gathers' numbers. Each polls the nodes until enough replicas of its shards have fsynced
/// all that was committed when it began.
///
/// A write across shards is acknowledged before its owners have it. With spread keys, a wait therefore restarts after a ``LoanBarrier``.
package struct FsyncWaits: Sendable {
    /// One shard's reports since the wait began.
    private struct Progress {
        private var reports = SortedMap<ReplicaID, LogSync>()
        /// A log that reaches this position has all entries that were committed before the wait.
        private(set) var goal: LogSync.Position?

        var syncedCount: Int { reports.keys.count(where: isSynced) }

        func isSynced(_ replica: ReplicaID) -> Bool {
            guard let goal, let report = reports[replica] else { return false }
            return report.synced >= goal
        }

        /// The most up-to-date log of a quorum has every committed entry (Raft paper, section 5.4.1).
        mutating func add(_ report: LogSync) {
            reports[report.replica] = report
            guard goal == nil, let best = reports.values.max(by: { $0.end < $1.end }),
                hasMajority(of: best.configuration.voters),
                !best.configuration.isJoint || hasMajority(of: best.configuration.outgoing)
            else { return }
            goal = best.end
        }

        private func hasMajority(of voters: [Member]) -> Bool {
            voters.count(where: { reports[$0.replica] != nil }) > voters.count / 2
        }
    }

    private struct Wait {
        let options: FsyncOptions
        let startedAt: Instant
        var nextPollAt: Instant
        /// Whether the next poll needn't wait for a tick.
        var isResumable = false
        var shards = SortedMap<GroupID, Progress>()
        /// The nodes whose answers are outstanding.
        var asked: [NodeID] = []
        var askedForLoans: [NodeID] = []
        /// Those of ``asked`` that may have answered before the loans were returned.
        var askedEarly: [NodeID] = []
        /// `nil` once the barrier is passed.
        var loans: (home: GroupID, barrier: LoanBarrier)?

        var syncedCount: Int {
            guard loans == nil else { return options.certainCount }
            return max(options.certainCount, shards.values.map(\.syncedCount).min() ?? 0)
        }

        mutating func passBarrierIfPossible() {
            guard let loans, let goal = shards[loans.home]?.goal,
                loans.barrier.isPassed(in: goal.term)
            else { return }
            for group in shards.keys where group != loans.home { shards[group] = Progress() }
            self.loans = nil
            askedEarly = asked
            isResumable = true
        }
    }

    private static let longestPollMilliseconds = 500

    private var waits = SortedMap<UInt64, Wait>()

    package init() {}

    package var isEmpty: Bool { waits.isEmpty }

    package mutating func begin(
        _ options: FsyncOptions, number: UInt64, groups: [GroupID], afterLoansOf home: GroupID?,
        now: Instant
    ) {
        var wait = Wait(options: options, startedAt: now, nextPollAt: now)
        for group in groups { wait.shards[group] = Progress() }
        if let home {
            wait.shards[home] = Progress()
            wait.loans = (home, LoanBarrier())
        }
        waits[number] = wait
    }

    /// Records a node's answer, or that it gave none. Returns whether the wait is satisfied.
    package mutating func receive(_ outcome: PeerQueries.Outcome) -> Bool {
        guard var wait = waits[outcome.gather] else { return false }
        if case .loans = outcome.query {
            wait.askedForLoans.removeAll { $0 == outcome.peer }
            if case .loans(let reports)? = outcome.result {
                for report in reports { wait.loans?.barrier.add(report) }
            }
        } else {
            wait.asked.removeAll { $0 == outcome.peer }
            if let position = wait.askedEarly.firstIndex(of: outcome.peer) {
                wait.askedEarly.remove(at: position)
                wait.isResumable = true
            } else if case .logSyncs(let reports)? = outcome.result {
                for report in reports { wait.shards[report.group]?.add(report) }
            }
        }
        wait.passBarrierIfPossible()
        waits[outcome.gather] = wait
        return wait.syncedCount >= wait.options.count
    }

    /// Asks the nodes whose replicas are still missing, less often as a wait ages.
    package mutating func poll(
        through queries: inout PeerQueries, now: Instant, using services: inout LoopServices
    ) {
        for (number, due) in waits where due.nextPollAt <= now {
            poll(due, number, through: &queries, now: now, using: &services)
        }
    }

    /// Polls at once if the wait has just passed its barrier.
    package mutating func resume(
        _ number: UInt64, through queries: inout PeerQueries, now: Instant,
        using services: inout LoopServices
    ) {
        guard let wait = waits[number], wait.isResumable else { return }
        poll(wait, number, through: &queries, now: now, using: &services)
    }

    private mutating func poll(
        _ due: Wait, _ number: UInt64, through queries: inout PeerQueries, now: Instant,
        using services: inout LoopServices
    ) {
        var wait = due
        let pause = min(now.milliseconds(since: due.startedAt) / 4, Self.longestPollMilliseconds)
        wait.nextPollAt = now.advanced(milliseconds: pause)
        wait.isResumable = false
        for (group, progress) in due.shards where due.loans == nil || due.loans?.home == group {
            guard let shard = services.cluster.metadata.shards[group] else { continue }
            for member in shard.replicas + shard.target {
                if due.loans != nil, !wait.askedForLoans.contains(member.node),
                    queries.ask(.loans, of: member.node, for: number, now: now, using: &services)
                {
                    wait.askedForLoans.append(member.node)
                }
                if !progress.isSynced(member.replica), !wait.asked.contains(member.node),
                    queries.ask(.logSyncs, of: member.node, for: number, now: now, using: &services)
                {
                    wait.asked.append(member.node)
                }
            }
        }
        waits[number] = wait
    }

    package func timedOut(now: Instant) -> [UInt64] {
        waits.compactMap { number, wait in
            let timeout = wait.options.timeoutMilliseconds
            return timeout > 0 && now.milliseconds(since: wait.startedAt) >= timeout ? number : nil
        }
    }

    /// Removes a wait, and returns how many replicas it has confirmed; `nil` if there is none of that number.
    package mutating func end(_ number: UInt64) -> Int? {
        defer { waits[number] = nil }
        return waits[number]?.syncedCount
    }
}
