import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Patterns for names") struct GlobPatternTests {
    private func matches(_ pattern: [UInt8], _ name: [UInt8]) -> Bool? {
        GlobPattern(pattern.span)?.matches(name.span)
    }

    @Test(
        "are Redis's",
        arguments: [
            ("*", "", true), ("*", "abc", true), ("a*", "abc", true), ("*c", "abc", true),
            ("a*c", "abc", true), ("a*d", "abc", false), ("**", "x", true), ("", "", true),
            ("", "a", false), ("?", "a", true), ("?", "", false), ("a?c", "abc", true),
            ("[abc]", "b", true), ("[a-c]x", "bx", true), ("[c-a]", "b", true),
            ("[^a]", "b", true), ("[^a]", "a", false), ("\\*", "*", true), ("\\*", "a", false),
            ("[\\]]", "]", true), ("a[", "a", false), ("[a", "a", true), ("*a*b*", "xxaybzz", true),
            ("*a*b*", "xxbyazz", false), ("\\", "\\", true), ("a*a", "a", false),
        ] as [(String, String, Bool)])
    func examples(pattern: String, name: String, isMatch: Bool) {
        expect(matches([UInt8](pattern.utf8), [UInt8](name.utf8)), equals: isMatch)
    }

    /// The meaning of `*` and `?`, as simple as can be said: all ways are tried.
    private func matchesSlowly(_ pattern: ArraySlice<UInt8>, _ name: ArraySlice<UInt8>) -> Bool {
        guard let first = pattern.first else { return name.isEmpty }
        if first == UInt8(ascii: "*") {
            return matchesSlowly(pattern.dropFirst(), name)
                || !name.isEmpty && matchesSlowly(pattern, name.dropFirst())
        }
        return (first == UInt8(ascii: "?") || first == name.first) && !name.isEmpty
            && matchesSlowly(pattern.dropFirst(), name.dropFirst())
    }

    @Test("match what trying all ways does", arguments: 0..<8) func allWays(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        func draw(_ letters: String, below count: Int) -> [UInt8] {
            let letters = [UInt8](letters.utf8)
            return (0..<generator.below(count)).map { _ in letters[generator.below(letters.count)] }
        }
        var matchCount = 0
        for _ in 0..<4000 {
            let (pattern, name) = (draw("ab*?", below: 9), draw("ab", below: 12))
            let isMatch = matchesSlowly(pattern[...], name[...])
            expect(matches(pattern, name), equals: isMatch)
            if isMatch { matchCount += 1 }
        }
        expect(matchCount, above: 100)
    }

    @Test("whose pieces are longer than a word of bits fit where they stand") func longPieces() {
        var generator = SeededGenerator(seed: 1)
        let name = (0..<1000).map { _ in UInt8(generator.below(256)) }
        for (start, count) in [(0, 64), (1, 63), (63, 130), (500, 500), (700, 65)] {
            var piece = Array(name[start..<start + count])
            for index in stride(from: 0, to: count, by: 7) { piece[index] = UInt8(ascii: "?") }
            piece = piece.flatMap { "*[]\\".utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0] }
            let star = [UInt8(ascii: "*")]
            // Twice, so that the second piece begins within a word.
            expect(matches(star + piece + star, name), equals: true)
            expect(
                matches(star + piece + star, name.dropLast(1000 - start - count + 1)), equals: false
            )
            expect(matches(star + piece + star + piece + star, name + name), differsFrom: false)
        }
    }

    @Test("cost no more than a few bytes' work for each byte of a name") func work() {
        let name = 120_000
        let literal = "*" + String(repeating: "a", count: 60_000) + "b*"
        expect(GlobPattern([UInt8](literal.utf8).span)?.work(for: name), equals: name)
        let stars = String(repeating: "*a", count: 30_000)
        expect(GlobPattern([UInt8](stars.utf8).span)?.work(for: name), equals: name)
        let limit = GlobPattern.wildcardLimit
        let wildcards = "*" + String(repeating: "?", count: limit) + "*"
        expect(GlobPattern([UInt8](wildcards.utf8).span)?.work(for: name), equals: 17 * name)
        expectNil(GlobPattern([UInt8](("?" + wildcards).utf8).span))
        let mixed = String(repeating: "a", count: limit) + "?"
        expectNil(GlobPattern([UInt8](mixed.utf8).span))
    }
}
