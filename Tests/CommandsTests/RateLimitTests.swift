@testable import Commands
import Expectations
import Keyspace
import Primitives
import RESP
import Testing

/// A rate limit as a list of all that was taken.
private struct PlainLimit {
    let max: Int
    let period: Int64
    var taken: [(time: Int64, amount: Int)] = []

    /// What was taken less than `milliseconds` before `now`.
    private func sum(of milliseconds: Int64, before now: Int64) -> Int {
        taken.reduce(0) { $1.time + milliseconds > now ? $0 + $1.amount : $0 }
    }

    func mustDeny(_ cost: Int, at now: Int64) -> Bool { sum(of: period, before: now) + cost > max }

    /// What was taken is free again after 65/64 of the period at the latest.
    func mayDeny(_ cost: Int, at now: Int64) -> Bool {
        sum(of: period + period / 64, before: now) + cost > max
    }

    mutating func giveBack(_ amount: Int, at now: Int64) {
        var rest = amount
        while rest > 0, let last = taken.popLast() {
            if last.amount > rest { taken.append((last.time, last.amount - rest)) }
            rest -= last.amount
        }
    }
}

@Suite("Rate limits") struct RateLimitTests {
    /// The integers of a reply.
    private func numbers(_ reply: String) -> [Int64] {
        reply.split(separator: "\r\n").dropFirst().compactMap { Int64($0.dropFirst()) }
    }

    @Test(
        "no period has more than its maximum, and what is free is allowed",
        arguments: 1...60 as ClosedRange<UInt64>)
    func plainModel(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        var runner = CommandRunner()
        runner.now += Int64(generator.below(1_000_000))
        let periods: [Int64] = [1, 7, 63, 64, 65, 100, 1_000, 4_321, 60_000]
        var limits: [PlainLimit] = []
        for _ in 0...generator.below(3) {
            let period = periods[generator.below(periods.count)]
            guard !limits.contains(where: { $0.period == period }) else { continue }
            limits.append(PlainLimit(max: 1 + generator.below(30), period: period))
        }
        let pairs = limits.map { " \($0.max) \($0.period)" }.joined()
        let longest = limits.map(\.period).max() ?? 1
        var deniedCount = 0
        for step in 0..<600 {
            if generator.below(3) == 0 {
                runner.now += Int64(generator.below(Int(longest) / 5 + 2))
            }
            let cost = generator.below(12) == 0 ? -generator.below(5) : generator.below(6)
            let reply = numbers(runner.run("RATE.LIMIT k\(pairs) COST \(cost)"))
            try require(reply.count == 4)
            if reply[0] == 1 {
                expect(cost <= 0 || !limits.contains { $0.mustDeny(cost, at: runner.now) })
                expect(reply[2], equals: 0)
                for index in limits.indices {
                    if cost > 0 { limits[index].taken.append((runner.now, cost)) }
                    if cost < 0 { limits[index].giveBack(-cost, at: runner.now) }
                }
            } else {
                deniedCount += 1
                expect(cost > 0 && limits.contains { $0.mayDeny(cost, at: runner.now) })
                expect((reply[2] == -1), equals: limits.contains { cost > $0.max })
            }
            for remaining in 0...Int(reply[1]) where remaining > 0 {
                expect(!limits.contains { $0.mustDeny(remaining, at: runner.now) }, "\(step)")
            }
            expect(reply[3], atMost: longest + longest / 64)
            expect((reply[3] > 0), equals: (runner.run("EXISTS k") == ":1\r\n"))
            // Who waits as long as told is allowed, and nobody before.
            guard reply[2] > 0, generator.below(3) == 0 else { continue }
            runner.now += reply[2] - 1
            expect(numbers(runner.run("RATE.LIMIT k\(pairs) COST \(cost)"))[0], equals: 0)
            runner.now += 1
            expect(numbers(runner.run("RATE.LIMIT k\(pairs) COST \(cost)"))[0], equals: 1)
            for index in limits.indices { limits[index].taken.append((runner.now, cost)) }
        }
        expect(deniedCount, above: 0)
        runner.now += longest + longest / 64
        expect(runner.run("EXISTS k"), equals: ":0\r\n")
    }

