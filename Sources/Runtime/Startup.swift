import EventLoop
import Primitives

/// How the threads of a node come up together: each reports once, and then waits for the word.
///
/// Sendable: its state is only touched under the lock.
final class Startup: @unchecked Sendable {
    /// What a loop has ready.
    struct Ready: Sendable {
        let nodeID: NodeID
        let mailbox: Mailbox<ShellMail>
        /// Of loop 0: where its listeners are.
        let listeners: BoundAddresses?
    }

    private static let callMilliseconds = 400

    private let lock = Lock()
    private var nextCallAt = SystemClock.now().boot.advanced(milliseconds: Startup.callMilliseconds)
    private var reports: [Result<Ready, StartError>?]
    private var isDecided = false
    private var mailboxes: [Mailbox<ShellMail>]?

    init(loopCount: Int) { reports = Array(repeating: nil, count: loopCount) }

    func report(_ result: Result<Ready, StartError>, loop: Int) {
        lock.withLock {
            reports[loop] = result
            lock.signal()
        }
    }

    /// Waits for a loop's report, and calls `whileWaiting` periodically until then.
    func awaitReport(loop: Int, whileWaiting: () -> Void) throws(StartError) -> Ready {
        while true {
            let report: Result<Ready, StartError>? = lock.withLock {
                while reports[loop] == nil {
                    let now = SystemClock.now().boot
                    guard now < nextCallAt else {
                        nextCallAt = now.advanced(milliseconds: Self.callMilliseconds)
                        break
                    }
                    lock.wait(milliseconds: nextCallAt.milliseconds(since: now) + 1)
                }
                return reports[loop]
            }
            if let report { return try report.get() }
            whileWaiting()
        }
    }

    /// With every loop's mailbox: go on. With none: give up.
    func decide(_ mailboxes: [Mailbox<ShellMail>]?) {
        lock.withLock {
            self.mailboxes = mailboxes
            isDecided = true
            lock.signal()
        }
    }

    func awaitDecision() -> [Mailbox<ShellMail>]? {
        lock.withLock {
            while !isDecided { lock.wait() }
            return mailboxes
        }
    }
}
