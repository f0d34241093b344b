import Primitives

/// What a node does for clients, as it tells the other nodes once a second.
package struct NodeActivity: Equatable, Sendable {
    /// Requests taken from clients, and those answered with an error because a shard had no leader or no room, or because
    /// the outcome is unknown; each a second.
    package var requestRate = 0
    package var failureRate = 0
    /// In the last second, half of the batches of writes were confirmed within this time, and 99 of 100 within the other; 0
    /// where there were none.
    package var typicalMicroseconds = 0
    package var longMicroseconds = 0
    /// What is free on the disk of the data directory, and how large that is; 0 until it has been measured.
    package var freeByteCount = 0
    package var diskByteCount = 0
    /// The slowest commands since the last message.
    package var slowCommands: [SlowCommand] = []
    /// Of the shards that it leads.
    package var busyKeys = BusyKeys()
    /// Keys that reads found, keys that they didn't, and keys that were evicted; each a second. 0 from earlier releases.
    package var hitRate = 0
    package var missRate = 0
    package var evictionRate = 0
    /// `nil` from earlier releases.
    package var credentials: Credentials?
    /// Only from the leader of database 0.
    package var databaseLoad: DatabaseLoad?
    /// `nil` without `journal.retention`.
    package var recoveryWindow: RecoveryWindow?
    /// The node's ``LoopActivity/roundTrips``; `nil` from earlier releases.
    package var roundTrips: [Int]?
    /// 1 from earlier releases.
    package var loopCount = 1
    /// Sent from ``FeatureVersion/queueReserve`` on.
    package var backlog: Backlog?
    /// Sent from ``FeatureVersion/loadSources`` on.
    package var loadSources = LoadSources()
    /// Whether it has lately refused clients at `maxclients`. Sent from ``FeatureVersion/loadSources`` on.
    package var refusesClients = false
    /// Sent from ``FeatureVersion/spreadCosts`` on.
    package var spreadCosts = SpreadCosts()

    package init() {}
}

/// How much of one node a whole database 0 uses.
package struct DatabaseLoad: Equatable, Sendable {
    package var byteCount: Int
    /// The recent CPU usage of the event loop that leads it, including that loop's other work.
    package var processorPercent: Int

    package init(byteCount: Int, processorPercent: Int) {
        self.byteCount = byteCount
        self.processorPercent = processorPercent
    }
}

/// A command that took long, without its values: this is shown to people who need no password.
package struct SlowCommand: Equatable, Sendable {
    /// When it ended, since 1970.
    package var seconds: Int64
    package var microseconds: Int64
    package var name: String
    /// The beginning of its first key; empty for a command without keys.
    package var key: [UInt8]
    /// Who sent it, and what that client calls itself.
    package var client: String

    package static let keyByteLimit = 64

    package init(
        seconds: Int64, microseconds: Int64, name: String, key: [UInt8], client: String
    ) {
        self.seconds = seconds
        self.microseconds = microseconds
        self.name = name
        self.key = key
        self.client = client
    }
}

/// What one loop did in the last second.
package struct LoopActivity: Sendable {
    package var requestRate = 0
    package var failureRate = 0
    package var (hitRate, missRate, evictionRate) = (0, 0, 0)
    package var commitLatency = LatencyHistogram()
    package var slowCommands: [SlowCommand] = []
    package var busyKeys = BusyKeys()
    /// Only on a proxy.
    package var proxy: ProxyActivity?
    package var backlog: Backlog?
    package var loadSources = LoadSources()
    package var refusesClients = false
    package var databaseLoad: DatabaseLoad?
    package var spreadCosts = SpreadCosts()
    /// For each numbered database, how often its clients have sent input. A pipeline usually counts once.
    package var roundTrips = [Int](repeating: 0, count: DatabaseID.wholeCount)

    package init() {}
}

extension NodeActivity {
    /// How many slow commands a message has at most.
    package static let slowCommandLimit = 5

    /// The tags of the optional parts that end a message from feature version 15 on.
    private enum Section: UInt8 {
        case databaseLoad = 1
        case recoveryWindow = 2
        case roundTrips = 3
        case loopCount = 4
        case backlog = 5
        case loadSources = 6
        case refusesClients = 7
        case spreadCosts = 8
    }

    /// - Parameters:
    ///   - loops: What each loop of the node did.
    ///   - directory: The data directory, once it was measured.
    package init(_ loops: [LoopActivity], directory: DirectoryMeasures?) {
        var latency = LatencyHistogram()
        for loop in loops {
            requestRate += loop.requestRate
            failureRate += loop.failureRate
            hitRate += loop.hitRate
            missRate += loop.missRate
            evictionRate += loop.evictionRate
            latency.add(loop.commitLatency)
            slowCommands += loop.slowCommands
            databaseLoad = databaseLoad ?? loop.databaseLoad
            backlog = Backlog.worse(backlog, loop.backlog)
            spreadCosts.add(loop.spreadCosts)
            if loop.refusesClients { refusesClients = true }
        }
        roundTrips = (0..<DatabaseID.wholeCount).map { number in
            loops.reduce(0) { $0 + $1.roundTrips[number] }
        }
        busyKeys = BusyKeys(ofLoops: loops.map(\.busyKeys))
        loadSources = LoadSources(
            summing: loops.map(\.loadSources), count: LoadSources.reportedCount)
        typicalMicroseconds = latency.microseconds(percent: 50)
        longMicroseconds = latency.microseconds(percent: 99)
        freeByteCount = directory?.freeByteCount ?? 0
        diskByteCount = directory?.diskByteCount ?? 0
        recoveryWindow = directory?.recoveryWindow
        slowCommands.keepSlowest(Self.slowCommandLimit)
    }

