import Expectations
import Primitives
import Settings
import Testing

/// Loads `text` as `node.toml`, beside the files that a test names.
private func load(
    _ text: String, environment: [String: String] = [:], flags: [String] = [],
    others: [(path: String, content: String)] = []
) throws(SettingsError) -> NodeSettings {
    let files = SettingsFiles { path throws(FileFailure) in
        if path == "node.toml" { return text }
        guard let other = others.first(where: { $0.path == path }) else {
            throw FileFailure(reason: "No such file or directory")
        }
        return other.content
    }
    return try NodeSettings.load(
        file: "node.toml", environment: Array(environment), flags: flags, files: files)
}

private func refusal(
    _ text: String, environment: [String: String] = [:], flags: [String] = []
) -> String {
    do throws(SettingsError) {
        _ = try load(text, environment: environment, flags: flags)
        return "accepted"
    } catch {
        return error.description
    }
}

private let accessChoices = """
    expected a loopback address or one of these:
        martlet serve --requirepass PASSWORD    (or security.password, or MARTLET_SECURITY_PASSWORD)
        martlet serve --insecure                (open to anyone; or MARTLET_SECURITY_INSECURE=true)
    """

@Suite("Settings")
struct SettingsLoaderTests {
    @Test(
        "the Sentinel port opens the replica port, unless that is off, taken or mapped",
        arguments: [
            ([], "127.0.0.1:16379"), (["--listen.plain=127.0.0.2:6400"], "127.0.0.2:16400"),
            (["--listen.replica=127.0.0.1:6380"], "127.0.0.1:6380"),
            (["--listen.replica=off"], nil), (["--listen.sentinel=off"], nil),
            (["--listen.sentinel=127.0.0.1:16379"], nil), (["--listen.plain=127.0.0.1:60000"], nil),
            (["--advertise.plain=127.0.0.1:6400"], nil),
        ] as [([String], String?)])
    func replicaPort(flags: [String], address: String?) throws {
        let settings = try load("[listen]\nsentinel = \"127.0.0.1:26379\"", flags: flags)
        expect(settings.replicaListen.map { "\($0)" }, equals: address)
        let isUnwanted = flags.contains { $0.hasSuffix("=off") }
        expect(
            settings.warnings.map(\.key),
            equals: address == nil && !isUnwanted ? ["listen.replica"] : [])
    }

    @Test("are the defaults without a file or flags")
    func defaults() throws {
        try expect(NodeSettings.load(file: nil), equals: .standard)
        try expect(load(""), equals: .standard)
    }

    @Test("record what differs from the defaults, also where the last value is none")
    func changes() throws {
        let settings = try NodeSettings.load(
            file: nil, environment: [("MARTLET_LIMITS_MAX_MEMORY", "1gb")],
            flags: ["--limits.max-memory=auto", "--listen.plain=off", "--raft.heartbeat=60ms"])
        expect(settings.limits, equals: NodeLimits())
        expectNil(settings.plainListen)
        expect(Array(settings.literals.keys), equals: ["listen.plain", "raft.heartbeat"])
        expect(settings.literals["listen.plain"], equals: "\"off\"")
    }

    @Test("come from the file, and a flag overrides it")
    func layers() throws {
        let text = """
            durability = "periodic"
            [node]
            loops = 2
            [cluster]
            name = "prod"
            secret = "0123456789abcdef"
            seeds = ["a.example:17000", "[::1]:17001"]
            [limits]
            max-bulk-length = 1048576
            query-buffer = "2gb"
            [raft]
            election-timeout = "1s"
            """
        let settings = try load(
            text, flags: ["--node.loops", "4", "--cluster.name=other", "--log.format", "json"])
        expect(settings.durability, equals: .periodic)
        expect(settings.loopCount, equals: 4)
        expect(settings.cluster.name, equals: "other")
        expect(settings.logFormat, equals: .json)
        expect(
            settings.cluster.seeds,
            equals: [
                Address(host: "a.example", port: 17000), Address(host: "::1", port: 17001),
            ])
        expect(settings.limits.requests.bulkByteCount, equals: 1_048_576)
        expect(settings.limits.queryBufferByteCount, equals: 2 << 30)
        expect(settings.electionMilliseconds, equals: 1000)
    }

    @Test("read secrets from the file that they name, without the line's end")
    func secretFile() throws {
        let settings = try load(
            "[cluster]\nsecret = \"file:keys/secret\"",
            others: [("keys/secret", "0123456789abcdef\n")])
        expect(settings.secret, equals: "0123456789abcdef")
    }