    @Test("the greatest numbers don't overflow") func greatest() {
        var runner = CommandRunner()
        let most = "9007199254740992"
        let line = "RATE.LIMIT k \(most) \(most) \(most) 1 COST "
        let end = numbers(runner.run(line + most))[3]
        expect(end >= 1 << 53 && end <= (1 << 53) / 64 * 65)
        expect(numbers(runner.run(line + "1")), equals: [0, 0, end, end])
        runner.now += 1
        expect(numbers(runner.run(line + "-" + most)), equals: [1, 1 << 53, 0, 0])
        expect(
            runner.run("CL.THROTTLE c 9223372036854775806 1 9223372036 -9223372036854775808"),
            equals: "*5\r\n:0\r\n:9223372036854775807\r\n:9223372036854775807\r\n:-1\r\n:0\r\n")
    }

    @Test("a limit that is used now and then takes less than 100 bytes") func memory() throws {
        var runner = CommandRunner()
        for _ in 0..<3 {
            _ = runner.run("RATE.LIMIT api:1234567 10 1000 1000 3600000")
            runner.now += 300_000
        }
        let byteCount = try require(
            Int(runner.run("MEMORY USAGE api:1234567").dropFirst().dropLast(2)))
        expect(byteCount, below: 100)
    }

    @Test("limits with other periods stay until they are free, and there may be 32") func kept() {
        var runner = CommandRunner()
        for period in 1...32 {
            expect(numbers(runner.run("RATE.LIMIT k 1 \(period * 1000)"))[0], equals: 1)
        }
        expect(runner.run("RATE.LIMIT k 1 99").hasPrefix("-ERR the key has limits with other"))
        expect(numbers(runner.run("RATE.LIMIT k 1 99 COST 0")), equals: [1, 1, 0, 0])
        expect(numbers(runner.run("RATE.LIMIT k 2 32000"))[0], equals: 1)
        runner.now += 1020
        expect(numbers(runner.run("RATE.LIMIT k 1 99"))[0], equals: 1)
    }

    // MARK: Peeks

    private struct Peek: Equatable {
        var isFinal: Bool
        var isUncertain: Bool
        var numbers: [Int64]
    }

    /// Tries a request on a key of which 3 were taken at 6400 and one at 8000, in periods of 10 000 ms: they are
    /// free at 16 436 and 18 006.
    private func peek(_ line: String, now: Int64, present: Int64) throws -> Peek {
        var runner = CommandRunner()
        runner.now = 6400
        _ = runner.run("RATE.LIMIT k 4 10000 COST 3")
        runner.now = 8000
        _ = runner.run("RATE.LIMIT k 4 10000")
        let bytes = try InlineCommand.request(from: [UInt8](line.utf8).span)
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        guard case .write(_, let body?, _, _) = try CommandTable.standard.row("rate.limit").body
        else { throw NoSuchCommand() }
        var context = ExecutionContext(now: now, present: present)
        var reply = ReplyWriter()
        let isFinal = try body(
            runner.keyspace, Request(bytes: bytes.span, frame: frame), &context, &reply)
        return Peek(
            isFinal: isFinal, isUncertain: context.report.sawUncertainDeadline,
            numbers: numbers(String(decoding: reply.bytes, as: UTF8.self)))
    }

    @Test("what is denied is final, unless something became free since the last entry")
    func peeks() throws {
        let take = "RATE.LIMIT k 4 10000"
        try expect(
            peek(take, now: 8000, present: 9000),
            equals: Peek(isFinal: true, isUncertain: false, numbers: [0, 0, 7436, 9006]))
        expect(try !peek(take, now: 8000, present: 16_436).isFinal)
        expect(try peek(take + " COST 4", now: 8000, present: 16_436).isUncertain)
        try expect(
            peek(take + " COST 4", now: 16_436, present: 17_000),
            equals: Peek(isFinal: true, isUncertain: false, numbers: [0, 3, 1006, 1006]))
        expect(try peek(take + " COST 0", now: 8000, present: 16_436).isUncertain)
        expect(try peek(take + " COST 0", now: 8000, present: 19_000).isUncertain)
        try expect(
            peek(take + " COST 0", now: 19_000, present: 20_000),
            equals: Peek(isFinal: true, isUncertain: false, numbers: [1, 4, 0, 0]))
        expect(try !peek(take + " COST -1", now: 8000, present: 9000).isFinal)
    }
}
