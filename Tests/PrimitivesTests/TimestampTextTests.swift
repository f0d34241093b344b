import Expectations
import Primitives
import Testing

@Suite("RFC 3339 times") struct TimestampTextTests {
    @Test(
        "are written and read",
        arguments: [
            (0, "1970-01-01T00:00:00.000Z"), (1_709_251_199_007, "2024-02-29T23:59:59.007Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        ] as [(Int64, String)])
    func roundTrip(time: Int64, text: String) {
        expect(timestampText(time), equals: text)
        expect(parseTimestamp(text), equals: time)
    }

    @Test("may have an offset and any precision") func forms() {
        expect(parseTimestamp("1970-01-01 05:30:01.2+05:30"), equals: 1200)
        expect(parseTimestamp("1970-01-01T00:00:00,123999-01:00"), equals: 3_600_123)
    }

    @Test(
        "are refused when ambiguous or impossible",
        arguments: ["", "2026-03-01T09:30:00", "2026-02-29T00:00:00Z", "2026-03-01T09:30:00Zx"])
    func refused(text: String) { expectNil(parseTimestamp(text)) }
}
