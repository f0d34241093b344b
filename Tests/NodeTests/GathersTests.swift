import Primitives
import Testing

@testable import Node
@testable import ScatterGather
@testable import Sessions

@Suite("Gathers, alone") struct GathersTests {
    private func ticket(_ services: inout LoopServices) -> ReplyTicket {
        let client = services.connect()
        return services.connections.reserveReply(for: Requester(client))
    }

    @Test("a query is finished when every loop has answered") func sum() {
        var services = ComponentRig.services { $0.loopCount = 3 }
        var gathers = Gathers()
        let number = gathers.begin(.keyCount, for: ticket(&services), using: &services)
        #expect(services.takeEffects().count == 2)
        #expect(gathers.finishPart(number, .count(1), using: &services) == nil)
        #expect(gathers.finishPart(number, .count(2), using: &services) == nil)
        guard case .count(6)? = gathers.finishPart(number, .count(3), using: &services)?.result
        else { return #expect(Bool(false), "not the sum") }
        #expect(gathers.unfinishedCount == 0)
    }

    @Test("one shard that failed fails the query, and says whether some of it is done")
    func failure() throws {
        var services = ComponentRig.services()
        var gathers = Gathers()
        let number = gathers.begin(.flush, for: ticket(&services), using: &services)
        gathers.addPart(to: number)
        gathers.addPart(to: number)
        #expect(gathers.partDone(number, using: &services) == nil)
        #expect(gathers.partFailed(number, "MISCONF", mayBeDone: false, using: &services) == nil)
        let finished = try #require(gathers.finishPart(number, .done, using: &services))
        #expect(finished.failure == "MISCONF" && finished.mayBeDone)
    }

    @Test("another loop's query is answered to that loop") func otherLoop() {
        var services = ComponentRig.services { $0.loopCount = 2 }
        var gathers = Gathers()
        let number = gathers.begin(.keyCount, number: 77, of: 1)
        #expect(gathers.finishPart(number, .count(4), using: &services) == nil)
        guard
            case .relay(.answer(77, .count(4), nil, false), 1)? =
                services.takeEffects().first
        else { return #expect(Bool(false), "not answered") }
    }
}
