/// Moves the deadlines of a snapshot's keys, hash fields and set members.
package enum DeadlineShift: Sendable {
    /// They get the TTLs that they had at `start`, so many milliseconds later.
    case extend(start: Int64, milliseconds: Int64)
    /// They keep their wall times on another shard's clock.
    case convert(from: ClockCorrection, to: ClockCorrection)

    /// Deadlines after the year 3000 stay, so that none leaves its valid range.
    private static let horizon = ClockCorrection.timeLimit

    package static var toWallTime: Self { .convert(from: .none, to: .none) }

    /// An extension from one shard's time to another's, both in milliseconds since the epoch. The second may be the earlier one.
    package init(from start: Int64, to end: Int64) {
        let start = min(max(0, start), Self.horizon)
        self = .extend(start: start, milliseconds: min(max(1, end), Self.horizon) - start)
    }

    /// The shift for the snapshot of a shard with that correction; `nil` if it moves nothing.
    package func ofShard(with correction: ClockCorrection) -> Self? {
        guard case .convert(_, let target) = self else { return self }
        return correction == target ? nil : .convert(from: correction, to: target)
    }

    func apply(to deadline: Int64) -> Int64 {
        guard deadline > 0, deadline < Self.horizon else { return deadline }
        switch self {
        case .extend(let start, let milliseconds):
            return deadline > start ? deadline + milliseconds : min(deadline, start + milliseconds)
        case .convert(let source, let target):
            return target.positiveStamp(of: source.positiveWallTime(of: deadline))
        }
    }
}
