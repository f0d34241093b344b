import EventLoop
import Workloads

/// What `martlet workload` prints at its end.
struct WorkloadVerdict: Encodable {
    struct Violation: Encodable {
        /// `nil` if it concerns no keys in particular.
        var partition: Int?
        var kind: String?
        var text: String
        /// The smallest part of the history that shows it; times are microseconds since ``WorkloadVerdict/start``.
        var history: [String]
    }

    /// In nanoseconds of `CLOCK_MONOTONIC`.
    var start: UInt64
    var done: Int
    /// Operations that were given up although every attempt was refused.
    var refused: Int
    var unknown: Int
    /// Histories that were too long to judge.
    var undecided: Int
    /// Those that take the fewest attempts to show come first.
    var violations: [Violation]

    /// - Parameters:
    ///   - run: A run that has ended.
    ///   - bound: How far a time to live may be off.
    /// - Throws: The system's error when a history can't be read back.
    init(_ run: RealWorkload, bound: ExpiryBound) throws(SystemError) {
        let workload = run.workload
        start = run.start
        done = workload.counts.done
        refused = workload.counts.refused
        unknown = workload.counts.unknown
        let judged = try HistoryJudge(bound: bound).judge(
            workload.partitions.indices, reducedCount: Self.reducedCount,
            partition: run.partition)
        undecided = judged.undecidedCount
        let faults = workload.faults.map { WorkloadViolation(text: $0) }
        violations = (faults + run.violations + judged.violations).map { violation in
            let names = violation.partition.map { workload.partitions[$0].names } ?? []
            return Violation(
                partition: violation.partition, kind: violation.kind.map { "\($0)" },
                text: violation.text, history: violation.history.map { $0.text(names: names) })
        }
        // Of some no attempts are shown.
        violations.sort {
            !$0.history.isEmpty && ($1.history.isEmpty || $0.history.count < $1.history.count)
        }
        if done == 0 {
            violations.append(Violation(text: "no operation was done", history: []))
        }
    }

    /// It can take a few seconds to find the smallest part of a history, though mostly it takes some milliseconds.
    private static let reducedCount = 40
}
