import Glibc
import Synchronization

/// Tells one reader whether SIGHUP has come.
struct Hangup {
    private var seenCount = 0

    /// From now on SIGHUP doesn't end the process.
    static func watch() {
        // Its first use, which a signal must not interrupt.
        _ = hangupCount.load(ordering: .relaxed)
        signal(SIGHUP) { _ in hangupCount.wrappingAdd(1, ordering: .relaxed) }
    }

    /// Whether one has come since the last call.
    mutating func hasCome() -> Bool {
        let former = seenCount
        seenCount = hangupCount.load(ordering: .relaxed)
        return seenCount != former
    }
}

private let hangupCount = Atomic(0)
