import Expectations
import Primitives
import Telemetry
import Testing

@testable import Admin

@Suite("Key prefixes") struct KeyPrefixTests {
    private static let examples: [(String, String)] = [
        (":1:views.decorators.cache.0cc175b9c0f1", ":1:views.decorators.cache.*"),
        ("shop:1:django.contrib.sessions.cachek3j2h1", "shop:1:django.contrib.sessions.cache*"),
        ("celery-task-meta-abcdefab-1234", "celery-task-meta-*"),
        ("rq:job:deadbeef-1234", "rq:job:*"), ("sess:secret:data", "sess:*"),
        ("shop2_database_queues:default", "shop2_database_queues:*"),
        ("ab-Xk3+9Qz:item", "ab-Xk3+9Qz:*"), ("user12345", "user*"), ("celery", "celery"),
        ("celery\u{6}\u{16}3", "celery"),
        ("\u{1}\u{2}:a", "(binary)"), ("<b>:1", "(other)"), ("", "(other)"),
    ]

    @Test("end before an identifier", arguments: examples) func longest(key: String, label: String)
    {
        expect(KeyPrefix.path(of: Array(key.utf8)).label, equals: label)
    }

    @Test("are printable beginnings of any name") func anyName() {
        var generator = SeededGenerator(seed: 1)
        let alphabet = Array("aaeeksstZ019::-_.{<\u{1B}é".utf8)
        for _ in 0..<3000 {
            let name = (0..<generator.below(24)).map { _ in
                alphabet[generator.below(alphabet.count)]
            }
            for prefix in KeyPrefix.path(of: name) {
                expect(name.starts(with: prefix.text.utf8))
                expect(prefix.text.utf8.allSatisfy { (0x20...0x7E).contains($0) })
            }
        }
    }

    @Test("stay bounded among many, and a late large one is found") func bounded() {
        var tree = PrefixTree()
        let count = PrefixTree.nodeLimit + 1000
        for number in 0..<count {
            let key = number < count - 900 ? "t\(number)x:a" : "cache:\(number)"
            tree.add(
                PrefixTally(keyCount: 1, names: [number]), at: KeyPrefix.path(of: Array(key.utf8)))
        }
        expect(tree.nodeCount, atMost: PrefixTree.nodeLimit)
        let rows = tree.rows.map { "\($0.key.label) \(Int($0.value.keyCount))" }
        expect(rows.sorted(), equals: ["(other) \(count - 900)", "cache:* 900"])
    }

    private static var samples: KeySamples {
        var (samples, scan) = (KeySamples(), KeySamples.Scan())
        (scan.keyCount, scan.byteCount, scan.visitedCount) = (1010, 600_000, 101)
        scan.keys = [
            .init(name: Array("cache:1".utf8), byteCount: 100, weight: 100, isCollection: false),
            .init(name: Array("ranking".utf8), byteCount: 500_000, weight: 1, isCollection: true),
        ]
        samples.scans = [scan]
        samples.strata = [
            .init(usage: .command, command: "get", count: 7, requests: [[Array("cache:1".utf8)]])
        ]
        return samples
    }

    @Test("extrapolate one leader's partial scan, but not its outliers") func partialScan() {
        var survey = PrefixSurvey()
        survey.add(Self.samples.encoded, from: NodeID(1))
        survey.add(Self.samples.encoded, from: NodeID(2))
        survey.add(nil, from: NodeID(3))
        let report = survey.report(seconds: 1)
        let rows = report.prefixes.map { "\($0.prefix) \($0.keys) \($0.bytes) \($0.requests)" }
        expect(rows, equals: ["ranking 1 500000 0", "cache:* 1000 100000 14"])
        expect(report.scannedKeys, equals: 101)
        expect(report.incomplete, equals: [NodeID(3).description])
    }

    @Test("extrapolate the home shard and the others separately, and count a split shard once")
    func shards() {
        func scan(_ slots: ClosedRange<UInt16>, _ name: String, keyCount: Int) -> KeySamples.Scan {
            var scan = KeySamples.Scan()
            (scan.slots, scan.keyCount, scan.byteCount, scan.visitedCount) = (
                slots, keyCount, keyCount * 10, 100
            )
            scan.keys = [
                .init(name: Array(name.utf8), byteCount: 10, weight: 100, isCollection: false)
            ]
            return scan
        }
        var (survey, samples) = (PrefixSurvey(), KeySamples())
        samples.scans = [
            scan(0...8191, "home:1", keyCount: 5000), scan(8192...16383, "cache:1", keyCount: 1000),
            scan(12288...16383, "cache:2", keyCount: 500),
        ]
        survey.add(samples.encoded, from: NodeID(1))
        let rows = survey.report(seconds: 1).prefixes.map { "\($0.prefix) \($0.keys)" }
        expect(rows, equals: ["home:* 5000", "cache:* 1000"])
    }

    @Test("survive corrupt answers, and report truncated ones") func corruption() throws {
        let bytes = Self.samples.encoded
        var reader = ByteReader(bytes)
        try expect(KeySamples(reading: &reader), equals: Self.samples)
        var generator = SeededGenerator(seed: 2)
        for length in 1..<bytes.count {
            var (survey, changed) = (PrefixSurvey(), bytes)
            changed[length] = UInt8(generator.below(256))
            survey.add(changed, from: NodeID(1))
            survey.add(Array(bytes[..<length]), from: NodeID(2))
            expect(survey.report(seconds: 1).incomplete.contains(NodeID(2).description))
        }
    }

    @Test("are suggested near a node's memory or a core's capacity") func hints() {
        func codes(_ bytes: Int, _ percent: Int, limit: Int?) -> [String] {
            CapacityHint.hints(
                for: DatabaseLoad(byteCount: bytes, processorPercent: percent), memoryLimit: limit
            ).map(\.code)
        }
        expect(codes(699, 79, limit: 1000).isEmpty)
        expect(codes(700, 0, limit: 1000), equals: ["database-memory"])
        expect(codes(700, 80, limit: nil), equals: ["database-cpu"])
    }
}
