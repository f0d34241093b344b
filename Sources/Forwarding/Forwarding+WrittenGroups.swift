import Primitives
import Sessions
import ShardState

/// The shards that a client's `WAIT` must cover.
extension Forwarding {
    /// The groups to which the client has written through another loop or node.
    package func groupsWrittenElsewhere(by session: SessionIndex) -> [GroupID] {
        clients[session].flows.filter(\.hasWrittenElsewhere).map(\.group)
    }

    /// Records the groups that a client wrote before it migrated to this loop.
    package mutating func noteEarlierWrites(to groups: [GroupID], by session: SessionIndex) {
        for group in groups where clients[session].flow(to: group) == nil {
            var flow = OutgoingFlow(group: group, target: .here(.zero))
            flow.hasWrittenElsewhere = true
            clients[session].flows.append(flow)
        }
    }
}
