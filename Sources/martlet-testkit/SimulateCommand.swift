import ArgumentParser
import CommandLineSupport
import Dispatch
import EventLoop
import FoundationEssentials
import Glibc
import Simulation

/// `martlet simulate`: whole lives of clusters on a virtual network, virtual disks and clocks.
struct SimulateCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "simulate",
        abstract: TestkitInterface.simulateAbstract,
        discussion: """
            Each seed bootstraps a cluster, injects faults and lets it recover. The first seed and one in \
            eight of the others run twice, and both runs must be equal. The exit status is 0 when nothing was \
            violated; with --bug it is 0 when the planted bug was found, by a seed that is clean without it, \
            and the batch ends there. Seeds from \(SimulationPlan.periodicDatabaseSeeds.lowerBound) on have one \
            periodic database. Those from \(SimulationPlan.firstMessageSeed) on are about messages, \
            keyspace events and tracking, those from \(SimulationPlan.firstEvictionSeed) on about eviction, in \
            those from \(SimulationPlan.firstGrowthSeed) on nodes join and leave, from \
            \(SimulationPlan.firstSplitSeed) on shards split, from \(SimulationPlan.firstDrillSeed) on \
            blocked clients disconnect and nodes with different settings hang, and from \
            \(SimulationPlan.firstScriptSeed) on scripts store the reply of every command. From \
            \(SimulationPlan.firstSpreadSeed) on, spread keys are lent and moved. From \
            \(SimulationPlan.firstCaptureSeed) on, a stream captures keys of several shards. From \
            \(SimulationPlan.firstSearchSeed) on, searches are compared with scans. From \
            \(SimulationPlan.firstDurabilitySeed) on, the power fails beside a periodic database. From \
            \(SimulationPlan.firstMixedSeed) on, each seed draws a random combination of features.
            """)

    @Option(
        help:
            "The seeds to run, as FIRST..LAST, both included. (default: the first 200; with --bug, of those that can show it)"
    )
    var seeds: SeedRange?

    @Option(help: "Run one seed and show what happened.")
    var replay: UInt64?

    @Flag(
        help:
            "With --replay: show the second run. For most seeds it has no checkers, and for some no fast paths."
    )
    var secondRun = false

    @Option(help: "Plant a bug; --list-bugs names them.")
    var bug: PlantedBug?

    @Flag(
        help:
            "Print each seed's digest, for comparing two builds: equal digests are equal bytes on every wire."
    )
    var digests = false

    @Flag(help: "List the bugs that can be planted.")
    var listBugs = false

    @Option(
        help:
            "Instead of seeds: bootstrap a cluster of this many nodes, measure it idle, and add a node."
    )
    var nodes: Int?

    @Option(help: "The shards of that cluster.")
    var shards = 1024

    @Option(help: "Number of threads.")
    var jobs: Int = ProcessInfo.processInfo.activeProcessorCount

    func validate() throws {
        guard !digests || bug == nil else { throw ValidationError("--digests goes without --bug") }
        guard !secondRun || replay != nil else {
            throw ValidationError("--second-run needs --replay")
        }
        guard jobs >= 1 else { throw ValidationError("--jobs is \(jobs); at least 1 is needed") }
        guard 3...250 ~= nodes ?? 3, 1...1024 ~= shards else {
            throw ValidationError("--nodes takes 3 to 250, and --shards 1 to 1024")
        }
    }

    func run() throws {
        if listBugs {
            for bug in PlantedBug.allCases {
                let hint = bug.firstSeed == 1 ? "" : " (seeds from \(bug.firstSeed))"
                Console.print("\(bug.rawValue)  \(bug.summary)\(hint)")
            }
            return
        }
        if let replay { return try show(replay) }
        if let nodes { return try grow(LargeCluster(nodeCount: nodes, shardCount: shards)) }
        let first = bug?.firstSeed ?? 1
        let runner = SeedRunner(
            seeds: seeds ?? SeedRange(first: first, last: first + 199), bug: bug)
        if digests {
            DispatchQueue.concurrentPerform(iterations: jobs) { _ in runner.collectDigests() }
            for (seed, digest) in runner.digests.sorted(by: { $0.key < $1.key }) {
                Console.print("\(seed) \(digest)")
            }
            return
        }
        let start = Date()
        DispatchQueue.concurrentPerform(iterations: jobs) { _ in runner.work() }
        let batch = runner.batch
        for line in batch.lines { Console.print(line) }
        let processorMinutes = Double(clock()) / Double(CLOCKS_PER_SEC) / 60
        Console.print(
            "in \(Int(Date().timeIntervalSince(start).rounded())) s, "
                + "\(Int((Double(batch.seedCount) / processorMinutes).rounded())) seeds a CPU-minute"
        )
        if let bug { return try judge(bug, batch) }
        for fault in batch.faults { Console.print("FAILED \(fault)") }
        if !batch.faults.isEmpty { throw ExitCode.failure }
        Console.print("nothing was violated")
    }

    private func grow(_ cluster: LargeCluster) throws {
        func show(_ title: String) throws {
            for violation in cluster.violations { Console.print("violated: \(violation)") }
            guard cluster.violations.isEmpty else { throw ExitCode.failure }
            let parts = [("replicas", cluster.copies), ("leaderships", cluster.leaderships)].map {
                "\($1.least) to \($1.most) \($0) (within \(Int($1.percent.rounded(.up))) % of the mean)"
            }
            Console.print("\(title): each node has " + parts.joined(separator: " and "))
        }
        cluster.bootstrap()
        try show("bootstrapped")
        let (start, seconds) = (clock(), 10)
        cluster.idle(seconds: seconds)
        let share =
            Double(clock() - start) / Double(CLOCKS_PER_SEC) / Double(seconds * (nodes ?? 1))
        Console.print(
            "idle: a node takes \((share * 10_000).rounded() / 100) % of a core, with the simulator's work and without system calls"
        )
        let before = cluster.seconds
        cluster.addNode()
        try show(
            "one node more, \(cluster.moveCount) replicas moved, at rest after \(cluster.seconds - before) s"
        )
    }

    private func show(_ seed: UInt64) throws {
        let report = Simulation.run(seed: seed, bug: bug, isJudged: !secondRun, traceLineCount: 200)
        {
            Console.print($0)
        }
        Console.print("\(report.plan)")
        for violation in report.violations { Console.print("violated: \(violation)") }
        if report.isGood {
            Console.print(
                "nothing was violated; \(report.undecidedCount) histories were too hard to judge")
        }
        Console.print("digest \(report.digest)")
        if !report.isGood { throw ExitCode.failure }
    }

    private func judge(_ bug: PlantedBug, _ batch: SimulationBatch) throws {
        guard let seed = batch.tellingSeeds.min() else {
            Console.print("NOT FOUND \(bug.rawValue) in \(batch.seedCount) seeds")
            if batch.seedCount < 500 {
                Console.print("Some bugs take --seeds \(bug.firstSeed)..\(bug.firstSeed + 499).")
            }
            throw ExitCode.failure
        }
        Console.print("\(bug.rawValue) found by seed \(seed), after \(batch.seedCount) seeds")
    }
}

