import Consensus
import Keyspace
import Primitives

@testable import Replication
@testable import ShardState
@testable import Topology

/// Builds a single replica, without an event loop, disk or peers.
enum ShardRig {
    static let members = (1...3).map {
        Member(replica: ReplicaID(.init($0)), node: NodeID(.init($0)))
    }
    static let split = ShardSplit(
        child: GroupID(10_001), firstSlot: SlotID(8192), replicas: members)
    static let now = ComponentRig.later(10_000)

    /// A replica with all slots and no keys.
    static func follower(voterCount: Int = 3) -> Shard {
        let configuration = Configuration(voters: Array(members.prefix(voterCount)))
        let raft = RaftGroup(
            group: GroupID(1), replica: members[0].replica,
            recovered: RaftGroup.Recovered(
                hardState: HardState(), snapshot: nil, initialConfiguration: configuration,
                entries: [], clock: nil, isAmnesiac: false),
            settings: ComponentRig.settings().raft, seed: 1, bootID: 1, now: ComponentRig.now)
        let machine = StateMachine(kind: .shard)
        let slots = ServedSlots.Range(first: SlotID(0), last: SlotID(16_383), epoch: .init(1))
        machine.makeReady(hashSecret: 1, slots: ServedSlots(ranges: [slots]))
        machine.featureVersion = FeatureVersion.newest
        return Shard(
            group: GroupID(1), replica: members[0].replica, raft: raft, machine: machine,
            appliedConfiguration: configuration)
    }

    /// A sole voter that has applied the first entry of its term.
    static func leader() -> Shard {
        var shard = follower(voterCount: 1)
        var effects: [RaftEffect] = []
        for _ in 0..<3 {
            shard.raft.tick(now: now, into: &effects)
            shard.raft.persisted(through: shard.raft.persistSequence, now: now, into: &effects)
        }
        shard.appliedIndex = shard.raft.commitIndex
        return shard
    }

    /// Writes 100-byte values, as the entry `index` would.
    static func fill(
        _ machine: StateMachine, keyCount: Int, prefix: String = "", at index: UInt32 = 1
    ) {
        machine.keyspace.version = index
        let value = [UInt8](repeating: 120, count: 100)
        for number in 0..<keyCount {
            let key = Array("\(prefix)key\(number)".utf8)
            var found = machine.keyspace.locate(key.span, now: now.wallMilliseconds)
            machine.keyspace.setString(
                value.span, of: key.span, at: &found, deadline: Keyspace.noDeadline)
        }
    }
}
