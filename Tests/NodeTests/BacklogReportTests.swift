import Expectations
import Primitives
import Testing

@testable import ControlPlane
@testable import Telemetry

@Suite("A backlog's reports") struct BacklogReportTests {
    private func backlog(
        _ key: String = "celery", length: Int = 500, reserve: Int = 80, quota: Backlog.Quota? = nil
    ) -> Backlog {
        Backlog(
            database: .whole(2), key: Array(key.utf8), length: length, reserveByteCount: reserve,
            quota: quota)
    }

    /// The forecast after one sample a second, from second 0 to `last`.
    private func forecast(to last: Int, _ sample: (Int) -> (Backlog?, MemoryUse)) -> Int? {
        var forecast = BacklogForecast()
        for second in 0...last {
            let (backlog, memory) = sample(second)
            forecast.record(
                backlog, memory: memory, now: Instant.zero.advanced(milliseconds: second * 1000))
        }
        return forecast.secondsUntilFull
    }

    private func memory(_ used: Int, of limit: Int = 10_000) -> MemoryUse {
        MemoryUse(usedByteCount: used, limitByteCount: limit)
    }

    @Test("predict when a growing queue reaches the limit or its quota") func growth() {
        expect(
            forecast(to: 20) { (backlog(length: 500 + $0), memory(5000 + 50 * $0)) }, equals: 80)
        let underQuota = forecast(to: 20) { second in
            let quota = Backlog.Quota(usedByteCount: 600 + 10 * second, limitByteCount: 1000)
            return (backlog(length: 500 + second, quota: quota), memory(5000 + 50 * second))
        }
        expect(underQuota, equals: 20)
    }

    @Test("predict nothing from a burst, slow growth, a steady queue or a lowered limit")
    func calm() {
        expect(
            forecast(to: 5) { (backlog(length: 500 + $0), memory(5000 + 50 * $0)) }, equals: nil)
        expect(forecast(to: 20) { (backlog(length: 500 + $0), memory(5000 + $0)) }, equals: nil)
        expect(forecast(to: 20) { (backlog(), memory(5000 + 50 * $0)) }, equals: nil)
        let lowered = forecast(to: 30) { second in
            (backlog(length: 500 + second), memory(5000, of: second < 15 ? 10_000 : 6000))
        }
        expect(lowered, equals: nil)
        let stopped = forecast(to: 90) { second in
            (backlog(length: 500 + min(second, 20)), memory(5000 + 200 * min(second, 20)))
        }
        expect(stopped, equals: nil)
    }

    @Test("reach only peers that can read them") func encoding() throws {
        var plain = NodeActivity()
        plain.credentials = Credentials()
        var loaded = plain
        loaded.backlog = backlog(quota: Backlog.Quota(usedByteCount: 7, limitByteCount: 9))
        for seconds in [nil, 0, 90] as [Int?] {
            loaded.backlog?.secondsUntilFull = seconds
            let message = ControlPlaneMessage.activity(loaded)
            try expect(
                ControlPlaneMessage(decoding: message.encode(for: FeatureVersion.queueReserve)),
                equals: message
            )
            expect(
                message.encode(for: FeatureVersion.queueReserve - 1),
                equals: ControlPlaneMessage.activity(plain).encode(
                    for: FeatureVersion.queueReserve - 1))
        }
    }

    @Test("escape, truncate and mask the queue's name") func names() {
        expect(backlog("a\r\nb=é").name, equals: "a\\x0d\\x0ab\\x3dé")
        expect(
            Backlog(database: .sharded, key: [0x61, 0xFF], length: 1, reserveByteCount: 0).name,
            equals: "a\\xff")
        expect(
            backlog(String(repeating: "q", count: 200)).name,
            equals: String(repeating: "q", count: Backlog.keyByteLimit) + "…")
        expect(backlog("session:secret").maskedName, equals: "session:…")
        expect(backlog("rq:queue:default").maskedName, equals: "rq:queue:default")
    }

    @Test("say which writes are refused") func texts() {
        func text(used: Int, reserve: Int = 80) -> String {
            ClusterWarning.memoryFull(
                on: "a", memory(used, of: 1000), backlog: backlog(reserve: reserve)
            ).text
        }
        expect(
            text(used: 1000),
            equals: "node a is out of memory: queue 'celery' in database 2 has a length of 500. "
                + "Its producers are refused, while workers and other writes use the reserve")
        expect(text(used: 1040).hasSuffix("workers use the rest of the reserve"))
        expect(text(used: 1080).hasSuffix("All writes that need more memory are refused"))
        expect(
            text(used: 999, reserve: 0).hasSuffix("All writes that need more memory are refused"))

        var growing = backlog()
        expect(ClusterWarning.outlook(of: growing), equals: nil)
        growing.secondsUntilFull = 600
        expect(
            ClusterWarning.outlook(of: growing)?.text,
            equals:
                "queue 'celery' in database 2 is growing: its length is 500, and at the current rate "
                + "memory will reach its limit in about 10 min")
        let full = backlog(quota: Backlog.Quota(usedByteCount: 99, limitByteCount: 100))
        expect(ClusterWarning.outlook(of: full)?.code, equals: .quotaFull)
    }
}
