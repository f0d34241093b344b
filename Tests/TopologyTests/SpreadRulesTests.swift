import Expectations
import Primitives
import Testing
import Topology

@Suite("Spread rules") struct SpreadRulesTests {
    private static func word(from letters: String, _ generator: inout SeededGenerator) -> String {
        String((0...generator.below(4)).map { _ in Array(letters)[generator.below(letters.count)] })
    }

    @Test(
        "a key changes sides only through a window that moves it there",
        arguments: 1...5 as ClosedRange<UInt64>)
    func ownership(seed: UInt64) throws {
        var (generator, rules) = (SeededGenerator(seed: seed), SpreadRules())
        for _ in 0..<80 {
            let former = rules
            if former.isChanging {
                rules =
                    generator.below(10) < 7
                    ? former.advanced(by: 1 + generator.below(9000)) : former.reversed()
            } else {
                rules = try former.changing(
                    to: (0..<generator.below(4)).map { _ in Self.word(from: "ab+", &generator) })
            }
            expect(SpreadRules(text: rules.text), equals: rules)
            expect(rules.mayFollow(former) && !former.mayFollow(rules))
            for _ in 0..<30 {
                let key = Array(Self.word(from: "ab+{}", &generator).utf8)
                let (before, after) = (
                    former.placement(of: key.span), rules.placement(of: key.span)
                )
                if case .moving = after { continue }
                expect(
                    before.destination, equals: after.destination,
                    "\(key) under \(former.text) and \(rules.text)")
            }
        }
    }

    @Test(
        "malformed rules are refused",
        arguments: [
            "", "2", "2 0 +a", "1 0 +", "1 0 ?a", "1 0 +a*", "2 0 =b =a", "2 0 =a =a", "2 0 =é",
            "-2 0", "2 5>5 +a", "2 9>5 +a", "2 0>16385 +a", "2 0<>1 +a",
        ])
    func malformed(text: String) { expectNil(SpreadRules(text: text)) }
}
