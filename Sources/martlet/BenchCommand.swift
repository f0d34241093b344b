import Admin
import ArgumentParser
import Bench
import Client
import CommandLineSupport
import FoundationEssentials
import Primitives

/// `martlet bench …`: measures any Redis-compatible server.
struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench",
        abstract: "Benchmark a Redis-compatible server or cluster, verifying every reply.",
        subcommands: [Load.self, Failover.self],
        defaultSubcommand: Load.self)

    struct ServerOptions: ParsableArguments {
        @Option(help: "The server's host.")
        var host = "127.0.0.1"

        @Option(help: "The server's port.")
        var port: UInt16 = 7000

        @Option(
            help: ArgumentHelp(
                "Nodes of a cluster, comma-separated, instead of --host and --port.",
                valueName: "host:port,…"))
        var cluster: String?

        @Option(help: "Password for AUTH.")
        var password: String?

        @Option(help: "ACL user name.")
        var user: String?

        @OptionGroup(title: "TLS") var tls: TLSOptions

        @Flag(help: "Output JSON only.")
        var json = false

        func access() throws -> ServerAccess {
            ServerAccess(user: user, password: password, tls: try tls.client())
        }

        func addresses() throws -> [Address] {
            guard let cluster else { return [Address(host: host, port: port)] }
            return try cluster.split(separator: ",").map { try address(String($0), "--cluster") }
        }
    }

    struct Load: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Throughput and latency of one command (the default).")

        @OptionGroup var server: ServerOptions

        @Option(
            help: ArgumentHelp(
                """
                ping, set, get, incr, hset, hget, hgetall, hset10 (ten fields), xadd, xrange (100 \
                entries), xreadgroup (10, with XACK), xadd100 (a stream of 100), multi (four SETs), \
                lpush; on values of 100 elements rpop (with LPUSH), lrange, sadd (with SREM), \
                sismember, zadd (with ZREM), zrange or zrangebyscore (10). For a Redis or Valkey with a \
                replica, set-waitaof (WAITAOF 1 1 0 behind each pipeline) or set-then-waitaof (after its \
                replies). lock (LOCK.ACQUIRE and \
                LOCK.RELEASE) and rate (RATE.LIMIT); the same by scripts are lock-script, window-script and \
                sliding-script; loop-script (100 SETs). To prepare others: scripts (loads them), list100, \
                set100, zset100 (write 100 elements).
                """))
        var command = Workload.set

        @Option(
            help: ArgumentHelp(
                "Servers that each accept every key, such as the standalone ports of a cluster, instead of --host and --port.",
                valueName: "host:port,…"))
        var servers: String?

        @Option(
            help: """
                Requests per second over all connections (default: unlimited). Latency then counts from each \
                request's scheduled time, and includes the delay of a 1 ms timer.
                """)
        var rate: Int?

        @Option(help: "Connections, spread over the servers or leaders.")
        var clients = 50

        @Option(help: "Database to select.")
        var database = 0

        @Option(help: "Pipeline depth per connection.")
        var pipeline = 1

        @Option(
            help:
                "Number of keys, chosen at random. Use 1000 for 100-element workloads, since all keys are preloaded."
        )
        var keys = 100_000

        @Option(help: "Value size in bytes, from 1 to 16777216.")
        var size = 64

        @Option(help: "Requests per round (instead of --seconds).")
        var requests: Int?

        @Option(help: "Duration of a round.")
        var seconds = 5.0

        @Option(help: "Warm-up time in seconds.")
        var warmup = 1.0

        @Option(help: "Number of rounds; the median is reported.")
        var rounds = 1

        @Option(
            help: ArgumentHelp(
                "Server process ids, comma-separated, for measuring CPU time.",
                valueName: "pid,…"))
        var pids: String?

        @Flag(inversion: .prefixedNo, help: "Preload all keys before measuring reads.")
        var fill = true

        @Option(help: "Random seed for the key order.")
        var seed: UInt64 = 1

        func run() throws {
            var plan = BenchPlan(addresses: try server.addresses())
            plan.isCluster = server.cluster != nil
            if let servers {
                guard !plan.isCluster else {
                    throw CommandFailure(.usage, "--servers and --cluster can't be combined")
                }
                plan.addresses = try servers.split(separator: ",").map {
                    try address(String($0), "--servers")
                }
            }
            plan.requestsPerSecond = rate
            plan.database = database
            plan.access = try server.access()
            plan.workload = command
            plan.clientCount = clients
            plan.pipeline = pipeline
            plan.keyCount = keys
            plan.valueByteCount = size
            plan.roundCount = rounds
            if let requests {
                plan.limit = .requests(requests)
            } else {
                plan.limit = .milliseconds(try milliseconds(seconds))
            }
            plan.warmupMilliseconds = try milliseconds(warmup)
            plan.fillsKeys = fill
            plan.seed = seed
            plan.serverPIDs = try (pids ?? "").split(separator: ",").map { text in
                guard let pid = Int32(text), pid > 0 else {
                    throw CommandFailure(.usage, "--pids: '\(text)' is no process id")
                }
                return pid
            }
            if let problem = plan.problem { throw CommandFailure(.usage, problem) }
            let report = try LoadGenerator.run(plan)
            if server.json {
                try Console.printJSON(report)
            } else {
                Console.print(text(of: report))
            }
        }

        private func text(of report: BenchReport) -> String {
            var table = TextTable([
                "ROUND", "REQUESTS/S", "P50 US", "P99 US", "P99.9 US", "SERVER CPU S/M",
                "OWN CPU %",
            ])
            func add(_ name: String, _ round: RoundResult) {
                table.add([
                    name, number(round.throughput, 0), number(round.p50Microseconds, 0),
                    number(round.p99Microseconds, 0), number(round.p999Microseconds, 0),
                    round.serverCPUSecondsPerMillion.map { number($0, 2) } ?? "-",
                    number(round.generatorCPUShare * 100, 0),
                ])
            }
            for (index, round) in report.rounds.enumerated() { add("\(index + 1)", round) }
            add("median", report.median)
            let bound =
                report.isClientBound
                ? "\nclient-bound: this process took more than 90 % of a core" : ""
            return """
                \(report.command): \(report.clients) clients over \(report.nodes) node(s), \
                pipeline \(report.pipeline), \(report.keys) keys, \(report.size)-byte values
                \(table.text)\(bound)
                """
        }
    }

    struct Failover: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Measure failover time when a leader is killed.",
            discussion: """
                Each connection writes a key of a slot that the victim leads, every few milliseconds. \
                The victim's process is sent SIGKILL; the result is the longest time between two \
                acknowledged writes of one key. Afterwards every key must hold what was acknowledged.
                """)

        @OptionGroup var server: ServerOptions

        @Option(
            help: ArgumentHelp("Address of the victim's cluster port.", valueName: "host:port"))
        var victim: String

        @Option(help: "The victim's process id; omit it to kill the process yourself.")
        var pid: Int32?

        @Option(help: "Number of connections, each with its own key.")
        var connections = 8

        @Option(help: "Milliseconds between two writes of a key.")
        var interval = 5

        @Option(help: "Seconds of writing before the kill.")
        var before = 1.0

        @Option(help: "Seconds of writing after the kill.")
        var after = 4.0

        func validate() throws {
            guard connections > 0, interval > 0 else {
                throw ValidationError("--connections and --interval: expected at least 1")
            }
        }

        func run() throws {
            var plan = FailoverPlan(
                addresses: try server.addresses(),
                victim: try address(victim, "--victim"))
            plan.victimPID = pid
            plan.connectionCount = connections
            plan.intervalMilliseconds = interval
            plan.millisecondsBefore = try milliseconds(before)
            plan.millisecondsAfter = try milliseconds(after)
            plan.access = try server.access()
            let report = try FailoverProbe.run(plan)
            if server.json {
                try Console.printJSON(report)
            } else {
                Console.print(text(of: report))
            }
        }

        private func text(of report: FailoverReport) -> String {
            var table = TextTable(["KEY", "SLOT", "WRITES", "CALM GAP MS", "LONGEST GAP MS"])
            for key in report.keys {
                table.add([
                    key.key, "\(key.slot)", "\(key.writes)", number(key.calmGapMilliseconds, 1),
                    number(key.longestGapMilliseconds, 1),
                ])
            }
            let longest = number(report.longestGapMilliseconds, 1)
            return "\(table.text)\nlongest gap: \(longest) ms"
        }
    }
}

private func address(_ text: String, _ option: String) throws -> Address {
    guard let address = Address(text) else {
        throw CommandFailure(.usage, "\(option): found '\(text)', expected host:port")
    }
    return address
}

private func milliseconds(_ seconds: Double) throws -> Int {
    guard (0...86_400).contains(seconds) else {
        throw CommandFailure(.usage, "found \(seconds) seconds, expected 0 to 86400")
    }
    return Int(seconds * 1000)
}

/// With so many digits after the point.
private func number(_ value: Double, _ digits: Int) -> String {
    guard value.magnitude < 1e12 else { return "\(value)" }
    let scale = (0..<digits).reduce(1) { scale, _ in scale * 10 }
    let units = Int((value.magnitude * Double(scale)).rounded(.toNearestOrEven))
    // The scale is added for the zeros behind the point, and its 1 taken away.
    let fraction = digits == 0 ? "" : "." + "\(units % scale + scale)".dropFirst()
    return (value < 0 && units > 0 ? "-" : "") + "\(units / scale)" + fraction
}

extension Workload: ExpressibleByArgument {}
