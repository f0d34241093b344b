import Backup
import Expectations
import Primitives
import Testing

@Suite("Times as operators type them") struct TimeExpressionTests {
    /// 2026-12-30T22:39:48Z
    private static let now: Int64 = 1_798_670_388_000
    private static let examples: [(String, Int64)] = [
        ("2026-12-30T22:39Z", -48_000), ("2026-12-30 22:39:48 UTC", 0),
        ("2026-12-30 23:39:48 +0100", 0),
        ("2026-12-30 23:39:48.25+01", 250), ("2026-12-30 17:09:48 -05:30", 0),
        ("2026-12-30 22:39:48 +0000 UTC", 0),
        (" 2026-12-30T22:39:48Z\r\n", 0), ("@1798670388", 0), ("1798670388.123456", 123),
        ("1798670388001", 1),
        ("5 minutes ago", -300_000), ("1h30m ago", -5_400_000), ("An hour ago", -3_600_000),
    ]

    @Test("are read", arguments: examples) func read(text: String, offset: Int64) {
        expect(TimeExpression(text, now: Self.now), equals: .instant(Self.now + offset))
    }

    @Test("name the latest time", arguments: ["now", "LATEST"]) func latest(text: String) {
        expect(TimeExpression(text, now: Self.now), equals: .latest)
    }

    @Test(
        "are refused if ambiguous or impossible",
        arguments: [
            "", "ago", "5 ago", "5 minutes", "1 5m ago", "-5m ago", "1.5h ago", "1 month ago",
            "2000000000w ago", "20261230",
            "Dec 30 23:39:48", "2026-12-30 23:39:48", "2026-12-30 23:39:48 CST",
            "2026-02-30T10:00Z", "2026-12-30 23:39 UTC+1",
        ])
    func refused(text: String) { expectNil(TimeExpression(text, now: Self.now)) }

    @Test("agree in every notation, and a truncated one is never misread") func random() {
        var generator = SeededGenerator(seed: 68)
        for _ in 0..<100 {
            let time = Int64.random(in: Self.now - 2_000_000_000...Self.now, using: &generator)
            let hours = Int64.random(in: 0...9, using: &generator)
            let zoned = "\(timestampText(time - hours * 3_600_000).dropLast()) -0\(hours)"
            for text in [timestampText(time), zoned, "\(time)", "\(Self.now - time) ms ago"] {
                expect(TimeExpression(text, now: Self.now), equals: .instant(time), "\(text)")
            }
            let cut = String(zoned.prefix(Int.random(in: 0..<zoned.count, using: &generator)))
            expectNil(TimeExpression(cut, now: Self.now), "\(cut)")
        }
    }
}
