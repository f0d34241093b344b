/// One thread that performs blocking requests strictly in order and reports them, in that order and
/// in batches, to the loop that made it.
///
/// Its owner ends it with ``finish()``. Loop-confined: only what is shared with the thread is
/// behind the lock.
package final class DiskThread<Request: Sendable, Outcome: Sendable> {
    /// What the loop and the thread share.
    ///
    /// Sendable: `queue` is only touched under the lock.
    private final class Shared: @unchecked Sendable {
        let lock = Lock()
        var queue: [Request] = []
        /// Signaled each time the queue becomes nonempty, and once more to end the thread.
        let work = Semaphore()

        /// Replaces `requests` with the next batch, and returns `false` once the thread is to end.
        func next(_ requests: inout [Request]) -> Bool {
            requests.removeAll(keepingCapacity: true)
            work.wait()
            lock.withLock { swap(&requests, &queue) }
            return !requests.isEmpty
        }
    }

    private let shared = Shared()
    private let thread: WorkerThread
    private let mailbox: Mailbox<Outcome>
    /// The loop's own counters: it alone submits and receives.
    private final class Counts { var outstanding = 0 }
    private let counts = Counts()

    /// `perform` runs on the thread; `completed` on the loop.
    package init(
        name: String, loop: Loop, isInBackground: Bool = false,
        perform: @escaping @Sendable (Request) -> Outcome,
        completed: @escaping ([Outcome]) -> Void
    ) throws(SystemError) {
        let counts = counts
        let mailbox = try Mailbox<Outcome>(loop: loop) { outcomes in
            counts.outstanding -= outcomes.count
            completed(outcomes)
        }
        self.mailbox = mailbox
        let shared = shared
        thread = try WorkerThread(name: name, isInBackground: isInBackground) {
            var requests: [Request] = []
            while shared.next(&requests) {
                for request in requests { mailbox.post(perform(request)) }
            }
        }
    }

    /// Requests whose outcome the loop hasn't received yet.
    package var outstandingCount: Int { counts.outstanding }

    package func submit(_ request: Request) {
        counts.outstanding += 1
        let isFirst = shared.lock.withLock {
            shared.queue.append(request)
            return shared.queue.count == 1
        }
        // Not under the lock: the thread would wake, find it taken, and sleep again.
        if isFirst { shared.work.signal() }
    }

    /// Performs what was submitted, reports no more, and ends. Blocks.
    package func finish() {
        mailbox.close()
        shared.work.signal()
        thread.join()
    }
}
