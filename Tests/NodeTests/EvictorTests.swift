import Expectations
import Keyspace
import Primitives
import Testing

@testable import Replication
@testable import ShardState

@Suite("The evictor") final class EvictorTests {
    private var evictor = Evictor()
    private let (now, rules) = (ShardRig.now, EvictionRules(.allKeysLRU))

    init() { evictor.adopt(rules) }

    private func cache(_ shard: consuming Shard, keyCount: Int = 1000) -> Shard {
        ShardRig.fill(shard.ownedMachine, keyCount: keyCount)
        var state = DatabaseMemory()
        (state.policy, state.evictableByteCount) = (.allKeysLRU, keyCount * 100)
        state.endYouth(at: shard.appliedIndex)
        shard.local.memory.databases[.sharded] = state
        return shard
    }

    private func ask(_ shard: borrowing Shard) {
        shard.local.memory.add(.init(database: .sharded, byteCount: 2000, index: LogIndex(1)))
    }

    @Test("divides a shortage among the shards with evictable keys") func shortage() {
        var shards = TypedArray<ShardIndex, Shard>()
        for count in [1000, 0, 1000] { shards.append(cache(ShardRig.leader(), keyCount: count)) }
        var memory = MemoryWatch()
        memory.allowance = Allowance(limit: 190_000)
        memory.own.hasPresentRules = true
        (memory.own.used, memory.own.evictable) = (200_000, 200_000)
        memory.compareWithLimit()
        let asks = evictor.divideShortage(of: &memory, among: shards, now: now)
        expect(asks.map(\.shard.rawValue), equals: [0, 2])
        let excess = asks.map(\.ask.byteCount).reduce(0, +) - memory.shortage
        expect((0...2).contains(excess))
        expect(!memory.own.spread.isEmpty)
    }

    @Test("evicts only on request, with one entry in flight") func oneEntry() {
        var shard = cache(ShardRig.leader())
        expect(Evictor.mayEvict(in: shard, now: now), equals: false)
        ask(shard)
        expect(Evictor.mayEvict(in: shard, now: now), equals: true)
        shard.open.isEvicting = true
        expect(Evictor.mayEvict(in: shard, now: now), equals: false)
    }

    @Test("removes victims on apply, unless they were rewritten", arguments: [false, true])
    func victims(areRewritten: Bool) throws {
        let shard = cache(ShardRig.leader())
        let machine = shard.ownedMachine
        shard.local.attach(machine)
        ask(shard)
        var work = 0
        let chosen = evictor.chooseVictims(
            in: shard, shardCount: 1, fault: nil, now: now, work: &work)
        let eviction = try require(chosen.first).eviction
        expect(machine.keyCount(of: .sharded), equals: 1000)
        expect(Evictor.mayEvict(in: shard, now: now), equals: false)
        if areRewritten { ShardRig.fill(machine, keyCount: 1000, at: 2) }
        let entry = LogEntry(
            term: Term(1), index: LogIndex(3), kind: .command, stamp: now.wallMilliseconds,
            payload: [UInt8]())
        let (step, _) = Evictor.apply(
            eviction, of: entry, to: .sharded, in: machine, ComponentRig.settings())
        expect(
            machine.keyCount(of: .sharded),
            equals: 1000 - (areRewritten ? 0 : eviction.prints.count))
        // A repeated request is reduced by what has been freed since.
        ask(shard)
        expect(
            shard.local.memory.askedByteCount(of: .sharded), equals: max(0, 2000 - step.byteCount))
    }

    @Test("is outvoted 2 s after a majority's consent has lapsed") func consent() {
        let shard = cache(ShardRig.follower(), keyCount: 0)
        let stricter = EvictionConsent(EvictionRules(.volatileLRU))
        evictor.receive(EvictionConsent(rules), from: ShardRig.members[1].node, now: now.boot)
        for milliseconds in [0, 4999, 5000, 7000, 7001] {
            let time = now.boot.advanced(milliseconds: milliseconds)
            evictor.receive(stricter, from: ShardRig.members[2].node, now: time)
            let isOutvoted = evictor.isOutvoted(at: 0, of: shard, canAgree: true, now: time)
            expect(isOutvoted, equals: (milliseconds > 7000))
        }
        expect(evictor.takeOutvotedWarning() != nil)
        expectNil(evictor.takeOutvotedWarning())
    }

    @Test("advertises new rules at once") func advertising() {
        expect(evictor.takeDueConsent(now: now.boot), equals: EvictionConsent(rules))
        expectNil(evictor.takeDueConsent(now: now.boot))
        evictor.adopt(EvictionRules())
        expect(evictor.takeDueConsent(now: now.boot), equals: EvictionConsent(rawValue: 0))
    }
}