    @Test("take a byte-order mark for no text") func mark() throws {
        let settings = try load(
            "\u{FEFF}[cluster]\nname = \"prod\"\nsecret = \"file:keys/secret\"",
            others: [("keys/secret", "\u{FEFF}\n0123456789abcdef\n")])
        expect(settings.cluster.name, equals: "prod")
        expect(settings.secret, equals: "0123456789abcdef")
    }

    @Test(
        "are refused with the place, what was found, what was expected and the nearest key",
        arguments: [
            (
                "[cluster]\nsecret = \"0123456789abcdef\"\nseeds = [\"a:1\", 7001]",
                "node.toml: cluster.seeds[1]: found the integer 7001, expected an address and port "
                    + "(\"host:17000\")"
            ),
            (
                "[cluster]\nsedes = []",
                "node.toml: cluster.sedes: found an unknown key, expected a setting of "
                    + "docs/reference/configuration.md; did you mean cluster.seeds?"
            ),
            (
                "[cluster]\nreplica = 5",
                "node.toml: cluster.replica: found an unknown key, expected a setting of "
                    + "docs/reference/configuration.md; did you mean cluster.replicas?"
            ),
            (
                "[clutser]\nname = \"x\"",
                "node.toml: clutser: found an unknown key, expected a setting of "
                    + "docs/reference/configuration.md; did you mean cluster?"
            ),
            (
                "loops = 2",
                "node.toml: loops: found an unknown key, expected a setting of "
                    + "docs/reference/configuration.md; did you mean node.loops?"
            ),
            (
                "xyzzyplugh = 2",
                "node.toml: xyzzyplugh: found an unknown key, expected a setting of "
                    + "docs/reference/configuration.md"
            ),
            (
                "node = 3",
                "node.toml: node: found the integer 3, expected a section [node]"
            ),
            (
                "[node]\nloops = \"two\"",
                "node.toml: node.loops: found the text \"two\", expected an integer from 1 to 64"
            ),
            (
                "[node]\nloops = 65",
                "node.toml: node.loops: found the integer 65, expected an integer from 1 to 64"
            ),
            (
                "[limits]\ndatabases = \"1:lru\"",
                "node.toml: limits.databases: found the text \"1:lru\", expected rules for databases, but 'lru' is no policy: "
                    + "take one of volatile-lru, volatile-lfu, volatile-random, volatile-ttl, allkeys-lru, allkeys-lfu, "
                    + "allkeys-random, noeviction"
            ),
            (
                "durability = \"always\"",
                "node.toml: durability: found the text \"always\", expected \"sync\" or \"periodic\""
            ),
            (
                "[raft]\nheartbeat = 50",
                "node.toml: raft.heartbeat: found the integer 50, expected a duration from 10ms to "
                    + "10s, with its unit (\"300ms\")"
            ),
            (
                "[security]\npassword = 12345",
                "node.toml: security.password: found an integer, expected a text of 1 to 512 bytes, "
                    + "or \"file:PATH\""
            ),
            (
                "[cluster]\nsecret = \"hunter2\"",
                "node.toml: cluster.secret: found a text of 7 bytes, expected a text of 16 to 1024 "
                    + "bytes, or \"file:PATH\""
            ),
            (
                "[cluster]\nsecret = \"file:gone\"",
                "node.toml: cluster.secret: found the file gone, which can't be read (No such file "
                    + "or directory), expected a text of 16 to 1024 bytes, or \"file:PATH\""
            ),
            (
                "[listen]\ncluster = \"localhost:7000\"",
                "node.toml: listen.cluster: found the text \"localhost:7000\", expected a numeric "
                    + "address and port to listen on (\"127.0.0.1:7000\", \"[::1]:7000\")"
            ),
        ])
    func refusals(text: String, message: String) {
        expect(refusal(text), equals: message)
    }

