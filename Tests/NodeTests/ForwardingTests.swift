import Expectations
import Primitives
import RESP
import Testing

@testable import Forwarding
@testable import Node
@testable import NodeProtocol
@testable import Sessions
@testable import ShardState

/// Both halves of forwarding: a standalone client's requests, and the flows over which they arrive.
@Suite("Forwarding, alone") struct ForwardingTests {
    private let leader = NodeID(9)
    private let group = GroupID(3)
    private let location = KeyLocation(sharded: SlotID(1))

    /// Sends requests of a client to the leader; `true` stands for a write.
    private func send(
        _ areWrites: [Bool], from client: SessionIndex, _ forwarding: inout Forwarding,
        _ services: inout LoopServices
    ) {
        for isWrite in areWrites {
            withRequest(isWrite ? "INCR" : "GET", "key") { request in
                let mayBegin = forwarding.beginRequest(
                    of: Requester(client), to: group, at: .node(leader), using: services)
                expect(mayBegin)
                forwarding.send(
                    request, isWrite: isWrite, at: location, to: group, for: Requester(client),
                    now: ComponentRig.now, using: &services)
            }
        }
    }

    @Test("what was certainly not done is sent again, all of it and in order") func refusal() throws
    {
        var services = ComponentRig.services()
        var forwarding = Forwarding()
        let client = services.connect(.plain)
        forwarding.open(client)
        send([true, true], from: client, &forwarding, &services)
        var body = ForwardFrame.begin(loop: 0, incarnation: 0)
        ForwardFrame.append(
            refusalFrom: ForwardNumber(attempt: 0, number: 0),
            of: FlowKey(connection: services.connections.id(of: client), group: group), to: &body
        )
        _ = try forwarding.receiveReplies(
            PeerFrame(type: .forwarded, body: body), from: leader, now: ComponentRig.now,
            using: &services)
        let isHeldBack = services.connections[client].hasRefusedRequests
        expect(isHeldBack)
        expect(forwarding.takeResending().map(\.index), equals: [client])
        let again = forwarding.requestsToResend(
            of: client, 0, now: ComponentRig.later(100), using: &services)
        expect(again.map(\.sequence), equals: [0, 1])
        expect(services.takeOutput(of: client), equals: "")
    }

    @Test("what a leader takes and refuses again and again is given up") func refusedForEver()
        throws
    {
        var services = ComponentRig.services()
        var forwarding = Forwarding()
        let client = services.connect(.plain)
        forwarding.open(client)
        send([false], from: client, &forwarding, &services)
        for second in 0..<10 {
            // It has held the request for almost a second.
            let now = ComponentRig.later(second * 1000 + 900)
            var body = ForwardFrame.begin(loop: 0, incarnation: 0)
            ForwardFrame.append(
                refusalFrom: ForwardNumber(attempt: UInt32(second), number: 0),
                of: FlowKey(connection: services.connections.id(of: client), group: group),
                to: &body)
            _ = try forwarding.receiveReplies(
                PeerFrame(type: .forwarded, body: body), from: leader, now: now, using: &services)
            expect(forwarding.takeResending().count, equals: 1)
            let later = ComponentRig.later(second * 1000 + 950)
            let again = forwarding.requestsToResend(of: client, 0, now: later, using: &services)
            let output = services.takeOutput(of: client)
            guard output.isEmpty else {
                expect(output.hasPrefix("-CLUSTERDOWN") && second >= 5)
                return
            }
            let record = try require(again.first)
            withRequest("GET", "key") { request in
                let requester = Requester(client, sequence: record.sequence, formerWait: nil)
                let mayBegin = forwarding.beginRequest(
                    of: requester, to: group, at: .node(leader), using: services)
                expect(mayBegin)
                forwarding.send(
                    request, isWrite: false, at: location, to: group, for: requester, now: later,
                    using: &services)
            }
            forwarding.endResending(of: client, using: &services)
        }
        Issue.record("it is still asked after ten seconds")
    }

    @Test("a write that was lost with its leader is uncertain, a read behind it is asked again")
    func lostLink() {
        var services = ComponentRig.services()
        var forwarding = Forwarding()
        let client = services.connect(.plain)
        forwarding.open(client)
        send([true, false], from: client, &forwarding, &services)
        forwarding.linkLost(to: leader, now: ComponentRig.now, using: &services)
        expect(services.takeOutput(of: client).hasPrefix("-UNCERTAIN"))
        expect(forwarding.takeResending().map(\.index), equals: [client])
        let again = forwarding.requestsToResend(
            of: client, 0, now: ComponentRig.now, using: &services)
        expect(again.map(\.isWrite), equals: [false])
    }

