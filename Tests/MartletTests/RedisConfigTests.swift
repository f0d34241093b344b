import Expectations
import Primitives
import Settings
import Testing

@testable import martlet

@Suite("Redis directives") struct RedisConfigTests {
    private func read(_ text: String) -> RedisConfigReader {
        var reader = RedisConfigReader()
        reader.read(Array(text.utf8), from: "redis.conf")
        return reader
    }

    @Test("keep their values under any quoting, spacing, case and line end")
    func roundTrip() {
        var random = SeededGenerator(seed: 1)
        func pick(_ texts: String...) -> String { texts.randomElement(using: &random) ?? "" }
        for _ in 0..<200 {
            let value = (0..<6).map { _ in pick("a", "Z", " ", "#", "=", "\"", "'", "é", "") }
                .joined()
            let quote = pick("\"", "'")
            let end = pick("\n", "\r\n", "\r")
            let text = [
                pick("", "\u{FEFF}"), "# it's a comment", end, pick("", " \t"),
                pick("requirepass", "RequirePass"),
                pick(" ", "\t "), quote, value.replacing(quote, with: "\\" + quote), quote,
                pick("", " ", end),
            ].joined()
            expect(RedisConfigReader.recognizes(Array(text.utf8)))
            let expected = RedisDirective(
                name: "requirepass", arguments: [value], location: "redis.conf:2: requirepass")
            expect(read(text).directives, equals: [expected])
        }
    }

    @Test("are each reported, whatever their arguments")
    func accounting() {
        var random = SeededGenerator(seed: 2)
        let words = ["", "yes", "no", "0", "-1", "99999999999999999999", "\"\"", "-", "(", "1gb"]
        for name in RedisDirectiveKind.names where name != "include" {
            let values = (0..<Int.random(in: 0...2, using: &random)).compactMap { _ in
                words.randomElement(using: &random)
            }
            let line = ([name] + values).joined(separator: " ")
            let result = RedisTranslation(read(line).directives)
            let reports = result.summary + result.warnings + result.problems.map(\.location)
            expect(reports.count == 1 && reports[0].contains(name), "\(line)")
        }
    }

    @Test(
        "are not mistaken for TOML",
        arguments: ["", "[node]", "durability  = 'sync'", "node.name='a b'", "node . name = 'a'"])
    func toml(text: String) {
        expect(!RedisConfigReader.recognizes(Array(text.utf8)))
    }
}
