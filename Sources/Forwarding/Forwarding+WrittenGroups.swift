import Primitives
import Sessions
import ShardState

/// The shards that a client's `WAIT` must cover.
extension Forwarding {
    /// The groups to which the client has written through another loop or node.
    package func groupsWrittenElsewhere(by session: SessionIndex) -> [GroupID] {
        clients[session].channels.filter(\.hasWrittenElsewhere).map(\.group)
    }

    /// Records the groups that a client wrote before it migrated to this loop.
    package mutating func noteEarlierWrites(to groups: [GroupID], by session: SessionIndex) {
        for group in groups where clients[session].channel(to: group) == nil {
            var channel = OutgoingChannel(group: group, target: .here(.zero))
            channel.hasWrittenElsewhere = true
            clients[session].channels.append(channel)
        }
    }
}
