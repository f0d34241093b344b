import Primitives
import Telemetry

/// Notices that a ``KeyMover`` makes no progress: its window stands still, and it moves no key.
struct MoveWatch {
    /// With a known obstacle, and without one: a scan or a large key may take that long.
    private static let patienceSeconds = (blocked: 5, silent: 30)

    private var progress: (version: UInt64, movedCount: Int, at: Instant)?
    /// The last obstacle since then. A retry may clear the mover's own for a moment.
    private var obstacle: String?
    private(set) var stall: SpreadCosts.Stall?

    /// `mover` is `nil` unless this event loop leads the home shard.
    mutating func observe(_ mover: KeyMover?, now: Instant) {
        guard let mover, mover.rules.isChanging else { return self = MoveWatch() }
        guard let progress, progress.version == mover.rules.version,
            progress.movedCount == mover.movedCount
        else {
            self = MoveWatch()
            return self.progress = (mover.rules.version, mover.movedCount, now)
        }
        obstacle = mover.obstacle ?? obstacle
        let seconds = now.milliseconds(since: progress.at) / 1000
        let patience = obstacle == nil ? Self.patienceSeconds.silent : Self.patienceSeconds.blocked
        guard seconds >= patience else { return }
        stall = SpreadCosts.Stall(seconds: seconds, cause: Self.withoutKey(obstacle ?? ""))
    }

    /// The status needs no password, so it must not show the key that an obstacle quotes.
    private static func withoutKey(_ obstacle: String) -> String {
        let bytes = Array(obstacle.utf8)
        let quote = UInt8(ascii: "\"")
        guard let first = bytes.firstIndex(of: quote), let last = bytes.lastIndex(of: quote)
        else { return obstacle }
        return String(
            decoding: bytes[..<first] + "(see martlet spread)".utf8 + bytes[(last + 1)...],
            as: UTF8.self)
    }
}
