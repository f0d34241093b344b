package import Consensus
package import Gossip
package import Journal
package import Primitives
package import Topology

/// One of the cores of a node.
package enum CoreID: Hashable, Sendable {
    case home
    case loop(Int)
}

/// What a frame between two nodes holds. The numbers go over the wire: append only.
package enum FrameType: UInt8, Sendable {
    /// Messages of any number of Raft groups, from or to a node of the first release.
    case consensus = 1
    /// A part of a shard's snapshot.
    case snapshotChunk = 2
    /// A message between the homes of two nodes.
    case home = 3
    /// A replica's hash of its state.
    case stateReport = 4
    /// Requests of standalone clients, for the leaders of their shards.
    case forward = 5
    /// Replies to such requests, and refusals.
    case forwarded = 6
    /// Messages of any number of Raft groups, each behind its length.
    case sizedConsensus = 7
    /// The same, for what has come by datagrams. It takes no link.
    case datagram = 8
    /// A ``MemoryNotice``, from level 6 on.
    case memory = 9
    /// A ``PeerQuery`` or its answer, between releases that know level 13.
    case query = 10
}

/// Which of the two links of a pair of nodes a frame takes.
package enum LinkKind: UInt8, Sendable {
    case consensus = 1
    case bulk = 2
}

/// What one node sends another over a link: delivered whole and in order, or not at all.
package struct PeerFrame: Equatable, Sendable {
    package var type: FrameType
    package var body: [UInt8]

    package init(type: FrameType, body: [UInt8]) {
        self.type = type
        self.body = body
    }
}

/// Which kind of client listener a connection came in on.
package enum ListenerKind: UInt8, Sendable {
    case cluster = 1
    case plain = 2
    /// The cluster listener of one loop, which clients take for a node that leads only its shards (docs/decisions/0058).
    case loop = 3
}

/// A client's connection, as a loop core names it. Never reused while the process lives.
package struct ConnectionID: Hashable, Comparable, Sendable {
    package var index: UInt32
    package var generation: UInt32

    package init(index: UInt32, generation: UInt32) {
        self.index = index
        self.generation = generation
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.index, left.generation) < (right.index, right.generation)
    }
}

