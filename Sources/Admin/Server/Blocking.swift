import Dispatch

/// Carries one result from another thread to the one that waits for it.
///
/// Sendable: written once before the semaphore is signalled, read once after, never at the same time.
final class Handover<Value: Sendable>: @unchecked Sendable {
    private var result: Result<Value, any Error>?
    private let done = DispatchSemaphore(value: 0)

    func end(with result: Result<Value, any Error>) {
        self.result = result
        done.signal()
    }

    func wait() throws -> Value {
        done.wait()
        guard let result else { preconditionFailure("signalled without a result") }
        return try result.get()
    }

    /// Returns `nil` if no result comes in time.
    func wait(milliseconds: Int) throws -> Value? {
        done.wait(timeout: .now() + .milliseconds(milliseconds)) == .success
            ? try result?.get() : nil
    }
}

/// Runs `work` on `executor`, or else on the cooperative pool, and waits. Commands are synchronous, so that `serve` needs no main actor.
///
/// `serve` must pass a ``TaskThread``: the pool's threads call `setpriority`, which a system call filter may forbid.
package func waitFor<Value: Sendable>(
    on executor: (any TaskExecutor)? = nil,
    _ work: @escaping @Sendable () async throws -> Value
) throws -> Value {
    let handover = Handover<Value>()
    Task(executorPreference: executor) {
        do {
            handover.end(with: .success(try await work()))
        } catch {
            handover.end(with: .failure(error))
        }
    }
    return try handover.wait()
}
