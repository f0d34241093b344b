import EventLoop
import Sessions

/// An exporter thread's link to the event loop of a `SYNC` client or a save. Each call blocks until the loop has done its part.
///
/// Sendable: `answer` and `isClosed` are only touched under the lock.
package final class RDBBridge: @unchecked Sendable {
    enum Step: Sendable {
        case ask([UInt8])
        case send([UInt8])
        case end(failure: String?, lossCount: Int = 0)
    }

    private let mailbox: Mailbox<Step>
    private let lock = Lock()
    private var answer: [UInt8]?
    private var isClosed = false

    init(_ mailbox: Mailbox<Step>) { self.mailbox = mailbox }

    /// Executes an encoded request on the client's session. Returns the reply, or `nil` once the transfer has ended.
    package func ask(_ request: [UInt8]) -> [UInt8]? { call(.ask(request)) }

    /// Waits until the socket has taken the file's next bytes. Returns `false` once the transfer has ended.
    package func send(_ bytes: [UInt8]) -> Bool { call(.send(bytes)) != nil }

    func end(failure: String?) { mailbox.post(.end(failure: failure)) }

    func end(_ outcome: RDBSaveOutcome) {
        switch outcome {
        case .saved(let lossCount): mailbox.post(.end(failure: nil, lossCount: lossCount))
        case .failed(let reason): end(failure: reason)
        }
    }

    /// On the loop: completes the pending call.
    func resume(with bytes: [UInt8]) {
        lock.withLock {
            answer = bytes
            lock.signal()
        }
    }

    /// On the loop: fails the pending call and all later ones.
    func close() {
        mailbox.close()
        lock.withLock {
            isClosed = true
            lock.signal()
        }
    }

    private func call(_ step: Step) -> [UInt8]? {
        guard mailbox.post(step) else { return nil }
        return lock.withLock {
            while answer == nil, !isClosed { lock.wait() }
            return answer.take()
        }
    }
}
