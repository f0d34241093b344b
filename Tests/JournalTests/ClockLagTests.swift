import Expectations
import Primitives
import Testing

@testable import Journal

struct ClockLagTests {
    /// The lags that are stored after measurements half a second apart, from stamp 100,000 on.
    private func stored(_ lags: [Int64], wallStep: Int64 = 0) throws -> [ClockLag] {
        var marks = CommitMarks()
        for (number, lag) in lags.enumerated() {
            let stamp = 100_000 + Int64(number) * 500
            let now = Moment(
                boot: Instant.zero.advanced(milliseconds: Int(stamp + lag)),
                wallMilliseconds: stamp + lag + (number > 0 ? wallStep : 0))
            marks.add(
                CommitMark(
                    group: GroupID(1), index: LogIndex(1), term: Term(1), time: stamp,
                    lag: ClockLag(stamp: stamp, now: now)))
        }
        return try CommitMarks(decoding: marks.encode()).all.map(\.lag)
    }

    @Test("a lag shrinks by one part in 200", arguments: [Int64(3000), -3000]) func slew(lag: Int64)
        throws
    {
        let found = try stored([lag])[0]
        expect(
            [0, 400_000, 900_000].map { found.wallTime(of: $0) - $0 }, equals: [lag, lag / 2, 0])
    }

    @Test("delayed heartbeats add no lag") func noise() throws {
        try expect(stored([800, 1, 900]).map { $0.wallTime(of: 100_000) }, equals: [100_000])
        try expect(stored([3800, 2998, 3900]).map { $0.wallTime(of: 100_000) }, equals: [103_000])
    }

    @Test("setting the wall clock starts a new measurement") func step() throws {
        try expect(
            stored([0, 0, 0], wallStep: 9000).map { $0.wallTime(of: $0.start) - $0.start },
            equals: [
                0, 9000,
            ])
    }
}
