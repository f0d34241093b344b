@testable import Journal
import Expectations
import Primitives
import Testing

extension WALLife {
    /// How many copied entries the first batch of a segment holds.
    static func carriedCount(_ bytes: [UInt8]) -> Int {
        guard case .valid(let header) = SegmentHeader.read(from: bytes) else { return 0 }
        let reader = BatchReader(
            bytes: bytes, sequence: header.sequence, segmentID: header.id)
        guard
            let batch = try? reader.batch(
                at: SegmentHeader.byteCount, limit: bytes.count, number: nil)
        else { return 0 }
        return batch.records.count { $0.head.kind == RecordKind.carriedEntry.rawValue }
    }
}

@Suite("Journal under random lives")
struct PropertyTests {
    @Test("keeps what is durable and nothing else", arguments: 0..<100 as Range<UInt64>)
    func keepsWhatIsDurable(seed: UInt64) throws {
        var life = try WALLife(seed: seed)
        try life.run(stepCount: 1500)
    }

    @Test(
        "keeps what is durable when one group is busy and the others lag",
        arguments: 0..<30 as Range<UInt64>)
    func copiesForward(seed: UInt64) throws {
        var options = WALLife.Options()
        options.favouritePercent = 97
        options.crashPercent = 1
        var life = try WALLife(seed: seed, options: options)
        try life.run(stepCount: 3000)
        expect(life.statistics.recycled, above: 0)
        expect(life.statistics.largestSegmentCount, below: 60)
    }

    @Test("the lives reach what they are there to test")
    func reachesEverything() throws {
        var total = WALLife.Statistics()
        for seed in 0..<60 as Range<UInt64> {
            var options = WALLife.Options()
            options.favouritePercent = seed % 2 == 0 ? 20 : 97
            var life = try WALLife(seed: seed, options: options)
            try life.run(stepCount: 2000)
            total.add(life.statistics)
        }
        expect(total.crashes, above: 0)
        expect(total.cuts, above: 0)
        expect(total.lostBatches, above: 0)
        expect(total.amnesias, above: 0)
        expect(total.recycled, above: 0)
        expect(total.removed, above: 0)
        expect(total.carried, above: 0)
        expect(total.snapshots, above: 0)
    }

    @Test("a vote that a checkpoint leaves out is missed")
    func findsLostVote() throws {
        var found = 0
        for seed in 0..<20 as Range<UInt64> {
            var options = WALLife.Options()
            options.fault = .voteLostOnRecycle
            var life = try WALLife(seed: seed, options: options)
            do {
                try life.run(stepCount: 1500)
            } catch let failure as WALLife.Failure {
                expect(failure.description.contains("vote: nil"))
                found += 1
            }
        }
        expect(found, above: 10)
    }

    private func corruptOptions(_ seed: UInt64) -> WALLife.Options {
        var options = WALLife.Options()
        options.corruptionPercent = 50
        options.crashPercent = 3
        options.favouritePercent = seed % 3 == 0 ? 97 : 20
        if seed % 2 == 0 { options.durability = .sync }
        return options
    }

    @Test(
        "whatever happens to the files, a group is as it was or quarantined",
        arguments: 0..<100 as Range<UInt64>)
    func survivesCorruption(seed: UInt64) throws {
        var life = try WALLife(seed: seed, options: corruptOptions(seed))
        try life.run(stepCount: 1000)
    }

    @Test("the damaged lives reach what they are there to test")
    func reachesCorruption() throws {
        var total = WALLife.Statistics()
        for seed in 0..<20 as Range<UInt64> {
            var life = try WALLife(seed: seed, options: corruptOptions(seed))
            try life.run(stepCount: 1000)
            total.add(life.statistics)
        }
        expect(total.harms, above: 100)
        expect(total.quarantines, above: 100)
        expect(total.soundAfterHarm, above: 100)
        expect(total.lostGroups, above: 20)
        expect(total.recreated, above: 20)
        expect(total.removed, above: 0)
    }

    @Test("rot that is taken for an interrupted write is missed")
    func findsRotTakenForTorn() throws {
        var found = 0
        for seed in 0..<20 as Range<UInt64> {
            var options = corruptOptions(seed)
            options.fault = .rottenTakenForTorn
            var life = try WALLife(seed: seed, options: options)
            do {
                try life.run(stepCount: 1000)
            } catch is WALLife.Failure {
                found += 1
            }
        }
        expect(found, above: 10)
    }

    @Test("a truncation that a checkpoint forgets is missed")
    func findsForgottenTruncation() throws {
        var found = 0
        for seed in 0..<20 as Range<UInt64> {
            var options = WALLife.Options()
            options.fault = .checkpointForgetsTruncation
            var life = try WALLife(seed: seed, options: options)
            do {
                try life.run(stepCount: 1500)
            } catch let failure as WALLife.Failure {
                expect(failure.description.contains("with a log up to"))
                found += 1
            }
        }
        expect(found, above: 10)
    }

    @Test("nothing useless is left behind after a restart", arguments: 0..<20 as Range<UInt64>)
    func leavesNothingBehind(seed: UInt64) throws {
        var life = try WALLife(seed: seed)
        try life.run(stepCount: 600)
        try life.crash(powerCut: seed % 2 == 0)
        try life.drain()
        var expected: [WALFile] = []
        for (group, state) in life.head.groups {
            if let snapshot = state.snapshot { expected.append(.snapshot(group, snapshot.index)) }
        }
        let snapshots = life.disk.contents.keys.filter {
            if case .snapshot = $0 { true } else { false }
        }
        expect(snapshots, equals: expected)
        expect(life.disk.contents.count - snapshots.count, equals: life.wal.fileCount + 1)
        expect(life.disk.contents[.head] != nil)
    }

    @Test(
        "a clean stop is seen, and spares a replica its amnesia",
        arguments: [Durability.sync, .periodic])
    func stopsCleanly(durability: Durability) throws {
        var options = WALLife.Options()
        options.durability = durability
        options.crashPercent = 0
        var life = try WALLife(seed: 5, options: options)
        try life.run(stepCount: 500)
        try life.stopCleanly()
        try life.crash(powerCut: true)
        expect(life.statistics.amnesias, equals: 0)
        try life.run(stepCount: 300)
        try life.crash(powerCut: true)
        expect(life.statistics.amnesias, equals: (durability == .periodic ? 1 : 0))
    }
}
