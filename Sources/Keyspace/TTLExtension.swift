/// Moves a snapshot's deadlines, so that keys, hash fields and set members have the TTLs at a later time that they had at the snapshot's.
package struct TTLExtension: Sendable {
    /// Deadlines after the year 3000 stay, so that none leaves its valid range.
    private static let horizon: Int64 = 1 << 45

    private let start: Int64
    package let milliseconds: Int64

    /// Both times are in milliseconds since the epoch.
    package init(from start: Int64, to end: Int64) {
        self.start = min(max(0, start), Self.horizon)
        milliseconds = min(max(self.start, end), Self.horizon) - self.start
    }

    func extend(_ deadline: Int64) -> Int64 {
        deadline > start && deadline < Self.horizon ? deadline + milliseconds : deadline
    }
}
