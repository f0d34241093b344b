import Commands
import Expectations
import Primitives
import Testing

@testable import Node
@testable import NodeProtocol
@testable import Topology

/// Node 0 leads.
@Suite("Users") struct UserTests {
    fileprivate static let name = UserName(Array("app".utf8))

    /// Changes users as the control plane of node 0 would.
    private final class Operator {
        let rig: ClusterRig
        private var record: UserRecord?
        private var number: UInt64 = 0

        init(
            featureVersion: UInt16 = FeatureVersion.newest,
            _ adjust: @escaping (Int, inout LoopSettings) -> Void = { _, _ in }
        ) throws {
            rig = try ClusterRig(adjust: adjust)
            rig.link(featureVersion: featureVersion)
            rig.propose(
                .setFeatureVersions(
                    (0..<3).map {
                        NodeFeatureVersion(
                            node: ClusterRig.nodeID($0), featureVersion: FeatureVersion.users)
                    })
            )
            rig.advance(milliseconds: 300)
        }

        func set(_ rules: String, of name: UserName = UserTests.name) throws {
            var user = User(allowsChannels: false)
            try user.change(
                by: rules.split(separator: " ").map { Array($0.utf8) }, allowsChannels: false,
                setting: nil)
            number += 1
            rig.propose(
                .changeUsers(
                    UserChange(
                        node: ClusterRig.nodeID(0),
                        mark: ParameterChangeMark(process: 1, number: number),
                        edits: [UserChange.Edit(name, from: record, to: user.encode())])))
            record = UserRecord(rules: user.encode(), createdEpoch: 0)
            rig.advance(milliseconds: 200)
        }

        func login(_ node: Int, password: String = "pw") -> ClusterRig.Client {
            let client = rig.connect(node, .plain)
            expect(rig.run([["AUTH", "app", password]], on: client), equals: "+OK\r\n")
            return client
        }
    }

    @Test(
        "capturing values needs the permission to read them from feature version 16",
        arguments: [FeatureVersion.capturePermissions - 1, FeatureVersion.capturePermissions],
        [0, 1])
    func capturedValues(featureVersion: UInt16, node: Int) throws {
        let users = try Operator(featureVersion: featureVersion)
        try users.set("on >pw ~* +@stream +@transaction +eval")
        let client = users.login(node)
        func rule(_ key: String) -> [String] { ["STREAM.SET", key, "CAPTURE", "k", "VALUES", "9"] }
        let call = "return redis.pcall(unpack(ARGV))"
        let ways = [
            [rule("a")], [["MULTI"], rule("b"), ["EXEC"]], [["EVAL", call, "0"] + rule("c")],
        ]
        for requests in ways {
            let replies = users.rig.run(requests, on: client)
            users.rig.advance(milliseconds: 100)
            let all = replies + users.rig.take(client)
            let end =
                featureVersion < FeatureVersion.capturePermissions ? "+OK\r\n" : "on its prefix\r\n"
            expect(all.hasSuffix(end), "\(all)")
        }
    }

    @Test(
        "a script's write on the replica port gets READONLY from feature version 16",
        arguments: [FeatureVersion.replicaScripts - 1, FeatureVersion.replicaScripts], [0, 1])
    func replicaPort(featureVersion: UInt16, node: Int) throws {
        let users = try Operator(featureVersion: featureVersion)
        try users.set("on >pw ~a +@all")
        let client = users.rig.connect(node, .replica)
        func call(_ line: String...) -> [String] {
            ["EVAL", "return redis.pcall(unpack(ARGV))", "0"] + line
        }
        func run(_ requests: [String]...) -> String {
            let replies = users.rig.run(requests, on: client)
            users.rig.advance(milliseconds: 100)
            return replies + users.rig.take(client)
        }
        let refusal =
            featureVersion < FeatureVersion.replicaScripts ? "-ERR Write commands" : "-READONLY "
        expect(run(call("INCR", "a")).hasPrefix(refusal))
        expect(run(["AUTH", "app", "pw"]), equals: "+OK\r\n")
        expect(run(call("INCR", "a")).hasPrefix(refusal))
        expect(run(["MULTI"], call("INCR", "a"), ["EXEC"]).contains(refusal))
        expect(run(call("GET", "a")), equals: "$-1\r\n")
        expect(run(call("GET", "b")).hasPrefix("-ERR The user executing"))
        expect(run(["MULTI"], call("GET", "b"), ["EXEC"]).contains("-ERR The user executing"))
    }

    @Test("ONCE recognizes a restricted user's script that ran before the upgrade")
    func onceOfFeatureVersionNine() throws {
        let users = try Operator(featureVersion: FeatureVersion.users)
        try users.set("on >pw ~a* +@all")
        let client = users.login(0)
        let requests = [
            ["MULTI"], ["ONCE", "a-once", "PX", "60000"],
            ["EVAL", "return redis.call('INCR', 'a')", "0"], ["EXEC"],
        ]
        let first = users.rig.run(requests, on: client)
        users.rig.link()
        expect(first.hasSuffix(":1\r\n") && users.rig.run(requests, on: client) == first)
    }

