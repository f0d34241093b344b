import EventLoop
import Telemetry

/// The time since which the ``Archive`` has lost no unexpired file. It only informs the status: recovery never reads it.
///
/// Its file has one line: the time and the retention in milliseconds, and 1 if a loss set that time.
struct HistoryStart: Equatable {
    static let fileName = "history-start"

    private var time: Int64
    private var retention: Int64
    private var followsLoss = false

    init(time: Int64, retention: Int64) { (self.time, self.retention) = (time, retention) }

    /// `nil` if the file is missing or corrupt.
    init?(path: String) {
        guard let bytes = try? FileSystem.read(path) else { return nil }
        let fields = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
            .compactMap { Int64($0) }
        guard fields.count == 3, fields.allSatisfy({ $0 >= 0 }) else { return nil }
        (time, retention, followsLoss) = (fields[0], fields[1], fields[2] == 1)
    }

    func store(at path: String) throws(SystemError) {
        try FileSystem.replace(
            path, with: Array("\(time) \(retention) \(followsLoss ? 1 : 0)\n".utf8))
    }

    /// A longer retention doesn't bring back what the former one has let expire.
    mutating func adopt(retention new: Int64, now: Int64) {
        guard new != retention else { return }
        if time <= now - retention { (time, followsLoss) = (now - retention, false) }
        retention = new
    }

    mutating func noteLoss(through end: Int64) {
        if end >= time { (time, followsLoss) = (end, true) }
    }

    func window(now: Int64) -> RecoveryWindow? {
        guard retention > 0 else { return nil }
        let length = min(max(now - time, 0), retention)
        return RecoveryWindow(
            seconds: Int(length / 1000), retentionSeconds: Int(retention / 1000),
            hasShrunk: followsLoss && length < retention)
    }
}
