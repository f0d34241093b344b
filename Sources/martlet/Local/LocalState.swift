import Admin
import FoundationEssentials

/// What a local cluster's directory remembers of it, in `local.json`.
struct LocalState: Codable, Equatable, Sendable {
    struct Node: Codable, Equatable, Sendable {
        /// 1…N.
        var number: Int
        /// The process that was started last; it may have ended since.
        var pid: Int32?
        /// Known once the node has answered.
        var id: String?
        /// Set when another node has taken its place; it isn't started any more.
        var isRemoved: Bool?
    }

    /// The most nodes whose ports don't meet.
    static let maximumNodeCount = 40
    /// Ports are the base plus these, plus the node's number less one.
    static let plainPortOffset = 40
    static let adminPortOffset = 80
    static let peerPortOffset = 10_000
    static let sentinelPortOffset = 10_040
    static let replicaPortOffset = 10_080
    static let basePorts = 1024...(65535 - peerPortOffset - maximumNodeCount)

    var version = 1
    var basePort: Int
    /// Flags that every node is started with, beside its file.
    var flags: [String]
    var nodes: [Node]
    /// Absent in clusters created by older releases, which keep their ports.
    var hasSentinel: Bool?
    var hasReplicaPorts: Bool?
    /// Set until the cluster is ready for the first time. Only until then may its nodes bootstrap.
    var isNew: Bool?

    init(basePort: Int, nodeCount: Int, flags: [String]) {
        self.basePort = basePort
        self.flags = flags
        nodes = (1...nodeCount).map { Node(number: $0) }
        isNew = true
        hasSentinel =
            basePort + Self.sentinelPortOffset + Self.maximumNodeCount <= 65536
            && !flags.contains { $0.hasPrefix("--listen.sentinel=") }
        hasReplicaPorts =
            hasSentinel == true
            && basePort + Self.replicaPortOffset + Self.maximumNodeCount <= 65536
            && !flags.contains { $0.hasPrefix("--listen.replica=") }
    }

    func clusterPort(_ number: Int) -> Int { basePort + number - 1 }
    func plainPort(_ number: Int) -> Int { clusterPort(number) + Self.plainPortOffset }
    func adminPort(_ number: Int) -> Int { clusterPort(number) + Self.adminPortOffset }
    func peerPort(_ number: Int) -> Int { clusterPort(number) + Self.peerPortOffset }
    func replicaPort(_ number: Int) -> Int? {
        hasReplicaPorts == true ? clusterPort(number) + Self.replicaPortOffset : nil
    }
    func sentinelPort(_ number: Int) -> Int? {
        hasSentinel == true ? clusterPort(number) + Self.sentinelPortOffset : nil
    }
}

/// What every verb of `martlet local` writes under `--json`. The keys are an interface.
struct LocalReport: Codable, Equatable, Sendable {
    enum State: String, Codable, Sendable {
        case running
        case paused
        case stopped
        /// Another node has taken its place.
        case removed
    }

    struct Node: Codable, Equatable, Sendable {
        var number: Int
        var id: String?
        var pid: Int32?
        var state: State
        var peerPort: Int
        var clusterPort: Int
        var plainPort: Int
        var adminPort: Int
        var sentinelPort: Int?
        var replicaPort: Int?
        var dir: String
        /// Only from `status`, and only while the node is starting or catching up.
        var progress: StatusReport.Progress?

        private enum CodingKeys: String, CodingKey {
            case number
            case id
            case pid
            case state
            case peerPort = "peer_port"
            case clusterPort = "cluster_port"
            case plainPort = "plain_port"
            case adminPort = "admin_port"
            case sentinelPort = "sentinel_port"
            case replicaPort = "replica_port"
            case dir
            case progress
        }

        /// Absent values are written as null, so that every node has every key but `progress`.
        func encode(to encoder: any Encoder) throws {
            var container = encoder.container(keyedBy: CodingKeys.self)
            try container.encode(number, forKey: .number)
            try container.encode(id, forKey: .id)
            try container.encode(pid, forKey: .pid)
            try container.encode(state, forKey: .state)
            try container.encode(peerPort, forKey: .peerPort)
            try container.encode(clusterPort, forKey: .clusterPort)
            try container.encode(plainPort, forKey: .plainPort)
            try container.encode(adminPort, forKey: .adminPort)
            try container.encode(sentinelPort, forKey: .sentinelPort)
            try container.encode(replicaPort, forKey: .replicaPort)
            try container.encode(dir, forKey: .dir)
            try container.encodeIfPresent(progress, forKey: .progress)
        }
    }

    var nodes: [Node]

    /// The same for people.
    var text: String {
        var table = TextTable([
            "NODE", "STATE", "PID", "ID", "CLUSTER", "STANDALONE", "PEER", "ADMIN", "SENTINEL",
            "DIRECTORY",
        ])
        for node in nodes {
            table.add([
                "\(node.number)", node.state.rawValue, node.pid.map { "\($0)" } ?? "-",
                node.id ?? "-", "127.0.0.1:\(node.clusterPort)", "127.0.0.1:\(node.plainPort)",
                "127.0.0.1:\(node.peerPort)", "127.0.0.1:\(node.adminPort)",
                node.sentinelPort.map { "127.0.0.1:\($0)" } ?? "-", node.dir,
            ])
        }
        let progress = nodes.compactMap { node in
            node.progress.map { "node \(node.number) is \($0.text)".escapedForTerminal }
        }
        return ([table.text] + progress).joined(separator: "\n")
    }
}
