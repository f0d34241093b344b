import Primitives

/// What other nodes have reported of their ``QueueReserve``s, and when this event loop reports its node's.
///
/// Invariant: the writes that are admitted on one report fit into it together.
package struct PeerReserves: Sendable {
    private struct Report: Sendable {
        let room: QueueReserve.Room
        let at: Instant
        var spentByteCount = 0
    }

    private static var intervalMilliseconds: Int { 50 }
    private static var sleepersIntervalMilliseconds: Int { 1000 }
    private static var lifeMilliseconds: Int { 3000 }

    private var reports = SortedMap<NodeID, Report>()
    /// `nil` once the peers know that the reserve is not in use.
    private var toldAt: Instant?
    private var toldSleepersAt = Instant.zero

    package init() {}

    /// Whether no peer is nearly full, or half full with a backlog.
    package var isEmpty: Bool { reports.isEmpty }

    /// Whether a peer's reserve may be open.
    package var isAnyOpen: Bool { reports.contains { $1.room.isOpen } }

    package mutating func note(_ room: QueueReserve.Room, of node: NodeID, now: Instant) {
        reports[node] = room.inWhole == 0 ? nil : Report(room: room, at: now)
    }

    package mutating func removeOutdated(now: Instant) {
        guard !isEmpty else { return }
        reports.removeAll { _, report in now.milliseconds(since: report.at) > Self.lifeMilliseconds
        }
    }

    /// The least room of these nodes, as reported and after the writes admitted since.
    package func room(for claim: ReserveClaim, taken: Int, on nodes: [NodeID]) -> (
        reported: Int, left: Int
    ) {
        nodes.reduce((.max, .max)) { least, node in
            let reported = reports[node]?.room.free(for: claim, taken: taken) ?? 0
            let left = reported - (reports[node]?.spentByteCount ?? 0)
            return (min(least.reported, reported), min(least.left, left))
        }
    }

    package mutating func spend(_ byteCount: Int, on nodes: [NodeID]) {
        for node in nodes { reports[node]?.spentByteCount += byteCount }
    }

    /// Decides whether to report now. Sleeping shards get the first and the last report of a period of use, and enough
    /// between them that one is still valid when they wake.
    package mutating func takeDueReport(isInUse: Bool, now: Instant) -> (
        isDue: Bool, includesSleepers: Bool
    ) {
        let isChange = isInUse == (toldAt == nil)
        let waited = now.milliseconds(since: toldAt ?? now)
        guard isChange || waited >= Self.intervalMilliseconds else { return (false, false) }
        toldAt = isInUse ? now : nil
        guard
            isChange || now.milliseconds(since: toldSleepersAt) >= Self.sleepersIntervalMilliseconds
        else { return (true, false) }
        toldSleepersAt = now
        return (true, true)
    }
}