extension PlantedBug: ExpressibleByArgument {}

/// `FIRST..LAST`, both included, or one seed.
struct SeedRange: ExpressibleByArgument {
    let first: UInt64
    let last: UInt64

    init(first: UInt64, last: UInt64) {
        self.first = first
        self.last = last
    }

    init?(argument: String) {
        if let seed = UInt64(argument), seed < .max {
            self.init(first: seed, last: seed)
            return
        }
        guard let dots = argument.firstRange(of: ".."),
            let first = UInt64(argument[..<dots.lowerBound]),
            let last = UInt64(argument[dots.upperBound...]), first <= last, last < .max
        else { return nil }
        self.init(first: first, last: last)
    }
}

/// Hands seeds to threads and adds up their results.
///
/// Sendable because everything that changes is under the lock.
private final class SeedRunner: @unchecked Sendable {
    private let lock = Lock()
    private let seeds: SeedRange
    private let bug: PlantedBug?
    private var next: UInt64
    private var found: [UInt64: UInt64] = [:]
    private var sum: SimulationBatch

    init(seeds: SeedRange, bug: PlantedBug?) {
        self.seeds = seeds
        self.bug = bug
        next = seeds.first
        sum = SimulationBatch(bug: bug)
    }

    var batch: SimulationBatch { lock.withLock { sum } }
    /// By seed.
    var digests: [UInt64: UInt64] { lock.withLock { found } }

    func collectDigests() {
        while let seed = take() {
            let digest = Simulation.run(seed: seed, isJudged: false).digest
            lock.withLock { found[seed] = digest }
        }
    }

    func work() {
        while let seed = take() {
            let report: SeedReport
            let second: SeedReport?
            if let bug {
                // A bug may end the process; then this line says with which seed.
                Console.print("seed \(seed)")
                report = Simulation.run(seed: seed, bug: bug)
                second = report.isGood ? nil : Simulation.run(seed: seed)
            } else {
                report = Simulation.run(seed: seed)
                let runsTwice = seed == seeds.first || SimulationPlan.isRepeated(seed)
                second = runsTwice ? Simulation.run(seed: seed, isJudged: false) : nil
            }
            lock.withLock { sum.add(report, second: second) }
            guard !report.isGood else { continue }
            Console.print(
                SimulationBatch.failureLines(of: report, bug: bug).joined(separator: "\n"))
            if bug != nil, second?.isGood == false {
                Console.print("seed \(seed) fails without the bug too, and proves nothing")
            }
        }
    }

    /// The next seed; `nil` at the end, or once a planted bug is found.
    private func take() -> UInt64? {
        lock.withLock {
            let isDone = next > seeds.last || bug != nil && !sum.tellingSeeds.isEmpty
            guard !isDone else { return nil }
            next += 1
            return next - 1
        }
    }
}
