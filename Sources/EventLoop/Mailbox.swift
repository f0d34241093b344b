/// Messages from any thread to one loop, received in the order in which each thread posted them.
///
/// Sendable: `queue` and `isOpen` are only touched under `lock`. `signal` is only used under `signalLock` while
/// `maySignal`, so never after the loop has closed its eventfd.
package final class Mailbox<Message: Sendable>: @unchecked Sendable {
    private let lock = Lock()
    private var queue: [Message] = []
    private var isOpen = true
    /// Not ``lock``: the loop would wake, find that taken, and sleep again.
    private let signalLock = Lock()
    private var maySignal = true
    private let signal: LoopWaker.Signal
    /// The next queue's storage; used on the loop's thread only.
    private var spare: [Message] = []

    /// On the loop's thread. `receive` is called there with all messages since the last call.
    package init(loop: Loop, receive: @escaping ([Message]) -> Void) throws(SystemError) {
        signal = try loop.makeSignal()
        // Kept alive by the signal, and so by the loop, until it is closed.
        signal.onSignal = { self.deliver(to: receive) }
        signal.willClose = { [unowned self] in refuse() }
    }

    /// From any thread. False when the loop has closed the mailbox: the message is gone then.
    @discardableResult
    package func post(_ message: Message) -> Bool {
        let count = lock.withLock {
            if isOpen { queue.append(message) }
            return queue.count
        }
        if count == 1 { signalLock.withLock { if maySignal { signal.send() } } }
        return count > 0
    }

    /// On the loop's thread.
    package func close() { signal.close() }

    private func refuse() {
        lock.withLock {
            isOpen = false
            queue = []
        }
        signalLock.withLock { maySignal = false }
    }

    private func deliver(to receive: ([Message]) -> Void) {
        var taken = exchange(&spare, with: [])
        lock.withLock { swap(&taken, &queue) }
        receive(taken)
        taken.removeAll(keepingCapacity: taken.capacity <= 256)
        spare = taken
    }
}

/// What other threads hold of a loop.
package struct LoopHandle: Sendable {
    let mailbox: Mailbox<@Sendable (Loop) -> Void>

    /// Runs `work` on the loop's thread, after what was posted before. False: the loop is closed.
    @discardableResult
    package func post(_ work: @escaping @Sendable (Loop) -> Void) -> Bool { mailbox.post(work) }
}
