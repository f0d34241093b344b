import Expectations
import Node
import Primitives
import Testing

@Suite("INFO") struct InfoTests {
    /// The fields of some sections, by name.
    private func fields(
        _ rig: ClusterRig, _ client: ClusterRig.Client, _ sections: String...
    ) -> [String: String] {
        let lines = rig.run([["INFO"] + sections], on: client).split(separator: "\r\n")
        let pairs = lines.map { $0.split(separator: ":", maxSplits: 1).map(String.init) }
        return Dictionary(
            uniqueKeysWithValues: pairs.filter { $0.count == 2 }.map { ($0[0], $0[1]) })
    }

    @Test("tells of all loops", arguments: [1, 2]) func allLoops(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        let other = rig.connect(0, loop: loops - 1)
        for name in ["{a}", "{b}"] {
            expect(rig.run([["SET", name, "v"]], on: client), equals: "+OK\r\n")
        }
        expect(rig.run([["SET", "{b}2", "v", "PX", "100000"]], on: other), equals: "+OK\r\n")
        let found = fields(rig, client)
        expect(found["connected_clients"], equals: "2")
        let keyspace = try require(found["db0"]).split { "=,".contains($0) }
        expect(keyspace.prefix(5), equals: ["keys", "3", "expires", "1", "avg_ttl"])
        expect((99_000...100_000).contains(try require(Int(keyspace[5]))))
        expect(found["martlet_groups_led"], equals: "2")
        expect(found["martlet_groups_hosted"], equals: "3")
        expect(found["total_connections_received"], equals: "2")
        // INFO itself is the fourth.
        expect(found["total_commands_processed"], equals: "4")
        try expect(require(found["used_memory"].flatMap { Int($0) }), above: 0)
        expect(found["total_error_replies"], equals: "0")
    }

    @Test("counts each command and each error once", arguments: [1, 2])
    func once(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let client = rig.connect(0)
        rig.delivers = { from, to, _ in from != 0 && to != 0 }
        // DBSIZE is tried again and again until the write is there.
        expect(rig.run([["SET", "{b}", "v"], ["DBSIZE"]], on: client), equals: "")
        rig.advance(milliseconds: 100)
        rig.delivers = { _, _, _ in true }
        rig.advance(milliseconds: 500)
        expect(rig.take(client), equals: "+OK\r\n:1\r\n")
        _ = rig.run([["INCR", "{b}"], ["HGET", "{b}", "f"], ["NOSUCH"]], on: client)
        let found = fields(rig, client, "stats")
        expect(found["total_commands_processed"], equals: "5")
        expect(found["total_error_replies"], equals: "3")
    }

    @Test("shows who waits, what goes in and out, and how fast", arguments: [1, 2])
    func service(loops: Int) throws {
        let rig = try ClusterRig(loops: loops)
        let waiting = rig.connect(0, loop: loops - 1)
        rig.delivers = { _, to, _ in to != 2 }
        expect(
            rig.run([["SET", "{b}", "1"], ["WAIT", "2", "0"]], on: waiting), equals: "+OK\r\n")
        let client = rig.connect(0)
        expect(fields(rig, client, "clients")["blocked_clients"], equals: "1")
        rig.advance(milliseconds: 1000)
        for _ in 0..<50 { expect(rig.run([["PING"]], on: client), equals: "+PONG\r\n") }
        let before = fields(rig, client, "stats")
        rig.advance(milliseconds: 1000)
        let after = fields(rig, client, "stats")
        expect(before["total_net_input_bytes"], differsFrom: after["total_net_input_bytes"])
        expect(after["instantaneous_ops_per_sec"], equals: "51")
        let input = try require(after["instantaneous_input_kbps"])
        try expect(require(Double(input)), above: 0.5)
    }

    @Test("gives the sections that were asked for")
    func sections() throws {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        let reply = rig.run([["INFO", "CPU", "nosuch", "Cluster"]], on: client)
        expect(reply, equals: "$39\r\n# CPU\r\n\r\n# Cluster\r\ncluster_enabled:1\r\n\r\n")
        expect(rig.run([["INFO", "nosuch"]], on: client), equals: "$0\r\n\r\n")
        for all in ["all", "EVERYTHING", "default"] {
            expect(rig.run([["INFO", all]], on: client).contains("# Keyspace"))
        }
    }
}
