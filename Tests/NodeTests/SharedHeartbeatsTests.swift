import Consensus
import Expectations
import NodeProtocol
import Primitives
import ShardState
import Testing

@testable import Replication

@Suite("A shard stays awake") struct ShardUseTests {
    @Test(
        "briefly after a lone request, and as usual once another follows",
        arguments: [([10_000, 10_005], 200), ([10_000, 11_000], 2_000), ([10_000, 15_000], 200)])
    func patience(uses: [Int], expected: Int) {
        var use = ShardUse()
        for time in uses {
            use.note(now: Instant.zero.advanced(milliseconds: time), isAsleep: true)
        }
        expect(use.patience(usual: 2_000), equals: expected)
    }
}

@Suite("Sleeping shards share one heartbeat per peer") struct SharedHeartbeatsTests {
    private static let peer = PeerLoop(node: NodeID(7), loop: 0)

    private static func at(_ milliseconds: Int) -> Instant {
        Instant.zero.advanced(milliseconds: 1_000 + milliseconds)
    }

    private static func sleeping(_ groups: [Int], as role: Role) -> SharedHeartbeats {
        var heartbeats = SharedHeartbeats(electionMilliseconds: 300)
        var state = RaftGroup.Mark()
        state.role = role
        for group in groups {
            heartbeats.add(
                ShardIndex(group), of: GroupID(UInt32(group)), in: state, peers: [peer], now: at(0))
        }
        return heartbeats
    }

    private static func heartbeat(leading groups: [Int], timeout: UInt16 = 300) -> SharedHeartbeat {
        var leader = sleeping(groups, as: .leader)
        var heartbeat = SharedHeartbeat(.alive, fromLoop: 0, toLoop: 0)
        heartbeat.digest = leader.takeDue(now: at(0)).first?.digest ?? 0
        heartbeat.electionMilliseconds = timeout
        return heartbeat
    }

    @Test(
        "and wake if the two disagree about them",
        arguments: [([1, 2], false), ([1], true), ([1, 2, 3], true), ([], true)])
    func digests(led: [Int], isAlarm: Bool) {
        var follower = Self.sleeping([1, 2], as: .follower)
        let alarm = follower.receive(
            Self.heartbeat(leading: led), from: Self.peer.node, now: Self.at(10))
        expect((alarm?.reply == .mismatch), equals: isAlarm)
    }

    @Test("and wake after 175 ms of silence") func silence() {
        var follower = Self.sleeping([1], as: .follower)
        _ = follower.receive(Self.heartbeat(leading: [1]), from: Self.peer.node, now: Self.at(100))
        let first = stride(from: 100, to: 400, by: 5).first {
            !follower.tick(now: Self.at($0)).isEmpty
        }
        expect(first, equals: 275)
    }

    @Test("but not in the first tick after a stall of their own") func stall() {
        var follower = Self.sleeping([1], as: .follower)
        for time in [0, 10] { _ = follower.tick(now: Self.at(time)) }
        let counts = [900, 910].map { follower.tick(now: Self.at($0)).count }
        expect(counts, equals: [0, 1])
    }

    @Test("three times in the shorter election timeout", arguments: [(900, 10), (150, 20)])
    func rate(timeout: Int, count: Int) {
        var leader = Self.sleeping([1, 2, 3], as: .leader)
        let answer = Self.heartbeat(leading: [], timeout: UInt16(timeout))
        _ = leader.receive(answer, from: Self.peer.node, now: Self.at(0))
        let sent = stride(from: 0, to: 1_000, by: 10).flatMap { leader.takeDue(now: Self.at($0)) }
        expect(sent.count, equals: count)
    }
}
