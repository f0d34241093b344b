/// What `LASTSAVE` and `INFO` report.
package struct SaveStatus: Equatable, Sendable {
    package var lastSecond: Int64
    package var count = 0
    package var isRunning = false
    package var hasFailed = false

    package init(lastSecond: Int64) { self.lastSecond = lastSecond }

    package mutating func add(_ other: SaveStatus) {
        lastSecond = min(lastSecond, other.lastSecond)
        count = min(count, other.count)
        isRunning = isRunning || other.isRunning
        hasFailed = hasFailed || other.hasFailed
    }
}
