import Keyspace

/// What a replica knows of its garbage: data that was removed and still takes memory. Replicas free it at their own pace.
///
/// Execution can add to the account but not read it, so it can't influence a result. Only a ``StateMachine`` reads it.
struct GarbageAccount {
    fileprivate var isPossible = true
    /// The bytes that don't count toward `maxmemory`.
    fileprivate var excusedByteCount = 0

    /// Records that a database may have something to free.
    mutating func notePossible() { isPossible = true }
}

extension ReplicatedState {
    /// Keeps the garbage that `body` makes from counting. For memory that did not count before: the data has not grown, and writes would be refused.
    package func excuseGarbage(of body: () -> Void) {
        let before = unfreedByteCount
        garbage.excusedByteCount = min(garbage.excusedByteCount, before)
        body()
        garbage.excusedByteCount += max(0, unfreedByteCount - before)
    }

    fileprivate var unfreedByteCount: Int {
        heldDatabases.reduce(keyspace.garbageByteCount) { $0 + $1.keyspace.garbageByteCount }
    }
}

extension StateMachine {
    /// Whether a database may have something to free: looked for in all of them only after a change.
    package var mayHaveGarbage: Bool {
        @inline(__always) get { garbage.isPossible }
        @inline(__always) set { garbage.isPossible = newValue }
    }

    package var garbageByteCount: Int { unfreedByteCount }

    /// The part of it that counts toward `maxmemory`.
    package var countedGarbageByteCount: Int { max(0, garbageByteCount - garbage.excusedByteCount) }

    /// Keeps the garbage from counting after a snapshot has replaced the state.
    package func excuseAllGarbage() { garbage.excusedByteCount = garbageByteCount }

    /// Keeps excused garbage that has been freed from excusing later garbage.
    package func forgetFreedGarbage() {
        guard garbage.excusedByteCount > 0 else { return }
        garbage.excusedByteCount = min(garbage.excusedByteCount, garbageByteCount)
    }
}
