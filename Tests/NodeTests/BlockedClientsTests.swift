import Expectations
import Keyspace
import Primitives
import Testing

@testable import Sessions
@testable import ShardState

@Suite("The schedule of blocked clients") final class BlockedClientsTests {
    private var blocked = BlockedClients()
    private var queue = BlockedClientQueue()
    private let shard = ShardIndex(0)

    private func block(_ number: UInt64, isRead: Bool = true, for milliseconds: Int64)
        -> WaitingPlace
    {
        let place = WaitingPlace(shard: shard, number: number, isRead: isRead)
        blocked.add(place, milliseconds: milliseconds, now: ComponentRig.now.boot)
        return place
    }

    private func timeouts(at milliseconds: Int, served: WaitingPlace? = nil) -> [BlockedClients
        .Timeout]
    {
        let now = ComponentRig.later(milliseconds).boot
        var due: [BlockedClients.Timeout] = []
        while let next = blocked.nextTimeout(
            now: now, graceEnd: now.advanced(milliseconds: 100), isBlocked: { $0 != served })
        { due.append(next) }
        return due
    }

    /// Blocks reads on one key, and returns their line.
    private func line(ofCount count: Int) -> UInt64 {
        for _ in 0..<count {
            _ = queue.add(.init(database: .sharded, slot: SlotID(0), request: [0]), keys: [7])
        }
        return queue.lines(waitingFor: 7)[0]
    }

    /// Returns the reads that one turn retries. With `wasServed`, they compete and have that outcome.
    private func run(_ wakeup: ReadWakeup?, wasServed: Bool? = nil) -> [UInt64] {
        guard var wakeup else { return [] }
        var tried: [UInt64] = []
        while let number = wakeup.next(in: queue) {
            tried.append(number)
            if let wasServed { wakeup.pace(wasServed: wasServed, at: 1000) }
        }
        blocked.postpone(wakeup)
        return tried
    }

    @Test("times out in order, except for served and unlimited requests") func order() {
        let (late, early, served) = (block(1, for: 30), block(2, for: 20), block(3, for: 25))
        _ = (block(4, for: 0), block(5, for: .max))
        expect(timeouts(at: 19), equals: [])
        expect(timeouts(at: 30, served: served), equals: [.expired(early), .expired(late)])
        expect(timeouts(at: 1_000_000), equals: [])
    }

    @Test("reports a write that outlasts its grace period") func grace() {
        let write = block(1, isRead: false, for: 10)
        expect(timeouts(at: 10), equals: [.expired(write)])
        expect(timeouts(at: 109), equals: [])
        expect(timeouts(at: 110), equals: [.unresolved(write)])
        expect(timeouts(at: 1000), equals: [])
    }

    @Test("drops the deadlines of ended waits") func compaction() {
        let places = (1...100).map { block($0, for: 10) }
        for _ in 1..<100 { blocked.noteEnd { $0 == places[0] } }
        expect(timeouts(at: 10), equals: [.expired(places[0])])
    }

    @Test("wakes reads in batches, and finishes a pass before it repeats") func batches() {
        let line = line(ofCount: 600)
        expect(run(blocked.wake(line, on: shard)), equals: Array(1...500))
        expect(run(blocked.wake(line, on: shard)), equals: [])
        for batch in [501...600, 1...500, 501...600] as [ClosedRange<UInt64>] {
            expect(blocked.takeWakeups().flatMap { run($0) }, equals: Array(batch))
        }
        expect(blocked.hasWakeups, equals: false)
    }

    @Test("wakes one competing read per change or pause") func pacing() {
        let line = line(ofCount: 4)
        expect(run(blocked.wake(line, on: shard), wasServed: true), equals: [1])
        expect(blocked.hasRunnableWakeup { _ in true }, equals: false)
        expect(run(blocked.wake(line, on: shard), wasServed: true), equals: [2])
        let paused = blocked.takeWakeups().first
        expect([paused?.isDue(at: 1001), paused?.isDue(at: 1002)], equals: [false, true])
        expect(run(paused, wasServed: false), equals: [3])
        expect(blocked.hasWakeups, equals: false)
    }
}
