import Expectations
import Foundation
import Testing

@testable import Commands
@testable import DataCommands

@Suite("Trigonometry") struct TrigonometryTests {
    private static func results() -> [(own: Double, library: Double)] {
        var results: [(own: Double, library: Double)] = []
        for step in 0...10_000 {
            let part = Double(step) / 10_000
            let angle = (2 * part - 1) * Double.pi
            results.append((Trigonometry.sine(angle), sin(angle)))
            results.append((Trigonometry.cosine(angle), cos(angle)))
            results.append((Trigonometry.arcsine(part), asin(part)))
        }
        return results
    }

    @Test("results differ from the C library's in the last bit at most") func accuracy() {
        let wrong = Self.results().filter { abs($0.own - $0.library) > $0.library.ulp }
        expect(wrong.isEmpty)
    }

    @Test("results have the same bits on every machine and in every release") func bits() {
        var sum: UInt64 = 0
        for result in Self.results() { sum = sum &* 31 &+ result.own.bitPattern }
        expect(sum, equals: 17_336_624_011_161_787_342)
    }
}
