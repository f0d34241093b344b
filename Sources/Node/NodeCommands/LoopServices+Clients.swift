import Commands
import NodeProtocol
import Primitives
import Sessions
import ShardState
import Telemetry

/// What server commands and the event loop both need to know about clients, and how they reply.
extension LoopServices {
    /// Replies with what `write` writes, or with its error. Either way the command counts as executed.
    mutating func answer(
        _ requester: Requester, _ write: (inout LoopServices) throws(CommandError) -> Void
    ) -> Disposition {
        let reply = connections.beginReply(to: requester)
        do throws(CommandError) {
            try write(&self)
        } catch {
            connections.writer.error(error.text)
        }
        endReply(reply)
        return .executed
    }

    mutating func acknowledge(_ requester: Requester) -> Disposition {
        answer(requester) { $0.connections.writer.ok() }
    }

    /// Redis's client id, which no client of another node has: from bit 36 on it holds the node's number,
    /// which is that of its replica of group 0 when this process learnt it. It is 0 until the metadata has
    /// the node.
    func clientID(of index: SessionIndex) -> UInt64 {
        firstClientID + connections[index].clientID
    }

    /// A proxy has no number, so its IDs start at a random point above those of nodes.
    /// All stay below 2⁵³, which JavaScript represents exactly.
    var firstClientID: UInt64 {
        let random: UInt64 = settings.nodeID.rawValue >> 13
        let isProxy = settings.proxyListener != nil
        return isProxy ? 1 << 52 | random : cluster.nodeNumber << nodeNumberShift
    }

    /// Whether no other node or proxy can have a client with this ID. The client may be on any event loop.
    func isLocal(clientID id: UInt64) -> Bool {
        cluster.nodeNumber > 0 && id >> nodeNumberShift == cluster.nodeNumber
            || client(withID: id) != nil
    }

    func client(withID id: UInt64) -> SessionIndex? {
        connections.indices.first {
            connections[$0].isOpen && connections[$0].hasSocket && clientID(of: $0) == id
        }
    }

    /// Whether a client counts as blocked: in a `WAIT`, by a `CLIENT PAUSE`, or since its request waits to be served.
    func isBlocked(_ index: SessionIndex) -> Bool {
        switch connections[index].waitReason {
        case .pause: true
        case .replies:
            connections[index].waitNumber != nil || connections[index].waitsToBeServed
        case .leader, .backlog, .window, .busy, .memory, .longRequest, .longReply, .replyMemory,
            .requestMemory, .round, .confirmation, .readIndex, .output, .pendingReplies, .turn,
            .migration,
            .masterCheck, .rollCall,
            .admission,
            nil:
            false
        }
    }

    /// Names the connection whose requests a session carries.
    func key(of index: SessionIndex) -> NodeConnection {
        switch connections[index].origin {
        case .client:
            NodeConnection(loop: settings.loopIndex, connection: connections.id(of: index))
        case .flow, .split:
            preconditionFailure("a connection without a socket asks for what concerns it")
        }
    }

    var socketSessions: [SessionIndex] {
        connections.indices.filter {
            connections[$0].takesRequests && connections[$0].hasSocket
                && connections[$0].client?.isInternal != true
        }
    }

    /// What a client takes the other end of its connection for: this node, or this loop.
    func ownID(for index: SessionIndex) -> NodeID {
        let node = settings.nodeID
        guard connections[index].seesOneLoop else { return node }
        return Primary.id(ofLoop: settings.loopIndex, of: node)
    }

    /// The Redis version whose behaviour clients may expect.
    var redisVersion: String { configuredRedisVersion ?? ParameterTable.redisVersion.standard }

    var configuredRedisVersion: String? {
        cluster.metadata.parameters[ParameterTable.redisVersion.name]
    }

    var counters: LoopStatistics {
        var counters = statistics
        counters.unknownOutcomes = connections.unknownOutcomeCount
        counters.parked = connections.suspensionCount
        return counters
    }

    /// How the file descriptors are divided, for as many nodes as the cluster has now.
    var descriptorPlan: DescriptorPlan {
        DescriptorPlan(
            count: settings.descriptorCount, loopCount: settings.loopCount,
            nodeCount: max(1, settings.initialMemberCount, cluster.metadata.nodes.count))
    }

    /// What the operator has set (Redis: `maxclients`).
    var wantedClientCount: Int {
        cluster.metadata.number(ofParameter: "maxclients") ?? settings.limits.clientCount
    }

    /// How many clients the node may have at a time.
    var clientLimit: Int { descriptorPlan.clientCount(of: wantedClientCount) }
}

/// A client ID has its node's number above so many bits.
private let nodeNumberShift: UInt64 = 36
