import CommandLineSupport
import EventLoop
import Expectations
import NodeProtocol
import Primitives
import Runtime
import Settings
import Testing

@testable import martlet

@Suite("Serve")
struct ServeTests {
    @Test("hands every setting to the runtime")
    func settings() throws {
        let loaded = try NodeSettings.load(
            file: nil,
            flags: [
                "--durability=periodic", "--node.data-dir=d", "--node.loops=3",
                "--listen.cluster=127.0.0.1:1", "--listen.peer=127.0.0.1:2",
                "--listen.plain=127.0.0.1:9", "--advertise.plain=q:10",
                "--listen.admin=127.0.0.1:3", "--advertise.cluster=c:4", "--advertise.peer=p:5",
                "--advertise.admin=a:6", "--cluster.name=n", "--cluster.secret=0123456789abcdef",
                "--cluster.seeds=x:7,y:8", "--cluster.shards=9", "--cluster.replicas=5",
                "--security.password=pw", "--limits.max-arguments=100",
                "--limits.max-bulk-length=2000", "--limits.query-buffer=70000",
                "--limits.max-write-size=3000", "--limits.client-output-pause=20000",
                "--limits.entry-cache=2mb", "--raft.heartbeat=100ms",
                "--raft.election-timeout=1s", "--journal.segment-size=4mb",
                "--journal.snapshot-after=8mb", "--raft.reads=lease",
            ])
        let node = NodeConfiguration(loaded) { _, _ in }
        let loop = LoopSettings(nodeID: NodeID(1), node.settings, loopCount: 3)
        expect(loop.durability, equals: .periodic)
        expect(node.settings.dataDirectory, equals: "d")
        expect(node.settings.loopCount, equals: 3)
        expect(node.settings.clusterListen.port, equals: 1)
        expect(node.settings.peerListen.port, equals: 2)
        expect(node.settings.plainListen?.port, equals: 9)
        expect(node.advertised.plain, equals: Address(host: "q", port: 10))
        expect(node.advertised.cluster, equals: Address(host: "c", port: 4))
        expect(node.advertised.peer, equals: Address(host: "p", port: 5))
        expect(node.advertised.admin, equals: Address(host: "a", port: 6))
        expect(node.settings.cluster.name, equals: "n")
        let credentials = try CredentialWatch(loaded) { _, _ in }.current
        expect(credentials.secrets, equals: [Array("0123456789abcdef".utf8)])
        expect(node.settings.cluster.seeds.map(\.port), equals: [7, 8])
        expect(node.settings.cluster.shardCount, equals: 9)
        expect(node.settings.cluster.replicationFactor, equals: 5)
        expect(loop.password, equals: Array("pw".utf8))
        expect(loop.limits.requests.argumentCount, equals: 100)
        expect(loop.limits.requests.bulkByteCount, equals: 2000)
        expect(loop.limits.queryBufferByteCount, equals: 70000)
        expect(loop.limits.writeByteCount, equals: 3000)
        expect(loop.limits.outputPauseByteCount, equals: 20000)
        expect(loop.limits.entryCacheByteCount, equals: 2 << 20)
        expect(loop.raft.heartbeatMilliseconds, equals: 100)
        expect(loop.raft.electionMilliseconds, equals: 1000)
        expect(loop.raft.leaseMilliseconds, equals: 900)
        expect(loop.wal.segmentByteCount, equals: 4 << 20)
        expect(loop.limits.snapshotLogByteCount, equals: 8 << 20)
    }

    @Test(
        "the limit of memory follows from the machine unless it is a number",
        arguments: [(nil, nil), ("auto", nil), ("0", 0), ("2mb", 2 << 20)] as [(String?, Int?)])
    func memory(text: String?, byteCount: Int?) throws {
        let flags = text.map { ["--limits.max-memory=\($0)"] } ?? []
        let node = NodeConfiguration(try NodeSettings.load(file: nil, flags: flags)) { _, _ in }
        expect(
            (node.availableMemory == nil ? node.settings.limits.memoryByteCount : nil),
            equals: byteCount)
    }

    @Test(
        "ends with the status of what keeps it from starting",
        arguments: [
            (StartError.directoryInUse(path: "d", process: 1), ProcessStatus.directory),
            (.portTaken(listener: "peer", Address(host: "h", port: 1)), .unavailable),
            (.newerFormat(path: "d", ""), .badData), (.corrupt(path: "d", ""), .badData),
            (.identity(path: "d", ""), .badData),
            (.system(SystemError(code: 24, operation: "open")), .internalError),
        ])
    func statuses(error: StartError, status: ProcessStatus) {
        expect(ProcessStatus(error), equals: status)
    }
}
