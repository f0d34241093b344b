import CLibuv
import Glibc
import Synchronization

/// The eventfd through which other threads wake one loop, for all its mailboxes.
///
/// `uv_async_t` does the same, but before libuv 1.45 the woken loop spins until the sender has left `uv_async_send`. It often
/// preempts that sender.
@safe final class LoopWaker: LoopObject {
    /// One reason to wake the loop. Only ``send()`` may be used by other threads.
    final class Signal {
        var onSignal: (() -> Void)?
        /// Called before the eventfd is closed, so that no thread sends after that.
        var willClose: (() -> Void)?
        fileprivate let isPending = Atomic(false)
        fileprivate private(set) var isOpen = true
        private let descriptor: Int32

        fileprivate init(descriptor: Int32) { self.descriptor = descriptor }

        /// From any thread, while it is open.
        func send() {
            isPending.store(true, ordering: .sequentiallyConsistent)
            var count: UInt64 = 1
            // It fails only if the counter is full, and then the loop wakes anyway.
            _ = unsafe write(descriptor, &count, 8)
        }

        func close() {
            guard isOpen else { return }
            isOpen = false
            willClose?()
            // The loop releases the callbacks later, since one of them may be running.
            send()
        }

        fileprivate func releaseCallbacks() { (onSignal, willClose) = (nil, nil) }
    }

    private let descriptor: Int32
    private var signals: [Signal] = []

    init(loop: Loop) throws(SystemError) {
        descriptor = martlet_make_eventfd()
        guard descriptor >= 0 else { throw .last("make an event loop") }
        super.init(UV_POLL)
        let poll = unsafe memory.assumingMemoryBound(to: uv_poll_t.self)
        let status = unsafe uv_poll_init(loop.raw, poll, descriptor)
        if status < 0 { Glibc.close(descriptor) }
        try SystemError.check(status, "make an event loop")
        didOpen()
        unsafe uv_poll_start(poll, Int32(UV_READABLE.rawValue)) { poll, _, _ in
            guard let data = unsafe poll?.pointee.data else { return }
            unsafe Unmanaged<LoopWaker>.fromOpaque(data).takeUnretainedValue().dispatch()
        }
    }

    func makeSignal() -> Signal {
        let signal = Signal(descriptor: descriptor)
        signals.append(signal)
        return signal
    }

    private func dispatch() {
        // Before the flags are read, so that a later signal wakes the loop again.
        var count: UInt64 = 0
        _ = unsafe read(descriptor, &count, 8)
        for signal in signals where signal.isPending.load(ordering: .sequentiallyConsistent) {
            signal.isPending.store(false, ordering: .sequentiallyConsistent)
            if signal.isOpen { signal.onSignal?() } else { remove(signal) }
        }
    }

    @inline(never)
    private func remove(_ signal: Signal) {
        signals.removeAll { $0 === signal }
        signal.releaseCallbacks()
    }

    override func close() {
        for signal in signals { signal.close() }
        super.close()
    }

    override func didClose() {
        Glibc.close(descriptor)
        for signal in exchange(&signals, with: []) { signal.releaseCallbacks() }
    }
}
