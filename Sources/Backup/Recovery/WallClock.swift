import Journal
import Primitives

/// Converts the stamps of one group to wall time, in which operators and log lines name a recovery point.
struct WallClock {
    private let lags: [Term: [ClockLag]]

    init(_ marks: [CommitMark]) {
        lags = Dictionary(grouping: marks, by: \.term).mapValues { $0.map(\.lag) }
    }

    /// The wall time of the newest of one group's marks.
    static func lastTime(of marks: [CommitMark]) -> Int64? {
        let clock = WallClock(marks)
        return marks.map { clock.time(of: $0.time, in: $0.term) }.max()
    }

    func time(of entry: LogEntry) -> Int64 { time(of: entry.stamp, in: entry.term) }

    func time(of stamp: Int64, in term: Term) -> Int64 {
        // A leader inherits its predecessor's clock.
        guard
            let known = lags[term]
                ?? lags.filter({ $0.key < term }).max(by: { $0.key < $1.key })?.value
        else { return stamp }
        let starts = known.map(\.start)
        let start = starts.filter { $0 <= stamp }.max() ?? starts.min()
        return known.filter { $0.start == start }.map { $0.wallTime(of: stamp) }.min() ?? stamp
    }
}
