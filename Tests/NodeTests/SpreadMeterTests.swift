import Commands
import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import ShardState
@testable import Telemetry

@Suite("The costs of spread rules") struct SpreadMeterTests {
    private func at(seconds: Int) -> Instant { Instant.zero.advanced(milliseconds: seconds * 1000) }

    @Test("are recent for ten minutes, and end with their rule") func window() {
        var meter = SpreadMeter()
        for minute in 0..<30 {
            meter.note(error: CommandError.unservable("it scans", rules: ["a:"]).text)
            meter.note(error: CommandError.syntax.text)
            meter.tick(rules: ["a:"], now: at(seconds: 60 * minute))
        }
        expect(meter.recent.rules["a:"]?.refusedCount, equals: 10)
        expect(meter.recent.rules["a:"]?.objection, equals: "it scans")
        meter.tick(rules: ["a:"], now: at(seconds: 60 * 39))
        expect(meter.recent.isEmpty)
        expect(meter.totals.rules["a:"]?.refusedCount, equals: 30)
        meter.tick(rules: [], now: at(seconds: 60 * 40))
        expect(meter.totals.isEmpty)
    }

    @Test("give the reason of the node with most refusals") func reason() {
        func costs(_ objection: String, count: Int) -> SpreadCosts {
            var meter = SpreadMeter()
            for _ in 0..<count { meter.noteRefusal(by: "a:", objection: objection) }
            meter.tick(rules: ["a:"], now: .zero)
            return meter.recent
        }
        let total = SpreadCosts(summing: [
            costs("it blocks", count: 9), costs("it scans", count: 1),
        ])
        expect(total.rules["a:"]?.objection, equals: "it blocks")
    }

    @Test("reach other nodes for the 16 worst rules") func report() throws {
        var meter = SpreadMeter()
        let rules = (0..<100).map { "\($0):" }
        for rule in rules { meter.noteRequest(under: rule, keyCount: 2, byteCount: 9) }
        meter.noteRefusal(by: "99:", objection: "it scans")
        meter.tick(rules: rules, now: .zero)
        var activity = ProxyActivity()
        activity.spreadCosts = meter.recent
        let received = try ProxyActivity(decoding: activity.encoded).spreadCosts
        expect(received.rules.count, equals: 16)
        expect(received.rules["99:"], equals: meter.recent.rules["99:"])
    }

    @Test("include a move without progress, but not the key that stops it") func stall() throws {
        var (watch, mover) = (MoveWatch(), KeyMover())
        mover.follow(try require(SpreadRules(text: "2 0>256 +a:")), now: .zero)
        watch.observe(mover, now: .zero)
        watch.observe(mover, now: at(seconds: 29))
        expect(watch.stall == nil)
        watch.observe(mover, now: at(seconds: 30))
        expect(watch.stall?.seconds, equals: 30)
        mover.fail(#"key "a:\"secret" is too large"#, now: .zero)
        watch.observe(mover, now: at(seconds: 31))
        expect(watch.stall?.cause, equals: "key (see martlet spread) is too large")
        mover.follow(try require(SpreadRules(text: "3 256>512 +a:")), now: .zero)
        watch.observe(mover, now: at(seconds: 32))
        expect(watch.stall == nil)
    }

    @Test("are left out of key samples for an earlier release") func earlierSamples() throws {
        var (samples, earlier) = (KeySamples(), KeySamples())
        samples.strata = [.init(usage: .borrowingTransaction, command: "", requests: [[[97]]])]
        samples.strata[0].widths = [800]
        samples.cachedCalls = [.init(script: [49], library: "jobs", command: "scan", start: nil)]
        samples.ranScripts = [[50]]
        earlier.strata = [.init(usage: .transaction, command: "", requests: [[[97]]])]
        for (version, expected) in [(UInt16(15), earlier), (FeatureVersion.spreadCosts, samples)] {
            var reader = ByteReader(samples.encoded(for: version))
            try expect(KeySamples(reading: &reader), equals: expected)
            expect(reader.isAtEnd)
        }
    }
}
