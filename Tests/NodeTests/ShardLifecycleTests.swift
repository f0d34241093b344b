import Consensus
import Expectations
import Primitives
import Testing

@testable import Replication
@testable import ShardState

@Suite("A replica's life cycle") struct ShardLifecycleTests {
    @Test("the first split entry counts until it is truncated") func truncation() {
        var state = ShardLifecycle.active
        state.splitAppended(at: LogIndex(5))
        state.splitAppended(at: LogIndex(7))
        state.logTruncated(after: LogIndex(5))
        expect(state, equals: .splitting(at: LogIndex(5)))
        state.logTruncated(after: LogIndex(4))
        expect(state, equals: .active)
    }

    @Test("retirement is final") func retirement() {
        var state = ShardLifecycle.splitting(at: LogIndex(5))
        state.retire()
        state.logTruncated(after: .zero)
        state.endSplit()
        expect(state, equals: .retired)
    }

    @Test("a duplicate split entry is found after the first") func duplicates() {
        var shard = ShardRig.leader()
        var effects: [RaftEffect] = []
        let payload = EntryPayload.of(ShardRig.split, featureVersion: shard.featureVersion)
        for _ in 0..<2 { _ = shard.raft.propose(payload, now: ShardRig.now, into: &effects) }
        for expected in [LogIndex(2), LogIndex(3), nil] {
            shard.findSplit(after: shard.appliedIndex)
            expect(shard.lifecycle.splitIndex, equals: expected)
            expectNil(shard.brokenInvariant)
            shard.appliedIndex = shard.appliedIndex.next
        }
    }

    @Test("the earliest halt counts until a snapshot passes it") func halts() {
        var shard = ShardRig.follower()
        for index in [7, 5, 9] as [UInt64] { shard.halt(before: LogIndex(index)) }
        expect(shard.haltIndex, equals: LogIndex(5))
        shard.appliedIndex = LogIndex(10)
        expect(shard.isHalted, equals: false)
        shard.halt(before: LogIndex(11))
        expect(shard.isHalted, equals: true)
    }

    @Test("broken invariants are reported", arguments: 0..<3) func invariants(variant: Int) {
        var shard = ShardRig.leader()
        switch variant {
        case 0: shard.resolve(through: 1)
        case 1: shard.proposedByteCount = 1
        default: shard.lifecycle.splitAppended(at: LogIndex(2))
        }
        expect(shard.brokenInvariant != nil)
    }
}
