import Primitives

/// The default key names of job libraries, for what a key's type and a request's shape don't reveal.
///
/// Workers take jobs and record them on different connections of a pool, so their writes can't be told by connection.
package enum JobKeys {
    /// Whether a sorted set of this name holds jobs. Scripts are judged by it, so a change needs a new feature version.
    static func isSortedQueue(_ key: Span<UInt8>) -> Bool {
        isSchedule(key) || key.equals("arq:queue") || key.starts(with: "rq:scheduled:")
            || key.ends(with: ":delayed") || key.ends(with: ":prioritized")
    }

    /// Whether Sidekiq or Huey moves its due jobs to a queue in two requests, so that refusing the second would lose them.
    package static func isSchedule(_ key: Span<UInt8>) -> Bool {
        key.equals("schedule") || holdsTakenJobs(key)
    }

    /// Whether a worker puts jobs here that it has already taken from their queue.
    package static func holdsTakenJobs(_ key: Span<UInt8>) -> Bool {
        key.equals("retry") || key.starts(with: "huey.schedule.")
    }

    /// Whether workers write the key in order to start, or to take or finish a job.
    package static func isBookkeeping(_ key: Span<UInt8>) -> Bool {
        for prefix in bookkeepingPrefixes where key.starts(with: prefix) { return true }
        return key.equals("retry") || key.equals("dead") || key.equals("queues")
    }

    /// Whether it is a job's own key, which its producer creates.
    package static func isJob(_ key: Span<UInt8>) -> Bool {
        key.starts(with: "rq:job:") || key.starts(with: "arq:job:")
    }

    private static let bookkeepingPrefixes = [
        "unacked", "_kombu.", "celery-task", "rq:", "bull:", "{bull", "dramatiq", "huey.", "arq:",
    ]
}

extension Span<UInt8> {
    fileprivate func equals(_ text: String) -> Bool { order(to: text.utf8.span) == 0 }

    fileprivate func starts(with text: String) -> Bool {
        extracting(first: text.utf8.count).equals(text)
    }

    func ends(with text: String) -> Bool {
        extracting(last: text.utf8.count).equals(text)
    }
}
