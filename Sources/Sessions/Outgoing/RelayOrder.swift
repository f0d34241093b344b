import Primitives
import ShardState

/// A batch of a shard's outbox that this event loop must relay, and the reply that waits for it.
package struct RelayOrder: Sendable {
    package let source: GroupID
    package let batch: MessageOutbox.Batch
    package var ticket: ReplyTicket?
    package var reply: [UInt8] = []

    package init(source: GroupID, batch: MessageOutbox.Batch) {
        (self.source, self.batch) = (source, batch)
    }
}
