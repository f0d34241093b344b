import ArgumentParser

/// `martlet cluster remove NODE`: a node gives its copies to the others, and leaves.
struct ClusterRemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Empty a node, and let it leave the cluster.",
        discussion: """
            Its leaderships and copies go to the other nodes, while clients go on. It sends clients to the new \
            leaders for 70 s more (cluster.leave-delay), and then ends. The plan is in the cluster's directory: it \
            goes on when this command is interrupted, and when any node dies. The node may be dead.

            """ + ProcessStatus.help)

    @OptionGroup var options: DepartureOptions

    @Flag(help: "Let a node that is being removed stay after all.")
    var cancel = false

    @Argument(help: "The node; its name, or six digits or more of its id's beginning.")
    var id: String

    func run() throws {
        try reportingFailures {
            var departure = try Departure(of: id, options)
            let request = RemovalRequest(node: departure.node, cancel: cancel ? true : nil)
            if cancel { return try departure.cancel { try await $0.request(request) } }
            try departure.follow { try await $0.request(request) }
        }
    }
}

/// `martlet cluster replace OLD NEW`: one node takes the place of another.
struct ClusterReplaceCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "replace",
        abstract: "Let one node take the place of another, which then leaves the cluster.",
        discussion: """
            The new node must have joined. Replicas are built on it and take their votes one shard after the \
            other, while clients go on; those of shards that it has already go to other nodes. The plan is in the \
            cluster's directory: it goes on when this command is interrupted, and when any node dies. \
            The old node may be dead. If it runs, it ends when it is replaced.

            """ + ProcessStatus.help)

    @OptionGroup var options: DepartureOptions

    @Argument(help: "The node that leaves; its name, or six digits or more of its id's beginning.")
    var oldID: String

    @Argument(help: "The node that takes its place.")
    var newID: String

    func run() throws {
        try reportingFailures {
            var departure = try Departure(of: oldID, options)
            let request = DepartureRequest(
                node: departure.node, successor: try departure.find(newID))
            try departure.follow { try await $0.request(request) }
        }
    }
}

/// `martlet cluster forget ID`: a node without shards leaves.
struct ClusterForgetCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "forget", abstract: "Remove a node that has no shards.",
        discussion:
            "Its id never comes back. One that has shards is emptied first, as by remove.\n\n"
            + ProcessStatus.help)

    @OptionGroup var options: DepartureOptions

    @Argument(help: "The node; its name, or six digits or more of its id's beginning.")
    var id: String

    func run() throws {
        try reportingFailures {
            var departure = try Departure(of: id, options)
            let request = DepartureRequest(node: departure.node)
            try departure.follow { try await $0.request(request) }
        }
    }
}

struct DepartureOptions: ParsableArguments {
    @OptionGroup var admin: AdminOptions

    @Flag(help: "End once the cluster has agreed, and don't wait until it is done.")
    var detach = false
}
