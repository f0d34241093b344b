import CLibuv

/// Messages from any thread to one loop, received in the order in which each thread posted them.
///
/// Sendable: `queue` and `isOpen` are only touched under `lock`. `signal` is only used under `signalLock` while
/// `maySignal`, so never after libuv has closed its handle.
package final class Mailbox<Message: Sendable>: @unchecked Sendable {
    private let lock = Lock()
    private var queue: [Message] = []
    private var isOpen = true
    /// Not ``lock``: the loop would wake, find that taken, and sleep again.
    private let signalLock = Lock()
    private var maySignal = true
    private let signal: LoopSignal
    /// The next queue's storage; used on the loop's thread only.
    private var spare: [Message] = []

    /// On the loop's thread. `receive` is called there with all messages since the last call.
    package init(loop: Loop, receive: @escaping ([Message]) -> Void) throws(SystemError) {
        signal = try LoopSignal(loop: loop)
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

/// `uv_async_t`: the one thing in libuv that other threads may use.
@safe final class LoopSignal: LoopObject {
    var onSignal: (() -> Void)?
    /// Called before libuv closes the handle, so that no thread sends after that.
    var willClose: (() -> Void)?

    init(loop: Loop) throws(SystemError) {
        super.init(UV_ASYNC)
        let status = unsafe uv_async_init(loop.raw, memory.assumingMemoryBound(to: uv_async_t.self))
        {
            signal in
            guard let data = unsafe signal?.pointee.data else { return }
            unsafe Unmanaged<LoopSignal>.fromOpaque(data).takeUnretainedValue().onSignal?()
        }
        try SystemError.check(status, "make a mailbox")
        didOpen()
    }

    /// From any thread, while it is open.
    func send() { unsafe uv_async_send(memory.assumingMemoryBound(to: uv_async_t.self)) }

    override func close() {
        if isOpen { willClose?() }
        super.close()
    }

    override func didClose() {
        onSignal = nil
        willClose = nil
    }
}

/// What other threads hold of a loop.
package struct LoopHandle: Sendable {
    let mailbox: Mailbox<@Sendable (Loop) -> Void>

    /// Runs `work` on the loop's thread, after what was posted before. False: the loop is closed.
    @discardableResult
    package func post(_ work: @escaping @Sendable (Loop) -> Void) -> Bool { mailbox.post(work) }
}
