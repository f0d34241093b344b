import Expectations
import Primitives
import Telemetry
import Testing

@testable import ShardState

@Suite("The key sampler") struct KeySamplerTests {
    private func keys(_ names: [String]) -> SampledKeys {
        var keys = SampledKeys()
        for name in names {
            let bytes = Array(name.utf8)
            keys.add(bytes.span)
        }
        return keys
    }

    @Test("keeps one odd key among many similar ones") func oddKey() {
        let names = keys((0..<200).map { $0 == 100 ? "index" : "item:\($0)" }).names
        expect(names.count, equals: 16)
        expect(names.contains(Array("index".utf8)))
    }

    @Test("counts all requests, and keeps a rare one beside a bounded sample") func strata() {
        var sampler = KeySampler()
        _ = sampler.poll(by: 1, isLast: false, now: .zero)
        for number in 0..<1000 { sampler.add(keys(number == 500 ? ["a", "b"] : ["a"]), .script) }
        let strata = sampler.poll(by: 1, isLast: true, now: .zero).strata
        expect(strata.map(\.count), equals: [999, 1])
        expect(strata.map(\.requests.count), equals: [64, 1])
        expect(!sampler.isActive)
    }

    @Test("admits four observers, and stops when their polls do") func observers() {
        var sampler = KeySampler()
        let gaps = (1...5).map { sampler.poll(by: UInt64($0), isLast: false, now: .zero).hasGaps }
        expect(gaps, equals: [false, false, false, false, true])
        sampler.closeIdleWindows(now: Instant.zero.advanced(milliseconds: 9999))
        expect(sampler.isActive)
        sampler.closeIdleWindows(now: Instant.zero.advanced(milliseconds: 10_000))
        expect(!sampler.isActive)
    }
}