    @Test("a request whose reply is lost is given up, though later ones are answered")
    func lostReply() throws {
        var services = ComponentRig.services()
        var forwarding = Forwarding()
        let client = services.connect(.plain)
        forwarding.open(client)
        send(Array(repeating: true, count: 6), from: client, &forwarding, &services)
        let key = FlowKey(connection: services.connections.id(of: client), group: group)
        let reply = Array(":1\r\n".utf8)
        for number in 1...5 {
            var body = ForwardFrame.begin(loop: 0, incarnation: 0)
            ForwardFrame.append(
                chunk: reply.indices, of: reply.span,
                ForwardNumber(attempt: 0, number: UInt32(number)), key, to: &body)
            let now = ComponentRig.later(number * 1000)
            _ = try forwarding.receiveReplies(
                PeerFrame(type: .forwarded, body: body), from: leader, now: now, using: &services)
            forwarding.failOverdue(now: now, using: &services)
        }
        let output = services.takeOutput(of: client)
        expect(
            output.hasPrefix("-UNCERTAIN")
                && output.hasSuffix(String(repeating: ":1\r\n", count: 5)))
    }

    // MARK: The leader's side

    private func receive(
        _ numbers: [UInt32], attempt: UInt32 = 0, bytes: [UInt8] = [1],
        _ incoming: inout IncomingFlows,
        _ services: inout LoopServices
    ) -> SessionIndex? {
        let key = FlowKey(connection: ConnectionID(index: 1, generation: 0), group: group)
        let origin = ForwardOrigin.Key(node: leader, loop: 0)
        incoming.hear(from: origin, incarnation: 5, using: &services)
        var session: SessionIndex?
        for number in numbers {
            var request = ForwardedRequest(
                number: number, target: location, version: .two, occasion: .first,
                touchesKeys: true, tracking: nil)
            request.bytes = bytes
            let own = incoming.session(
                key, attempt: attempt, of: origin, now: ComponentRig.now, using: &services)
            session =
                incoming.receive(
                    request, attempt: attempt, in: own, now: ComponentRig.now, using: &services)
                ? own : nil
        }
        return session
    }

    @Test("a gap in a channel refuses all that follows it") func gap() throws {
        var services = ComponentRig.services()
        var incoming = IncomingFlows()
        let session = try require(receive([0, 2, 3], &incoming, &services))
        expect(incoming.takeRequests(of: session).map(\.number), equals: [0])
        expect(services.statistics.flowRefusals, equals: 1)
        let next = try require(receive([0, 1], attempt: 1, &incoming, &services))
        expect(next == session && incoming.takeRequests(of: next).map(\.number) == [0, 1])
    }

    @Test("a request whose parts have not come is refused") func missingParts() throws {
        var services = ComponentRig.services()
        var incoming = IncomingFlows()
        let session = try require(receive([0], bytes: [], &incoming, &services))
        expect(incoming.takeRequests(of: session).isEmpty)
        expect(services.statistics.flowRefusals, equals: 1)
    }

    @Test("an attempt is done in one term") func terms() throws {
        var services = ComponentRig.services()
        var incoming = IncomingFlows()
        let session = try require(receive([0], &incoming, &services))
        let verdicts = [
            incoming.mayDo(session, in: group, term: Term(4)),
            incoming.mayDo(session, in: group, term: Term(5)),
            incoming.mayDo(session, in: GroupID(8), term: Term(4)),
        ]
        expect(verdicts, equals: [true, false, false])
    }

    @Test("below level 12, what is taken away arrives though its leader was deposed meanwhile")
    func handedOut()
        throws
    {
        let rig = try ClusterRig { _, settings in settings.unknownMilliseconds = 5000 }
        rig.link(featureVersion: FeatureVersion.longCommands)
        let client = rig.connect(2, .plain)
        for command in [["GETDEL", "key"], ["SET", "key", "new", "GET"]] {
            rig.lead(0, group: 1)
            rig.lead(0, group: 2)
            expect(
                rig.run([["SELECT", "1"], ["SET", "key", "old"]], on: client),
                equals: "+OK\r\n+OK\r\n")
            rig.delivers = { from, to, _ in from != 0 && to != 0 }
            expect(rig.run([command], on: client), equals: "")
            rig.advance(milliseconds: 3000)
            expect(rig.take(client), equals: "")
            rig.delivers = { _, _, _ in true }
            rig.advance(milliseconds: 3000)
            expect(rig.take(client), equals: "$3\r\nold\r\n")
        }
    }
}
