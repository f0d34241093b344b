import EventLoop

/// Which problems there were, and when: for whoever looks when it is over.
package struct ProblemHistory: Sendable {
    /// One that lasts, or has passed. Times are milliseconds since 1970.
    package struct Entry: Codable, Equatable, Sendable {
        /// See ``Problem/code``.
        package var code: String?
        package var severity: Problem.Severity
        /// What was wrong, without the details that changed.
        package var what: String
        package var from: Int64
        /// Absent while it lasts.
        package var until: Int64?

        fileprivate func describes(_ problem: Problem) -> Bool {
            code == problem.code && what == problem.subject
        }
    }

    package static let limit = 50
    /// One that comes back so soon was never gone.
    static let pauseMilliseconds: Int64 = 5000

    /// The latest last.
    package private(set) var entries: [Entry] = []

    /// Notes what is wrong now.
    ///
    /// - Parameters:
    ///   - problems: All problems of this moment.
    ///   - now: Milliseconds since 1970.
    /// - Returns: The same, each with the time when it began.
    package mutating func note(_ problems: [Problem], now: Int64) -> [Problem] {
        for index in entries.indices where entries[index].until == nil {
            if !problems.contains(where: entries[index].describes) {
                entries[index].until = now
            }
        }
        return problems.map { problem in
            var problem = problem
            problem.since = begin(problem, now: now)
            return problem
        }
    }

    private mutating func begin(_ problem: Problem, now: Int64) -> Int64 {
        let known = entries.lastIndex { entry in
            entry.describes(problem)
                && entry.until.map { now - $0 < Self.pauseMilliseconds } ?? true
        }
        if let known {
            entries[known].until = nil
            entries[known].severity = min(entries[known].severity, problem.severity)
            return entries[known].from
        }
        entries.append(
            Entry(code: problem.code, severity: problem.severity, what: problem.subject, from: now))
        if entries.count > Self.limit {
            entries.remove(at: entries.firstIndex { $0.until != nil } ?? 0)
        }
        return now
    }
}

/// The history of a running node, which is asked from several threads.
///
/// Sendable: all that changes is under the lock.
package final class ProblemLog: @unchecked Sendable {
    private let lock = Lock()
    private var history = ProblemHistory()

    package init() {}

    /// See ``ProblemHistory/note(_:now:)``.
    package func note(_ problems: [Problem]) -> [Problem] {
        let now = SystemClock.now().wallMilliseconds
        return lock.withLock { history.note(problems, now: now) }
    }

    package var entries: [ProblemHistory.Entry] { lock.withLock { history.entries } }
}
