import Expectations
import Testing

@testable import Sessions

/// Loop 0 of three.
private final class BarrierRig {
    var services = ComponentRig.services { $0.loopCount = 3 }
    var barrier = MigrationBarrier(loopCount: 3)

    func receive(_ message: MigrationBarrier.Message, from loop: Int) -> LoopEffect? {
        _ = services.takeEffects()
        barrier.receive(message, from: loop, into: &services.outbox)
        return services.takeEffects().first
    }

    func grants(_ loop: Int) -> Bool {
        guard case .relay(.migration(.response(true)), loop)? = receive(.request, from: loop)
        else { return false }
        return true
    }

    func defers(_ number: UInt64, _ query: NodeQuery = .unblock(id: 1, isError: false)) -> Bool {
        barrier.deferIfRaised(query, number: number)
    }

    func released() -> [UInt64] { barrier.takeReleasedQueries().map(\.number) }
}

@Suite struct MigrationBarrierTests {
    private let rig = BarrierRig()

    @Test(arguments: [true, false]) func needsEveryLoopsGrant(isGranted: Bool) {
        rig.barrier.request(into: &rig.services.outbox)
        expectNil(rig.receive(.response(isGranted: isGranted), from: 1))
        expect(!rig.barrier.isAcquired && rig.defers(1))
        expect(rig.receive(.response(isGranted: true), from: 2) != nil)
        expect(rig.barrier.isAcquired == isGranted && rig.released().isEmpty)
        rig.barrier.release(into: &rig.services.outbox)
        expect(rig.released() == [1] && rig.barrier.mayRequest)
    }

    @Test func clientQueriesWaitForAllHolders() {
        expect(!rig.defers(1))
        expect(rig.grants(1) && rig.grants(2))
        expect(rig.defers(2) && rig.defers(3) && !rig.defers(4, .keyCount))
        _ = rig.receive(.release, from: 1)
        expect(rig.released().isEmpty)
        _ = rig.receive(.release, from: 2)
        expect(rig.released(), equals: [2, 3])
    }

    @Test func overlappingMigrationsCannotStarveAQuery() {
        expect(rig.grants(1) && rig.defers(1))
        expect(!rig.grants(2) && !rig.barrier.mayRequest)
        _ = rig.receive(.release, from: 1)
        expect(rig.released(), equals: [1])
    }
}