    @Test(
        "are refused where they contradict each other",
        arguments: [
            (
                "[cluster]\nseeds = [\"a:1\"]",
                "cluster.secret: found no value, expected the secret that all nodes share, since "
                    + "cluster.seeds names some"
            ),
            (
                "[cluster]\nsecret = \"0123456789abcdef\"\nseeds = [\"a:1\", \"b:1\", \"a:1\"]",
                "node.toml: cluster.seeds[2]: found a:1 again, expected each seed once"
            ),
            (
                "[cluster]\nsecret = \"0123456789abcdef\"\nseeds = [\"a:1\"]\nstandalone = true",
                "node.toml: cluster.standalone: found true, though cluster.seeds names others, "
                    + "expected one of the two settings"
            ),
            (
                "[listen]\nmetrics = \"0.0.0.0:7080\"",
                "node.toml: listen.metrics: found 0.0.0.0:7080, expected another port than "
                    + "listen.admin's"
            ),
            (
                "[node]\nloops = 2\n[listen]\nloop-step = 40",
                "node.toml: listen.loop-step: found 40, which gives an event loop port 7080, expected another port than "
                    + "listen.admin's"
            ),
            (
                "[node]\nloops = 64\n[listen]\nloop-step = 1001",
                "node.toml: listen.loop-step: found 1001, which gives an event loop port 71064, expected ports up to 65535, "
                    + "counted from that of listen.cluster"
            ),
            (
                "[listen]\npeer = \"127.0.0.1:7000\"",
                "node.toml: listen.peer: found 127.0.0.1:7000, expected another port than "
                    + "listen.cluster's"
            ),
            (
                "[listen]\npeer = \"0.0.0.0:17000\"\n[cluster]\nsecret = \"0123456789abcdef\"\nseeds = [\"a:1\"]",
                "advertise.host: found no value, expected the name or address at which others reach "
                    + "listen.peer"
            ),
            (
                "[listen]\ncluster = \"10.0.0.1:7000\"",
                "node.toml: listen.cluster: found 10.0.0.1:7000, not on loopback, without a "
                    + "password, \(accessChoices)"
            ),
            (
                "[raft]\nheartbeat = \"200ms\"",
                "raft.election-timeout: found 300ms, expected at least three times raft.heartbeat "
                    + "(200ms)"
            ),
        ])
    func contradictions(text: String, message: String) {
        expect(refusal(text), equals: message)
    }

    @Test("have one host for all listeners that have no other address")
    func advertisedHost() throws {
        let settings = try load(
            """
            [listen]
            peer = "0.0.0.0:17000"
            plain = "0.0.0.0:6380"
            [advertise]
            host = "a.example"
            cluster = "b.example:1"
            [security]
            password = "x"
            """)
        expect(settings.peerAddress, equals: Address(host: "a.example", port: 17000))
        expect(settings.plainAddress, equals: Address(host: "a.example", port: 6380))
        expect(settings.clusterAddress, equals: Address(host: "b.example", port: 1))
        expect(settings.adminAddress, equals: Address(host: "127.0.0.1", port: 7080))
        try expect(
            load("[listen]\npeer = \"[::]:1\"\n[advertise]\nhost = \"fd00::1\"").peerAddress,
            equals: Address(host: "fd00::1", port: 1))
        for wrong in ["a.example:7000", "[::1]", "", "a b"] {
            expect(refusal("[advertise]\nhost = \"\(wrong)\""), differsFrom: "accepted", "\(wrong)")
        }
    }

    @Test("allow a client listener off loopback with a password, or when insisted on")
    func openListener() {
        let open = "[listen]\ncluster = \"10.0.0.1:7000\"\n"
        expect(refusal(open + "[security]\npassword = \"x\""), equals: "accepted")
        expect(refusal(open, flags: ["--security.insecure"]), equals: "accepted")
    }

    @Test("name line and column of a syntax error")
    func syntaxErrors() {
        expect(refusal("[node]\nloops = = 2").hasPrefix("node.toml:2:9: found a syntax error"))
        expect(refusal("[node]\nloops = 1\nloops = 2").hasPrefix("node.toml:3:"))
    }

    @Test(
        "refuse flags as they refuse the file",
        arguments: [
            (
                ["--cluster.nmae", "x"],
                "--cluster.nmae: found an unknown key, expected a setting of docs/reference/configuration.md; "
                    + "did you mean cluster.name?"
            ),
            (
                ["--node.loops=0"],
                "--node.loops: found the integer 0, expected an integer from 1 to 64"
            ),
            (["--node.loops"], "--node.loops: found no value, expected an integer from 1 to 64"),
            (["loops"], "loops: found an argument, expected --KEY VALUE or --KEY=VALUE"),
            (
                ["--cluster.seeds", "a:1,b"],
                "--cluster.seeds[1]: found the text \"b\", expected an address and port "
                    + "(\"host:17000\")"
            ),
        ])
    func flags(flags: [String], message: String) {
        expect(refusal("", flags: flags), equals: message)
    }

