import Expectations
import Primitives
import Search
import Testing

@Suite("Ranking") struct RankingTests {
    @Test(
        "a page is that of a full sort, with ties by key and keys without a value last",
        arguments: [0..<0, 0..<1, 3..<10, 150..<400], [false, true])
    func pages(page: Range<Int>, isDescending: Bool) {
        var generator = SeededGenerator(seed: 1)
        var ranking = Ranking(page: page, isDescending: isDescending)
        var all: [(place: Int, key: UInt8)] = []
        for step in 0..<200 {
            // 5 stands for no value.
            let (key, value) = ([UInt8(truncatingIfNeeded: step * 77)], generator.below(6))
            ranking.add(key.span, hasValue: value < 5, number: Double(value % 5), text: Span())
            all.append((isDescending && value < 5 ? -value : value, key[0]))
        }
        let count = ranking.count
        let keys = ranking.keys()
        let expected = all.sorted { $0 < $1 }.dropFirst(page.lowerBound).prefix(page.count)
        expect(count == 200 && keys == expected.map { [$0.key] })
    }
}
