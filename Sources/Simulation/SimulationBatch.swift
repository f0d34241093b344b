package import Workloads

/// The sum of many seeds, and the report on them.
package struct SimulationBatch: Sendable {
    /// A batch of at least this many seeds must have reached every rare path.
    package static let representativeCount = 200
    /// The same for the seeds that are about messages, and their paths.
    package static let representativeMessageCount = 40
    /// The same for those about eviction.
    package static let representativeEvictionCount = 12
    /// The same for those about growth.
    package static let representativeGrowthCount = 24
    /// The same for seeds about splits.
    package static let representativeSplitCount = 32
    /// The same for seeds with spread keys.
    package static let representativeSpreadCount = 8
    /// The same for mixed seeds.
    package static let representativeMixedCount = 30

    package let bug: PlantedBug?
    package private(set) var seedCount = 0
    package private(set) var counts = OperationCounts()
    package private(set) var marks = Marks()
    /// How many of the seeds were about messages.
    package private(set) var messageSeedCount = 0
    package private(set) var messageMarks = MessageMarks()
    /// The same for eviction.
    package private(set) var evictionSeedCount = 0
    package private(set) var evictionMarks = EvictionMarks()
    /// The same for growth.
    package private(set) var growthSeedCount = 0
    package private(set) var growthMarks = GrowthMarks()
    /// The same for splits.
    package private(set) var splitSeedCount = 0
    package private(set) var splitMarks = SplitMarks()
    private var drillSeedCount = 0
    private var spreadSeedCount = 0
    private var spreadMarks = SpreadMarks()
    private var mixedSeedCount = 0
    private var mixedMarks = MixedMarks()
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
        if SimulationPlan.isDrill(report.seed) { drillSeedCount += 1 }
        counts += report.counts
        marks += report.marks
        if let reached = report.messageMarks {
            messageSeedCount += 1
            messageMarks += reached
        }
        if let reached = report.evictionMarks {
            evictionSeedCount += 1
            evictionMarks += reached
        }
        if let reached = report.growthMarks {
            growthSeedCount += 1
            growthMarks += reached
        }
        if let reached = report.splitMarks {
            splitSeedCount += 1
            splitMarks += reached
        }
        if let reached = report.spreadMarks {
            spreadSeedCount += 1
            spreadMarks += reached
        }
        if let reached = report.mixedMarks {
            mixedSeedCount += 1
            mixedMarks += reached
        }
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

    /// Adds what another batch of the same bug has added up.
    package mutating func add(_ other: SimulationBatch) {
        seedCount += other.seedCount
        counts += other.counts
        marks += other.marks
        messageSeedCount += other.messageSeedCount
        messageMarks += other.messageMarks
        evictionSeedCount += other.evictionSeedCount
        evictionMarks += other.evictionMarks
        growthSeedCount += other.growthSeedCount
        growthMarks += other.growthMarks
        splitSeedCount += other.splitSeedCount
        splitMarks += other.splitMarks
        drillSeedCount += other.drillSeedCount
        spreadSeedCount += other.spreadSeedCount
        spreadMarks += other.spreadMarks
        mixedSeedCount += other.mixedSeedCount
        mixedMarks += other.mixedMarks
        undecided += other.undecided
        agreementCount += other.agreementCount
        failedSeeds += other.failedSeeds
        tellingSeeds += other.tellingSeeds
        unsteadySeeds += other.unsteadySeeds
    }

    /// A summary of the batch, for people.
    package var lines: [String] {
        let share = counts.total == 0 ? 0 : counts.done * 100 / counts.total
        let ofMessages = messageSeedCount == 0 ? [] : ["judged: " + messageMarks.summary]
        let ofEviction = evictionSeedCount == 0 ? [] : ["judged: " + evictionMarks.summary]
        let ofGrowth = growthSeedCount == 0 ? [] : ["judged: " + growthMarks.summary]
        let ofSplits = splitSeedCount == 0 ? [] : ["judged: " + splitMarks.summary]
        let ofSpread = spreadSeedCount == 0 ? [] : ["judged: " + spreadMarks.summary]
        let ofMixed = mixedSeedCount == 0 ? [] : ["judged: " + mixedMarks.summary]
        return [
            "\(seedCount) seeds: \(counts.done) operations done (\(share) %), "
                + "\(counts.refused) refused, \(counts.unknown) unknown",
            "\(marks.elections) elections, \(marks.crashes) crashes, \(marks.powerCuts) power cuts, "
                + "\(marks.snapshotsInstalled) snapshots installed, \(marks.truncations) truncations",
            "faults and rare paths that were met: "
                + marks.all.map { "\($0.name) \($0.count)" }.joined(separator: ", "),
        ] + [ofMessages, ofEviction, ofGrowth, ofSplits, ofSpread, ofMixed].joined()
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
        if messageSeedCount >= Self.representativeMessageCount {
            faults += messageMarks.missing.map { "no seed reached: \($0)" }
        }
        if evictionSeedCount >= Self.representativeEvictionCount {
            faults += evictionMarks.missing.map { "no seed reached: \($0)" }
        }
        if growthSeedCount >= Self.representativeGrowthCount {
            faults += growthMarks.missing.map { "no seed reached: \($0)" }
        }
        if splitSeedCount >= Self.representativeSplitCount {
            faults += splitMarks.missing.map { "no seed reached: \($0)" }
        }
        if spreadSeedCount >= Self.representativeSpreadCount {
            faults += spreadMarks.missing.map { "no seed reached: \($0)" }
        }
        if mixedSeedCount >= Self.representativeMixedCount {
            faults += mixedMarks.missing.map { "no seed reached: \($0)" }
        }
        let ordinaryCount =
            seedCount - messageSeedCount - evictionSeedCount - growthSeedCount - splitSeedCount
            - drillSeedCount - spreadSeedCount - mixedSeedCount
        guard ordinaryCount >= Self.representativeCount else { return faults }
        faults += marks.missing.map { "no seed reached: \($0)" }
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
    package var eventCount = 0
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