    @Test("come from the environment, which overrides the file and is overridden by flags")
    func environment() throws {
        let settings = try load(
            "[cluster]\nname = \"file\"\n[node]\nloops = 2\n[log]\nformat = \"json\"",
            environment: [
                "MARTLET_CLUSTER_NAME": "environment", "MARTLET_NODE_LOOPS": "3",
                "MARTLET_CLUSTER_SEEDS": "a:1,b:2", "MARTLET_CLUSTER_SECRET": "file:keys/secret",
                "MARTLET": "/usr/bin/martlet", "PATH": "/bin",
            ],
            flags: ["--node.loops", "4"], others: [("keys/secret", "0123456789abcdef\n")])
        expect(settings.cluster.name, equals: "environment")
        expect(settings.loopCount, equals: 4)
        expect(settings.logFormat, equals: .json)
        expect(settings.cluster.seeds.map(\.host), equals: ["a", "b"])
        expect(settings.secret, equals: "0123456789abcdef")
    }

    @Test("point to CONFIG SET when given a runtime parameter")
    func runtimeParameter() {
        let error = #expect(throws: SettingsError.self) {
            _ = try NodeSettings.load(
                file: nil, environment: [(key: "MARTLET_SCRIPT_WORK_LIMIT", value: "5")],
                flags: ["--script-work-limit=5", "--limits.script-work-limit=5", "--limit=5"],
                runtimeParameters: ["script-work-limit"])
        }
        let problems: [SettingProblem] = error?.problems ?? []
        let hasHint = problems.map { $0.expected.hasSuffix("set it with CONFIG SET)") }
        expect(hasHint, equals: [true, true, true, false])
    }

    @Test(
        "refuse variables as they refuse the file",
        arguments: [
            (
                "MARTLET_CLUSTER_SEDES", "a:1",
                "MARTLET_CLUSTER_SEDES: found an unknown variable, expected a setting of "
                    + "docs/reference/configuration.md; did you mean MARTLET_CLUSTER_SEEDS?"
            ),
            (
                "MARTLET_PASSWORD", "hunter2",
                "MARTLET_PASSWORD: found an unknown variable, expected a setting of "
                    + "docs/reference/configuration.md; did you mean MARTLET_SECURITY_PASSWORD?"
            ),
            (
                "MARTLET_NODE_LOOPS", "0",
                "MARTLET_NODE_LOOPS: found the integer 0, expected an integer from 1 to 64"
            ),
            (
                "MARTLET_CLUSTER_SEEDS", "a:1,b",
                "MARTLET_CLUSTER_SEEDS[1]: found the text \"b\", expected an address and port "
                    + "(\"host:17000\")"
            ),
            (
                "MARTLET_CLUSTER_SEEDS", "",
                "MARTLET_CLUSTER_SEEDS[0]: found the text \"\", expected an address and port "
                    + "(\"host:17000\")"
            ),
            (
                "MARTLET_LISTEN_CLUSTER", "10.0.0.1:7000",
                "MARTLET_LISTEN_CLUSTER: found 10.0.0.1:7000, not on loopback, without a password, "
                    + accessChoices
            ),
        ])
    func variables(name: String, value: String, message: String) {
        expect(refusal("", environment: [name: value]), equals: message)
    }

    @Test(
        "pass over what Kubernetes tells of services whose names begin with \"martlet\"",
        arguments: [
            "MARTLET_SERVICE_HOST", "MARTLET_SERVICE_PORT", "MARTLET_SERVICE_PORT_CLUSTER",
            "MARTLET_PORT", "MARTLET_PORT_6379_TCP", "MARTLET_PORT_6379_TCP_PROTO",
            "MARTLET_PORT_17000_UDP_ADDR", "MARTLET_CLIENTS_SERVICE_HOST",
            "MARTLET_CLIENTS_PORT_7000_TCP_PORT",
        ])
    func serviceLinks(name: String) {
        expect(refusal("", environment: [name: "tcp://10.0.0.1:6379"]) == "accepted")
    }

    @Test(
        "refuse a port that somebody has set under such a name",
        arguments: ["MARTLET_PORT", "MARTLET_PLAIN_PORT"])
    func numberedPorts(name: String) {
        let message = refusal("", environment: [name: "6380"])
        expect(message.hasPrefix("\(name): found an unknown variable, "))
    }

    @Test("name everything that is wrong at once")
    func allProblems() {
        let message = refusal("durability = 1\n[node]\nloop = 1")
        expect(message.split(separator: "\n").count, equals: 2)
    }

    @Test("say which file can't be read")
    func missingFile() {
        let error = #expect(throws: SettingsError.self) {
            _ = try NodeSettings.load(file: "/nonexistent/node.toml")
        }
        expect(
            error?.description,
            equals: "/nonexistent/node.toml: found a file that can't be read (No such file or "
                + "directory), expected settings in TOML")
    }
}
