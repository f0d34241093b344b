import ArgumentParser
import CommandLineSupport
import EventLoop
import Glibc
import Primitives
import Settings
import Workloads

/// `martlet workload`: the simulator's clients and checkers, against real nodes.
struct WorkloadCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "workload",
        abstract: TestkitInterface.workloadAbstract,
        discussion: """
            Sixteen clients work on a few keys at a time until a line 'settle' comes on standard input, or its \
            end (Ctrl-D). Inject faults meanwhile: kill nodes or partition the network. Once the cluster has \
            healed, enter 'settle'. Then everything is read once more, and the history is checked. The verdict \
            is a JSON object on standard output. The exit status is 1 after a wrong answer or failed final reads.

            The history is kept in files, which take some 600 MB an hour: beside --out, or else in /var/tmp.

            All keys begin with '{martlet-workload:' and stay. Expiry is checked against this machine's clock: \
            the nodes' clocks may show any time and may jump, but must not run more than 0.1 % faster or \
            slower. Don't reboot all machines of a shard while their clocks are wrong.
            """)

    @Option(
        help: ArgumentHelp(
            """
            The nodes, comma-separated, each as the cluster names it in its redirections. Ports may follow, first that of \
            the cluster listener: 127.0.0.1:7000:7040.
            """, valueName: "host,…"))
    var nodes: NodeList

    @Option(help: "The nodes' cluster port.")
    var clusterPort: UInt16 = 7000

    @Option(
        help: "The nodes' standalone port; with 'none' all clients use the cluster port.")
    var plainPort = PlainPort(number: 6379)

    @Option(help: "Random seed.")
    var seed: UInt64 = 1

    @Option(
        help: ArgumentHelp(
            "Key types, comma-separated: \(allKinds).", valueName: "kind,…"),
        transform: parseKinds)
    var kinds = PartitionKind.allCases

    @Option(help: "The mean pause between two actions of a client.")
    var pause = Pause(milliseconds: 10)

    @Option(name: .customLong("database0"), help: "The cluster's plain.database0 setting.")
    var databaseZero = DatabaseZero.whole

    @Option(
        help: ArgumentHelp(
            "Use only this many databases of the standalone port, from 0 on.", valueName: "count"))
    var databases = DatabaseID.wholeCount

    @Option(
        help: ArgumentHelp(
            "Write a line of JSON for each attempt to this file.", valueName: "file"),
        completion: .file())
    var out: String?

    private static let clientCount = 16
    /// How many partitions are in use at a time.
    private static let activeCount = 16
    /// Shard clocks run at most 0.5 % fast by the leader's clock, and that one at most 0.1 % by this machine's. The rest is
    /// for what is rounded to milliseconds.
    private static let expiryBound = ExpiryBound(
        partsPerMillion: 6_000, slackMilliseconds: 10)

    func validate() throws {
        guard (1...DatabaseID.wholeCount).contains(databases) else {
            throw ValidationError("--databases must be from 1 to \(DatabaseID.wholeCount)")
        }
    }

    func run() throws {
        SignalWatcher.ignoreBrokenPipes()
        let verdict = try work()
        try Console.printJSON(verdict)
        if !verdict.violations.isEmpty { throw ExitCode.failure }
    }

    /// The whole run.
    private func work() throws -> WorkloadVerdict {
        let names = nodes.names(clusterPort: clusterPort, plainPort: plainPort.number)
        do {
            let loop = try Loop()
            var addresses: [RealWorkload.Node] = []
            for name in names {
                addresses.append(
                    RealWorkload.Node(
                        cluster: try RealWorkload.Endpoint(name.cluster, on: loop),
                        plain: try name.plain.map { try RealWorkload.Endpoint($0, on: loop) }))
            }
            let workload = Workload(
                clientCount: Self.clientCount, nodes: names.map(\.cluster),
                activeCount: Self.activeCount, kinds: kinds,
                plainDatabaseZero: plainPort.number == nil ? nil : databaseZero.database,
                seed: seed, keyPrefix: "martlet-workload:\(SystemRandom.number() % 1_000_000):",
                keepsEndings: true, databaseCount: databases)
            let run = RealWorkload(
                workload, nodes: addresses, loop: loop, log: try out.map(AttemptLog.init),
                archive: try HistoryArchive(directory: out.map(directory(of:)) ?? "/var/tmp"))
            var input = SettleInput()
            try checkDatabaseZero(of: run) { input.isSettled() }
            try run.work(meanPause: .milliseconds(pause.milliseconds)) { input.isSettled() }
            try run.settle()
            var bound = Self.expiryBound
            if run.hasClockCorrection() { bound.correctedAt = 0 }
            return try WorkloadVerdict(run, bound: bound)
        } catch let error as SystemError {
            throw CommandFailure(.unavailable, error.description)
        }
    }

    /// Plain clients that take database 0 for what it isn't would find fault with right answers.
    private func checkDatabaseZero(of run: RealWorkload, until isOver: () -> Bool) throws {
        guard plainPort.number != nil else { return }
        var hasComplained = false
        repeat {
            let (found, obstacle) = run.databaseZero()
            if let found {
                guard found != databaseZero else { return }
                throw CommandFailure(
                    .usage,
                    "--database0 \(databaseZero): this cluster's plain.database0 is '\(found)'")
            }
            if !hasComplained, run.now > .seconds(5) {
                hasComplained = true
                Console.error("martlet: waiting for a node that serves clients: \(obstacle)")
            }
            run.run(until: run.now + .milliseconds(100))
        } while !isOver()
    }
}

