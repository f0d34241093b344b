/// How far an event loop is in shutting down.
///
/// Invariants: no flag is ever cleared. The WAL is ended once, and only after a stop was requested.
package struct RunState {
    private(set) var isStopping = false
    /// Whether the WAL's last record, that of a clean stop, is written or being written.
    package private(set) var isWALEnded = false
    /// Whether the node must exit: its disk has failed, or holds data that it can't read.
    package private(set) var hasFailed = false

    package mutating func requestStop() { isStopping = true }

    mutating func endWAL() {
        assert(isStopping && !isWALEnded, "the WAL is ended early or twice")
        isWALEnded = true
    }

    mutating func fail() { hasFailed = true }
}
