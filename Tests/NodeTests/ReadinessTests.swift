import Expectations
import Primitives
import Testing
import Topology

@testable import Node
@testable import NodeProtocol

/// What a node says while it can't know yet what it leads.
@Suite("A node that has just started") struct ReadinessTests {
    private static let loading =
        "-LOADING the node doesn't know the leaders of all shards yet: martlet health shows why\r\n"

    @Test(
        "doesn't take what it doesn't know for an empty database",
        arguments: ["DBSIZE", "SCAN 0", "KEYS *", "RANDOMKEY", "GET a"],
        [ListenerKind.cluster, .plain])
    func loading(command: String, listener: ListenerKind) throws {
        let rig = try LoopRig()
        let client = rig.connect(listener)
        expect(rig.send("\(command)\r\n", on: client), equals: "")
        rig.advance(milliseconds: 1100)
        expect(rig.takeReceived(client.id), equals: Self.loading)
        expect(rig.send("INFO persistence\r\n", on: client).contains("\r\nloading:1\r\n"))
        rig.found()
        expect(!rig.send("\(command)\r\n", on: client).hasPrefix("-"))
        expect(rig.send("INFO persistence\r\n", on: client).contains("\r\nloading:0\r\n"))
    }

    @Test("waits for the leaders of shards that it had, and then tells the truth") func restart()
        throws
    {
        let rig = try ClusterRig()
        let client = rig.connect(0)
        expect(rig.send("SET {a} 1\r\nSET {b} 1\r\nDBSIZE\r\n", on: client).hasSuffix(":2\r\n"))
        for node in 0..<3 { rig.crash(node) }
        try rig.start(0)
        // Alone it can't know whether another node leads: not even that there is nothing to count here.
        let early = rig.connect(0)
        expect(rig.send("DBSIZE\r\n", on: early), equals: "")
        rig.advance(milliseconds: 1200)
        expect(rig.take(early), equals: Self.loading)
        for node in 1..<3 { try rig.start(node) }
        rig.advance(milliseconds: 3000)
        let counts = (0..<3).map { rig.send("DBSIZE\r\n", on: rig.connect($0)) }
        expect(
            counts.compactMap { Int($0.dropFirst().dropLast()) }.reduce(0, +), equals: 2,
            "\(counts)")
    }

    @Test("goes by the cluster's database 0, whatever its own setting says")
    func databaseZero() throws {
        let rig = try LoopRig { $0.plainDatabaseZero = .sharded }
        let early = rig.connect(.plain)
        expect(rig.send("MULTI\r\n", on: early), equals: "+OK\r\n")
        rig.found(.whole(0))
        let cluster = rig.connect()
        let late = rig.connect(.plain)
        expect(rig.send("SET a 1\r\n", on: cluster), equals: "+OK\r\n")
        expect(rig.send("GET a\r\n", on: late), equals: "$-1\r\n")
        // What was queued for the other database is not done in this one.
        expect(rig.send("SET a 2\r\nEXEC\r\n", on: early).contains("-EXECABORT "))
        expect(
            rig.send("SET a 3\r\nSELECT 0\r\nGET a\r\n", on: early),
            equals: "+OK\r\n+OK\r\n$1\r\n3\r\n")
        expect(rig.send("GET a\r\n", on: late), equals: "$1\r\n3\r\n")
        expect(rig.send("GET a\r\n", on: cluster), equals: "$1\r\n1\r\n")
    }

    @Test("tells Prometheus how it is, under the name that people gave it") func metrics() throws {
        let rig = try LoopRig()
        rig.found()
        let page = rig.metrics()
        for line in [
            "martlet_ready 1", "martlet_peers{state=\"dead\"} 1", "martlet_disk_free_bytes 700",
            "martlet_disk_size_bytes 1000", "martlet_data_folder_bytes 100",
            "process_cpu_seconds_total 1.5", "process_resident_memory_bytes 4096",
            "process_open_fds 20", "process_max_fds 1024",
            "process_start_time_seconds 1700000000.5",
        ] { expect(page.contains("\n\(line)\n"), "\(line)") }
        expect(!page.contains("instance="))
        let samples = rig.metrics(of: "db-1").split(separator: "\n").filter { !$0.hasPrefix("#") }
        expect(samples.allSatisfy { $0.contains("{instance=\"db-1\"") })
    }
}
