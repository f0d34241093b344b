import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("Index of capture rules") struct CaptureIndexTests {
    @Test("finds the rules that trying each would find", arguments: 0..<10)
    func matches(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        func word() -> [UInt8] { (0..<generator.below(5)).map { _ in UInt8(generator.below(3)) } }
        var index = CaptureIndex()
        var rules: [[UInt8]: CaptureRule] = [:]
        for _ in 0..<300 {
            let (stream, key) = (word(), word() + word())
            if let rule = rules.removeValue(forKey: stream) {
                index.remove(rule, of: stream.span)
            } else {
                let rule = CaptureRule(prefix: word(), eventClasses: 1, valueByteLimit: 0)
                rules[stream] = rule
                index.insert(rule, of: stream.span)
            }
            var found: [[UInt8]] = []
            index.forEachMatch(of: key.span) { found.append($0.stream) }
            let expected = rules.filter { key.starts(with: $0.value.prefix) }.keys
            expect(found.count == expected.count && Set(found) == Set(expected))
        }
    }
}
