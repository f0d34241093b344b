import Expectations
import Keyspace
import Primitives
import Testing

@Suite("After the clocks were set") struct ClockCorrectionTests {
    private static let hour: Int64 = 3_600_000

    private static func runner() -> CommandRunner {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.newest
        return runner
    }

    private static func wall(_ runner: borrowing CommandRunner) -> Int64 {
        runner.keyspace.clockCorrection.wallTime(of: runner.now)
    }

    private static func step(_ runner: inout CommandRunner, by milliseconds: Int64) {
        let now = runner.now
        let correction = ClockCorrection(wallTime: wall(runner) + milliseconds, at: now)
        runner.keyspace.correctClock(by: correction, now: now)
    }

    /// The last integer of a reply, or the time of an ID.
    private static func number(_ reply: String) -> Int64 {
        let last = reply.split(separator: "\r\n").last ?? ""
        return Int64(last.drop { $0 == ":" }.prefix { $0 != "-" }) ?? -1
    }

    @Test("conversions are monotonic and inverse, and end where the slew does", arguments: 0..<20)
    func conversions(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let stamp = Int64(1 << 40 + random.below(1 << 40))
        let lag = Int64(random.below(2 << (10 + Int(seed)))) - 1 << (10 + Int64(seed))
        let correction = ClockCorrection(wallTime: stamp + lag, at: stamp)
        expect(correction.wallTime(of: stamp), equals: stamp + lag)
        let end = stamp + abs(lag) * 201
        expect(correction.wallTime(of: end), equals: end)
        let meeting = stamp + abs(lag) * (lag < 0 ? 199 : 201)
        for time in Array(stamp..<stamp + 500) + Array(meeting - 450..<meeting + 50) {
            expect(correction.wallTime(of: time) <= correction.wallTime(of: time + 1))
            expect(correction.stamp(of: time) <= correction.stamp(of: time + 1))
            let excess = correction.wallTime(of: correction.stamp(of: time)) - time
            expect(excess == 0 || excess == 1 && lag < 0)
            expect(correction.stamp(of: correction.wallTime(of: time)) >= time, "never early")
        }
        for time in [Int64.min, .max] {
            expect(correction.wallTime(of: time) == time && correction.stamp(of: time) == time)
        }
    }

    @Test(
        "each absolute deadline is a wall time",
        arguments: [
            ("SET k v PXAT T", "PTTL k", "PEXPIRETIME k"),
            ("GETEX k PXAT T", "PTTL k", "PEXPIRETIME k"),
            ("PEXPIREAT k T", "PTTL k", "PEXPIRETIME k"),
            ("MSETEX 1 k v PXAT T", "PTTL k", "PEXPIRETIME k"),
            ("INCREX k PXAT T", "PTTL k", "PEXPIRETIME k"),
            ("HPEXPIREAT h T FIELDS 1 f", "HPTTL h FIELDS 1 f", "HPEXPIRETIME h FIELDS 1 f"),
            ("HGETEX h PXAT T FIELDS 1 f", "HPTTL h FIELDS 1 f", "HPEXPIRETIME h FIELDS 1 f"),
            ("HSETEX h PXAT T FIELDS 1 f v", "HPTTL h FIELDS 1 f", "HPEXPIRETIME h FIELDS 1 f"),
            ("SADDEX s PXAT T MEMBERS 1 m", "SPTTL s MEMBERS 1 m", "SPEXPIRETIME s MEMBERS 1 m"),
        ], [hour, -hour])
    func deadlines(commands: (set: String, left: String, time: String), milliseconds: Int64) {
        var runner = Self.runner()
        _ = (runner.run("SET k 1"), runner.run("HSET h f v"))
        Self.step(&runner, by: milliseconds)
        let deadline = Self.wall(runner) + 10_000
        _ = runner.run(commands.set.replacing(" T", with: " \(deadline)"))
        expect(abs(Self.number(runner.run(commands.left)) - 10_000) <= 51)
        expect(0...1 ~= Self.number(runner.run(commands.time)) - deadline)
    }

    @Test(
        "waiting jobs and the age of entries are not moved, also in a copy",
        arguments: [hour, -hour])
    func relativeTimes(milliseconds: Int64) {
        var runner = Self.runner()
        Self.step(&runner, by: 5_000)
        for line in [
            "XADD jobs DELAY 10000 * n 1", "STREAM.SET log MAXAGE 20000", "XADD log * n 1",
        ] {
            _ = runner.run(line)
        }
        Self.step(&runner, by: milliseconds)
        _ = (runner.run("COPY jobs copy"), runner.run("XADD copy DELAY 1000 * n 2"))
        _ = runner.run("XADD copy AT \(Self.wall(runner) + 2_000) * n 3")
        var lengths: [[Int64]] = []
        for pause: Int64 in [999, 1, 980, 40, 7_979, 1, 9_990, 500] {
            runner.pass(pause)
            lengths.append([
                Self.number(runner.run("XLEN copy")), Self.number(runner.run("XLEN log")),
            ])
        }
        expect(
            lengths,
            equals: [[0, 1], [1, 1], [1, 1], [2, 1], [2, 1], [3, 1], [3, 1], [3, 0]])
    }

    @Test("IDs follow without falling, and a delay still works", arguments: [hour, -hour])
    func streamIDs(milliseconds: Int64) {
        var runner = Self.runner()
        let before = Self.number(runner.run("XADD old * n 1"))
        Self.step(&runner, by: milliseconds)
        let wall = Self.wall(runner)
        expect(Self.number(runner.run("XADD new * n 1")), equals: wall)
        expect(Self.number(runner.run("XADD old * n 2")), equals: max(before, wall))
        _ = runner.run("XADD old DELAY 100 * n 3")
        runner.pass(99)
        expect(runner.run("XLEN old"), equals: ":2\r\n")
        runner.pass(2)
        expect(runner.run("XLEN old"), equals: ":3\r\n")
    }

    @Test(
        "recurring jobs come at their wall times, once each", arguments: [hour, -hour],
        [1_000, 24 * hour])
    func recurrences(milliseconds: Int64, period: Int64) {
        var runner = Self.runner()
        _ = runner.run("XADD s * n 0")
        // The daily job is due in two hours.
        let offset = (runner.now + 2 * Self.hour + 500) % period
        _ = runner.run("STREAM.EVERY s job \(period) OFFSET \(offset) * n 1")
        Self.step(&runner, by: milliseconds)
        runner.pass(2)
        let count = Self.number(runner.run("XLEN s"))
        expect(count, equals: period == 1_000 && milliseconds > 0 ? 2 : 1)
        for round: Int64 in 0..<3 {
            let wall = Self.wall(runner)
            let due = wall + period - (wall - offset) % period
            runner.pass(runner.keyspace.clockCorrection.stamp(of: due) - runner.now - 3)
            expect(Self.number(runner.run("XLEN s")), equals: count + round)
            runner.pass(6)
            expect(Self.number(runner.run("XLEN s")), equals: count + round + 1)
        }
    }
}
