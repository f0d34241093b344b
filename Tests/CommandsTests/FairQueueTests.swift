import Expectations
import Keyspace
import Primitives
import Testing

/// A queue `s` with the group `g`, whose jobs have a tenant `t` and a number `n`.
private struct Queue: ~Copyable {
    var runner = CommandRunner()
    private var count = 0

    init(_ options: String) {
        runner.featureVersion = FeatureVersion.newest
        set(options)
    }

    mutating func set(_ options: String) {
        let reply = runner.run("STREAM.SET s GROUP g \(options)")
        expect(reply, equals: "+OK\r\n")
    }

    /// Adds a job for each tenant. Its number is also the time of its ID.
    mutating func add(_ tenants: some Sequence<Character>) {
        let place = runner.keyspace.locate(Array("s".utf8).span, now: runner.now)
        let stream = runner.keyspace.findStream(at: place)
        for tenant in tenants {
            count += 1
            var fields = StreamFields()
            for (name, value) in [("t", "\(tenant)"), ("n", "\(count)")] {
                fields.append(name.utf8.span, value.utf8.span)
            }
            runner.keyspace[stream].append(StreamID(UInt64(count), 0), fields)
        }
    }

    mutating func take(_ count: Int) -> [(tenant: Character, number: Int)] {
        let reply = runner.run("XREADGROUP GROUP g c COUNT \(count) STREAMS s >")
        let words = reply.split(separator: "\r\n")
        return words.indices.filter { words[$0] == "t" }.compactMap {
            guard let tenant = words[$0 + 2].first, let number = Int(words[$0 + 6]) else {
                return nil
            }
            return (tenant, number)
        }
    }

    mutating func numbers(_ count: Int) -> [Int] { take(count).map(\.number) }

    mutating func figure(_ name: String, in command: String = "STREAM.GET s GROUP g") -> Int? {
        let words = runner.run(command).split(separator: "\r\n")
        return words.firstIndex { $0 == name }.flatMap { Int(words[$0 + 1].dropFirst()) }
    }
}

@Suite("Fair queues") struct FairQueueTests {
    @Test(
        "a second tenant's job is among the next two, whenever FAIR was set",
        arguments: [true, false])
    func secondTenant(isSetFirst: Bool) {
        var queue = Queue(isSetFirst ? "FAIR t" : "")
        queue.add(repeatElement("a", count: 5000))
        queue.add("b")
        queue.set("FAIR t")
        expect(queue.numbers(2).sorted(), equals: [1, 5001])
        expect(queue.numbers(3), equals: [2, 3, 4])
        expect(queue.figure("lag", in: "XINFO GROUPS s"), equals: 4996)
        expect(queue.figure("entries-read", in: "XINFO GROUPS s"), equals: 5)
    }

    @Test("each tenant is served once per rotation, in the order of its jobs")
    func rotation() {
        var queue = Queue("FAIR t")
        let tenants = Array("abcdefghijk")
        for tenant in tenants { queue.add(repeatElement(tenant, count: 3)) }
        for round in 0..<3 {
            let jobs = queue.take(4) + queue.take(7)
            expect(jobs.map(\.tenant).sorted(), equals: tenants)
            expect(jobs.allSatisfy { ($0.number - 1) % 3 == round })
        }
        expect(queue.take(1).isEmpty)
    }

    @Test("a tenant at its PERKEY limit keeps its order, and its released jobs overtake nobody")
    func perKey() {
        var queue = Queue("FAIR t PERKEY t 2")
        queue.add(repeatElement("a", count: 2500))
        expect(queue.numbers(5), equals: [1, 2])
        expect(queue.take(1).isEmpty)
        queue.runner.pass(0)
        expect(queue.figure("passed-over"), equals: 2498)
        _ = queue.runner.run("XACK s g 1 2")
        queue.add("b")
        expect(queue.numbers(2).sorted(), equals: [3, 2501])
        expect(queue.numbers(5), equals: [4])
    }

    /// A queue in which 2,000 jobs of the tenant `a` have failed, and are due again.
    private func queueWithRetries(featureVersion: UInt16 = FeatureVersion.newest) -> Queue {
        var queue = Queue("FAIR t BACKOFF 0 0")
        queue.runner.featureVersion = featureVersion
        queue.add(repeatElement("a", count: 2000))
        let ids = queue.numbers(2000).map { "\($0)" }.joined(separator: " ")
        expect(queue.runner.run("XNACK s g FAIL IDS 2000 \(ids)"), equals: ":2000\r\n")
        return queue
    }

    @Test("retries take their tenant's turns, ahead of its new jobs") func retries() {
        var queue = queueWithRetries()
        queue.add("abbc")
        expect(queue.numbers(3).sorted(), equals: [1, 2002, 2004])
        expect(queue.numbers(2).sorted(), equals: [2, 2003])
        expect([queue.figure("waiting"), queue.figure("queued")], equals: [1998, 1])
        expect(queue.numbers(3000), equals: Array(3...2001))
    }

