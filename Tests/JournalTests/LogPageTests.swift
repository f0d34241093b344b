import Expectations
import Primitives
import Testing

@testable import Journal

@Suite("Reading entries back") struct LogPageTests {
    @Test("gives each live entry, through truncations, copies and crashes", arguments: 1...12)
    func liveEntries(seed: UInt64) throws {
        var life = try WALLife(seed: seed, options: .init(favouritePercent: 80))
        var generator = SeededGenerator(seed: seed)
        var pageCount = 0
        for _ in 0..<40 {
            try life.run(stepCount: 50)
            for (group, model) in life.head.groups where model.quarantine == nil {
                var rest = model.entries[...]
                while let first = rest.first {
                    var page = try require(life.wal.page(of: group, holding: first.index))
                    page.first = first.index
                    let expected = Array(rest.prefix(page.last - page.first + 1))
                    let file = try life.disk.read(.segment(page.range.segment))
                    var bytes = Array(file[page.range.bytes])
                    expect(page.entries(of: group, in: bytes), equals: expected)

                    bytes[generator.below(bytes.count)] ^= 1 << generator.below(8)
                    expect([nil, expected].contains(page.entries(of: group, in: bytes)))
                    rest.removeFirst(expected.count)
                    pageCount += 1
                }
            }
        }
        expect(pageCount, above: 40)
    }

    @Test("never reaches into a batch that is not written yet") func unwritten() throws {
        var life = try WALLife(seed: 1, options: .init(crashPercent: 0, favouritePercent: 80))
        for _ in 0..<4000 {
            try life.step()
            for case .write(let segment, let offset, _, _) in life.disk.queue {
                for (group, model) in life.head.groups {
                    let ranges = model.entries.compactMap {
                        life.wal.page(of: group, holding: $0.index)?.range
                    }
                    expect(
                        !ranges.contains { $0.segment == segment && $0.bytes.upperBound > offset })
                }
            }
        }
        expect(life.statistics.carried, above: 0)
    }
}
