import Admin
import ArgumentParser
import CommandLineSupport

/// `martlet cluster remove NODE`: a node gives its copies to the others, and leaves.
struct ClusterRemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Drain a node and remove it from the cluster.",
        discussion: """
            Its leaders and replicas move to other nodes while the cluster remains available. It redirects \
            clients for another 70 s (cluster.leave-delay), then exits. The operation is stored in the cluster \
            metadata, and continues if this command is interrupted or a node fails. The node may be down.

            """ + ProcessStatus.help)

    @OptionGroup var options: DepartureOptions

    @Flag(help: "Cancel a removal in progress.")
    var cancel = false

    @Argument(help: "Node name, or an id prefix of at least six digits.")
    var id: String

    func run() throws {
        var departure = try Departure(of: id, options)
        let request = RemovalRequest(node: departure.node, cancel: cancel ? true : nil)
        if cancel { return try departure.cancel { try await $0.request(request) } }
        try departure.follow { try await $0.request(request) }
    }
}

/// `martlet cluster replace OLD NEW`: one node takes the place of another.
struct ClusterReplaceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Replace a node with another, and remove it from the cluster.",
        discussion: """
            The new node must have joined. Replicas are rebuilt on it one shard at a time while the cluster \
            remains available; those of shards that it already hosts go to other nodes. The operation is stored \
            in the cluster metadata, and continues if this command is interrupted or a node fails. The old node \
            may be down; otherwise it exits once replaced.

            """ + ProcessStatus.help)

    @OptionGroup var options: DepartureOptions

    @Argument(help: "The node to remove: its name, or an id prefix of at least six digits.")
    var oldID: String

    @Argument(help: "The replacement node.")
    var newID: String

    func run() throws {
        var departure = try Departure(of: oldID, options)
        let request = DepartureRequest(
            node: departure.node, successor: try departure.find(newID))
        try departure.follow { try await $0.request(request) }
    }
}

/// `martlet cluster forget ID`: a node without shards leaves.
struct ClusterForgetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "forget", abstract: "Remove a node that has no shards.",
        discussion:
            "Its id can never rejoin. A node with replicas is drained first, as with remove.\n\n"
            + ProcessStatus.help)

    @OptionGroup var options: DepartureOptions

    @Argument(help: "Node name, or an id prefix of at least six digits.")
    var id: String

    func run() throws {
        var departure = try Departure(of: id, options)
        let request = DepartureRequest(node: departure.node)
        try departure.follow { try await $0.request(request) }
    }
}

struct DepartureOptions: ParsableArguments {
    @OptionGroup var admin: AdminOptions

    @Flag(help: "Exit once the request is accepted, without waiting for completion.")
    var detach = false
}
