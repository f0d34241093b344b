/// The paths of messages, events and invalidations that their seeds must reach.
package enum MessagePath: String, CaseIterable, Sendable {
    case message = "messages"
    case patternMessage = "messages by pattern"
    case shardedMessage = "sharded messages"
    case transactionMessage = "messages of transactions and scripts"
    case unansweredMessage = "messages of unanswered commits"
    case uncommittedMessage = "messages of writes that were lost"
    case messagesAcrossLeaders = "subscribers that outlasted a leader"
    case disconnection = "subscribers that were disconnected"
    case event = "events"
    case partialEvent = "events on the cluster listener"
    case expiry = "events of expiry"
    case eventsAcrossLeaders = "subscribers of events that outlasted a leader"
    case invalidation = "invalidations"
    case broadcastInvalidation = "invalidations by prefix"
    case fullInvalidation = "invalidations of all keys"
}

package typealias MessageMarks = PathMarks<MessagePath>
