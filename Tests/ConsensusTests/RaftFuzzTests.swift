import Consensus
import Expectations
import Foundation
import Primitives
import Testing

/// How many lives each test lives; more in a soak.
private let seedCount =
    ProcessInfo.processInfo.environment["MARTLET_SEEDS"].flatMap(UInt64.init) ?? 24

@Suite("Random clusters")
struct RaftFuzzTests {
    @Test("keep Raft's promises and linearizable reads", arguments: 1...seedCount)
    func keepsPromises(seed: UInt64) {
        var cluster = FuzzCluster(FuzzPlan(seed: seed))
        let report = cluster.run()
        expectNil(report.violation, "seed \(seed)")
        let isHealed = cluster.heal()
        expect(isHealed, "seed \(seed) does not heal: \(cluster.description)")
    }

    @Test("keep them in periodic mode with power cuts", arguments: 1...seedCount)
    func keepsPromisesAfterPowerCuts(seed: UInt64) {
        var cluster = FuzzCluster(FuzzPlan(seed: seed, isPeriodic: true))
        let report = cluster.run()
        expectNil(report.violation, "seed \(seed)")
        let isHealed = cluster.heal()
        expect(isHealed, "seed \(seed) does not heal: \(cluster.description)")
    }

    @Test("keep them when live leaders refuse connections", arguments: 1...seedCount)
    func keepsPromisesAfterRefusals(seed: UInt64) {
        var cluster = FuzzCluster(FuzzPlan(seed: seed, hasRefusals: true))
        let report = cluster.run()
        expectNil(report.violation, "seed \(seed)")
        let isHealed = cluster.heal()
        expect(isHealed, "seed \(seed) does not heal: \(cluster.description)")
    }

    @Test("keep them when leaders read entries back from disk") func readsBack() {
        var readCount = 0
        for seed in 1...seedCount {
            var cluster = FuzzCluster(
                FuzzPlan(seed: seed, isPeriodic: seed % 2 == 0, readsBack: true))
            let report = cluster.run()
            expectNil(report.violation, "seed \(seed)")
            let isHealed = cluster.heal()
            expect(isHealed, "seed \(seed) does not heal: \(cluster.description)")
            readCount += report.readsBack
        }
        expect(readCount > seedCount)
    }

    @Test("meet everything that they are meant to test")
    func meetsEverything() {
        var sum = FuzzReport()
        for seed in UInt64(100)..<112 {
            var cluster = FuzzCluster(FuzzPlan(seed: seed, isPeriodic: true))
            let report = cluster.run()
            sum.writes += report.writes
            sum.reads += report.reads
            sum.leaseReads += report.leaseReads
            sum.elections += report.elections
            sum.crashes += report.crashes
            sum.powerCuts += report.powerCuts
            sum.snapshots += report.snapshots
            sum.truncations += report.truncations
            sum.configurations += report.configurations
            sum.transfers += report.transfers
            sum.amnesiaEnds += report.amnesiaEnds
        }
        expect(sum.writes, above: 500)
        expect(sum.reads, above: sum.leaseReads)
        expect(sum.leaseReads, above: 100)
        expect(sum.elections, above: 50)
        expect(sum.crashes, above: 20)
        expect(sum.powerCuts, above: 5)
        expect(sum.snapshots, above: 5)
        expect(sum.truncations, above: 5)
        expect(sum.configurations, above: 10)
        expect(sum.transfers, above: 10)
        expect(sum.amnesiaEnds, above: 3)
    }

    /// Four need a majority that loses what it had, two connections of a pair, unequal settings or sleep: the simulator has them.
    @Test(
        "find every planted bug",
        arguments: RaftFault.allCases.filter {
            ![
                .committedNotCompared, .snapshotTermNotSaved, .leaseIgnoresPromises,
                .wakingRenewsLease,
            ].contains($0)
        })
    func findsFault(fault: RaftFault) {
        // The search for a rare bug starts at a seed that has shown it.
        let known: [RaftFault: UInt64] = [
            .leaseKeptAfterTransfer: 344, .commitOlderTermByCounting: 238,
        ]
        let first = known[fault] ?? 1
        let isFound = (first..<first + 400).contains { seed in
            var cluster = FuzzCluster(
                FuzzPlan(seed: seed, fault: fault, hasRefusals: fault == .promiseWaived))
            return cluster.run().violation != nil
        }
        expect(isFound, "\(fault)")
    }

    @Test("find a restart that ignores the amnesia rule")
    func findsForgottenAmnesia() {
        let isFound = (UInt64(1)...400).contains { seed in
            var cluster = FuzzCluster(
                FuzzPlan(seed: seed, isPeriodic: true, forgetsAmnesia: true))
            return cluster.run().violation != nil
        }
        expect(isFound)
    }
}
