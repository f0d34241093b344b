import DequeModule
import NodeProtocol
import Sessions

/// A node's lock on the memory for large scripts: one shard at a time holds it, in order of arrival.
///
/// Each event loop has a client side, and the first one keeps the queue.
/// Invariant: a ticket is in the queue from its acquisition to its release, and holds the lock while it is the first.
struct ScriptMemoryLock {
    private var lastTicket: UInt64 = 0
    private var heldTicket: UInt64?
    private var queue = Deque<(loop: Int, ticket: UInt64)>()

    func isHeld(by ticket: UInt64) -> Bool { heldTicket == ticket }

    /// - Returns: The ticket, which must be released whether or not it gets the lock.
    mutating func acquire(using services: inout LoopServices) -> UInt64 {
        lastTicket += 1
        send(.acquire(lastTicket), to: 0, using: &services)
        return lastTicket
    }

    mutating func release(_ ticket: UInt64, using services: inout LoopServices) {
        send(.release(ticket), to: 0, using: &services)
    }

    mutating func receive(
        _ message: LockMessage, from loop: Int, using services: inout LoopServices
    ) {
        switch message {
        case .acquired(let ticket): return heldTicket = ticket
        case .acquire(let ticket):
            queue.append((loop, ticket))
            guard queue.count == 1 else { return }
        case .release(let ticket):
            guard let position = queue.firstIndex(where: { $0 == (loop, ticket) }) else {
                preconditionFailure("loop \(loop) releases the unknown ticket \(ticket)")
            }
            queue.remove(at: position)
            guard position == 0 else { return }
        }
        if let first = queue.first {
            send(.acquired(first.ticket), to: first.loop, using: &services)
        }
    }

    private mutating func send(
        _ message: LockMessage, to loop: Int, using services: inout LoopServices
    ) {
        if loop == services.settings.loopIndex {
            receive(message, from: loop, using: &services)
        } else {
            services.outbox.post(.scriptMemory(message), to: loop)
        }
    }
}
