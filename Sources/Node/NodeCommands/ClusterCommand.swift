import Commands
import Primitives
import PubSub
import RESP
import Sessions
import ShardState

/// `CLUSTER` and its subcommands (Redis Cluster specification; redis.io command pages).
enum ClusterCommand {
    /// What must happen instead of an immediate reply to a cluster client, if anything.
    static func action(
        _ request: borrowing Request, from index: SessionIndex, now: Moment,
        _ routing: inout FailoverRouting, _ services: borrowing LoopServices
    ) throws(CommandError) -> ServerAction? {
        if isAboutKeysInSlot(request) { return .query(try keysQuery(request)) }
        // The slot map waits for an election. Clients retry without a pause, and would soon give up.
        let shards = services.cluster.metadata.shards.keys
        guard ["SLOTS", "SHARDS", "NODES"].contains(request.text(1).uppercased()),
            routing.holds(index, for: shards, as: .leader(.metadata), now: now, services)
        else { return nil }
        return .done(.wait(.leader(.metadata)))
    }

    static func isAboutKeysInSlot(_ request: borrowing Request) -> Bool {
        ["COUNTKEYSINSLOT", "GETKEYSINSLOT"].contains(request.text(1).uppercased())
    }

    static func answer(
        _ request: borrowing Request, from index: SessionIndex, now: Moment,
        _ routing: FailoverRouting, _ subscribers: borrowing Subscribers,
        _ services: inout LoopServices
    ) throws(CommandError) {
        let own = services.ownID(for: index)
        let listing = ReplicaListing(for: index, subscribers, services)
        var topology: TopologyReplies { TopologyReplies(listing, routing, services) }
        switch (request.text(1).uppercased(), request.count) {
        case ("SLOTS", 2): topology.writeSlots(into: &services.connections.writer)
        case ("SHARDS", 2): topology.writeShards(into: &services.connections.writer)
        case ("NODES", 2):
            services.connections.writer.verbatim(topology.nodeLines(as: own, now: now))
        case ("INFO", 2): services.connections.writer.verbatim(topology.info)
        case ("MYID", 2): services.connections.writer.bulk(own.clusterName)
        case ("MYSHARDID", 2):
            services.connections.writer.bulk((topology.master(of: own) ?? own).clusterName)
        case ("LINKS", 2):
            writeLinks(
                Array(services.outbox.consensusLinks) + Array(services.outbox.bulkLinks),
                into: &services.connections.writer)
        case ("REPLICAS", 3), ("SLAVES", 3):
            try topology.writeReplicas(
                of: request.text(2), as: own, now: now, into: &services.connections.writer)
        case ("HELP", 2):
            CommandReplies.help(
                request, from: CommandTable.standard, into: &services.connections.writer)
        case ("KEYSLOT", 3):
            services.connections.writer.integer(Int(SlotID(key: request[2]).rawValue))
        default: throw UnknownCommand.subcommandError(for: request, container: "cluster")
        }
    }

    /// Asks what this node's replica of the slot's shard holds; nothing where it has none.
    private static func keysQuery(_ request: borrowing Request) throws(CommandError) -> NodeQuery {
        guard let number = request.integer(2) else { throw .notInteger }
        let slot = UInt16(exactly: number).flatMap { $0 < SlotID.count ? SlotID($0) : nil }
        guard request.count == 4 else {
            guard let slot else { throw CommandError("ERR Invalid slot") }
            return .keyCountInSlot(slot)
        }
        guard let count = request.integer(3) else { throw .notInteger }
        guard let slot, count >= 0 else { throw CommandError("ERR Invalid slot or number of keys") }
        return .keysInSlot(slot, count: Int(count))
    }

    /// The links that this loop has made to other nodes, those for consensus before the others.
    private static func writeLinks(_ links: [(NodeID, Moment)], into writer: inout ReplyWriter) {
        writer.array(links.count)
        for (node, since) in links {
            writer.map(6)
            writer.pair("direction", "to")
            writer.pair("node", node.clusterName)
            writer.pair("create-time", since.wallMilliseconds)
            writer.pair("events", "rw")
            writer.pair("send-buffer-allocated", 0)
            writer.pair("send-buffer-used", 0)
        }
    }
}
