import Commands
import DequeModule
import Primitives
import ShardState

/// The messages of a transaction or a script that is committed, and its reply, which waits for them.
package struct Announcement: Sendable {
    package var messages: [LoggedMessage] = []
    /// Channels on which an earlier leader may have lost a message; see ``RecentChannels``.
    package var doubted: [(kind: TopicKind, channel: [UInt8])] = []
    /// `nil` when nobody waits for it.
    package var ticket: ReplyTicket?
    package var reply: [UInt8] = []
    /// The shard of the request that waits.
    package var group: GroupID?
    /// Instead of all that: this term of a shard is over, and its next leader is to learn once its messages are sent.
    package var lastOf: (group: GroupID, term: Term)?

    package init(
        messages: [LoggedMessage] = [], doubted: [(kind: TopicKind, channel: [UInt8])] = [],
        ticket: ReplyTicket? = nil, reply: [UInt8] = [], lastOf: (group: GroupID, term: Term)? = nil
    ) {
        self.messages = messages
        self.doubted = doubted
        self.ticket = ticket
        self.reply = reply
        self.lastOf = lastOf
    }
}
