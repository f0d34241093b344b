/// What `LASTSAVE` and `INFO` report.
package struct SaveStatus: Equatable, Sendable {
    package var lastSecond: Int64
    package var count = 0
    package var isRunning = false
    package var hasFailed = false
    /// What the last RDB file doesn't preserve.
    package var lossCount = 0

    /// The status that ``add(_:)`` ignores.
    package static var neutral: SaveStatus {
        var status = SaveStatus(lastSecond: .max)
        status.count = .max
        return status
    }

    package init(lastSecond: Int64) { self.lastSecond = lastSecond }

    package mutating func add(_ other: SaveStatus) {
        lastSecond = min(lastSecond, other.lastSecond)
        count = min(count, other.count)
        isRunning = isRunning || other.isRunning
        hasFailed = hasFailed || other.hasFailed
        lossCount += other.lossCount
    }
}
