import EventLoop
import NodeProtocol
import Replication
import Sessions
import Synchronization

/// The threads that run the long commands of all loops of a node. They are started when needed, and nothing waits for them when
/// the node stops: the log has what they were doing.
///
/// Sendable: its variables are only touched under the lock.
final class WorkerPool: @unchecked Sendable {
    /// A job, and the way back to its loop.
    final class Task: Sendable {
        let job: WorkerJob
        fileprivate let mailbox: Mailbox<ShellMail>
        fileprivate let isInterrupted = Atomic(false)

        init(_ job: WorkerJob, mailbox: Mailbox<ShellMail>) {
            self.job = job
            self.mailbox = mailbox
        }
    }

    /// The address space that each worker and each event loop maps for scripts, with its stack.
    private static let threadByteCount = 200 << 20
    /// Each script's memory limit assumes that it is alone. So only one at a time may take more than this; others pause there.
    private static let sharedByteCount = 16 << 20

    private let lock = Lock()
    private var queue: [Task] = []
    private var threadCount = 0
    private var runningCount = 0
    private var hasLargeScript = false
    private var isClosed = false
    private var hasWarned = false

    func submit(_ task: Task) {
        lock.withLock {
            queue.append(task)
            lock.signal()
        }
    }

    func interrupt(_ task: Task) {
        task.isInterrupted.store(true, ordering: .relaxed)
        lock.withLock { lock.signal() }
    }

    /// Lets the threads end.
    func close() {
        lock.withLock {
            isClosed = true
            lock.signal()
        }
    }

    /// Starts a thread if a task has none. If the system refuses, the task waits for another thread or a later call.
    func grow(_ settings: @autoclosure () -> LoopSettings, _ context: LoopContext) {
        let isNeeded = lock.withLock {
            guard threadCount < queue.count + runningCount,
                threadCount < Self.threadLimit(loopCount: context.loopCount)
            else { return false }
            threadCount += 1
            return true
        }
        guard isNeeded else { return }
        let (settings, recorder, log) = (
            settings(), context.crashRecorder, context.configuration.log
        )
        do throws(SystemError) {
            try WorkerThread(name: "worker") { [self] in
                let runner = JobRunner(settings: settings)
                guard runner.prepare() else {
                    return noteFailure("no address space for scripts (check ulimit -v)", log)
                }
                try? unsafe recorder?.watch(runner.applyMark.address)
                while let task = take() { run(task, by: runner) }
                withExtendedLifetime(runner) { recorder?.unwatch() }
            }.detach()
        } catch {
            noteFailure("\(error)", log)
        }
    }

    /// Under `ulimit -v`, data and scripts may take one half. The threads share the other with the program and its buffers.
    private static func threadLimit(loopCount: Int) -> Int {
        let fitting = (Heap.addressSpaceLimit / 2 - (256 << 20)) / threadByteCount - loopCount
        return min(8, max(1, fitting))
    }

    private func noteFailure(_ cause: String, _ log: (LogLevel, String) -> Void) {
        let isFirst = lock.withLock {
            threadCount -= 1
            return !exchange(&hasWarned, with: true)
        }
        if isFirst { log(.error, "a long command is waiting for a worker thread: \(cause)") }
    }

    private func take() -> Task? {
        lock.withLock {
            while queue.isEmpty, !isClosed { lock.wait() }
            guard !isClosed else { return nil }
            runningCount += 1
            return queue.removeFirst()
        }
    }

    private func run(_ task: Task, by runner: JobRunner) {
        var isLarge = false
        runner.run(task.job) { [self] byteCount in
            if byteCount > Self.sharedByteCount, !isLarge { isLarge = admitLargeScript(of: task) }
            return !task.isInterrupted.load(ordering: .relaxed)
        }
        lock.withLock {
            runningCount -= 1
            if isLarge { hasLargeScript = false }
            lock.signal()
        }
        task.mailbox.post(.jobFinished(task.job))
    }

    /// - Returns: `false` if the task is interrupted while it waits.
    private func admitLargeScript(of task: Task) -> Bool {
        lock.withLock {
            while hasLargeScript, !task.isInterrupted.load(ordering: .relaxed) { lock.wait() }
            return !exchange(&hasLargeScript, with: true)
        }
    }
}