    package func encode(for featureVersion: UInt16, into bytes: inout [UInt8]) {
        for number in [requestRate, failureRate, typicalMicroseconds, longMicroseconds] {
            bytes.append(littleEndian: UInt32(clamping: number))
        }
        bytes.append(littleEndian: UInt64(clamping: freeByteCount))
        bytes.append(littleEndian: UInt64(clamping: diskByteCount))
        bytes.append(littleEndian: UInt32(slowCommands.count))
        for command in slowCommands {
            bytes.append(littleEndian: UInt64(clamping: command.seconds))
            bytes.append(littleEndian: UInt64(clamping: command.microseconds))
            bytes.append(sized: command.name)
            bytes.append(sized: command.key)
            bytes.append(sized: command.client)
        }
        busyKeys.encode(into: &bytes)
        guard featureVersion >= FeatureVersion.eviction else { return }
        for number in [hitRate, missRate, evictionRate] {
            bytes.append(littleEndian: UInt32(clamping: number))
        }
        if featureVersion >= FeatureVersion.users {
            credentials?.encode(for: featureVersion, into: &bytes)
        }
        guard featureVersion >= FeatureVersion.keySamples, credentials != nil else { return }
        if let databaseLoad {
            bytes.append(Section.databaseLoad.rawValue)
            bytes.append(littleEndian: UInt64(clamping: databaseLoad.byteCount))
            bytes.append(UInt8(clamping: databaseLoad.processorPercent))
        }
        if let recoveryWindow {
            bytes.append(Section.recoveryWindow.rawValue)
            recoveryWindow.encode(into: &bytes)
        }
        if let roundTrips {
            bytes.append(Section.roundTrips.rawValue)
            for count in roundTrips { bytes.append(littleEndian: UInt32(clamping: count)) }
        }
        if loopCount > 1 { bytes += [Section.loopCount.rawValue, UInt8(clamping: loopCount)] }
        if let backlog, featureVersion >= FeatureVersion.queueReserve {
            bytes.append(Section.backlog.rawValue)
            backlog.encode(into: &bytes)
        }
        if !loadSources.isEmpty, featureVersion >= FeatureVersion.loadSources {
            bytes.append(Section.loadSources.rawValue)
            loadSources.encode(into: &bytes)
        }
        if !spreadCosts.isEmpty, featureVersion >= FeatureVersion.spreadCosts {
            bytes.append(Section.spreadCosts.rawValue)
            spreadCosts.encode(into: &bytes)
        }
        if refusesClients, featureVersion >= FeatureVersion.loadSources {
            bytes.append(Section.refusesClients.rawValue)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        requestRate = Int(try reader.read(UInt32.self, "requests"))
        failureRate = Int(try reader.read(UInt32.self, "failures"))
        typicalMicroseconds = Int(try reader.read(UInt32.self, "typical time"))
        longMicroseconds = Int(try reader.read(UInt32.self, "long time"))
        freeByteCount = try reader.readQuantity("free bytes")
        diskByteCount = try reader.readQuantity("size of the disk")
        for _ in 0..<(try reader.read(UInt32.self, "slow commands")) {
            slowCommands.append(
                SlowCommand(
                    seconds: Int64(try reader.readQuantity("time")),
                    microseconds: Int64(try reader.readQuantity("duration")),
                    name: try reader.readText("command"), key: try reader.readSized("key"),
                    client: try reader.readText("client")))
        }
        busyKeys = try BusyKeys(reading: &reader)
        guard !reader.isAtEnd else { return }
        hitRate = Int(try reader.read(UInt32.self, "hits"))
        missRate = Int(try reader.read(UInt32.self, "misses"))
        evictionRate = Int(try reader.read(UInt32.self, "evictions"))
        if !reader.isAtEnd { credentials = try Credentials(reading: &reader) }
        while !reader.isAtEnd {
            switch Section(rawValue: try reader.read(UInt8.self, "section")) {
            case .databaseLoad:
                databaseLoad = DatabaseLoad(
                    byteCount: try reader.readQuantity("database size"),
                    processorPercent: Int(try reader.read(UInt8.self, "CPU usage")))
            case .recoveryWindow: recoveryWindow = try RecoveryWindow(reading: &reader)
            case .roundTrips:
                roundTrips = []
                for _ in 0..<DatabaseID.wholeCount {
                    roundTrips?.append(Int(try reader.read(UInt32.self, "round trips")))
                }
            case .loopCount: loopCount = max(1, Int(try reader.read(UInt8.self, "event loops")))
            case .backlog: backlog = try Backlog(reading: &reader)
            case .loadSources: loadSources = try LoadSources(reading: &reader)
            case .spreadCosts: spreadCosts = try SpreadCosts(reading: &reader)
            case .refusesClients: refusesClients = true
            case nil: throw DecodingFailure(what: "section", offset: 0)
            }
        }
    }
}

extension [SlowCommand] {
    package mutating func keepSlowest(_ count: Int) {
        sort { ($0.microseconds, $0.seconds) > ($1.microseconds, $1.seconds) }
        if self.count > count { removeLast(self.count - count) }
    }
}

extension LatencyHistogram {
    /// The percentile, rounded up to the end of a bucket; 0 without any counts.
    fileprivate func microseconds(percent: Double) -> Int {
        Int(clamping: (LatencyBuckets.percentile(percent, of: counts[...]) + 999) / 1000)
    }
}
