import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Work queues") struct WorkQueueTests {
    /// The values that a reply has of the field `n`.
    private static func numbers(_ reply: String) -> [Int] {
        let words = reply.split(separator: "\r\n")
        return words.indices.filter { words[$0] == "n" }.compactMap { Int(words[$0 + 2]) }
    }

    private static func take(_ consumer: String, _ runner: inout CommandRunner) -> [Int] {
        numbers(runner.run("XREADGROUP GROUP g \(consumer) STREAMS s >"))
    }

    @Test("an entry comes back after the time for it, then after 1, 2, 4 … waits, and is given up")
    func comesBack() {
        var runner = CommandRunner()
        expect(
            runner.run("STREAM.SET s GROUP g ACKWAIT 100 BACKOFF 1000 3000 MAXDELIVER 4"),
            equals: "+OK\r\n")
        _ = runner.run("XADD s 1 n 1")
        expect(Self.take("c", &runner), equals: [1])
        for wait: Int64 in [1000, 2000, 3000] {
            runner.pass(99)
            expect(runner.run("XPENDING s g - + 1").contains("$1\r\nc\r\n:99\r\n"))
            runner.pass(1)
            expect(runner.run("XPENDING s g - + 1").contains("$0\r\n\r\n:-1\r\n"))
            runner.pass(wait - 1)
            expect(Self.take("d", &runner), equals: [])
            runner.pass(1 + wait / 8)
            expect(Self.take("c", &runner), equals: [1])
        }
        runner.pass(100)
        expect(runner.run("XPENDING s g - + 1"), equals: "*0\r\n")
        let dead = runner.run("XRANGE {s}:dead - +")
        expect(dead.contains("dead:count\r\n$1\r\n4\r\n"))
        expect(dead.contains("no acknowledgement in time"))
    }

    @Test("who removes a consumer gives its entries to others") func removedConsumer() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s GROUP g")
        for number in 1...250 { _ = runner.run("XADD s \(number) n \(number)") }
        expect(Self.take("c", &runner), equals: Array(1...250))
        expect(runner.run("XGROUP DELCONSUMER s g c"), equals: ":250\r\n")
        runner.pass(0)
        expect(Self.take("d", &runner), equals: Array(1...250))
    }

    @Test("who finds thousands of entries that must wait gets the one behind them") func manyBusy()
    {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s GROUP g PERKEY user 1")
        for number in 1...3500 { _ = runner.run("XADD s \(number) user ann n \(number)") }
        _ = runner.run("XADD s 3501 user bob n 3501")
        expect(Self.take("c", &runner), equals: [1])
        expect(Self.take("d", &runner), equals: [])
        runner.pass(0)
        expect(Self.take("d", &runner), equals: [3501])
        expect(runner.run("XACK s g 1"), equals: ":1\r\n")
        expect(Self.take("d", &runner), equals: [2])
    }

    @Test("another PERKEY holds for what is pending already") func changedKey() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s GROUP g PERKEY user 1")
        for number in 1...6 {
            _ = runner.run("XADD s \(number) user u\(number / 4) shop x\(number % 2) n \(number)")
        }
        expect(Self.take("c", &runner), equals: [1, 4])
        // The fourth has a value of its own; the others wait for the first.
        _ = runner.run("STREAM.SET s GROUP g PERKEY shop 1")
        runner.pass(0)
        expect(Self.take("c", &runner), equals: [])
        _ = runner.run("XACK s g 4")
        expect(Self.take("c", &runner), equals: [2])
        _ = runner.run("STREAM.SET s GROUP g PERKEY shop 0")
        runner.pass(0)
        expect(Self.take("c", &runner).sorted(), equals: [3, 5, 6])
    }

    @Test("an entry that can't become a dead letter is kept") func noDeadLetters() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s GROUP g BACKOFF 1 1000")
        _ = runner.run("SET {s}:dead 1")
        _ = runner.run("XADD s 1 n 1")
        expect(Self.take("c", &runner), equals: [1])
        expect(runner.run("XNACK s g FATAL IDS 1 1"), equals: ":1\r\n")
        runner.pass(999)
        expect(Self.take("c", &runner), equals: [])
        runner.pass(1)
        expect(Self.take("c", &runner), equals: [1])
    }

    @Test("of an unlimited rate nothing is lost when it is limited") func rate() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s GROUP g RATE 3 6400")
        for number in 1...10 { _ = runner.run("XADD s \(number) n \(number)") }
        expect(Self.take("c", &runner), equals: [1, 2, 3])
        runner.pass(6399)
        expect(Self.take("c", &runner), equals: [])
        runner.pass(101)
        expect(Self.take("c", &runner), equals: [4, 5, 6])
        _ = runner.run("STREAM.SET s GROUP g RATE 0 0")
        expect(Self.take("c", &runner), equals: [7, 8, 9, 10])
    }

    @Test("entries go once no group needs them") func unneeded() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s KEEP UNACKED GROUP g")
        _ = runner.run("XGROUP CREATE s slow 0")
        for number in 1...5 { _ = runner.run("XADD s \(number) n \(number)") }
        _ = Self.take("c", &runner)
        _ = runner.run("XACK s g 1 2 3")
        expect(runner.run("XLEN s"), equals: ":5\r\n")
        _ = runner.run("XREADGROUP GROUP slow c COUNT 1 NOACK STREAMS s >")
        runner.pass(0)
        expect(runner.run("XLEN s"), equals: ":4\r\n")
        _ = runner.run("XGROUP DESTROY s slow")
        // Whoever changes its mind in time keeps them.
        _ = runner.run("STREAM.SET s KEEP ALL")
        runner.pass(0)
        expect(runner.run("XLEN s"), equals: ":4\r\n")
        _ = runner.run("STREAM.SET s KEEP UNACKED")
        runner.pass(0)
        expect(runner.run("XLEN s"), equals: ":2\r\n")
    }

    @Test("old entries go") func old() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s MAXAGE 6400")
        _ = runner.run("XADD s * n 1")
        runner.pass(3000)
        _ = runner.run("XADD s * n 2")
        runner.pass(3399)
        expect(runner.run("XLEN s"), equals: ":2\r\n")
        runner.pass(101)
        expect(runner.run("XLEN s"), equals: ":1\r\n")
        runner.pass(3000)
        expect(runner.run("XLEN s"), equals: ":0\r\n")
    }

    // MARK: What clients may try

    @Test("a count of entries that is as large as can be harms nobody") func largeCount() {
        var runner = CommandRunner()
        _ = runner.run("XADD s 1 n 1")
        _ = runner.run("XGROUP CREATE s plain 0 ENTRIESREAD 1")
        _ = runner.run("STREAM.SET s GROUP g")
        expect(runner.run("XSETID s 1 ENTRIESADDED 9223372036854775807"), equals: "+OK\r\n")
        _ = runner.run("XADD s 2 n 2")
        expect(Self.take("c", &runner), equals: [1, 2])
        _ = runner.run("XREADGROUP GROUP plain c STREAMS s >")
        expect(runner.run("XINFO GROUPS s").hasPrefix("*2"))
    }

    @Test("what is put back doesn't take the place of a scheduled entry") func noRoom() {
        var runner = CommandRunner()
        let time = runner.now + 50
        _ = runner.run("XGROUP CREATE s g 0 MKSTREAM")
        _ = runner.run("XADD {s}:dead * n 1 dead:id 1-0 dead:group g dead:count 1 dead:reason x")
        _ = runner.run("XADD s AT \(time + 1) * n 2")
        _ = runner.run("XADD s \(time)-18446744073709551615 n 3")
        expect(runner.run("STREAM.REDRIVE s"), equals: ":0\r\n")
        runner.pass(51)
        expect(runner.run("STREAM.REDRIVE s"), equals: ":1\r\n")
        expect(Self.take("c", &runner), equals: [3, 2, 1])
    }

    @Test("a group that had entries given back becomes a queue that gives them out") func given() {
        var runner = CommandRunner()
        _ = runner.run("XADD s 1 n 1")
        _ = runner.run("XGROUP CREATE s g 0")
        expect(Self.take("c", &runner), equals: [1])
        _ = runner.run("XNACK s g FAIL IDS 1 1")
        _ = runner.run("STREAM.SET s GROUP g ACKWAIT 9007199254740992")
        runner.pass(0)
        expect(Self.take("c", &runner), equals: [1])
    }

    @Test("dead letters come back only as far as MAXLEN has room", arguments: ["ALL", "UNACKED"])
    func redriveIntoLimit(keep: String) {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.newest
        _ = runner.run("STREAM.SET s KEEP \(keep) MAXLEN 3 GROUP g")
        for number in 1...5 {
            _ = runner.run("XADD s \(number) n \(number)")
            expect(Self.take("c", &runner), equals: [number])
            _ = runner.run("XNACK s g FATAL IDS 1 \(number)")
        }
        _ = runner.run("XADD s 6 n 6")
        expect(runner.run("STREAM.REDRIVE s"), equals: ":2\r\n")
        expect(
            runner.run("STREAM.REDRIVE s").hasPrefix("-ERR the stream has MAXLEN unfinished jobs"))
        expect(Self.take("c", &runner), equals: [6, 1, 2])
        _ = runner.run("XACK s g 6")
        expect(runner.run("STREAM.REDRIVE s"), equals: ":1\r\n")
        expect(Self.take("c", &runner), equals: [3])
        expect(runner.run("XLEN {s}:dead"), equals: ":2\r\n")
    }

    @Test("a group without a name has no dead letters") func noName() {
        var runner = CommandRunner()
        _ = runner.run("XGROUP CREATE s \"\" 0 MKSTREAM")
        _ = runner.run("XADD {s}:dead 1 n 1")
        expect(runner.run("STREAM.REDRIVE s"), equals: ":0\r\n")
        expect(runner.run("XLEN {s}:dead"), equals: ":1\r\n")
    }

    @Test("what a removed consumer had before the group was a queue doesn't come back")
    func removedEarlier() {
        var runner = CommandRunner()
        _ = runner.run("XGROUP CREATE s g 0 MKSTREAM")
        for number in 1...250 { _ = runner.run("XADD s \(number) n \(number)") }
        expect(Self.take("c", &runner).count, equals: 250)
        _ = runner.run("XGROUP DELCONSUMER s g c")
        _ = runner.run("STREAM.SET s GROUP g")
        expect(Self.take("c", &runner), equals: [])
        _ = runner.run("XGROUP SETID s g 0")
        expect(Self.take("c", &runner), equals: Array(1...250))
    }

    @Test("entries that wait for others are needed") func needed() {
        var runner = CommandRunner()
        _ = runner.run("STREAM.SET s GROUP g PERKEY user 1")
        for number in 1...2 { _ = runner.run("XADD s \(number) user a n \(number)") }
        expect(Self.take("c", &runner), equals: [1])
        _ = runner.run("XACK s g 1")
        expect(runner.run("XTRIM s MAXLEN 0 ACKED"), equals: ":1\r\n")
        expect(Self.take("c", &runner), equals: [2])
    }

    @Test("dead letters of a group that is gone don't keep others from being put back")
    func othersLetters() {
        var runner = CommandRunner()
        for group in ["g", "h"] {
            _ = runner.run("STREAM.SET s GROUP \(group)")
            _ = runner.run("XGROUP SETID s \(group) $")
            for _ in 0..<100 {
                _ = runner.run("XADD s * n " + String(repeating: "x", count: 20_000))
                let ids = runner.run("XREADGROUP GROUP \(group) c STREAMS s >").split(
                    separator: "\r\n")
                _ = runner.run("XNACK s \(group) FATAL IDS 1 \(ids[7])")
            }
        }
        _ = runner.run("XGROUP DESTROY s g")
        var count = 0
        for _ in 0..<10 {
            count += Int(runner.run("STREAM.REDRIVE s").dropFirst().dropLast()) ?? 0
        }
        expect(count, equals: 100)
        expect(runner.run("XLEN {s}:dead"), equals: ":100\r\n")
    }

    // MARK: Random use

    /// What must be true of a queue in which each user has one entry under way at most.
    private struct Model {
        /// What is added and neither done nor given up, of each user, in order.
        var rest: [Int: [Int]] = [:]
        var held: [Int: Int64] = [:]
        var doneCount = 0

        mutating func end(_ number: Int) {
            held[number] = nil
            rest[number % 5]?.removeAll { $0 == number }
        }
    }

    @Test(
        "the entries of each user are done one by one, in order, and none is lost",
        arguments: 0..<12)
    func random(seed: UInt64) {
        var runner = CommandRunner()
        runner.expiresFirst = seed % 2 == 0
        var generator = SeededGenerator(seed: seed)
        var model = Model()
        _ = runner.run(
            "STREAM.SET s KEEP UNACKED GROUP g PERKEY user 1 MAXPENDING 3 BACKOFF 10 40 ACKWAIT 100 MAXDELIVER 4"
        )
        var (addedCount, emptyCount) = (0, 0)
        var deadCount = 0
        while emptyCount < 300 {
            runner.pass(Int64(generator.below(25)))
            model.held = model.held.filter { runner.now - $0.value < 100 }
            let deadNow = Self.numbers(runner.run("XRANGE {s}:dead - +"))
            for number in deadNow[deadCount...] { model.end(number) }
            deadCount = deadNow.count
            switch generator.below(8) {
            case 0..<2 where addedCount < 300:
                _ = runner.run("XADD s \(addedCount + 1) user \(addedCount % 5) n \(addedCount)")
                model.rest[addedCount % 5, default: []].append(addedCount)
                addedCount += 1
            case 2..<5:
                let count = generator.below(3) + 1
                let reply = runner.run(
                    "XREADGROUP GROUP g c\(generator.below(3)) COUNT \(count) STREAMS s >")
                let taken = Self.numbers(reply)
                emptyCount += taken.isEmpty && addedCount == 300 ? 1 : 0
                for number in taken {
                    expectNil(model.held[number], "\(number) is given to two at once")
                    expect(
                        model.rest[number % 5]?.first, equals: number, "\(number) comes too early")
                    model.held[number] = runner.now
                }
                expect(model.held.count, atMost: 3)
            case 5..<7:
                guard let number = model.held.keys.min() else { continue }
                expect(runner.run("XACK s g \(number + 1)"), equals: ":1\r\n")
                model.end(number)
                model.doneCount += 1
            default:
                guard let number = model.held.keys.max() else { continue }
                let mode = generator.below(2) == 0 ? "SILENT" : "FAIL"
                expect(runner.run("XNACK s g \(mode) IDS 1 \(number + 1)"), equals: ":1\r\n")
                model.held[number] = nil
            }
            if generator.below(40) == 0 {
                // A copy has all that the stream has.
                expect(runner.run("COPY s t"), equals: ":1\r\n")
                expect(runner.run("RENAME t s"), equals: "+OK\r\n")
            }
        }
        expect(model.doneCount + deadCount, equals: 300)
        expect(runner.run("XLEN s"), equals: ":0\r\n")
    }
}
