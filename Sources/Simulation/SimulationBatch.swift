package import Workloads

/// The sum of many seeds, and the report on them.
package struct SimulationBatch: Sendable {
    /// The seeds of one family, and the paths that they have reached.
    private struct Family<Path: CaseIterable & RawRepresentable<String>> {
        /// This many seeds must reach every path.
        let representativeCount: Int
        var seedCount = 0
        var marks = PathMarks<Path>()

        var line: String? { seedCount == 0 ? nil : "judged: " + marks.summary }
        var missing: [String] { seedCount < representativeCount ? [] : marks.missing }

        mutating func add(_ reached: PathMarks<Path>?) {
            guard let reached else { return }
            seedCount += 1
            marks += reached
        }
    }

    /// A batch of at least this many seeds must have reached every rare path.
    package static let representativeCount = 200

    package let bug: PlantedBug?
    package private(set) var seedCount = 0
    package private(set) var counts = OperationCounts()
    package private(set) var marks = Marks()
    private var messages = Family<MessagePath>(representativeCount: 40)
    private var eviction = Family<EvictionPath>(representativeCount: 12)
    private var growth = Family<GrowthPath>(representativeCount: 24)
    private var splits = Family<SplitPath>(representativeCount: 32)
    private var spread = Family<SpreadPath>(representativeCount: 8)
    private var mixed = Family<MixedPath>(representativeCount: 30)
    /// Drills and seeds with a periodic database, which leave out some kinds of fault.
    private var specialSeedCount = 0
    /// Histories whose judgement was given up, as seed and number of histories.
    package private(set) var undecided: [(seed: UInt64, count: Int)] = []
    package private(set) var agreementCount = 0
    /// Seeds in which something was violated, in the order in which they were added.
    package private(set) var failedSeeds: [UInt64] = []
    /// Failed seeds that are clean without the planted bug: only they show that it was found.
    package private(set) var tellingSeeds: [UInt64] = []
    /// Seeds whose second run differed from the first.
    package private(set) var unsteadySeeds: [UInt64] = []

    package init(bug: PlantedBug? = nil) { self.bug = bug }

    /// Adds a seed's report.
    ///
    /// - Parameters:
    ///   - report: Of its first run.
    ///   - second: Of its second run, if there was one. It must be equal; with a planted bug it is
    ///     a run without the bug.
    package mutating func add(_ report: SeedReport, second: SeedReport? = nil) {
        seedCount += 1
        if SimulationPlan.isDrill(report.seed)
            || SimulationPlan.periodicDatabaseSeeds ~= report.seed
        {
            specialSeedCount += 1
        }
        counts += report.counts
        marks += report.marks
        messages.add(report.messageMarks)
        eviction.add(report.evictionMarks)
        growth.add(report.growthMarks)
        splits.add(report.splitMarks)
        spread.add(report.spreadMarks)
        mixed.add(report.mixedMarks)
        if report.undecidedCount > 0 {
            undecided.append((report.seed, report.undecidedCount))
        }
        agreementCount += report.agreementCount + report.stateAgreementCount
        if !report.isGood { failedSeeds.append(report.seed) }
        guard let second else { return }
        if bug == nil {
            // The first run ends where something is violated.
            if report.isGood, second.digest != report.digest { unsteadySeeds.append(report.seed) }
        } else if !report.isGood, second.isGood {
            tellingSeeds.append(report.seed)
        }
    }

    /// A summary of the batch, for people.
    package var lines: [String] {
        let share = counts.total == 0 ? 0 : counts.done * 100 / counts.total
        let families = [
            messages.line, eviction.line, growth.line, splits.line, spread.line, mixed.line,
        ]
        return [
            "\(seedCount) seeds: \(counts.done) operations done (\(share) %), "
                + "\(counts.refused) refused, \(counts.unknown) unknown",
            "\(marks[.elections]) elections, \(marks[.crashes]) crashes, \(marks[.powerCuts]) power cuts, "
                + "\(marks[.snapshotsInstalled]) snapshots installed, \(marks[.truncations]) truncations",
            "faults and rare paths that were met: "
                + marks.all.map { "\($0.name) \($0.count)" }.joined(separator: ", "),
        ] + families.compactMap { $0 }
    }

    /// What is wrong with the batch as a whole; empty when all is well.
    ///
    /// A batch of fewer than ``representativeCount`` seeds may miss rare paths.
    package var faults: [String] {
        var faults = failedSeeds.map { "seed \($0) failed" }
        faults += unsteadySeeds.map { "seed \($0) took another course the second time" }
        faults += undecided.map { "seed \($0.seed): \($0.count) histories were too hard to judge" }
        if counts.done * 2 < counts.total {
            faults.append("only \(counts.done) of \(counts.total) operations were done")
        }
        let missing = [
            messages.missing, eviction.missing, growth.missing, splits.missing, spread.missing,
            mixed.missing,
        ]
        faults += missing.joined().map { "no seed reached: \($0)" }
        let familyCounts = [
            messages.seedCount, eviction.seedCount, growth.seedCount, splits.seedCount,
            spread.seedCount, mixed.seedCount,
        ]
        let ordinaryCount = seedCount - specialSeedCount - familyCounts.reduce(0, +)
        guard ordinaryCount >= Self.representativeCount else { return faults }
        faults += marks.all.filter { $0.count == 0 }.map { "no seed reached: \($0.name)" }
        if counts.refused == 0 { faults.append("no operation was refused") }
        if counts.unknown == 0 { faults.append("no operation had an unknown outcome") }
        if agreementCount == 0 { faults.append("no two nodes were ever compared") }
        return faults
    }

    /// What to tell of a seed that failed: how to run it again, what was violated, and the end of
    /// its trace.
    package static func failureLines(of report: SeedReport, bug: PlantedBug?) -> [String] {
        var lines = report.traceLines
        lines.append("seed \(report.seed): \(report.plan)")
        lines += report.violations.map { "violated: \($0)" }
        lines.append(replayLine(seed: report.seed, bug: bug))
        return lines
    }

    /// The command line that runs one seed again.
    package static func replayLine(seed: UInt64, bug: PlantedBug?) -> String {
        "replay: martlet simulate --replay \(seed)" + (bug.map { " --bug \($0.rawValue)" } ?? "")
    }
}

/// The result of a seed.
package struct SeedReport: Equatable, Sendable {
    package var seed: UInt64
    /// What was drawn for the seed, in one line.
    package var plan: String
    package var counts = OperationCounts()
    package var marks = Marks()
    /// Only of a seed that is about messages.
    package var messageMarks: MessageMarks?
    /// Only of a seed that is about eviction.
    package var evictionMarks: EvictionMarks?
    /// Only of a seed that is about growth.
    package var growthMarks: GrowthMarks?
    package var splitMarks: SplitMarks?
    package var spreadMarks: SpreadMarks?
    package var mixedMarks: MixedMarks?
    /// A hash over everything that happened: equal for every run of the seed.
    package var digest: UInt64 = 0
    package var virtualSeconds = 0
    /// What was promised and not kept.
    package var violations: [String] = []
    /// Partitions whose judgement was given up, as it took too long.
    package var undecidedCount = 0
    /// How often the checkers found nodes to agree, so that agreement can be told from silence.
    package var agreementCount = 0
    package var stateAgreementCount = 0
    /// The last things that happened, oldest first; only when something was violated.
    package var traceLines: [String] = []

    package var isGood: Bool { violations.isEmpty }
}
