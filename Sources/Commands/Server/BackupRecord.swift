import Primitives

/// The time of the last good backup. The metadata stores it among the parameters, but `CONFIG` and backups omit it.
package enum BackupRecord {
    package static let key = "last-backup"
    private static let clockSkewMilliseconds: Int64 = 300_000

    /// In milliseconds since the epoch.
    package static func time(in parameters: SortedMap<String, String>) -> Int64? {
        parameters[key].flatMap { Int64($0) }.flatMap { $0 > 0 ? $0 : nil }
    }

    /// Refuses a time in the future, which would silence the alert for overdue backups.
    package static func check(_ time: Int64, now: Int64) throws(CommandError) {
        guard time >= 0 else { throw .notInteger }
        guard time <= now + clockSkewMilliseconds else {
            throw CommandError(
                "ERR the backup's time is \((time - now) / 1000) s ahead of this node's clock")
        }
    }
}
