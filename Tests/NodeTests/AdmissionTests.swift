import Expectations
import Node
import Primitives
import Testing
import Topology

@testable import ControlPlane

@Suite("A node lets in") struct AdmissionTests {
    /// Three nodes, each of which was let in by the others.
    private static func formed(seed: UInt64 = 1) throws -> ControlPlaneWorld {
        let world = ControlPlaneWorld(seedCount: 3, seed: seed)
        try world.startAll()
        world.run(milliseconds: 5_000)
        for index in 0..<3 {
            for other in 0..<3 where other != index {
                expect(world.admission(of: index, by: other), equals: .admitted)
            }
        }
        return world
    }

    /// The machine's process ends, and the others notice.
    private static func kill(_ index: Int, in world: ControlPlaneWorld) throws {
        let (node, start) = (try require(world.node(index)), world.machines[index].starts.latest)
        world.kill(index)
        for other in 0..<3 where other != index {
            world.act(on: other) { controlPlane, now, _ in
                controlPlane.linkEnded(from: node, start, now: now.boot)
            }
        }
    }

    @Test("a node that was started again") func restart() throws {
        let world = try Self.formed()
        for _ in 0..<3 {
            try Self.kill(2, in: world)
            try world.start(2)
            world.run(milliseconds: 500)
            expect(world.admission(of: 2, by: 0), equals: .admitted)
        }
        // The other one has missed some starts.
        expect(world.admission(of: 2, by: 1), equals: .admitted)
    }

    @Test("no old copy of a node's folder, and says what to do") func oldCopy() throws {
        let world = try Self.formed()
        try Self.kill(2, in: world)
        let copy = world.machines[2].file
        try world.start(2)
        world.run(milliseconds: 500)
        expect(world.admission(of: 2, by: 0), equals: .admitted)
        try Self.kill(2, in: world)
        world.adjust(2) { $0.file = copy }
        try world.start(2)
        world.run(milliseconds: 500)
        expect(world.admission(of: 2, by: 0), equals: .refused(.oldCopy))
        let node = try require(world.node(2))
        let warnings = try require(world.status(0)?.warnings)
        expect(
            warnings.contains {
                $0.code == .staleDataDirectory
                    && $0.text.contains("martlet cluster replace \(node) NEW-ID")
            })
        // What knows the directory only by a start that the copy has too can't tell. It hears of it as soon as the copy
        // is told that it was refused.
        world.act(on: 2) { $0.refused(by: world.node(0) ?? NodeID(1), now: $1, into: &$2) }
        let refused = try require(world.status(2)?.warnings)
        expect(refused.contains { $0.text.contains("refuses this node") })
        expect(world.machines[2].disconnected, equals: [world.node(0)])
        expect(world.admission(of: 0, by: 2), equals: .refused(.mutual))
    }

    @Test("nobody while most other nodes take its folder for an old copy") func refusedByMost()
        throws
    {
        let world = ControlPlaneWorld(seedCount: 5, seed: 1)
        try world.startAll()
        world.run(milliseconds: 5_000)
        let nodes = try (0..<5).map { try require(world.node($0)) }
        for refuser in nodes[0..<2] {
            world.act(on: 4) { $0.refused(by: refuser, now: $1, into: &$2) }
        }
        expect(world.admission(of: 3, by: 4), equals: .admitted)
        expect(!world.machines[4].disconnected.contains(nodes[3]))
        world.act(on: 4) { $0.refused(by: nodes[2], now: $1, into: &$2) }
        expect(world.machines[4].disconnected.contains(nodes[3]))
        expect(world.admission(of: 3, by: 4), equals: .refused(.mutual))
        world.run(milliseconds: 3_000)
        expect(world.admission(of: 3, by: 4), equals: .admitted)
    }

    @Test("no copy that was made while the process ran") func copyOfRunning() throws {
        let world = try Self.formed()
        let copy = world.machines[2].file
        world.run(milliseconds: 200_000)
        try Self.kill(2, in: world)
        world.adjust(2) { $0.file = copy }
        try world.start(2)
        world.run(milliseconds: 500)
        expect(world.admission(of: 2, by: 0), equals: .refused(.oldCopy))
    }

    @Test("no second process of a node while the first one is connected") func clone() throws {
        let world = try Self.formed()
        let (node, start) = (try require(world.node(2)), world.machines[2].starts.latest)
        var copy = world.machines[2].starts
        copy.begin(99)
        func admission() -> Admission {
            var admission = Admission.undecided
            world.act(on: 0) { admission = $0.admit(node, starts: copy, now: $1, into: &$2) }
            return admission
        }
        expect(admission(), equals: .refused(.otherProcess))
        world.act(on: 0) { controlPlane, now, _ in
            controlPlane.linkEnded(from: node, start, now: now.boot)
        }
        expect(admission(), equals: .undecided)
        world.run(milliseconds: 100)
        expect(admission(), equals: .admitted)
    }