/// How urgent a line of the log is.
package enum LogLevel: UInt8, Comparable, Sendable {
    case debug = 0
    case info = 1
    case warning = 2
    case error = 3

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// Why a node stops by itself; each has an exit status of its own.
package enum StopReason: Equatable, Sendable {
    /// A write or sync failed: what is on disk is unknown from here on.
    case diskFailure(String)
    /// Another live process runs with this node's identity.
    case clonedIdentity(String)
    /// The folder can't be used as it is.
    case unusable(String)

    /// Marks the exit message of a node that was removed from the cluster, for programs that read the log.
    package static let removalCode = "[node-removed]"
}

/// What a loop core asks of its shell, in the order in which it must happen.
package enum LoopEffect: Sendable {
    /// The connection has output; the shell calls ``LoopCore/sendOutput(of:_:)``.
    case clientOutput(ConnectionID)
    /// Close the connection once its output is sent.
    case closeClient(ConnectionID)
    /// Close the connection at once; the core has forgotten it already.
    case dropClient(ConnectionID)
    case pauseClient(ConnectionID)
    case resumeClient(ConnectionID)
    /// Best effort: dropped while there is no link.
    case frame(to: NodeID, PeerFrame, LinkKind)
    /// Call ``LoopCore/linkIsFree(to:now:)`` once the bulk link to the node has taken all frames.
    case tellWhenSent(NodeID)
    /// Completed, in order, by ``LoopCore/diskCompleted(_:now:)``. Whether a new segment could be made is
    /// reported separately, by ``LoopCore/segmentMade(_:now:)``.
    case disk(DiskRequest)
    /// Completed, in the order of the snapshot requests, by ``LoopCore/snapshotCompleted(_:now:)``.
    case snapshot(SnapshotRequest)
    /// Kept apart: a message is large, and every effect would be as large as it, to be copied in every turn.
    indirect case post(CoreMessage, to: CoreID)
    /// Use these `tls-…` parameters, then call ``LoopCore/tlsChanged(ticket:_:failure:)``.
    case changeTLS(ticket: UInt64, [ParameterValue])
    /// The client has sent `SYNC`: call ``LoopCore/beginExport(_:)``, and send it an RDB file.
    case exportRDB(ConnectionID)
    /// Give the memory that the process has freed back to the system.
    case releaseFreeMemory
    /// Have a ``JobRunner`` run it on another thread, then call ``LoopCore/jobFinished(_:now:)``.
    case work(WorkerJob)
    /// Stop the scripts of that job early. It is finished as usual.
    case interrupt(job: UInt64)
    case log(LogLevel, String)
    case stop(StopReason)
}

/// What the home core asks of its shell, in the order in which it must happen.
package enum HomeEffect: Sendable {
    /// A sealed packet for UDP.
    case datagram(to: Address, [UInt8])
    case frame(to: NodeID, PeerFrame)
    /// From now on, keep links to exactly these nodes, and show them the starts of this node's process.
    case links([PeerLink], StartHistory)
    /// Close all links that the node has made to this one.
    case disconnect(NodeID)
    /// Replace the identity file durably and atomically, then call
    /// ``HomeCore/identityPersisted(now:into:)``. Completions come in order.
    case persistIdentity([UInt8])
    case post(CoreMessage, to: CoreID)
    case log(LogLevel, String)
    case stop(StopReason)
    /// The node has left the cluster in good order: log this, answer what clients have sent, and end. May come several times.
    case end(String)
}

/// A node to keep links to.
package struct PeerLink: Equatable, Sendable {
    package var node: NodeID
    package var address: Address
    /// What people call the node; empty where it has no name.
    package var name: String

    package init(node: NodeID, address: Address, name: String) {
        self.node = node
        self.address = address
        self.name = name
    }

    /// How the log calls the node.
    package var label: String { node.label(named: name) }

    /// Whether one connection serves both.
    package func hasSameEnd(as other: PeerLink) -> Bool {
        node == other.node && address == other.address
    }
}

/// What the cores of one node tell each other.
package enum CoreMessage: Sendable {
    // Home to loops.

    /// To loop 0: host group 0 as this replica. Sent once, after founding or joining is durable;
    /// a loop that already hosts it (recovered from the journal) ignores it.
    case hostDirectory(ReplicaID, Configuration)
    /// To loop 0: propose to the directory; ignored when this node doesn't lead it.
    case proposeDirectory(DirectoryCommand)
    /// To loop 0: change group 0's membership, likewise.
    case changeDirectoryMembers(voters: [Member], learners: [Member])
    /// Hand the group's leadership to the node, if led here.
    case transferLeadership(GroupID, to: NodeID)
    /// An operator has given up these nodes. Groups without a leader go on without them and the replicas that can't be used;
    /// not those whose replicas here are `outdated`.
    case goOn(without: [NodeID], unusable: [QuarantinedReplica], outdated: [GroupID])
    /// The leader of group 0 says which replica of the group this node has, or should have. It is sent when
    /// the node can't know that itself: the journal's first record of the group is lost, or the group is 0.
    case currentReplica(GroupID, ReplicaID, Configuration)
    /// Neither the directory nor the shard's leader has this replica any more. Repeated until it is dropped.
    case dropReplica(GroupID, ReplicaID)
    /// What gossip knows of leaders elsewhere.
    case leaderHints([LeaderHint])
    /// All nodes of the directory that don't answer, whenever that changes.
    case absentNodes([NodeID])
    /// The ports that a node's loops have for clients, whenever that changes; empty: none.
    case loopPorts([UInt16], of: NodeID)
    /// The cluster's identity, once it is known.
    case cluster(ClusterID)
    /// Whether clients may be served; until it is told, they may.
    case standing(Standing)
    /// The directory has caught up with its leader, for the first time since the start.
    case usersAreCurrent(DirectoryState)
    /// The change that the loop asked for is made: the directory has it from this epoch on. `count` is the reply, if not `OK`.
    case parametersChanged(ticket: UInt64, epoch: UInt64, count: Int?)
    /// The change was not made, or may not have been.
    case parametersRefused(ticket: UInt64, String)

    // Loop 0 to home and to the other loops.

    /// The directory as of its last applied entry.
    case directory(DirectoryState)

    // Loops to home and to each other.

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
    /// The directory with all that this node's log holds, committed or not; sent once, when the loop starts.
    case formerDirectory(DirectoryState)
    /// The node has broken a rule of Raft, and its message was ignored.
    case contradiction(NodeID, String)
    /// About how many milliseconds the disk takes to make something durable, and what the loop's data takes in memory;
    /// once a second.
    case condition(diskMilliseconds: Int, memory: MemoryUse)
    /// What the loop did for clients; once a second.
    case activity(LoopActivity)
    /// Set parameters or change users for the whole cluster; answered with the same ticket.
    case changeDirectory(ticket: UInt64, DirectoryWish)

    // Between loops and home, either way.

    /// Messages of Raft for another node, or from it, which go by datagram (``RaftDatagrams``).
    case raftDatagram(NodeID, [UInt8])

    // A loop to itself: there are more entries to apply than one turn may take.
    case continueApplying
    // A loop to itself: the next slice of background work is due.
    case continueInBackground

    // Between loops.

    /// Consensus messages and requests for groups that live on the other loop.
    case relayed(RelayedWork)
}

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
    /// The ``ApplyLevel`` of the reporting replica's state.
    package var level: UInt16
    package var configuration: Configuration
    /// Whether ``configuration`` is committed and not joint.
    package var isSettled: Bool
    /// What keeps the reporting replica from its work.
    package var hindrance: Hindrance
    /// How far each other member's log is known to agree, and when it was last heard; empty unless this
    /// replica leads.
    package var followers: [FollowerStatus]
    /// What the replica's data takes in memory, and the requests that it has served since its process started. These and
    /// ``copiedPercent`` are 0 from releases before ``ApplyLevel/growth``.
    package var byteCount = 0
    package var requestCount = 0
    /// How much of the shard its first learner has.
    package var copiedPercent = 0
    /// Only where the leader wants a split.
    package var halves: ShardHalves?
    /// That of the log's last entry; not told to other nodes.
    package var lastTerm = Term.zero
    /// Whether a worker thread has the replica's state; not told to other nodes.
    package var isBusy = false
    /// The snapshot that the replica is receiving or loading; not told to other nodes.
    package var snapshotProgress: CatchUpProgress?

    package init(
        group: GroupID, replica: ReplicaID, term: Term, leader: Member?, isLeader: Bool,
        commitIndex: LogIndex, appliedIndex: LogIndex, lastIndex: LogIndex, keyCount: Int,
        level: UInt16 = ApplyLevel.first, configuration: Configuration, isSettled: Bool,
        hindrance: Hindrance = .none,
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
        self.level = level
        self.configuration = configuration
        self.isSettled = isSettled
        self.hindrance = hindrance
        self.followers = followers
    }
}

/// How far one follower has come, as its leader knows it.
package struct FollowerStatus: Equatable, Sendable {
    package var member: Member
    package var matchIndex: LogIndex
    package var lastHeardMilliseconds: Int
    package var hindrance: Hindrance

    package init(
        member: Member, matchIndex: LogIndex, lastHeardMilliseconds: Int,
        hindrance: Hindrance = .none
    ) {
        self.member = member
        self.matchIndex = matchIndex
        self.lastHeardMilliseconds = lastHeardMilliseconds
        self.hindrance = hindrance
    }
}

/// A replica that must not vote, acknowledge or serve any more: its node may have lost or damaged what it
/// promised to keep. It is copied again from its peers under another id (docs/decisions/0010).
package struct QuarantinedReplica: Equatable, Sendable {
    /// The end of ``reason`` after a failed checksum comparison. Stored in the journal, so it must not change.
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

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: group.rawValue)
        bytes.append(littleEndian: replica.rawValue)
        bytes.append(sized: reason)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        group = GroupID(try reader.read(UInt32.self, "group"))
        replica = ReplicaID(try reader.read(UInt64.self, "replica"))
        reason = try reader.readText("reason")
    }
}
