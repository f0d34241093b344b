import Primitives

/// The `MONITOR` lines that an event loop keeps for other nodes and proxies, which poll for them.
///
/// Invariants:
/// - A line is handed out at most once to each poller, even if its polls arrive through two relays.
/// - A buffer is bounded, and disappears when its polls stop. Lines beyond the bound are counted.
package struct MonitorBuffers {
    private struct Buffer {
        var lines: [UInt8] = []
        var omittedCount = 0
        var polledAt: Instant
    }

    package static let pollMilliseconds = 100
    private static let idleMilliseconds = 3000
    private static let byteLimit = 4 << 20

    private var buffers = SortedMap<UInt64, Buffer>()

    package init() {}

    package var isEmpty: Bool { buffers.isEmpty }

    package mutating func add(_ line: [UInt8]) {
        for position in 0..<buffers.count {
            if buffers[valueAt: position].lines.count + line.count <= Self.byteLimit {
                buffers[valueAt: position].lines += line
            } else {
                buffers[valueAt: position].omittedCount += 1
            }
        }
    }

    /// The lines since the poller's last call. Its first call starts the buffer.
    package mutating func take(for poller: UInt64, now: Moment) -> [UInt8] {
        let buffer = buffers[poller]
        buffers[poller] = Buffer(polledAt: now.boot)
        guard let buffer else { return [] }
        guard buffer.omittedCount > 0 else { return buffer.lines }
        let time = "\(now.wallMilliseconds / 1000).000000"
        return buffer.lines
            + Array("+\(time) [0 ?:0] \"(\(buffer.omittedCount) commands omitted)\"\r\n".utf8)
    }

    package mutating func removeIdle(now: Instant) {
        buffers.removeAll { _, buffer in
            now.milliseconds(since: buffer.polledAt) >= Self.idleMilliseconds
        }
    }
}
