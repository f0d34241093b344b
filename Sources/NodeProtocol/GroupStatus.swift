import Consensus
import Primitives
import Telemetry
import Topology

/// What a loop reports of a group that it hosts.
package struct GroupStatus: Equatable, Sendable {
    package var group: GroupID
    package var replica: ReplicaID
    package var term: Term
    package var leader: Member?
    package var isLeader: Bool
    package var commitIndex: LogIndex
    package var appliedIndex: LogIndex
    package var lastIndex: LogIndex
    package var keyCount: Int
    /// The ``FeatureVersion`` of the reporting replica's state.
    package var featureVersion: UInt16
    package var configuration: Configuration
    /// Whether ``configuration`` is committed and not joint.
    package var isSettled: Bool
    /// What keeps the reporting replica from its work.
    package var impairment: ReplicaImpairment
    /// How far each other member's log is known to agree, and when it was last heard; empty unless this
    /// replica leads.
    package var followers: [FollowerStatus]
    /// What the replica's data takes in memory, and the requests that it has served since its process started. These and
    /// ``copiedPercent`` are 0 from releases before ``FeatureVersion/growth``.
    package var byteCount = 0
    package var requestCount = 0
    /// How much of the shard its first learner has.
    package var copiedPercent = 0
    /// Only where the leader wants a split.
    package var halves: ShardHalves?
    /// That of the log's last entry; not told to other nodes.
    package var lastTerm = Term.zero
    /// Whether a worker thread has the replica's state, and no other replica is far ahead; not told to other nodes.
    package var isBusy = false
    /// The snapshot that the replica is receiving or loading; not told to other nodes.
    package var snapshotProgress: CatchUpProgress?

    package init(
        group: GroupID, replica: ReplicaID, term: Term, leader: Member?, isLeader: Bool,
        commitIndex: LogIndex, appliedIndex: LogIndex, lastIndex: LogIndex, keyCount: Int,
        featureVersion: UInt16 = FeatureVersion.first, configuration: Configuration,
        isSettled: Bool,
        impairment: ReplicaImpairment = .none,
        followers: [FollowerStatus]
    ) {
        self.group = group
        self.replica = replica
        self.term = term
        self.leader = leader
        self.isLeader = isLeader
        self.commitIndex = commitIndex
        self.appliedIndex = appliedIndex
        self.lastIndex = lastIndex
        self.keyCount = keyCount
        self.featureVersion = featureVersion
        self.configuration = configuration
        self.isSettled = isSettled
        self.impairment = impairment
        self.followers = followers
    }
}

/// How far one follower has come, as its leader knows it.
package struct FollowerStatus: Equatable, Sendable {
    package var member: Member
    package var matchIndex: LogIndex
    package var lastHeardMilliseconds: Int
    package var impairment: ReplicaImpairment
    /// Whether it needs long to apply what another replica has applied; not told to other nodes.
    package var hasApplyBacklog: Bool
    /// Whether it has acknowledged an entry of the leader's term, without which it gets no vote; not told to other nodes.
    package var hasCurrentTerm: Bool

    package init(
        member: Member, matchIndex: LogIndex, lastHeardMilliseconds: Int,
        impairment: ReplicaImpairment = .none, hasApplyBacklog: Bool = false,
        hasCurrentTerm: Bool = true
    ) {
        self.hasCurrentTerm = hasCurrentTerm
        self.hasApplyBacklog = hasApplyBacklog
        self.member = member
        self.matchIndex = matchIndex
        self.lastHeardMilliseconds = lastHeardMilliseconds
        self.impairment = impairment
    }
}

/// A replica that must not vote, acknowledge or serve any more: its node may have lost or corrupted what it
/// promised to keep. It is copied again from its peers under another id (docs/decisions/0010).
package struct QuarantinedReplica: Equatable, Sendable {
    /// The end of ``reason`` after a failed checksum comparison. Stored in the WAL, so it must not change.
    package static let divergence = "its state differs from that of the majority"

    package var group: GroupID
    package var replica: ReplicaID
    /// What is wrong, with the file and the offset if they are known.
    package var reason: String

    package init(group: GroupID, replica: ReplicaID, reason: String) {
        self.group = group
        self.replica = replica
        self.reason = reason
    }

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: group.rawValue)
        bytes.append(littleEndian: replica.rawValue)
        bytes.append(sized: reason)
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        group = GroupID(try reader.read(UInt32.self, "group"))
        replica = ReplicaID(try reader.read(UInt64.self, "replica"))
        reason = try reader.readText("reason")
    }
}
