import Gossip
import Primitives
import Telemetry
import Topology

/// One of the cores of a node.
package enum CoreID: Hashable, Sendable {
    case controlPlane
    case loop(Int)
}

/// What the cores of one node tell each other.
package enum CoreMessage: Sendable {
    // Control plane to loops.

    /// To loop 0: host group 0 as this replica. Sent once, after bootstrapping or joining is durable;
    /// a loop that already hosts it (recovered from the WAL) ignores it.
    case hostMetadata(ReplicaID, Configuration)
    /// To loop 0: propose to the metadata; ignored when this node doesn't lead it.
    case proposeMetadata(MetadataCommand)
    /// To loop 0: change group 0's membership, likewise.
    case changeMetadataMembers(voters: [Member], learners: [Member])
    /// Hand the group's leadership to the node, if led here.
    case transferLeadership(GroupID, to: NodeID)
    /// An operator has given up these nodes. Groups without a leader go on without them and the replicas that can't be used;
    /// not those whose replicas here are `outdated`.
    /// In the `promoted` groups, this node's learner is ahead of all surviving voters.
    case goOn(
        without: [NodeID], unusable: [QuarantinedReplica], outdated: [GroupID], promoted: [GroupID])
    /// The leader of group 0 says which replica of the group this node has, or should have. It is sent when
    /// the node can't know that itself: the WAL's first record of the group is lost, or the group is 0.
    case currentReplica(GroupID, ReplicaID, Configuration, from: NodeID)
    /// Neither the metadata nor the shard's leader has this replica any more. Repeated until it is dropped.
    case dropReplica(GroupID, ReplicaID)
    /// What gossip knows of leaders elsewhere.
    case leaderHints([LeaderHint])
    /// All nodes of the metadata that don't answer, whenever that changes.
    case absentNodes([NodeID])
    /// Whenever it changes.
    case proximity(Proximity)
    /// The ports that a node's loops have for clients, whenever that changes; empty: none.
    case loopPorts([UInt16], of: NodeID)
    /// The cluster's identity, once it is known.
    case cluster(ClusterID)
    /// Whether clients may be served; until it is told, they may.
    case standing(Standing)
    /// The node is cut off from its cluster; `nil` once it no longer is.
    case isolation(Isolation?)
    /// The metadata has caught up with its leader, for the first time since the start.
    case usersAreCurrent(ClusterMetadata)
    /// A peer confirms that the data directory was not rolled back. With several running peers, a quorum might leave out the one
    /// that has the latest writes.
    case vouched(hasSeveralPeers: Bool)
    /// How many milliseconds the node's wall clock is ahead of the majority's, whenever that changes; `nil`: no majority agrees.
    case clockError(Int64?)
    /// The change that the loop asked for is made: the metadata has it from this epoch on. `count` is the reply, if not `OK`.
    case parametersChanged(ticket: UInt64, epoch: UInt64, count: Int?)
    /// The change was not made, or may not have been.
    case parametersRefused(ticket: UInt64, String)

    // Loop 0 to the control plane and to the other loops.

    /// The metadata as of its last applied entry.
    case metadata(ClusterMetadata)

    // Loops to the control plane and to each other.

    /// The groups that changed; every second, all groups.
    case groupStatus([GroupStatus])
    /// All replicas that this loop has and must not use, once a second while there are any, and when
    /// they change.
    case quarantines([QuarantinedReplica])
    /// The loop has dropped a replica, because another one has taken its place.
    case replicaDropped(GroupID, ReplicaID)
    /// The addresses of the cluster's nodes when this node stopped, as far as its log tells; sent once, when
    /// the loop starts. Without them, the nodes of a cluster whose seeds were all replaced could not find
    /// each other after a power cut.
    case formerPeers([Address])
    /// The metadata with all that this node's log holds, committed or not; sent once, when the loop starts.
    case formerMetadata(ClusterMetadata)
    /// The loop's replicas are confirmed, or have caught up; sent once, after a start with a ``StartDoubt``.
    case probationEnded
    /// The node has broken a rule of Raft, and its message was ignored.
    case contradiction(NodeID, String)
    /// About how many milliseconds the disk takes to make something durable, and what the loop's data takes in memory;
    /// once a second.
    case condition(diskMilliseconds: Int, memory: MemoryUse)
    /// What the loop did for clients; once a second.
    case activity(LoopActivity)
    /// Set parameters or change users for the whole cluster; answered with the same ticket.
    case changeMetadata(ticket: UInt64, MetadataRequest)

    // Between loops and the control plane, either way.

    /// Messages of Raft for another node, or from it, which go by datagram (``RaftDatagrams``).
    case raftDatagram(NodeID, [UInt8])

    // A loop to itself: there are more entries to apply than one turn may take.
    case continueApplying
    // A loop to itself: the next slice of background work is due.
    case continueInBackground

}