    @Test("no second process, which becomes a warning on all nodes while it lasts")
    func lastingRefusal() throws {
        let world = try Self.formed()
        let node = try require(world.node(2))
        var second = world.machines[2].starts
        second.begin(99)
        for peer in (1..<3).compactMap(world.node) {
            world.act(on: 0) {
                $0.linkUp(peer, featureVersion: FeatureVersion.newest, now: $1, into: &$2)
            }
        }
        func retry(seconds: Int) {
            for _ in 0..<seconds {
                world.act(on: 0) { _ = $0.admit(node, starts: second, now: $1, into: &$2) }
                world.run(milliseconds: 1_000)
            }
        }
        func codes() -> [ProblemCode] {
            (0..<3).flatMap { world.status($0)?.warnings.map(\.code) ?? [] }
        }
        retry(seconds: 4)
        expect(codes().isEmpty)
        retry(seconds: 4)
        expect(codes(), equals: [.nodeRefused, .nodeRefused, .nodeRefused])
        world.run(milliseconds: 4_000)
        expect(codes().isEmpty)
    }

    @Test("a node with another password, which is named as long as it is connected")
    func otherPassword() throws {
        let world = try Self.formed()
        let node = try require(world.node(2))
        func warnings() -> Int {
            world.status(0)?.warnings.count { $0.code == .passwordMismatch } ?? -1
        }
        for isSame in [false, false, true, false] {
            world.act(on: 0) { controlPlane, _, effects in
                controlPlane.compared(password: isSame, with: node, into: &effects)
            }
            expect(warnings(), equals: (isSame ? 0 : 1))
        }
        expect(world.machines[0].warnings.count { $0.contains("security.password") }, equals: 2)
        let start = world.machines[2].starts.latest
        world.act(on: 0) { controlPlane, now, _ in
            controlPlane.linkEnded(from: node, start, now: now.boot)
        }
        expect(warnings(), equals: 0)
    }

    @Test("no node that contradicts the log, until it is started again") func contradiction() throws
    {
        let world = try Self.formed()
        let node = try require(world.node(2))
        world.act(on: 0) {
            $0.received(.contradiction(node, "it lies"), from: .loop(0), now: $1, into: &$2)
        }
        expect(world.machines[0].disconnected, equals: [node])
        let start = world.machines[2].starts.latest
        world.act(on: 0) { controlPlane, now, _ in
            controlPlane.linkEnded(from: node, start, now: now.boot)
        }
        expect(world.admission(of: 2, by: 0), equals: .refused(.contradiction))
        expect(
            world.status(0)?.warnings.contains {
                $0.code == .logConflict && $0.text.contains("it lies")
            }, equals: true)
        try Self.kill(2, in: world)
        try world.start(2)
        world.run(milliseconds: 500)
        expect(world.admission(of: 2, by: 0), equals: .admitted)
    }

    @Test("no node with another secret; both sides name what is wrong") func otherSecret() throws {
        let world = ControlPlaneWorld(seedCount: 3, seed: 2)
        world.adjust(2) { $0.secret = 2 }
        try world.startAll()
        world.run(milliseconds: 1_000)
        for index in 0..<3 {
            let warnings = try require(world.status(index)?.warnings)
            expect(warnings.contains { $0.code == .secretMismatch })
        }
        expect(world.machines[0].warnings.count { $0.contains("cluster.secret") }, equals: 1)
    }

    @Test("the original, while an old copy that is refused runs beside it") func originalReturns()
        throws
    {
        let world = ControlPlaneWorld(seedCount: 3, extraCount: 1, seed: 4)
        for index in 0..<3 { try world.start(index) }
        world.run(milliseconds: 8_000)
        let file = world.machines[2].file
        world.kill(2)
        world.adjust(3) { $0.file = file }
        try world.start(3)
        world.run(milliseconds: 1_000)
        world.act(on: 3) { $0.refused(by: world.node(0) ?? NodeID(1), now: $1, into: &$2) }
        // The original starts later than the copy, and is let in.
        try world.start(2)
        for _ in 0..<50 {
            world.act(on: 2) {
                $0.linkUp(world.node(0) ?? NodeID(1), featureVersion: 1, now: $1, into: &$2)
            }
            // A node with an old copy of its own refuses the original, wrongly.
            world.act(on: 2) { $0.refused(by: world.node(1) ?? NodeID(1), now: $1, into: &$2) }
            guard world.machines[3].stop == nil else { break }
            world.act(on: 3) { $0.refused(by: world.node(0) ?? NodeID(1), now: $1, into: &$2) }
            world.run(milliseconds: 200)
        }
        expect(world.machines[2].stop == nil && world.machines[2].controlPlane != nil)
        guard case .clonedIdentity? = world.machines[3].stop else {
            Issue.record("the copy runs on: \(String(describing: world.machines[3].stop))")
            return
        }
    }

    @Test("datagrams of a process whose links it knows, and of no other one") func datagrams()
        throws
    {
        let world = try Self.formed()
        let (first, third) = (try require(world.node(0)), try require(world.node(2)))
        let start = world.machines[2].starts.latest
        func sent(_ body: [UInt8]) -> Bool {
            world.act(on: 2) {
                $0.received(.raftDatagram(first, body), from: .loop(0), now: $1, into: &$2)
            }
            world.run(milliseconds: 100)
            return world.machines[0].raftDatagrams.last == body
        }
        expect(sent([1]))
        world.act(on: 0) { controlPlane, now, _ in
            controlPlane.linkEnded(from: third, start, now: now.boot)
        }
        expect(sent([2]), "the link may come back")
        world.run(milliseconds: 5_000)
        expect(!sent([3]), "its links ended long ago")
        expect(world.admission(of: 2, by: 0), equals: .admitted)
        expect(sent([4]))
        try Self.kill(2, in: world)
        try world.start(2)
        world.run(milliseconds: 500)
        expect(!sent([5]), "this process has no link yet")
    }
}
