import Expectations
import Primitives
import Testing

@testable import ControlPlane
@testable import Telemetry

@Suite("The top users, addresses and keys") struct LoadProfilerTests {
    private let start = Instant.zero.advanced(milliseconds: 1000)

    private func name(_ text: String, _ database: DatabaseID? = nil) -> LoadTally.Name {
        LoadTally.Name(Array(text.utf8), in: database)
    }

    @Test("find a hot key in a pipeline of distinct keys, from few samples") func sampling() {
        var profiler = LoadProfiler()
        _ = profiler.tick(sessionCount: 0, now: start)
        for window in 1...2 {
            var sampleCount = 0
            for batch in 0..<50_000 {
                guard profiler.count(requests: 10) else { continue }
                while let sample = profiler.nextSample(among: 10) {
                    expect((0..<10).contains(sample.index))
                    let key = sample.index >= 5 ? "hot" : "cold:\(batch):\(sample.index)"
                    let bytes = Array(key.utf8)
                    profiler.addRequests(sample.weight, user: [1], address: "a")
                    profiler.addRequests(sample.weight, key: bytes.span, in: .sharded)
                    sampleCount += 1
                }
            }
            _ = profiler.tick(sessionCount: 0, now: start.advanced(milliseconds: window * 5000))
            let (users, keys) = (profiler.sources.users.entries, profiler.sources.keys.entries)
            expect(keys.map { $0.name }, equals: [name("hot", .sharded)])
            expect((35_000...65_000).contains(keys.first?.requestCount ?? 0))
            expect((85_000...115_000).contains(users.first?.requestCount ?? 0))
            expect(sampleCount < (window == 1 ? 5000 : 700))
        }
        _ = profiler.tick(sessionCount: 0, now: start.advanced(milliseconds: 15_000))
        expect(profiler.sources.isEmpty)
    }

    @Test("scan each session once per window, a few per tick") func scan() {
        var profiler = LoadProfiler()
        expect(profiler.tick(sessionCount: 600, now: start).isEmpty)
        let end = start.advanced(milliseconds: 5000)
        let ranges = (0..<3).map { _ in profiler.tick(sessionCount: 600, now: end) }
        expect(ranges, equals: [0..<256, 256..<512, 512..<600])
        for _ in 0..<600 { profiler.addConnection(user: [1], address: "a", bufferByteCount: 2) }
        expect(profiler.sources.isEmpty)
        expect(profiler.tick(sessionCount: 600, now: end).isEmpty)
        let entry = LoadTally.Entry(
            LoadTally.Name([1]), connectionCount: 600, bufferByteCount: 1200)
        expect(profiler.sources.users.entries, equals: [entry])
    }

    @Test("keep the top of each measure among very many names") func bounded() {
        var tally = LoadTally()
        tally.add(LoadTally.Entry(name("slow"), connectionCount: 1, bufferByteCount: 9))
        for number in 0..<2000 {
            tally.add(LoadTally.Entry(name("host-\(number)"), connectionCount: 1))
            if number % 10 == 0 { tally.add(LoadTally.Entry(name("pool"), connectionCount: 1)) }
        }
        expect(tally.entries.count <= LoadTally.nameLimit)
        tally.keepTop(1)
        expect(tally.entries.map { $0.name }, equals: [name("pool"), name("slow")])
        expect(tally.entries.first?.connectionCount, equals: 200)
    }

    @Test("reach only peers that can read them") func encoding() throws {
        var plain = NodeActivity()
        plain.credentials = Credentials()
        var loaded = plain
        loaded.loadSources.users.add(
            LoadTally.Entry(name("app"), connectionCount: 1, bufferByteCount: 2, requestCount: 3))
        loaded.loadSources.keys.add(LoadTally.Entry(name("k", .whole(2)), requestCount: 4))
        let message = ControlPlaneMessage.activity(loaded)
        try expect(
            ControlPlaneMessage(decoding: message.encode(for: FeatureVersion.loadSources)),
            equals: message)
        expect(
            message.encode(for: FeatureVersion.loadSources - 1),
            equals: ControlPlaneMessage.activity(plain).encode(for: FeatureVersion.loadSources - 1))
    }
}