/// The directory that a file is in.
private func directory(of path: String) -> String {
    path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
}

/// Standard input, looked at without waiting, until it says `settle` or ends.
private struct SettleInput {
    private var line: [UInt8] = []
    private var isOver = false

    mutating func isSettled() -> Bool {
        isOver = isOver || readSettle()
        return isOver
    }

    private mutating func readSettle() -> Bool {
        var descriptor = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        while unsafe poll(&descriptor, 1, 0) > 0 {
            var byte: UInt8 = 0
            guard unsafe read(STDIN_FILENO, &byte, 1) == 1 else { return true }
            if byte != UInt8(ascii: "\n") {
                line.append(byte)
            } else if line == Array("settle".utf8) {
                return true
            } else {
                line = []
            }
        }
        return false
    }
}

/// `host`, `host:cluster-port` or `host:cluster-port:plain-port`, comma-separated. A v6 host is in brackets.
struct NodeList: ExpressibleByArgument, Equatable {
    struct Node: Equatable {
        var host: String
        var clusterPort: UInt16?
        var plainPort: UInt16?
    }

    var nodes: [Node] = []

    init?(argument: String) {
        for text in argument.split(separator: ",", omittingEmptySubsequences: false) {
            var rest = text
            var host: Substring
            if text.hasPrefix("["), let end = text.firstIndex(of: "]") {
                host = text[text.index(after: text.startIndex)..<end]
                rest = text[text.index(after: end)...]
            } else {
                host = text.prefix { $0 != ":" }
                rest = text.dropFirst(host.count)
            }
            let ports = rest.split(separator: ":", omittingEmptySubsequences: false).dropFirst()
            let numbers = ports.compactMap { UInt16($0) }.filter { $0 > 0 }
            guard !host.isEmpty, rest.isEmpty || rest.hasPrefix(":"), numbers.count == ports.count,
                numbers.count <= 2
            else { return nil }
            nodes.append(
                Node(
                    host: String(host), clusterPort: numbers.first,
                    plainPort: numbers.count == 2 ? numbers[1] : nil))
        }
    }

    /// The listeners of each node. These ports are those of nodes without ports of their own.
    func names(
        clusterPort: UInt16, plainPort: UInt16?
    ) -> [(cluster: Address, plain: Address?)] {
        nodes.map { node in
            let cluster = Address(host: node.host, port: node.clusterPort ?? clusterPort)
            let plain = plainPort.map { Address(host: node.host, port: node.plainPort ?? $0) }
            return (cluster, plain)
        }
    }
}

/// A port, or `none`.
struct PlainPort: ExpressibleByArgument {
    var number: UInt16?

    init(number: UInt16?) { self.number = number }

    init?(argument: String) {
        guard argument != "none" else { return }
        guard let number = UInt16(argument), number > 0 else { return nil }
        self.number = number
    }

    var defaultValueDescription: String { number.map { "\($0)" } ?? "none" }
}

/// A duration with its unit.
struct Pause: ExpressibleByArgument {
    var milliseconds: Int

    init(milliseconds: Int) { self.milliseconds = milliseconds }

    init?(argument: String) {
        guard let milliseconds = parseMilliseconds(argument), 1...3_600_000 ~= milliseconds else {
            return nil
        }
        self.milliseconds = milliseconds
    }

    var defaultValueDescription: String { durationText(milliseconds) }
}

/// What database 0 of plain clients is.
enum DatabaseZero: String, CaseIterable, ExpressibleByArgument {
    case whole
    case sharded

    var database: DatabaseID { self == .whole ? .whole(0) : .sharded }
}

private let allKinds = PartitionKind.allCases.map { "\($0)" }.joined(separator: ", ")

/// Reads kinds of partitions, comma-separated.
func parseKinds(_ text: String) throws -> [PartitionKind] {
    try text.split(separator: ",", omittingEmptySubsequences: false).map { name in
        guard let kind = PartitionKind.allCases.first(where: { "\($0)" == name }) else {
            throw ValidationError("there is no kind '\(name)'; there are \(allKinds)")
        }
        return kind
    }
}
