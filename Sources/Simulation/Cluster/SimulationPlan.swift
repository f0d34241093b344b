package import Consensus
import NodeProtocol
package import Primitives
package import Workloads

/// The plan of a seed: everything that is drawn before its first event.
package struct SimulationPlan: Sendable {
    package struct Fault: Sendable {
        package var kind: FaultKind
        /// When it begins, counted from when the cluster is formed.
        package var time: UInt64
    }

    /// A machine gets another release.
    package struct Upgrade: Sendable {
        package var node: Int
        /// The highest feature version that it knows.
        package var featureVersion: UInt16
        /// Counted from when the cluster is formed.
        package var time: UInt64
    }

    /// A virtual machine is paused.
    package struct MachineStop: Sendable {
        /// Counted from when the cluster is formed.
        package var time: UInt64
        package var length: UInt64
    }

    package var seed: UInt64
    package var nodeCount: Int
    package var loopCount: Int
    package var shardCount: Int
    package var replicationFactor: Int
    /// How many nodes are in the list of seeds; the others join.
    package var seedNodeCount: Int
    /// The weakest of any database.
    package var durability: Durability
    /// Whether the metadata group's voters change during the run.
    package var changesMembers: Bool
    package var raft: RaftSettings
    /// By node, in runs whose nodes are configured differently; else empty.
    package var nodeTimings: [NodeTiming] = []
    package var segmentByteCount: Int
    package var snapshotLogByteCount: Int
    package var snapshotChunkByteCount: Int
    package var snapshotSliceByteCount: Int
    package var cacheByteCount: Int
    /// Small in some runs, so that many requests reach the log in parts.
    package var partByteCount: Int
    /// Small in some runs, so that entries are applied in parts.
    package var applyBatchCommandCount: Int
    package var parkMilliseconds: Int
    package var unknownMilliseconds: Int
    package var stateCheckMilliseconds: Int
    package var plainDatabaseZero: DatabaseID
    /// What the clients' keys hold.
    package var partitionKinds: [PartitionKind]
    package var weather: Weather
    package var diskSpeed: DiskSpeed
    package var driftPartsPerMillion: [Int]
    package var wallOffsetMilliseconds: [Int64]
    package var kinds: [FaultKind]
    package var faults: [Fault]
    /// Not empty in runs that begin with the first release.
    package var upgrades: [Upgrade] = []
    /// How long a turn takes for each byte of work that it does. In some runs small commands take as long as large ones do
    /// elsewhere.
    package var nanosecondsOfWork: UInt64 = 2
    /// Not empty in runs with `raft.reads = "quorum"`.
    package var machineStops: [MachineStop] = []
    /// Whether the last write of the run has to do without the links between nodes.
    package var endsWithSilentLinks = false
    /// Whether nodes crash while the cluster is bootstrapped.
    package var troublesBootstrap: Bool
    /// When a majority of the nodes loses its disks for good, counted from when the cluster is
    /// formed: then only what is answered is judged.
    package var lossOfMajority: UInt64?
    /// Only in runs that are about eviction.
    package var memory: MemoryPlan?
    /// Only in runs that are about nodes that join and leave.
    package var growth: GrowthPlan?
    /// Only in runs that are about splits: when a shard splits, counted from when the trouble begins, and what meets it.
    var splits: [(trouble: SplitTrouble, time: UInt64)] = []
    package var isAboutMessages = false
    /// Only in mixed seeds.
    package var features: [Feature]?

    package static let faultCount = 10
    package static let kindCount = 3
    package static let operationCount = 800
    /// How long the faults go on.
    package static let duration: UInt64 = .seconds(25)
    /// In these, `sync` nodes have a database that is periodic at times.
    package static let periodicDatabaseSeeds: ClosedRange<UInt64> = 500_001...600_000
    /// From this seed on, runs are about messages, keyspace events and tracking.
    package static let firstMessageSeed: UInt64 = 1_000_001
    /// How long the faults go on in those.
    static let messageTroubleDuration: UInt64 = .seconds(14)
    /// From this seed on, runs are about eviction.
    package static let firstEvictionSeed: UInt64 = 2_000_001
    /// From this seed on, nodes join and leave, and copies move by themselves.
    package static let firstGrowthSeed: UInt64 = 3_000_001
    /// From this seed on, shards split: in runs of all these kinds.
    package static let firstSplitSeed: UInt64 = 4_000_001
    /// From this seed on, runs are drills: see ``Drills``.
    package static let firstDrillSeed: UInt64 = 5_000_001
    /// From this seed on, the drill is ``ScriptDrill``.
    package static let firstScriptSeed: UInt64 = 6_000_001
    /// From this seed on, keys of database 0 are lent and moved while shards split.
    package static let firstSpreadSeed: UInt64 = 7_000_001
    /// From this seed on, a stream captures keys of several shards: spread ones, or in one run of four those of the sharded keyspace.
    package static let firstCaptureSeed: UInt64 = 8_000_001
    /// From this seed on, the drill is ``SearchDrill``.
    package static let firstSearchSeed: UInt64 = 9_000_001
    /// In the 100,000 seeds from this one on, the drill is ``DurabilityDrill``.
    package static let firstDurabilitySeed: UInt64 = 9_500_001
    /// From this seed on, each run draws its ``features``.
    package static let firstMixedSeed: UInt64 = 10_000_001

    static func isDrill(_ seed: UInt64) -> Bool {
        firstDrillSeed..<firstSpreadSeed ~= seed || firstSearchSeed..<firstMixedSeed ~= seed
    }

    var isAboutSearch: Bool {
        Self.firstSearchSeed..<Self.firstMixedSeed ~= seed && !isDurabilityDrill
    }
    var isDurabilityDrill: Bool { Self.firstDurabilitySeed..<9_600_001 ~= seed }
    /// The only database that may lose acknowledged writes, where the nodes are `sync`.
    var periodicDatabase: DatabaseID? {
        if isDurabilityDrill { return .whole(1) }
        guard Self.periodicDatabaseSeeds ~= seed else { return nil }
        return seed % 4 < 2 ? .whole(0) : .sharded
    }
    /// The nodes' setting.
    var nodeDurability: Durability { periodicDatabase == nil ? durability : .sync }
    /// Whether replicas that may lack periodic entries give up waiting for the others, so that one power cut can lose some.
    var limitsAmnesia: Bool { isDurabilityDrill || periodicDatabase != nil && seed % 2 == 1 }
    /// Whether a rollback waits for other losses to be repaired, instead of being skipped.
    var awaitsRollbacks: Bool { seed < 500_001 }
    /// Whether a replica may be lost while another node is on probation. The operator must then force a recovery, whose gap in a capture
    /// stream the checkers don't model.
    var forcesRecoveries: Bool { nodeDurability == .periodic || seed < 500_001 && seed % 4 == 0 }
    var isAboutCapture: Bool { Self.firstCaptureSeed..<Self.firstSearchSeed ~= seed }
    package var isAboutSplits: Bool {
        features?.contains(.splits) ?? (seed >= Self.firstSplitSeed && !isDrill)
    }
    package var isDrill: Bool { Self.isDrill(seed) }
    package var hasSpreadKeys: Bool {
        features?.contains(.spreadRules)
            ?? (seed >= Self.firstSpreadSeed && !isDrill && !(isAboutCapture && seed % 4 == 2))
    }
    /// Whether ``Workload`` sends requests across the slots of spread keys.
    var hasLoans: Bool { hasSpreadKeys && features?.contains(.multiKeyRequests) != false }
    /// Whether clients receive messages or invalidations.
    var hasFeeds: Bool {
        isAboutMessages || features?.contains { $0 == .notifications || $0 == .tracking } == true
    }
    /// Whether nothing fails and clocks agree. Shards still split, and leaderships are transferred.
    var isCalm: Bool { features.map { !$0.contains(.faults) } ?? (hasSpreadKeys && seed % 4 == 3) }
    package var isAboutScripts: Bool { Self.firstScriptSeed..<Self.firstSpreadSeed ~= seed }

    /// See ``LoopSettings/compactsRuns``. Only the general path's frames let a run be compared with one without fast paths.
    package var compactsRuns: Bool { ![2, 10, 11, 13].contains(seed % 16) }

    /// Whether a batch runs the seed twice. Three of four such seeds compare the fast paths with the general one.
    package static func isRepeated(_ seed: UInt64) -> Bool { [1, 2, 11, 13].contains(seed % 32) }

    /// See ``LoopSettings/applyPauseMilliseconds``. It lets followers get ahead of their leaders.
    var applyPauseMilliseconds: Int {
        seed % 4 == 1 && seed < Self.firstMessageSeed && !plainDatabaseZero.isSharded ? 120 : 0
    }

    /// See ``LoopSettings/idleMilliseconds``. With the short times, shards sleep between the clients' requests.
    var idleMilliseconds: Int {
        if growth?.firstNodeCount ?? 0 > 0 { return LoopSettings.standardIdleMilliseconds }
        if let features {
            return features.contains(.sleepingShards)
                ? [20, 20, 200][Int(seed % 3)] : LoopSettings.standardIdleMilliseconds
        }
        return [20, 200, isDrill ? 60 : LoopSettings.standardIdleMilliseconds][Int(seed % 3)]
    }

    /// Draws the plan of `seed`.
    ///
    /// - Parameters:
    ///   - seed: The only source of all that is random in a run.
    ///   - bug: Planted in every node.
    package init(seed: UInt64, bug: PlantedBug?) {
        var generator = SeededGenerator(seed: seed)
        self.seed = seed
        let size = generator.below(100)
        nodeCount = size < 60 ? 3 : size < 85 ? 5 : 7
        loopCount = generator.chance(percent: 60) ? 1 : 2
        shardCount = generator.number(in: 2...5)
        replicationFactor = nodeCount == 5 && generator.chance(percent: 40) ? 5 : 3
        seedNodeCount = nodeCount > 3 && generator.chance(percent: 40) ? 3 : nodeCount
        // Captured events and searches must account for every acknowledged write.
        durability =
            generator.chance(percent: 65) || seed >= Self.firstCaptureSeed ? .sync : .periodic
        changesMembers = durability == .sync || generator.chance(percent: 50)
        raft = RaftSettings()
        raft.electionMilliseconds = generator.choice(of: [300, 300, 500, 900])
        if seed % 5 == 4 || bug?.needsLeases == true {
            raft.leaseMilliseconds = raft.electionMilliseconds * 9 / 10
        }
        raft.maxMessageByteCount = generator.choice(of: [1, 400, 4_000, 1 << 20])
        raft.maxInflightMessageCount = generator.choice(of: [1, 4, 64, 256])
        if seed % 3 == 0 { raft.maxInflightByteCount = 32 << 10 }
        raft.snapshotRetryMilliseconds = generator.choice(of: [500, 2_000])
        raft.fault = bug?.raftFault
        // The other runs forward all reads, as proxies and nodes without a replica do.
        raft.servesFollowerReads = seed % 8 != 0 && seed % 8 != 2
        segmentByteCount = generator.choice(of: [16, 32, 128]) << 10
        snapshotLogByteCount = generator.choice(of: [2, 6, 20]) << 10
        snapshotChunkByteCount = generator.choice(of: [256, 4 << 10])
        cacheByteCount = generator.choice(of: [8, 64]) << 10
        parkMilliseconds = generator.choice(of: [200, 1_000])
        unknownMilliseconds = generator.choice(of: [600, 1_500, 5_000])
        weather = Weather()
        weather.meanExtraDelay = .microseconds(generator.choice(of: [60, 300, 2_000]))
        diskSpeed = DiskSpeed(
            syncMean: .microseconds(generator.choice(of: [300, 1_500, 4_000])),
            stallPercent: generator.chance(percent: 20) ? 1 : 0)
        let drift = generator.choice(of: [0, 100, 2_000, 45_000])
        driftPartsPerMillion = []
        wallOffsetMilliseconds = []
        let offset = generator.choice(of: [5, 500, 20_000])
        for _ in 0..<nodeCount {
            driftPartsPerMillion.append(generator.number(in: -drift...drift))
            wallOffsetMilliseconds.append(Int64(generator.number(in: -offset...offset)))
        }
        kinds = Array(generator.shuffle(FaultKind.allCases)[..<Self.kindCount])
        if durability == .periodic, nodeCount > 3, generator.chance(percent: 50) {
            // Only in these few runs can a learner keep what all voters lose.
            kinds[0] = .powerCutOfVoters
        }
        if durability == .sync, seed < 500_001, seed % 8 == 7, !kinds.contains(.oldCopy) {
            kinds[1] = .oldCopy
        }
        faults = []
        for number in 0..<Self.faultCount {
            let share = (Self.duration - .seconds(4)) / UInt64(Self.faultCount)
            faults.append(
                Fault(
                    kind: kinds[number < Self.kindCount ? number : generator.below(kinds.count)],
                    time: .seconds(1) + UInt64(number) * share + generator.time(in: 0...share)))
        }
        troublesBootstrap = generator.chance(percent: 40)
        if generator.chance(percent: 4) {
            lossOfMajority = generator.time(in: .seconds(10)...(.seconds(22)))
        }
        snapshotSliceByteCount = generator.choice(of: [64, 400, 64 << 10])
        stateCheckMilliseconds = generator.choice(of: [2_000, 8_000])
        plainDatabaseZero = generator.chance(percent: 40) ? .sharded : .whole(0)
        applyBatchCommandCount = generator.choice(of: [2, 8_000])
        partitionKinds =
            generator.chance(percent: 50) ? PartitionKind.allCases : PartitionKind.withoutStreams
        partByteCount = generator.choice(of: [20, 1 << 20])
        if generator.chance(percent: 30) { drawUpgrades(&generator) }
        if generator.chance(percent: 20) {
            drawStops(&generator)
            // `raft.reads = "lease"` assumes that clocks don't stop.
            if bug != .leaseOfStoppedMachine { raft.leaseMilliseconds = 0 }
        }
        nanosecondsOfWork = generator.choice(of: [2, 2, 20, 100])
        weather.nanosecondsPerByte = generator.choice(of: [1, 10, 200, 1_000])
        endsWithSilentLinks = generator.chance(percent: 30)
        if generator.chance(percent: 20) { partitionKinds = PartitionKind.collections }
        if isAboutScripts || isAboutSearch { adaptToScripts() }
        if periodicDatabase != nil { adaptToPeriodicDatabase() }
        if seed >= Self.firstMixedSeed {
            adapt(to: Feature.draw(&generator), &generator)
        } else if isDrill {
            adaptToDrills(&generator)
            if isDurabilityDrill { adaptToDurabilityDrill() }
        } else if isAboutSplits {
            adaptToSplits(&generator)
            if hasSpreadKeys { adaptToSpreadKeys() }
            if isCalm { removeFaults() }
            if isAboutCapture { adaptToCapture() }
        } else if seed >= Self.firstGrowthSeed {
            adaptToGrowth(&generator)
        } else if seed >= Self.firstEvictionSeed {
            adaptToEviction(&generator)
        } else if seed >= Self.firstMessageSeed {
            adaptToMessages(&generator)
        } else if generator.chance(percent: 30) {
            nodeTimings = (0..<nodeCount).map { _ in NodeTiming(among: [300, 500, 900], &generator)
            }
        }
    }

    private mutating func adapt(to drawn: [Feature], _ generator: inout SeededGenerator) {
        features = drawn
        (plainDatabaseZero, upgrades, troublesBootstrap) = (.whole(0), [], false)
        (lossOfMajority, endsWithSilentLinks) = (nil, false)
        partByteCount = max(partByteCount, 400)
        if drawn.contains(.fullMemory) {
            adaptToEviction(&generator)
            memory?.drawDatabaseZero(&generator)
        }
        if isAboutSplits {
            shardCount = generator.number(in: 1...3)
            drawSplits(count: 3, &generator)
        }
        // A staleness bound is measured by the follower's clock.
        if drawn.contains(.staleReads) { machineStops = [] }
        if hasLoans { adaptToSpreadKeys() }
        if isCalm { removeFaults() }
    }

    /// A healthy cluster whose nodes are configured very differently. The drills bring their own faults.
    private mutating func adaptToDrills(_ generator: inout SeededGenerator) {
        nodeTimings = (0..<nodeCount).map { _ in NodeTiming(among: [300, 300, 2_000], &generator) }
        (kinds, faults, upgrades, machineStops) = ([], [], [], [])
        (troublesBootstrap, changesMembers, lossOfMajority) = (false, false, nil)
        (parkMilliseconds, unknownMilliseconds) = (1_000, 5_000)
        plainDatabaseZero = .whole(0)
        diskSpeed.stallPercent = 0
        // The drills' values of 16 kB would need more syncs than fit into a request's timeout.
        if diskSpeed.syncMean >= .milliseconds(4) { partByteCount = max(partByteCount, 80) }
    }

    private mutating func adaptToPeriodicDatabase() {
        (durability, plainDatabaseZero, upgrades) = (.periodic, .whole(0), [])
        kinds[2] = seed % 3 == 0 ? .powerCutOfVoters : .powerCut
        for number in faults.indices where number % 3 == 2 { faults[number].kind = kinds[2] }
        if !limitsAmnesia { raft.periodicAmnesiaMilliseconds = 3_600_000 }
    }

    /// Elections are much faster than an amnesia ends, and an idle shard logs nothing.
    private mutating func adaptToDurabilityDrill() {
        (nodeCount, seedNodeCount, replicationFactor, nodeTimings) = (3, 3, 3, [])
        raft.electionMilliseconds = 300
        raft.leaseMilliseconds = min(raft.leaseMilliseconds, 270)
        stateCheckMilliseconds = 600_000
        // A request in parts is synced.
        partByteCount = max(partByteCount, 400)
    }

    /// A small cluster with far more data than in the other drills, which goes in larger pieces.
    private mutating func adaptToScripts() {
        (nodeCount, seedNodeCount, replicationFactor, shardCount) = (3, 3, 3, 1)
        (segmentByteCount, snapshotLogByteCount) = (256 << 10, 16 * snapshotLogByteCount)
        (snapshotChunkByteCount, partByteCount) = (16 << 10, max(partByteCount, 2_000))
        snapshotSliceByteCount = max(snapshotSliceByteCount, 4 << 10)
    }

    /// Of eight runs four are usual ones, two are about messages, one is about eviction, and in one the planner splits shards.
    private mutating func adaptToSplits(_ generator: inout SeededGenerator) {
        shardCount = generator.number(in: 1...3)
        switch seed % 8 {
        case 1... where hasSpreadKeys, _ where isAboutCapture: break
        case 2, 6: adaptToMessages(&generator)
        case 4: adaptToEviction(&generator)
        case 0:
            adaptToGrowth(&generator)
            shardCount = generator.number(in: 2...5)
            growth?.settings.shardsPerNode = 2
        default: break
        }
        drawSplits(count: isAboutMessages ? 3 : 6, &generator)
    }

    private mutating func drawSplits(count: Int, _ generator: inout SeededGenerator) {
        let end = (isAboutMessages ? Self.messageTroubleDuration : Self.duration) - .seconds(4)
        splits = (0..<count).map { _ in
            (generator.choice(of: SplitTrouble.allCases), generator.time(in: 0...end))
        }
    }

    private mutating func adaptToSpreadKeys() {
        (plainDatabaseZero, upgrades, troublesBootstrap) = (.whole(0), [], false)
        // That write needs a client of the cluster port.
        endsWithSilentLinks = false
        partitionKinds = [.transactions, .several, .transactions] + partitionKinds
        // With smaller parts, every step of a loan would take many entries.
        partByteCount = max(partByteCount, 80)
    }

    private mutating func removeFaults() {
        driftPartsPerMillion = driftPartsPerMillion.map { _ in 0 }
        wallOffsetMilliseconds = wallOffsetMilliseconds.map { _ in 0 }
        (kinds, faults, machineStops, lossOfMajority) = ([], [], [], nil)
        splits = splits.map { (.none, $0.time) }
        diskSpeed.stallPercent = 0
    }

    private mutating func adaptToCapture() {
        (upgrades, troublesBootstrap, lossOfMajority, endsWithSilentLinks) = ([], false, nil, false)
        partByteCount = max(partByteCount, 400)
        if !hasSpreadKeys { plainDatabaseZero = .sharded }
    }

    /// A run of a small cluster with more shards, to which machines come later.
    private mutating func adaptToGrowth(_ generator: inout SeededGenerator) {
        seedNodeCount = generator.chance(percent: 15) ? 1 : 3
        nodeCount = generator.number(in: 5...7)
        replicationFactor = 3
        shardCount = generator.number(in: 5...9)
        growth = GrowthPlan(nodeCount: nodeCount, initialMemberCount: seedNodeCount, &generator)
        driftPartsPerMillion = (0..<nodeCount).map { driftPartsPerMillion[$0 % 3] }
        wallOffsetMilliseconds = (0..<nodeCount).map { wallOffsetMilliseconds[$0 % 3] }
        troublesBootstrap = false
        lossOfMajority = nil
        upgrades = []
        changesMembers = false
        endsWithSilentLinks = false
    }

    /// Turns the plan into one of a large cluster to which nothing happens but that one more node joins.
    mutating func adapt(nodeCount count: Int, shardCount shards: Int) {
        (nodeCount, seedNodeCount, shardCount) = (count + 1, 3, shards)
        (loopCount, durability) = (1, .sync)
        replicationFactor = NodeSettings.standard.cluster.replicationFactor
        growth = GrowthPlan(firstNodeCount: count)
        raft = RaftSettings()
        weather = Weather()
        diskSpeed = DiskSpeed(syncMean: .microseconds(300), stallPercent: 0)
        (segmentByteCount, snapshotLogByteCount, cacheByteCount) = (256 << 10, 1 << 20, 1 << 20)
        (snapshotChunkByteCount, snapshotSliceByteCount) = (64 << 10, 64 << 10)
        (applyBatchCommandCount, nanosecondsOfWork, stateCheckMilliseconds) = (8_000, 2, 600_000)
        driftPartsPerMillion = Array(repeating: 0, count: nodeCount)
        wallOffsetMilliseconds = Array(repeating: 0, count: nodeCount)
    }

    /// A run with little memory and a calm beginning. It has far more data than the others, which goes in larger pieces.
    private mutating func adaptToEviction(_ generator: inout SeededGenerator) {
        memory = MemoryPlan(nodeCount: nodeCount, &generator)
        troublesBootstrap = false
        lossOfMajority = nil
        upgrades = []
        partitionKinds = PartitionKind.allCases
        diskSpeed.stallPercent = 0
        segmentByteCount *= 4
        snapshotLogByteCount *= 4
        snapshotChunkByteCount = 16 << 10
        snapshotSliceByteCount = max(snapshotSliceByteCount, 4 << 10)
        partByteCount = max(partByteCount, 500)
    }

    /// A shorter run, with a calm beginning, and with more of the faults that cut a node off from a channel's owner.
    private mutating func adaptToMessages(_ generator: inout SeededGenerator) {
        isAboutMessages = true
        troublesBootstrap = false
        lossOfMajority = nil
        upgrades = []
        partitionKinds = PartitionKind.withoutStreams
        diskSpeed.stallPercent = 0
        let old = kinds[1]
        kinds[1] = generator.choice(of: [
            .isolation, .oneWayCut, .linkCut, .silentLinks, .crash, .pause, .leaderHunt,
            .transferThenDeafness,
        ])
        faults.removeAll { $0.time > Self.messageTroubleDuration - .seconds(2) }
        for number in faults.indices where faults[number].kind == old {
            faults[number].kind = kinds[1]
        }
        machineStops.removeAll { $0.time > Self.messageTroubleDuration }
    }

    /// One node after the other is upgraded. Before the last one is, another may go back for a while.
    private mutating func drawUpgrades(_ generator: inout SeededGenerator) {
        var time: UInt64 = 0
        let nodes = generator.shuffle(Array(0..<nodeCount))
        for node in nodes.dropLast() {
            time += generator.time(in: .milliseconds(200)...(.seconds(3)))
            upgrades.append(Upgrade(node: node, featureVersion: FeatureVersion.newest, time: time))
        }
        if generator.chance(percent: 40) {
            for featureVersion in [FeatureVersion.first, FeatureVersion.newest] {
                time += generator.time(in: .seconds(1)...(.seconds(3)))
                upgrades.append(Upgrade(node: nodes[0], featureVersion: featureVersion, time: time))
            }
        }
        time += generator.time(in: .milliseconds(200)...(.seconds(3)))
        upgrades.append(
            Upgrade(node: nodes[nodeCount - 1], featureVersion: FeatureVersion.newest, time: time))
    }

    /// Whole machines are paused, and their clocks with them.
    private mutating func drawStops(_ generator: inout SeededGenerator) {
        for _ in 0..<Self.faultCount / 2 {
            machineStops.append(
                MachineStop(
                    time: generator.time(in: .seconds(1)...(Self.duration - .seconds(6))),
                    length: generator.time(in: .milliseconds(400)...(.seconds(5)))))
        }
    }

    /// How much sooner than asked a key may be gone in this run.
    package var expiryBound: ExpiryBound {
        let drift = driftPartsPerMillion.map(abs).max() ?? 0
        var bound = ExpiryBound(partsPerMillion: 5_000 + 2 * drift, slackMilliseconds: 10)
        bound.mayPostponeRecurrences = memory != nil
        // 20 ms and a round trip (docs/reference/limits.md). A calm run has equal clocks.
        if hasSpreadKeys, !isCalm { bound.transferMilliseconds = 40 }
        return bound
    }
}

