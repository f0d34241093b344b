/// What a frame between two nodes holds. The numbers go over the wire: append only.
package enum FrameType: UInt8, Sendable {
    /// Messages of any number of Raft groups, from or to a node of the first release.
    case consensus = 1
    /// A part of a shard's snapshot.
    case snapshotChunk = 2
    /// A message between the homes of two nodes.
    case controlPlane = 3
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
    /// A ``MemoryNotice``, from feature version 6 on.
    case memory = 9
    /// A ``PeerQuery`` or its answer, between releases that know feature version 13.
    case query = 10
    /// A ``SharedHeartbeat``, from feature version 15 on.
    case sharedHeartbeat = 11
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
