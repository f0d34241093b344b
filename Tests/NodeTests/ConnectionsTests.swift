import Expectations
import Primitives
import Testing

@testable import Node
@testable import Sessions

@Suite("Connections, alone") struct ConnectionsTests {
    @Test("replies leave in the order of the requests, whatever is answered first") func order() {
        var services = ComponentRig.services()
        let client = services.connect()
        let first = services.connections.reserveReply(for: Requester(client))
        let second = services.connections.reserveReply(for: Requester(client))
        services.answer(second, "second")
        expect(services.takeOutput(of: client), equals: "")
        services.answer(first, "first")
        expect(services.takeOutput(of: client), equals: "+first\r\n+second\r\n")
    }

    @Test("a reply that is taken back leaves nothing behind") func cancelled() {
        var services = ComponentRig.services()
        let client = services.connect()
        let reply = services.connections.beginReply(to: Requester(client))
        services.connections.writer.simple("half")
        services.connections.cancelReply(reply)
        _ = services.refuse(Requester(client), .clusterDown)
        expect(services.takeOutput(of: client), equals: "-CLUSTERDOWN The cluster is down\r\n")
    }

    @Test("a reply to a connection that is gone goes nowhere") func gone() {
        var services = ComponentRig.services()
        let client = services.connect()
        let ticket = services.connections.reserveReply(for: Requester(client))
        services.connections.remove(client)
        let next = services.connect()
        expect(next, equals: client)
        services.answer(ticket, "late")
        expect(services.takeOutput(of: next), equals: "")
    }

    @Test("a session that waits for replies is looked at when they have come, and not before")
    func waking() {
        var services = ComponentRig.services()
        let client = services.connect()
        let ticket = services.connections.reserveReply(for: Requester(client))
        services.connections.suspend(client, until: .replies, now: ComponentRig.now)
        expect(services.connections.takeSuspended().isEmpty)
        services.answer(ticket, "done")
        expect(services.connections.takeSuspended(), equals: [client])
    }

    @Test("a session that waits for a leader is looked at each time") func polling() {
        var services = ComponentRig.services()
        let client = services.connect()
        services.connections.suspend(client, until: .leader(GroupID(1)), now: ComponentRig.now)
        for _ in 0..<3 {
            let suspended = services.connections.takeSuspended()
            expect(suspended, equals: [client])
            services.connections.keepSuspended(suspended)
        }
        let isAwaited = [GroupID(1), GroupID(2)].map { services.connections.isAwaited($0) }
        expect(isAwaited, equals: [true, false])
    }

    @Test("a connection is closed once what it asked for is answered") func closing() {
        var services = ComponentRig.services()
        let client = services.connect()
        let ticket = services.connections.reserveReply(for: Requester(client))
        services.connections.close(client, into: &services.outbox)
        expect(services.takeEffects().isEmpty)
        services.answer(ticket, "done")
        guard case .closeClient? = services.takeEffects().first else {
            return expect(Bool(false), "not closed")
        }
    }
}