extension SimulationPlan: CustomStringConvertible {
    package var description: String {
        let splitting = hasSpreadKeys ? ", spread keys are lent and moved" : ", shards split"
        let topics =
            features.map { "; with " + $0.map(\.rawValue).joined(separator: ", ") }
            ?? (isAboutSplits ? splitting : "")
        let drills =
            isDurabilityDrill
            ? "durability drill"
            : isAboutSearch ? "search drill" : isAboutScripts ? "script drill" : "drills"
        let names = isDrill ? drills : kinds.map { "\($0)" }.joined(separator: ", ")
        let timeouts =
            nodeTimings.isEmpty
            ? [raft.electionMilliseconds] : nodeTimings.map(\.electionMilliseconds)
        let elections = timeouts.map(String.init).joined(separator: "/")
        return
            "\(nodeCount) nodes (\(seedNodeCount) seeds), \(loopCount) loops, \(shardCount) shards × "
            + "\(replicationFactor), \(durability)\(changesMembers ? ", members change" : ""), "
            + "election \(elections) ms, sync \(diskSpeed.syncMean / 1_000) µs, "
            + "faults: \(names)"
            + (plainDatabaseZero.isSharded ? ", plain database 0 is sharded" : "")
            + (partitionKinds.contains(.stream) ? ", streams" : "")
            + (partitionKinds == PartitionKind.collections ? ", collections" : "")
            + (isAboutMessages ? ", messages" : "") + topics
            + (memory.map { ", \($0)" } ?? "")
            + (growth.map { ", \($0)" } ?? "")
            + (periodicDatabase.map {
                ", periodic only in database \($0.number?.description ?? "sharded")"
            } ?? "")
            + (lossOfMajority == nil ? "" : ", a majority is lost")
            + (upgrades.isEmpty ? "" : ", \(upgrades.count) upgrades")
            + (machineStops.isEmpty ? "" : ", machines are paused")
    }
}