    @Test("a retry doesn't wait for all of another tenant's retries") func twoTenantsRetry() {
        var queue = Queue("FAIR t BACKOFF 0 0")
        queue.add(String(repeating: "a", count: 500) + "b")
        expect(queue.take(501).count, equals: 501)
        let ids = (1...501).map { "\($0)" }.joined(separator: " ")
        _ = queue.runner.run("XNACK s g FAIL IDS 501 \(ids)")
        expect(queue.numbers(2).sorted(), equals: [1, 501])
    }

    @Test("retries in the rotation stay pending, and can be acknowledged or deleted")
    func pendingRetries() {
        var queue = queueWithRetries()
        queue.add(repeatElement("a", count: 20_000))
        expect(queue.numbers(1), equals: [1])
        expect(
            queue.runner.run("XPENDING s g").hasPrefix("*4\r\n:2000\r\n$3\r\n1-0\r\n$6\r\n2000-0"))
        expect(queue.runner.run("XCLAIM s g d 0 2 JUSTID"), equals: "*0\r\n")
        expect(queue.runner.run("XACK s g 2"), equals: ":1\r\n")
        expect(queue.runner.run("XDEL s 3"), equals: ":1\r\n")
        expect(queue.numbers(2), equals: [4, 5])
    }

    @Test("after NOFAIR, retries come first again") func retriesAfterChange() {
        var queue = queueWithRetries()
        expect(queue.numbers(1), equals: [1])
        queue.add("b")
        queue.set("NOFAIR")
        let numbers = queue.numbers(3000)
        expect(numbers.last == 2001 && numbers.sorted() == Array(2...2001))
    }

    @Test("below feature version 16, retries precede the rotation") func earlierRetries() {
        var queue = queueWithRetries(featureVersion: FeatureVersion.fairRetries - 1)
        queue.add("b")
        expect(queue.numbers(3), equals: [1, 2, 3])
    }

    @Test("XPENDING and XAUTOCLAIM see the delivered jobs on both sides of a backlog")
    func hiddenBacklog() {
        var queue = Queue("FAIR t")
        queue.add(String(repeating: "a", count: 2000) + "b" + String(repeating: "a", count: 2000))
        expect(queue.numbers(2).sorted(), equals: [1, 2001])
        expect(queue.runner.run("XPENDING s g").hasPrefix("*4\r\n:2\r\n$3\r\n1-0\r\n$6\r\n2001-0"))
        expect(queue.runner.run("XPENDING s g 2 + 9").hasPrefix("*1\r\n*4\r\n$6\r\n2001-0"))
        expect(
            queue.runner.run("XAUTOCLAIM s g d 0 0 JUSTID").contains(
                "*2\r\n$3\r\n1-0\r\n$6\r\n2001-0"))
    }

    @Test("trimmed jobs leave the backlog without a consumer")
    func trimming() {
        var queue = Queue("FAIR t MAXLEN 3000")
        queue.add(repeatElement("a", count: 4000))
        expect(queue.figure("queued"), equals: 3000)
        _ = queue.runner.run("XTRIM s MAXLEN 10")
        queue.runner.pass(0)
        expect(queue.figure("queued"), equals: 10)
        expect(queue.numbers(1), equals: [3991])
    }

    @Test("NOFAIR returns to the order of IDs, and XGROUP SETID skips or repeats the backlog")
    func changes() {
        var queue = Queue("FAIR t")
        queue.add("aaabbb")
        _ = queue.runner.run("XGROUP SETID s g $")
        expect(queue.take(9).isEmpty)
        _ = queue.runner.run("XGROUP SETID s g 1")
        expect(queue.numbers(2).sorted(), equals: [2, 4])
        queue.set("NOFAIR")
        queue.add("c")
        expect(queue.numbers(9), equals: [3, 5, 6, 7])
    }

    @Test("a paused group delivers nothing, and a worker's own STREAM.SET doesn't resume it")
    func pause() {
        var queue = Queue("ACKWAIT 10 BACKOFF 0 0")
        queue.add("ab")
        expect(queue.numbers(1), equals: [1])
        queue.set("PAUSE")
        queue.set("ACKWAIT 10")
        queue.runner.pass(20)
        expect(queue.take(9).isEmpty)
        expect(queue.figure("paused"), equals: 1)
        expect(queue.runner.run("STREAM.SET s GROUP typo RESUME").hasPrefix("-NOGROUP"))
        queue.set("RESUME")
        expect(queue.numbers(9), equals: [1, 2])
    }

    @Test("an older feature version refuses the options")
    func featureVersion() {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.streamOptions - 1
        for option in ["FAIR t", "PAUSE", "CAPTURE {s}"] {
            expect(runner.run("STREAM.SET s GROUP g \(option)").hasPrefix("-ERR Unrecognized"))
        }
        _ = runner.run("STREAM.SET s GROUP g")
        expect(
            runner.run("XREADGROUP GROUP g c MAXCOUNT 1 STREAMS s >"),
            equals: "-ERR syntax error\r\n")
    }
}
