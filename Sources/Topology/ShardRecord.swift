package import Primitives

/// What the metadata knows of a shard; its slots are in the ``SlotTable``.
package struct ShardRecord: Equatable, Sendable {
    package var id: GroupID
    /// The voters that the shard's log begins with; they never change. Sorted by replica.
    package let initialMembers: [Member]
    /// The voters that the shard is known to have. Sorted by replica.
    package var replicas: [Member]
    /// The voters that are planned. The shard's leader gets there one replica at a time. Equal to
    /// ``replicas`` when nothing moves. Sorted by replica.
    package var target: [Member]
    /// The node that should lead the shard, unless there is a reason for another one.
    package var preferredLeader: NodeID
    /// The metadata's epoch at which the shard was created.
    package var createdEpoch: UInt64

    package init(
        id: GroupID, replicas: [Member], preferredLeader: NodeID, createdEpoch: UInt64
    ) {
        self.id = id
        initialMembers = replicas.sorted()
        self.replicas = initialMembers
        target = initialMembers
        self.preferredLeader = preferredLeader
        self.createdEpoch = createdEpoch
    }

    /// The membership of a replica with an empty log. A child's has none: it must not stand for election without the keys that
    /// the child began with.
    package var initialConfiguration: Configuration {
        Configuration(voters: id.isChild ? [] : initialMembers)
    }

    /// Whether the shard is moving to other nodes.
    package var isMoving: Bool { replicas != target }

    /// The replicas that are planned and not confirmed yet.
    package var coming: [Member] { isMoving ? target.filter { !replicas.contains($0) } : [] }

    /// Whether a coming replica takes the place of one on the same node.
    package func isRebuilt(_ coming: Member) -> Bool {
        replicas.contains { $0.node == coming.node }
    }

    /// The replica that is planned for `node`, or else the one that it still has.
    package func replica(on node: NodeID) -> ReplicaID? {
        (target.first { $0.node == node } ?? replicas.first { $0.node == node })?.replica
    }

    /// Whether the replica is one of the shard's, present or planned.
    package func names(_ replica: ReplicaID) -> Bool {
        (target + replicas).contains { $0.replica == replica }
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: id.rawValue)
        for members in [initialMembers, replicas, target] {
            Configuration(voters: members).encode(into: &bytes)
        }
        bytes.append(littleEndian: preferredLeader.rawValue)
        bytes.append(littleEndian: createdEpoch)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        id = GroupID(try reader.read(UInt32.self, "shard"))
        initialMembers = try Configuration(reading: &reader).voters
        replicas = try Configuration(reading: &reader).voters
        target = try Configuration(reading: &reader).voters
        preferredLeader = NodeID(try reader.read(UInt64.self, "preferred leader"))
        createdEpoch = try reader.read(UInt64.self, "created epoch")
    }
}
