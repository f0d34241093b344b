import ArgumentParser
import CommandLineSupport

/// `martlet local …`: a cluster of processes on this machine, to try and to test with.
struct LocalCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "local",
        abstract: "Run a cluster of processes on this machine.",
        discussion: """
            Each node is a detached `martlet serve` process with its data directory and log under --dir. With \
            base port P, node i has standalone port P+39+i, cluster port P+i-1, admin port P+79+i, peer port \
            P+9999+i, Sentinel port P+10039+i and replica port P+10079+i. \
            Unless limits.max-memory is set, nodes get equal shares of the host's memory.
            """,
        subcommands: [
            Start.self, Add.self, Status.self, Kill.self, Pause.self, Resume.self, Restart.self,
            Stop.self,
        ])

    struct DirectoryOptions: ParsableArguments {
        @Option(help: "The cluster's directory.", completion: .directory)
        var dir: String

        @Flag(help: "Output JSON only.")
        var json = false

        func show(_ report: LocalReport) throws {
            if json {
                try Console.printJSON(report)
            } else {
                Console.print(report.text)
            }
        }

        /// Runs one verb on the cluster, and shows how it stands then.
        func change(_ body: (inout LocalCluster) throws -> Void) throws {
            var cluster = try LocalCluster(existing: dir)
            try body(&cluster)
            try show(cluster.report)
        }
    }

    struct NodeOptions: ParsableArguments {
        @Argument(help: "The node's number, from 1.")
        var number: Int
    }

    struct Start: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract:
                "Start the cluster or its stopped nodes, and wait until all are ready.",
            discussion: ProcessStatus.help)

        @OptionGroup var directory: DirectoryOptions

        @Option(
            help:
                "Number of nodes; an existing cluster grows to it (default: 3 for a new cluster)."
        )
        var nodes: Int?

        @Option(help: "Base port of a new cluster (default: 7000).")
        var basePort: Int?

        @Option(
            name: .customLong("set"),
            help: ArgumentHelp(
                "A setting for every node of a new cluster; repeatable.", valueName: "key=value"))
        var settings: [String] = []

        func validate() throws {
            if let nodes, !(1...LocalState.maximumNodeCount).contains(nodes) {
                throw ValidationError("--nodes: expected 1 to \(LocalState.maximumNodeCount)")
            }
            if let basePort, !LocalState.basePorts.contains(basePort) {
                let range = LocalState.basePorts
                throw ValidationError(
                    "--base-port: expected \(range.lowerBound) to \(range.upperBound)")
            }
        }

        func run() throws {
            var cluster = try openOrMake()
            try cluster.start()
            let missingCount = (nodes ?? 0) - cluster.state.nodes.count
            if missingCount > 0 { try cluster.add(missingCount) }
            try directory.show(cluster.report)
        }

        private func openOrMake() throws -> LocalCluster {
            let flags = settings.map { "--\($0)" }
            guard LocalCluster.exists(in: directory.dir) else {
                let state = LocalState(
                    basePort: basePort ?? 7000, nodeCount: nodes ?? 3, flags: flags)
                try state.checkPorts(of: state.nodes.map(\.number), beside: [])
                return try LocalCluster(new: directory.dir, state: state)
            }
            let cluster = try LocalCluster(existing: directory.dir)
            let state = cluster.state
            guard basePort ?? state.basePort == state.basePort,
                flags.isEmpty || flags == state.flags
            else {
                throw CommandFailure(
                    .usage,
                    "\(directory.dir) holds a cluster of \(state.nodes.count) nodes at base port "
                        + "\(state.basePort), whose ports and settings stay: leave out --base-port and --set, "
                        + "or take another --dir")
            }
            guard nodes ?? state.nodes.count >= state.nodes.count else {
                throw CommandFailure(
                    .usage,
                    "\(directory.dir) holds a cluster of \(state.nodes.count) nodes, counting removed ones, and --nodes "
                        + "can only add to them: leave it out, or take another --dir")
            }
            return cluster
        }
    }

    struct Add: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add a node to the cluster.",
            discussion: """
                Rebalancing starts after a minute. To remove a node: martlet cluster remove node-4 --connect \
                127.0.0.1:7080
                """)
        @OptionGroup var directory: DirectoryOptions
        func run() throws { try directory.change { cluster in try cluster.add(1) } }
    }

    struct Status: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show the nodes' processes.")
        @OptionGroup var directory: DirectoryOptions
        func run() throws {
            let cluster = try LocalCluster(existing: directory.dir, isReadOnly: true)
            try directory.show(cluster.reportWithProgress())
        }
    }

    struct Kill: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Kill a node with SIGKILL.")
        @OptionGroup var directory: DirectoryOptions
        @OptionGroup var node: NodeOptions
        func run() throws { try directory.change { cluster in try cluster.kill(node.number) } }
    }

    struct Pause: ParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Pause a node with SIGSTOP.")
        @OptionGroup var directory: DirectoryOptions
        @OptionGroup var node: NodeOptions
        func run() throws { try directory.change { cluster in try cluster.pause(node.number) } }
    }

    struct Resume: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Resume a paused node with SIGCONT.")
        @OptionGroup var directory: DirectoryOptions
        @OptionGroup var node: NodeOptions
        func run() throws { try directory.change { cluster in try cluster.resume(node.number) } }
    }

    struct Restart: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Restart a node gracefully, and wait until it responds.")
        @OptionGroup var directory: DirectoryOptions
        @OptionGroup var node: NodeOptions
        func run() throws { try directory.change { cluster in try cluster.restart(node.number) } }
    }

    struct Stop: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Stop all nodes with SIGTERM, keeping their data.")
        @OptionGroup var directory: DirectoryOptions
        func run() throws { try directory.change { cluster in cluster.stop() } }
    }
}
