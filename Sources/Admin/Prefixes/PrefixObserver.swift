import EventLoop
import Glibc
import Primitives
import Telemetry

/// Runs a node's one observation of key prefixes on a thread of its own, and keeps the last report.
///
/// Sendable: `current`, `end` and `cluster` are only accessed under the lock.
package final class PrefixObserver: @unchecked Sendable {
    private struct NoAnswer: Error {}

    private static let pollMicroseconds: UInt32 = 200_000
    private static let answerMilliseconds = 30_000

    private let lock = Lock()
    private var current = PrefixProgress()
    /// `nil` while no thread runs.
    private var end: Instant?
    private var cluster = SurveyedCluster()

    package init() {}

    package var progress: PrefixProgress {
        lock.withLock {
            var progress = current
            progress.secondsLeft = end.map { _ in (millisecondsLeft + 999) / 1000 }
            return progress
        }
    }

    /// Starts an observation, or sets the remaining time of the one that is running.
    package func observe(_ surveyor: any ClusterSurveyor, seconds: Int, in cluster: SurveyedCluster)
        throws
    {
        try lock.withLock {
            self.cluster = cluster
            if end == nil {
                try WorkerThread(name: "prefixes") { [self] in run(surveyor) }.detach()
                current.state = "starting"
            }
            end = SystemClock.now().boot.advanced(milliseconds: seconds * 1000)
        }
    }

    /// Needs the lock.
    private var millisecondsLeft: Int {
        let now = SystemClock.now().boot
        return end.map { now < $0 ? $0.milliseconds(since: now) : 0 } ?? 0
    }

    private func run(_ surveyor: any ClusterSurveyor) {
        var isDone = false
        while !isDone {
            let report = try? survey(surveyor)
            lock.withLock {
                // A request may have come after the last poll.
                isDone = report == nil || millisecondsLeft == 0
                guard isDone else { return current.state = "starting" }
                end = nil
                current = PrefixProgress(
                    finished: current.finished + 1, report: report,
                    error: report == nil
                        ? "the node stopped responding during the observation" : nil)
            }
        }
    }

    private func survey(_ surveyor: any ClusterSurveyor) throws -> PrefixReport {
        let observer = UInt64.random(in: 1...UInt64.max)
        var survey = PrefixSurvey(of: lock.withLock { cluster })
        /// Returns whether all polls have been answered or have timed out.
        @discardableResult
        func collect(_ poll: KeySampleAnswers.Poll) throws -> Bool {
            let handover = Handover<KeySampleAnswers>()
            surveyor.keySamples(for: observer, asking: poll) { handover.end(with: .success($0)) }
            guard let answers = try handover.wait(milliseconds: Self.answerMilliseconds) else {
                throw NoAnswer()
            }
            for (peer, bytes) in answers.parts { survey.add(bytes, from: peer) }
            return answers.pendingCount == 0
        }
        func awaitAnswers() throws {
            while try !collect(.nothing) { usleep(Self.pollMicroseconds / 10) }
        }
        let start = SystemClock.now().boot
        try collect(.next)
        try awaitAnswers()
        lock.withLock { current.state = "observing" }
        while true {
            usleep(Self.pollMicroseconds)
            if lock.withLock({ millisecondsLeft == 0 }) { break }
            try collect(.next)
        }
        let milliseconds = SystemClock.now().boot.milliseconds(since: start)
        try collect(.last)
        try awaitAnswers()
        return survey.report(seconds: Double(milliseconds) / 1000)
    }
}
