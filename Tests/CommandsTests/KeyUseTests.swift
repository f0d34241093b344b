import Expectations
import Primitives
import Testing

@Suite("OBJECT IDLETIME and OBJECT FREQ") struct KeyUseTests {
    @Test(
        "what reads or changes a value is a use, and what only asks about the key is none",
        arguments: [
            ("GET k", 0), ("TOUCH k", 0), ("APPEND k " + String(repeating: "x", count: 99), 0),
            ("EXPIRE k 900", 0), ("EXISTS k", 90), ("TYPE k", 90), ("TTL k", 90),
            ("OBJECT FREQ k", 90), ("MEMORY USAGE k", 90),
        ])
    func idle(line: String, seconds: Int) {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.collections
        _ = runner.run("SET k v")
        runner.now += 90_000
        _ = runner.run(line)
        runner.now += 7000
        expect(runner.run("OBJECT IDLETIME k"), equals: ":\(seconds + 7)\r\n")
    }

    @Test("the frequency grows ever more slowly, stays with a value that moves, and falls")
    func frequency() throws {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.collections
        func read() -> Int? { Int(runner.run("OBJECT FREQ k").dropFirst().dropLast()) }
        _ = runner.run("SET k v")
        expect(read(), equals: 5)
        for seed in 0..<1000 as Range<UInt64> {
            runner.seed = seed
            _ = runner.run("APPEND k more")
        }
        let often = try require(read())
        expect(78...92 ~= often)
        runner.now += 180_000
        expect(read(), equals: often - 3)
    }

    @Test("RESTORE sets both") func restore() {
        var runner = CommandRunner()
        runner.featureVersion = FeatureVersion.collections
        let payload = #""\x00\x01v\x0a\x00\x91\x08\xce\xb2\x198\x8a\xce""#
        _ = runner.run("RESTORE a 0 \(payload) IDLETIME 1000")
        _ = runner.run("RESTORE b 0 \(payload) FREQ 100")
        expect(runner.run("OBJECT IDLETIME a"), equals: ":1000\r\n")
        expect(runner.run("OBJECT FREQ b"), equals: ":100\r\n")
    }
}
