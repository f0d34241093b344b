package import NodeProtocol
package import Primitives
package import Telemetry
package import Topology

/// What the homes of two nodes tell each other: the body of a frame.
package enum ControlPlaneMessage: Equatable, Sendable {
    /// A piece of gossip's push-pull.
    case gossip([UInt8])
    /// To the leader of group 0: the node wants to be in the metadata with these addresses.
    case register(NodeID, AdvertisedAddresses)
    /// To the leader of a group: hand it over.
    case transferLeadership(GroupID, to: NodeID)
    /// What the sender leads.
    case reports([GroupStatus])
    /// To the leader of group 0: the sender must not use these replicas any more.
    case quarantined([QuarantinedReplica])
    /// From the leader of group 0: the receiver's replica of the group, and the membership that the
    /// group's log begins with.
    case currentReplica(GroupID, ReplicaID, Configuration)
    /// To the leader of group 0: propose this, for an operator or a `CONFIG SET`.
    case propose(MetadataCommand)
    /// The receiver is no member of the cluster any more.
    case removed
    /// How far the sender's data directory has come.
    case running(ProcessStart)
    /// To be answered at once: the sender measures how long it takes.
    case question(UInt64)
    case answer(UInt64)
    /// From the Sentinel master, while it can serve. Needs ``FeatureVersion/failover``.
    case masterHeartbeat
    /// How long other nodes take to answer the sender and, at the end, how long its own disk takes; whether it finds itself
    /// slow; and what its data takes in memory, `nil` from earlier versions. `refused` lists the nodes whose links it refuses.
    /// `isCopy` is ``ControlPlaneCore/isOnCopyProbation``, from ``FeatureVersion/failover`` on.
    case condition(
        [NodeDelay], isSlow: Bool, memory: MemoryUse?, isLagging: Bool = false,
        progress: CatchUpProgress? = nil, refused: [NodeID] = [], isCopy: Bool = false)
    /// What the sender does for clients.
    case activity(NodeActivity)
    /// An operator has given up these nodes: shards without a leader go on without them.
    case goOn(without: [NodeID])
    /// The answer to that, for all nodes: how far the sender's replicas are. From ``FeatureVersion/growth`` on.
    case logEnds([LogEnd])
    /// The sender goes by the receiver's changes of users up to this one. From ``FeatureVersion/users`` on.
    case hasChange(ParameterChangeMark)
    /// Where clients reach each of the sender's loops. Only a hint: earlier releases can do without it.
    case loopPorts([UInt16])
    /// To the metadata leader, until the shards exist: the sender's zone and weight. Needs ``FeatureVersion/bootstrapLabels``.
    case labels(NodeLabels)
    /// The sender's round trips to its peers, in milliseconds. Needs ``FeatureVersion/proximity``.
    case distances(SortedMap<NodeID, Int>)
    /// Stands for the sender's last `reports`, by the checksum of that message. Needs ``FeatureVersion/idleShards``.
    case sameReports(UInt32)
    /// The answer to that if the receiver doesn't have them.
    case reportsWanted
    /// Needs ``FeatureVersion/livenessReports``.
    case liveness(LivenessReport)
    /// The sender's setting, once per link. Needs ``FeatureVersion/reportedDurability``.
    case durability(Durability)

    /// The numbers travel between nodes: append only.
    private enum Kind: UInt8 {
        case gossip = 1
        case register = 2
        case transferLeadership = 3
        case reports = 4
        case quarantined = 5
        case currentReplica = 6
        case propose = 7
        case removed = 8
        case running = 9
        case question = 10
        case answer = 11
        case condition = 12
        case activity = 13
        case goOn = 14
        case logEnds = 15
        case hasChange = 16
        case loopPorts = 17
        case masterHeartbeat = 32
        case labels = 48
        case distances = 49
        case sameReports = 50
        case reportsWanted = 51
        case liveness = 56
        case durability = 80
    }

    private var kind: Kind {
        switch self {
        case .gossip: .gossip
        case .register: .register
        case .transferLeadership: .transferLeadership
        case .reports: .reports
        case .quarantined: .quarantined
        case .currentReplica: .currentReplica
        case .propose: .propose
        case .removed: .removed
        case .running: .running
        case .question: .question
        case .answer: .answer
        case .condition: .condition
        case .activity: .activity
        case .goOn: .goOn
        case .logEnds: .logEnds
        case .hasChange: .hasChange
        case .loopPorts: .loopPorts
        case .masterHeartbeat: .masterHeartbeat
        case .labels: .labels
        case .distances: .distances
        case .sameReports: .sameReports
        case .reportsWanted: .reportsWanted
        case .liveness: .liveness
        case .durability: .durability
        }
    }

    /// `featureVersion`: the highest that the receiver and this node both know.
    package func encode(for featureVersion: UInt16 = FeatureVersion.newest) -> [UInt8] {
        var bytes = [kind.rawValue]
        switch self {
        case .gossip(let packet): bytes += packet
        case .register(let node, let addresses):
            bytes.append(littleEndian: node.rawValue)
            addresses.encode(into: &bytes)
        case .transferLeadership(let group, let node):
            bytes.append(littleEndian: group.rawValue)
            bytes.append(littleEndian: node.rawValue)
        case .reports(let reports): Self.encode(reports, for: featureVersion, into: &bytes)
        case .quarantined(let replicas):
            bytes.append(littleEndian: UInt32(replicas.count))
            for replica in replicas { replica.encode(into: &bytes) }
        case .currentReplica(let group, let replica, let configuration):
            bytes.append(littleEndian: group.rawValue)
            bytes.append(littleEndian: replica.rawValue)
            configuration.encode(into: &bytes)
        case .propose(let command): bytes += command.encode()
        case .removed, .reportsWanted, .masterHeartbeat: break
        case .sameReports(let checksum): bytes.append(littleEndian: checksum)
        case .liveness(let report): report.encode(into: &bytes)
        case .durability(let durability): bytes.append(durability.rawValue)
        case .labels(let labels): labels.encode(into: &bytes)
        case .distances(let roundTrips):
            bytes.append(littleEndian: UInt32(roundTrips.count))
            for (node, milliseconds) in roundTrips {
                bytes.append(littleEndian: node.rawValue)
                bytes.append(littleEndian: UInt16(clamping: milliseconds))
            }
        case .running(let start): start.encode(into: &bytes)
        case .question(let number), .answer(let number):
            bytes.append(littleEndian: number)
        case .condition(
            let delays, let isSlow, let memory, let isLagging, let progress, let refused, let isCopy
        ):
            bytes.append(isSlow ? 1 : 0)
            bytes.append(memory?.isScarce == true ? 1 : 0)
            let all = delays + Self.encode(memory, of: delays.last?.node)
            bytes.append(littleEndian: UInt32(all.count))
            for delay in all {
                bytes.append(littleEndian: delay.node.rawValue)
                bytes.append(littleEndian: UInt32(clamping: delay.milliseconds))
            }
            if let memory, featureVersion >= FeatureVersion.eviction {
                bytes.append(littleEndian: UInt64(clamping: memory.obtainableByteCount))
            }
            var flags: UInt8 = (isLagging ? 1 : 0) | (progress != nil ? 2 : 0)
            if !refused.isEmpty { flags |= 4 }
            if isCopy, featureVersion >= FeatureVersion.failover { flags |= 8 }
            guard flags != 0, featureVersion >= FeatureVersion.longCommands else { break }
            bytes.append(flags)
            progress?.encode(into: &bytes)
            if !refused.isEmpty { bytes.append(littleEndian: UInt32(refused.count)) }
            for node in refused { bytes.append(littleEndian: node.rawValue) }
        case .activity(let activity): activity.encode(for: featureVersion, into: &bytes)
        case .goOn(let lost):
            bytes.append(littleEndian: UInt16(lost.count))
            for node in lost { bytes.append(littleEndian: node.rawValue) }
        case .logEnds(let ends):
            bytes.append(littleEndian: UInt32(ends.count))
            for end in ends { end.encode(into: &bytes) }
        case .hasChange(let mark): mark.encode(into: &bytes)
        case .loopPorts(let ports):
            bytes.append(UInt8(ports.count))
            for port in ports { bytes.append(littleEndian: port) }
        }
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard let kind = Kind(rawValue: try reader.read(UInt8.self, "home message")) else {
            throw DecodingFailure(what: "home message", offset: 0)
        }
        switch kind {
        case .gossip:
            self = .gossip(try reader.readBytes(reader.remainingByteCount, "gossip"))
        case .register:
            let node = NodeID(try reader.read(UInt64.self, "node"))
            self = .register(node, try AdvertisedAddresses(reading: &reader))
        case .transferLeadership:
            let group = GroupID(try reader.read(UInt32.self, "group"))
            self = .transferLeadership(
                group, to: NodeID(try reader.read(UInt64.self, "new leader")))
        case .reports: self = .reports(try Self.readReports(&reader))
        case .quarantined:
            self = .quarantined(
                try reader.readList(
                    UInt32.self, "quarantined replicas", of: QuarantinedReplica.init(reading:)))
        case .currentReplica:
            let group = GroupID(try reader.read(UInt32.self, "group"))
            let replica = ReplicaID(try reader.read(UInt64.self, "replica"))
            self = .currentReplica(group, replica, try Configuration(reading: &reader))
        case .propose:
            let payload = try reader.readBytes(reader.remainingByteCount, "directory command")
            self = .propose(try MetadataCommand(decoding: payload))
        case .removed: self = .removed
        case .sameReports: self = .sameReports(try reader.read(UInt32.self, "checksum"))
        case .reportsWanted: self = .reportsWanted
        case .liveness: self = .liveness(try LivenessReport(reading: &reader))
        case .masterHeartbeat: self = .masterHeartbeat
        case .durability:
            self = .durability(
                Durability(rawValue: try reader.read(UInt8.self, "durability")) ?? .periodic)
        case .labels: self = .labels(try NodeLabels(reading: &reader))
        case .distances:
            var roundTrips = SortedMap<NodeID, Int>()
            for _ in 0..<(try reader.read(UInt32.self, "round trips")) {
                let node = NodeID(try reader.read(UInt64.self, "node"))
                roundTrips[node] = Int(try reader.read(UInt16.self, "round trip"))
            }
            self = .distances(roundTrips)
        case .running: self = .running(try ProcessStart(reading: &reader))
        case .question: self = .question(try reader.read(UInt64.self, "number"))
        case .answer: self = .answer(try reader.read(UInt64.self, "number"))
        case .condition: self = try Self.readCondition(&reader)
        case .hasChange: self = .hasChange(try ParameterChangeMark(reading: &reader))
        case .loopPorts:
            var ports: [UInt16] = []
            for _ in 0..<(try reader.read(UInt8.self, "loops")) {
                ports.append(try reader.read(UInt16.self, "port of a loop"))
            }
            self = .loopPorts(ports)
        case .activity: self = .activity(try NodeActivity(reading: &reader))
        case .goOn:
            var lost: [NodeID] = []
            for _ in 0..<(try reader.read(UInt16.self, "lost nodes")) {
                lost.append(NodeID(try reader.read(UInt64.self, "lost node")))
            }
            self = .goOn(without: lost)
        case .logEnds:
            self = .logEnds(
                try reader.readList(UInt32.self, "ends of logs", of: LogEnd.init(reading:)))
        }
        // A later release may say more.
    }

    // MARK: Leader reports

    /// Each feature version appends its fields after those of all reports, where earlier releases stop reading.
    private static func encode(
        _ reports: [GroupStatus], for featureVersion: UInt16, into bytes: inout [UInt8]
    ) {
        bytes.append(littleEndian: UInt32(reports.count))
        for report in reports { report.encode(into: &bytes) }
        if featureVersion >= FeatureVersion.negotiated {
            for report in reports { bytes.append(littleEndian: report.featureVersion) }
        }
        if featureVersion >= FeatureVersion.growth {
            for report in reports { report.encodeLoad(into: &bytes) }
        }
        if featureVersion >= FeatureVersion.splits, reports.contains(where: { $0.halves != nil }) {
            for report in reports { report.encodeHalves(into: &bytes) }
        }
    }

    private static func readReports(_ reader: inout ByteReader) throws(DecodingFailure)
        -> [GroupStatus]
    {
        var reports = try reader.readList(UInt32.self, "reports", of: GroupStatus.init(reading:))
        if !reader.isAtEnd {
            for index in reports.indices {
                reports[index].featureVersion = try reader.read(UInt16.self, "apply level")
            }
        }
        if !reader.isAtEnd {
            for index in reports.indices { try reports[index].readLoad(&reader) }
        }
        if !reader.isAtEnd {
            for index in reports.indices { try reports[index].readHalves(&reader) }
        }
        return reports
    }

    // MARK: Condition

    private static func readCondition(_ reader: inout ByteReader) throws(DecodingFailure) -> Self {
        let isSlow = try reader.read(UInt8.self, "slowness") != 0
        // All that earlier versions know of the memory.
        _ = try reader.read(UInt8.self, "full memory")
        var delays: [NodeDelay] = []
        for _ in 0..<(try reader.read(UInt32.self, "delays")) {
            let node = NodeID(try reader.read(UInt64.self, "node"))
            let delay = Int(try reader.read(UInt32.self, "delay"))
            delays.append(NodeDelay(node: node, milliseconds: delay))
        }
        var memory = Self.takeMemory(from: &delays)
        if memory != nil, !reader.isAtEnd {
            memory?.obtainableByteCount = try reader.readQuantity("obtainable memory")
        }
        let lag = reader.isAtEnd ? 0 : try reader.read(UInt8.self, "lag")
        let progress = lag & 2 == 0 ? nil : try CatchUpProgress(reading: &reader)
        let refusedCount = lag & 4 == 0 ? 0 : try reader.read(UInt32.self, "refused nodes")
        var refused: [NodeID] = []
        for _ in 0..<refusedCount {
            refused.append(NodeID(try reader.read(UInt64.self, "refused node")))
        }
        return .condition(
            delays, isSlow: isSlow, memory: memory, isLagging: lag & 1 != 0,
            progress: progress, refused: refused, isCopy: lag & 8 != 0)
    }

    /// Earlier versions use only the first delay that a node reports of itself, that of its disk. So three more can say
    /// what its data takes in memory.
    private static func encode(_ memory: MemoryUse?, of node: NodeID?) -> [NodeDelay] {
        guard let memory, let node else { return [] }
        return [
            memory.usedByteCount >> 10, memory.limitByteCount >> 10, memory.isRefusing ? 1 : 0,
        ].map { NodeDelay(node: node, milliseconds: $0) }
    }

    private static func takeMemory(from delays: inout [NodeDelay]) -> MemoryUse? {
        let last = delays.suffix(4)
        guard last.count == 4, last.allSatisfy({ $0.node == last.last?.node }) else { return nil }
        let values = last.dropFirst().map(\.milliseconds)
        delays.removeLast(3)
        return MemoryUse(
            usedByteCount: values[0] << 10, limitByteCount: values[1] << 10,
            isRefusing: values[2] != 0)
    }
}

/// What a datagram holds: its first byte, in clear; the rest is encrypted with that byte as context.
/// The numbers go over the wire: append only.
enum DatagramKind: UInt8 {
    case gossip = 1
    case bootstrap = 2
    /// Messages of Raft, while the link doesn't bring them.
    case consensus = 3
}
