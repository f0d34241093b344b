@testable import Bench
import Expectations
import Testing

@Suite("Every reply of a load is checked")
struct ReplyCheckerTests {
    private static let values = ValuePool(valueByteCount: 64)

    private static func value(of key: UInt32, byteCount: Int = 64) -> String {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        unsafe bytes.withUnsafeMutableBytes {
            unsafe ValuePool(valueByteCount: byteCount).write(key, to: $0)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func check(_ workload: Workload, _ reply: String, key: UInt32) -> ReplyChecker.Verdict {
        var checker = ReplyChecker(workload, values: Self.values)
        return checker.check([UInt8](reply.utf8).span, at: 0, key: key)
    }

    static let good: [(Workload, String)] = [
        (.ping, "+PONG\r\n"), (.set, "+OK\r\n"), (.incr, ":17\r\n"), (.hset, ":0\r\n"),
        (.hset, ":1\r\n"), (.get, "$64\r\n\(value(of: 7))\r\n"),
        (.hget, "$64\r\n\(value(of: 7))\r\n"), (.hset10, ":10\r\n"),
        (.xadd, "$15\r\n1766102400000-0\r\n"), (.lock, ":1766102400000000\r\n:1\r\n"),
        (.lockScript, "+OK\r\n:1\r\n"), (.rate, "*4\r\n:1\r\n:99\r\n:0\r\n:60001\r\n"),
        (.multi, "+OK\r\n" + queued + "*4\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n"),
        (
            .xreadgroup,
            "+OK\r\n*1\r\n*2\r\n$16\r\nstr:000000000007\r\n*10\r\n"
                + (1...10).map { entry($0, value(of: 7)) }.joined() + ":10\r\n"
        ),
    ]

    private static let queued = String(repeating: "+QUEUED\r\n", count: 4)

    private static func entry(_ number: Int, _ value: String) -> String {
        "*2\r\n$\(number < 10 ? 3 : 4)\r\n1-\(number)\r\n*2\r\n$5\r\nfield\r\n$64\r\n\(value)\r\n"
    }

    @Test("the right one passes, with others behind it", arguments: good)
    func right(workload: Workload, reply: String) {
        expect(check(workload, reply + "+OK\r\n", key: 7), equals: .good(reply.utf8.count))
    }

    @Test("a part of the right one is waited for", arguments: good)
    func part(workload: Workload, reply: String) {
        var checker = ReplyChecker(workload, values: Self.values)
        let bytes = [UInt8](reply.utf8)
        for count in 1..<bytes.count {
            let part = Array(bytes[..<count])
            expect(checker.check(part.span, at: 0, key: 7), equals: .incomplete)
        }
    }

    @Test(
        "a wrong one doesn't pass",
        arguments: [
            (.ping, "+PANG\r\n"), (.set, "+QUEUED\r\n"), (.set, "-ERR no\r\n"),
            (.incr, ":0\r\n"), (.incr, ":-1\r\n"), (.incr, "+1\r\n"), (.hset, ":2\r\n"),
            (.get, "$-1\r\n"), (.get, "$3\r\nabc\r\n"), (.get, "$64\r\n\(value(of: 8))\r\n"),
            (.get, "$64\r\n\(value(of: 7).dropLast())!\r\n"),
            (.get, "$64\r\n!\(value(of: 7).dropFirst())\r\n"),
            (.xadd, "$3\r\nabc\r\n"), (.xadd, "$-1\r\n"), (.xadd, "$4\r\n1766\r\n"),
            (.multi, "+OK\r\n" + queued + "*4\r\n+OK\r\n+OK\r\n-ERR no\r\n+OK\r\n"),
        ] as [(Workload, String)])
    func wrong(workload: Workload, reply: String) {
        expect(check(workload, reply, key: 7), equals: .other)
        let bytes = [UInt8](reply.utf8)
        let finding = ReplyChecker(workload, values: Self.values)
            .explain(bytes.span, at: 0, key: 7)
        guard case .wrong = finding else {
            Issue.record("found \(finding)")
            return
        }
    }

    @Test(
        "a redirection and a refusal are told apart from errors",
        arguments: [
            ("-MOVED 1 127.0.0.1:7001\r\n", ReplyChecker.Finding.moved(byteCount: 25)),
            ("-TRYAGAIN later\r\n", .refused(byteCount: 17)),
            ("-CLUSTERDOWN no\r\n", .refused(byteCount: 17)),
            ("-MOVED 1 127", .incomplete),
        ])
    func redirected(reply: String, finding: ReplyChecker.Finding) {
        let bytes = [UInt8](reply.utf8)
        expect(
            ReplyChecker(.set, values: Self.values).explain(bytes.span, at: 0, key: 1),
            equals: finding)
    }

    @Test("a transaction whose commands are all redirected counts once")
    func redirectedTransaction() {
        let moved = String(repeating: "-MOVED 1 127.0.0.1:7001\r\n", count: 4)
        let bytes = [UInt8](("+OK\r\n" + moved + "-EXECABORT no\r\n+OK\r\n").utf8)
        expect(
            ReplyChecker(.multi, values: Self.values).explain(bytes.span, at: 0, key: 1),
            equals: .moved(byteCount: bytes.count - 5))
    }

    @Test(
        "values of different keys differ, at every size that holds a number", arguments: [12, 64])
    func values(byteCount: Int) {
        let all = (0..<5000).map { Self.value(of: UInt32($0), byteCount: byteCount) }
        expect(Set(all).count, equals: all.count)
    }

    @Test("values are as long as asked", arguments: [1, 11, 12, 13, 64, 5000])
    func sizes(byteCount: Int) {
        for key in [0, 1, 4095, 4096, 99_999, .max] as [UInt32] {
            expect(Self.value(of: key, byteCount: byteCount).utf8.count, equals: byteCount)
        }
    }
}
