import Keyspace
import Primitives
import Topology

/// The part of a shard split that divides numbered databases' partitions of sharded streams by their hash slots.
struct PartitionSplit {
    private var remaining: [(number: Int, split: WholeSplit)] = []

    init() {}

    /// Call it before `parent` gives any database away. The split of spread keys covers database 0's partitions.
    init(of parent: ReplicatedState) {
        guard parent.featureVersion >= FeatureVersion.numberedStreams else { return }
        for (number, database) in parent.numberedDatabases.enumerated()
        where database.keyspace.partitionCount > 0 && (number > 0 || !parent.spreadRules.isActive) {
            remaining.append((number, WholeSplit()))
        }
    }

    var isDone: Bool { remaining.isEmpty }

    /// Works on about `keyCount` keys.
    mutating func advance(_ parent: ReplicatedState, _ child: ReplicatedState, keyCount: Int) {
        guard let (number, split) = remaining.last else { return }
        // A child with the database's slot has taken its whole table, and returns the parent's partitions.
        let isChildHome = DatabaseID.whole(number).slot.map(child.slots.serves) == true
        let (source, target) = isChildHome ? (child, parent) : (parent, child)
        let slots = target.slots
        let isComplete = split.advance(
            from: &source.numberedDatabases[number].keyspace,
            into: &target.numberedDatabases[number].keyspace, limit: keyCount
        ) { PartitionKey.isOne($0) && slots.serves(SlotID(key: $0)) }
        if isComplete { remaining.removeLast() }
    }
}