    @Test(
        "replicas that know different rights run a script alike", arguments: [0, 1], [false, true])
    func scripts(node: Int, isQueued: Bool) throws {
        let admin = try Operator()
        let rig = admin.rig
        try admin.set("on >pw +@all ~*")
        rig.delivers = { _, to, message in to != 2 || message.group != .metadata }
        try admin.set("on >pw +@all -incr ~a*")
        let script = """
            redis.pcall('INCR', 'a1') redis.pcall('SET', 'b', 1)
            redis.call('SET', 'a2', tostring(redis.acl_check_cmd('get', 'b')))
            return redis.call('EXISTS', 'a1')
            """
        let eval = ["EVAL", script, "0"]
        let reply = rig.run(isQueued ? [["MULTI"], eval, ["EXEC"]] : [eval], on: admin.login(node))
        expect(reply.hasSuffix(":0\r\n"))
        expect(
            rig.run([["MGET", "a2", "b"]], on: rig.connect(0, .plain)),
            equals: "*2\r\n$5\r\nfalse\r\n$-1\r\n")
        rig.advance(milliseconds: 1000)
        for group: UInt32 in [1, 2] {
            expect(rig.stateHash(0, group: group), equals: rig.stateHash(2, group: group))
        }
    }

    @Test("neither a client nor a script can send rights of its own") func forged() throws {
        let admin = try Operator()
        try admin.set("on >pw +@all ~a*")
        let client = admin.login(0)
        expect(
            admin.rig.run([["eval\0", "return 1", "0"]], on: client).hasPrefix(
                "-ERR unknown command"))
        let reply = admin.rig.run(
            [["EVAL", "return redis.call('eval\\0', 'return 1', 0)", "0"]], on: client)
        expect(reply.hasPrefix("-ERR Unknown Redis command called from script"))
    }

    @Test("a guard that is not allowed any more ends the whole transaction") func guarded() throws {
        let admin = try Operator()
        try admin.set("on >pw +@all ~*")
        let client = admin.login(1)
        _ = admin.rig.run([["MULTI"], ["ONCE", "job", "PX", "1000"], ["INCR", "n"]], on: client)
        try admin.set("on >pw +@all -once ~*")
        expect(
            admin.rig.run([["EXEC"]], on: client).hasPrefix(
                "-EXECABORT Transaction discarded because of: NOPERM"))
        expect(admin.rig.run([["GET", "n"]], on: client), equals: "$-1\r\n")
    }

    @Test("who has logged in before the node knew its users isn't served when its patience ends")
    func early() throws {
        let admin = try Operator { node, settings in
            if node == 2 { settings.userPatienceMilliseconds = 5000 }
        }
        let client = admin.rig.connect(2, .plain)
        try admin.set("on >pw +@all ~*", of: .standard)
        expect(admin.rig.run([["GET", "a"]], on: client), equals: "")
        admin.rig.advance(milliseconds: 5200)
        expect(admin.rig.take(client).hasPrefix("-NOAUTH"))
    }

    @Test("backups need rights on all keys, and the log of denials keeps only the start of a name")
    func limits() throws {
        let admin = try Operator()
        try admin.set("on >pw +@all ~a*")
        let (rig, client) = (admin.rig, admin.login(0))
        _ = rig.run([["CLIENT", "SETNAME", String(repeating: "n", count: 5000)]], on: client)
        for request in [["BACKUP.READ", "0", "0", "0"], ["BACKUP.WRITE", "0", "b", "0", "x"]] {
            expect(rig.run([request], on: client).hasPrefix("-NOPERM"))
        }
        let log = rig.run([["ACL", "LOG"]], on: client)
        expect(log.contains("name=nnn") && log.utf8.count < 3000)
    }

    @Test(
        "a node that has just started makes clients wait, and accepts no password until its users are current"
    )
    func start() throws {
        let admin = try Operator { node, settings in
            if node == 2 { settings.userPatienceMilliseconds = 5000 }
        }
        let rig = admin.rig
        try admin.set("on >old +@all ~*")
        rig.delivers = { _, to, message in to != 2 || message.group != .metadata }
        try admin.set("on >new +@all ~*")
        let client = rig.connect(2, .plain)
        expect(rig.run([["AUTH", "app", "old"]], on: client), equals: "")
        rig.advance(milliseconds: 5200)
        expect(rig.take(client).hasPrefix("-LOADING"))
        let implicit = rig.connect(2, .plain)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 3000)
        expect(rig.run([["AUTH", "app", "old"]], on: client).hasPrefix("-LOADING"))
        expect(rig.run([["ACL", "WHOAMI"]], on: client), equals: "$7\r\ndefault\r\n")
        rig.tell(2, .usersAreCurrent(ClusterMetadata()))
        expect(rig.run([["AUTH", "app", "new"]], on: client), equals: "+OK\r\n")
        expect(rig.run([["PING"]], on: implicit), equals: "+PONG\r\n")
    }
}
