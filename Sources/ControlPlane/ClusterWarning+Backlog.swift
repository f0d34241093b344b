import Primitives
import Telemetry

/// The warnings that name a queue. Figures follow the colon, so that a problem keeps its identity while they change.
extension ClusterWarning {
    static func memoryFull(on node: String, _ use: MemoryUse, backlog: Backlog) -> Self {
        let (excess, reserve) = (use.usedByteCount - use.limitByteCount, backlog.reserveByteCount)
        // Writes are refused just below each limit, where the next one doesn't fit.
        let margin = reserve / 16
        let effect =
            if excess + margin >= reserve || reserve == 0 {
                "All writes that need more memory are refused"
            } else if excess + margin >= reserve / 2 {
                "Its producers and other writes are refused, while workers use the rest of the reserve"
            } else {
                "Its producers are refused, while workers and other writes use the reserve"
            }
        return Self(
            .memoryFull, "node \(node) is out of memory: \(lengthText(backlog)). \(effect)",
            namesQueue: true)
    }

    static func memoryLow(on node: String, _ use: MemoryUse, backlog: Backlog) -> Self {
        Self(
            .memoryLow,
            "node \(node) is low on memory: data uses \(use.percent) % of the limit, and \(lengthText(backlog))",
            namesQueue: true)
    }

    /// That a queue has filled its quota or will soon reach a limit; `nil` if neither is so.
    static func outlook(of backlog: Backlog) -> Self? {
        if backlog.quota?.isFull == true {
            return Self(
                .quotaFull,
                "the memory quota of \(databaseText(backlog)) is full: \(lengthText(backlog)). "
                    + "Its producers are refused, and so are other writes once the quota's reserve is used up",
                namesQueue: true)
        }
        return backlog.secondsUntilFull.map { seconds in
            Self(
                .queueGrowing,
                "\(queueText(backlog)) is growing: its length is \(backlog.length), and at the current rate memory "
                    + "will reach its limit in about \(CatchUpProgress.span(max(1, seconds)))",
                namesQueue: true)
        }
    }

    private static func databaseText(_ backlog: Backlog) -> String {
        backlog.database.number.map { "database \($0)" } ?? "the sharded keyspace"
    }

    private static func queueText(_ backlog: Backlog) -> String {
        "queue '\(backlog.maskedName)' in \(databaseText(backlog))"
    }

    private static func lengthText(_ backlog: Backlog) -> String {
        "\(queueText(backlog)) has a length of \(backlog.length)"
    }
}
