import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import NodeProtocol
@testable import Sessions

@Suite("File descriptors") struct DescriptorTests {
    private static let refusal = "-ERR max number of clients reached\r\n"

    private func bootstrapped(_ adjust: (inout LoopSettings) -> Void) throws -> LoopRig {
        let rig = try LoopRig(adjust: adjust)
        rig.found()
        return rig
    }

    /// Sets a parameter as the metadata does.
    private func set(_ rig: LoopRig, _ name: String, _ value: String) {
        let mark = ParameterChangeMark(process: 1, number: 1)
        let change = ParameterChange(
            node: LoopRig.node, mark: mark, values: [ParameterValue(name, value)])
        rig.post(.proposeMetadata(.setParameters(change)), to: 0)
        rig.advance(milliseconds: 100)
    }

    // MARK: Clients

    @Test("one client more than there may be is refused, and counted until RESETSTAT")
    func limit() throws {
        let rig = try bootstrapped { $0.limits.clientCount = 3 }
        expect(
            (0...4).map { rig.refusal(besides: $0) },
            equals: [nil, nil, nil] + [
                Self.refusal, Self.refusal,
            ])
        let client = rig.connect()
        let info = rig.run([["INFO"]], on: client)
        expect(
            info.contains("\r\nmaxclients:3\r\n") && info.contains("\r\nrejected_connections:2\r\n")
        )
        expect(rig.metrics().contains("\nmartlet_connections_rejected_total 2\n"))
        expect(rig.metrics().contains("\nmartlet_max_clients 3\n"))
        expect(rig.run([["CONFIG", "RESETSTAT"]], on: client), equals: "+OK\r\n")
        expect(
            rig.run([["INFO", "stats"]], on: client).contains("\r\nrejected_connections:0\r\n"))
    }

    @Test("CONFIG SET maxclients counts instead of the file's number")
    func parameter() throws {
        let rig = try bootstrapped { $0.limits.clientCount = 3 }
        set(rig, "maxclients", "2")
        expectNil(rig.refusal(besides: 1))
        expect(rig.refusal(besides: 2), equals: Self.refusal)
        expect(
            rig.run([["CONFIG", "GET", "maxclients"]], on: rig.connect()),
            equals: "*2\r\n$10\r\nmaxclients\r\n$1\r\n2\r\n")
    }

    @Test("where there are too few descriptors there are fewer clients, and the log says so once")
    func lowered() throws {
        let kept = DescriptorPlan(count: 0, loopCount: 1, nodeCount: 1).reservedCount
        let rig = try bootstrapped { $0.descriptorCount = kept + 50 }
        rig.advance(milliseconds: 3000)
        expectNil(rig.refusal(besides: 49))
        expect(rig.refusal(besides: 50), equals: Self.refusal)
        let lines = rig.log.filter { $0.contains("file descriptor limit") }
        expect(lines.count, equals: 1)
        let line = try require(lines.first)
        for part in [
            "limit is \(kept + 50) ", "reserves \(kept):", "only 50 clients", "\(kept + 10_000) (",
        ] {
            expect(line.contains(part), "\(line)")
        }
        let client = rig.connect()
        expect(rig.run([["CONFIG", "GET", "maxclients"]], on: client).hasSuffix("\r\n50\r\n"))
        expect(
            rig.run([["CONFIG", "SET", "maxclients", "51"]], on: client),
            equals:
                "-ERR CONFIG SET failed (possibly related to argument 'maxclients') - The operating "
                + "system is not able to handle the specified number of clients, try with 50\r\n")
        expect(rig.changes.isEmpty)
    }

    @Test("with enough of them nothing is said") func enough() throws {
        let rig = try bootstrapped { $0.descriptorCount = 20_000 }
        expect(!rig.log.contains { $0.contains("descriptor") })
    }

    @Test("more loops and nodes keep more of them, and somebody can always connect")
    func plan() {
        let sizes = [1, 3, 9]
        for loops in sizes {
            let kept = sizes.map {
                DescriptorPlan(count: 0, loopCount: loops, nodeCount: $0).reservedCount
            }
            expect(kept == kept.sorted() && Set(kept).count == kept.count)
            let plan = DescriptorPlan(count: 10, loopCount: loops, nodeCount: 3)
            expect(plan.clientCount(of: 100), equals: 1)
            // Every loop of every node may come at once, and strangers beside them.
            expect(plan.unprovenCountOfLoop * loops, above: 2 * loops * 2)
            expect(plan.unprovenCount, above: plan.unprovenCountOfLoop * loops)
        }
    }

    // MARK: The disk

    @Test("a new segment that finds none is no sign of a full disk, and writes go on later")
    func segment() throws {
        let rig = try bootstrapped { _ in }
        let client = rig.connect()
        rig.isDiskFull = true
        rig.refusalCode = 24
        let value = String(repeating: "v", count: 2000)
        var reply = "+OK\r\n"
        for number in 0..<60 where reply == "+OK\r\n" {
            reply = rig.run([["SET", "{b}\(number)", value]], on: client)
        }
        expect(reply.hasPrefix("-MISCONF Errors writing to the journal: Too many open files"))
        expect(rig.counters().fullDisks, equals: 0)
        expect(!rig.log.contains { $0.contains("the disk is full") })
        expect(rig.log.count { $0.contains("the WAL is waiting for a file descriptor") }, equals: 1)
        rig.isDiskFull = false
        rig.advance(milliseconds: 300)
        expect(rig.run([["SET", "{b}", "x"]], on: client), equals: "+OK\r\n")
    }

    @Test("a write that waits for one is no sign of a hung disk") func write() throws {
        let rig = try bootstrapped { _ in }
        rig.isDiskSlow = true
        rig.noteDescriptors(areUsedUp: true)
        let client = rig.connect()
        expect(rig.run([["SET", "{b}", "1"]], on: client), equals: "")
        rig.advance(milliseconds: 1000)
        expect(rig.counters().hungDisks, equals: 0)
        expect(!rig.log.contains { $0.contains("the disk is stalled") })
        rig.isDiskSlow = false
        rig.finishDisk()
        expect(rig.takeReceived(client.id), equals: "+OK\r\n")
    }
}
