import Primitives

/// Failure detection for the Sentinel master, by its heartbeats. Gossip takes seconds, which exceeds most client timeouts.
struct MasterWatch: Sendable {
    enum Verdict: Sendable {
        case up
        /// Answers that name the master are held.
        case suspect
        /// The master is replaced.
        case down
    }

    private static let heartbeatMilliseconds = 100

    private let downAfterMilliseconds: Int
    private var master: NodeID?
    /// The former master, if it fell silent and still is. Gossip may not suspect it yet.
    private(set) var failedMaster: NodeID?
    private var silentMilliseconds = 0
    private var lastTickAt = Instant.zero
    private var nextHeartbeatAt = Instant.zero

    init(downAfterMilliseconds: Int) { self.downAfterMilliseconds = downAfterMilliseconds }

    /// - Returns: Whether `node` is a new master.
    mutating func follow(_ node: NodeID?) -> Bool {
        guard node != master else { return false }
        failedMaster = verdict(isConnected: true) == .up ? nil : master
        master = node
        silentMilliseconds = 0
        return true
    }

    mutating func tick(now: Instant) {
        // A longer gap is this node's own stall.
        silentMilliseconds += min(now.milliseconds(since: lastTickAt), Self.heartbeatMilliseconds)
        lastTickAt = now
    }

    mutating func heard(from node: NodeID) {
        if node == master { silentMilliseconds = 0 }
    }

    mutating func noteAlive(_ node: NodeID) {
        if node == failedMaster { failedMaster = nil }
    }

    /// On the master: whether to send a heartbeat now.
    mutating func takeHeartbeat(now: Instant) -> Bool {
        guard now >= nextHeartbeatAt else { return false }
        nextHeartbeatAt = now.advanced(milliseconds: Self.heartbeatMilliseconds)
        return true
    }

    /// A master whose links have closed has probably crashed, and gets half the time to reconnect.
    func verdict(isConnected: Bool) -> Verdict {
        let isLate = 2 * silentMilliseconds >= downAfterMilliseconds
        if silentMilliseconds >= downAfterMilliseconds || isLate && !isConnected { return .down }
        return isLate || !isConnected ? .suspect : .up
    }
}
