import Primitives

/// How far back one node's history for point-in-time recovery reaches.
package struct RecoveryWindow: Equatable, Sendable {
    /// At most ``retentionSeconds``.
    package let seconds: Int
    package let retentionSeconds: Int
    /// Whether the window is short because history was lost, rather than because retention is new.
    package let hasShrunk: Bool

    package init(seconds: Int, retentionSeconds: Int, hasShrunk: Bool) {
        self.seconds = seconds
        self.retentionSeconds = retentionSeconds
        self.hasShrunk = hasShrunk
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        seconds = Int(try reader.read(UInt32.self, "recovery window"))
        retentionSeconds = Int(try reader.read(UInt32.self, "retention"))
        hasShrunk = try reader.read(UInt8.self, "lost history") != 0
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(clamping: seconds))
        bytes.append(littleEndian: UInt32(clamping: retentionSeconds))
        bytes.append(hasShrunk ? 1 : 0)
    }

    func add(to page: inout MetricsPage) {
        page.gauge(
            "recovery_window_seconds", seconds,
            "How far back this node's history for point-in-time recovery reaches.")
        page.gauge("retention_seconds", retentionSeconds, "The setting journal.retention.")
        page.gauge(
            "recovery_window_shrunk", hasShrunk ? 1 : 0,
            "1 while lost history keeps the recovery window below the retention.")
    }
}
