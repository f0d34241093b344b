/// Judges what clients saw of the keys of a partition: the checker of each kind is chosen here.
package struct HistoryJudge: Sendable {
    package enum Verdict: Equatable, Sendable {
        case right
        /// The search for an order was given up.
        case undecided
        /// With what is wrong.
        case wrong(String)
    }

    private let bound: ExpiryBound
    private let checker: LinearizabilityChecker

    /// - Parameters:
    ///   - bound: How far a time to live may be off.
    ///   - settledAt: When all that clients had given up before was over.
    ///   - stepLimit: After how many steps the search for an order is given up.
    package init(
        bound: ExpiryBound, settledAt: UInt64 = HistoryEntry.openEnd, stepLimit: Int = 1_000_000
    ) {
        self.bound = bound
        var ofKeys = bound
        ofKeys.slackMilliseconds += bound.transferMilliseconds
        checker = LinearizabilityChecker(
            model: SequentialModel(expiryBound: ofKeys), settledAt: settledAt, stepLimit: stepLimit)
    }

    /// Judges one history.
    ///
    /// - Parameters:
    ///   - history: All attempts on the partition's keys.
    ///   - kind: What they are about.
    ///   - initial: What the keys held at first.
    /// - Returns: The verdict.
    package func judge(
        _ history: [HistoryEntry], of kind: PartitionKind, from initial: PartitionState
    ) -> Verdict {
        let fault: String?
        switch kind {
        // These are judged by their times.
        case .lock: fault = LockHistory(history, bound: bound).fault
        case .queue: fault = QueueHistory(history, bound: bound).fault
        case .sharded: fault = ShardedHistory(history, bound: bound).fault
        case .rate: fault = RateHistory(history, expiryBound: bound).violation()
        case .delayed: fault = DelayedHistory.fault(in: history, bound)
        // What counts is whether the replicas agree.
        case .anything: fault = nil
        case .register, .counter, .hash, .expiring, .several, .transactions, .stream, .group,
            .cache, .once, .list, .set, .zset:
            switch checker.judge(history, from: initial) {
            case .linearizable: return .right
            case .undecided: return .undecided
            case .impossible: return .wrong("no order of the attempts explains their replies")
            }
        }
        return fault.map(Verdict.wrong) ?? .right
    }

    /// Judges the histories of partitions, one after the other.
    ///
    /// - Parameters:
    ///   - numbers: Those of the partitions.
    ///   - reducedCount: For how many wrong histories the smallest part is looked for, which takes longer than to judge
    ///     one. Of the others the violation has no attempts.
    ///   - partition: Gives the partition of a number, with its whole history.
    /// - Returns: What is wrong, and how many searches were given up.
    /// - Throws: What `partition` throws.
    package func judge<Failure>(
        _ numbers: Range<Int>, reducedCount: Int,
        partition: (Int) throws(Failure) -> Partition
    ) throws(Failure) -> (violations: [WorkloadViolation], undecidedCount: Int) {
        var violations: [WorkloadViolation] = []
        var undecidedCount = 0
        for number in numbers {
            let partition = try partition(number)
            let initial = PartitionState(keyCount: partition.names.count)
            switch judge(partition.history, of: partition.kind, from: initial) {
            case .right: break
            case .undecided: undecidedCount += 1
            case .wrong(let text):
                var violation = WorkloadViolation(
                    text: text, partition: number, kind: partition.kind)
                if violations.count < reducedCount {
                    var reduction = HistoryReduction(partition, bound: bound)
                    (violation.text, violation.history) =
                        reduction.run() ?? (text, partition.history)
                }
                violations.append(violation)
            }
        }
        return (violations, undecidedCount)
    }
}

/// Something wrong that clients saw.
package struct WorkloadViolation: Sendable {
    package var text: String
    /// The number of the partition that it concerns, if it is one.
    package var partition: Int?
    package var kind: PartitionKind?
    /// The attempts that show it.
    package var history: [HistoryEntry]

    package init(
        text: String, partition: Int? = nil, kind: PartitionKind? = nil,
        history: [HistoryEntry] = []
    ) {
        self.text = text
        self.partition = partition
        self.kind = kind
        self.history = history
    }
}

extension WorkloadViolation: CustomStringConvertible {
    package var description: String {
        let place = partition.map { "partition \($0) (\(kind.map { "\($0)" } ?? "")): " } ?? ""
        return ([place + text] + history.map { "    \($0)" }).joined(separator: "\n")
    }
}
