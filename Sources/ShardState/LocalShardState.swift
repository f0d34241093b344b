import Commands
import Keyspace
import Primitives
import RESP

/// What only this replica knows of a shard. It stays with the event loop while a worker thread has the ``StateMachine``.
package final class LocalShardState {
    /// What the listeners need to learn of a write.
    struct Interest: Equatable {
        var hasWaitingReads = false
        var wantsKeys = false
        var wantsEvents = false
        var eventClasses = EventClasses()
    }

    /// Blocked reads, on the leader.
    package var waitingReads: BlockedClientQueue {
        @inline(__always) _read { yield storedWaitingReads }
        @inline(__always) _modify {
            defer { updateInterest() }
            yield &storedWaitingReads
        }
    }
    private var storedWaitingReads = BlockedClientQueue()
    /// The loops that get messages and changes from this replica.
    package var audience: Audience {
        @inline(__always) _read { yield storedAudience }
        @inline(__always) _modify {
            defer { updateInterest() }
            yield &storedAudience
        }
    }
    private var storedAudience = Audience()
    /// The rest of a script's many messages, last first. Its entry continues once they are published.
    private var unpublished: [LoggedMessage] = []
    package var outboxProgress = OutboxProgress()
    package var recentChannels = RecentChannels()
    package var receipts = ReceiptLog()
    package var memory = ShardMemory()
    package var pacing = OffloadPacing()
    package var nextAbortWarningAt = Instant.zero
    /// How much of a ``RequestInParts`` a due snapshot has last seen, and since when.
    package var seenParts = (byteCount: 0, since: Instant.zero)
    /// What all replicas can give a script (``ScriptHeadroom``).
    package var scriptMemoryLimit = 0
    /// ``StateMachine/changeCount`` at the start of the latest snapshot, and of the latest complete one.
    package var changeCountAtSnapshot = 0
    package var savedChangeCount = 0
    /// The ``CommandReport/work`` of workers since the latest snapshot began, which a restart would repeat.
    package var replayWork = 0

    private var interest = Interest()

    package init() {}
    private unowned var machine: StateMachine?

    /// Connects the two, on the loop's thread.
    package func attach(_ machine: StateMachine) {
        (self.machine, machine.local, machine.interest) = (machine, self, interest)
    }

    /// Afterwards neither can reach the other.
    package func detach() {
        machine?.local = nil
        machine = nil
    }

    // MARK: Messages

    // These bypass ``audience`` where they can't change the interest.

    package var hasUnpublished: Bool { @inline(__always) get { !unpublished.isEmpty } }
    package var backlogByteCount: Int { storedAudience.backlog.sealedByteCount }

    @inline(__always)
    package func beginEntry(_ index: LogIndex, term: Term, featureVersion: UInt16, now: Instant) {
        storedAudience.backlog.beginEntry(index, term: term, now: now)
        if !storedAudience.isResumable, featureVersion >= FeatureVersion.loggedMessages {
            storedAudience.makeResumable()
        }
    }

    @inline(__always)
    package func endEntry() {
        storedAudience.backlog.endEntry()
        if storedAudience.loggedClasses.rawValue != 0 { adopt(loggedClasses: []) }
    }

    @inline(never)
    package func adopt(loggedClasses: EventClasses) { audience.loggedClasses = loggedClasses }

    /// The state is replaced by that at `position`.
    package func resetMessages(at position: FeedPosition) {
        (unpublished, outboxProgress) = ([], OutboxProgress())
        storedAudience.backlog = MessageBacklog(after: position)
        adopt(loggedClasses: [])
    }

    package func expireBacklog(now: Instant) { storedAudience.backlog.expire(now: now) }

    package func trimBacklog() { storedAudience.backlog.dropOldest() }

    /// Sends a message or a doubt of the current entry, and returns the number of subscriptions that this replica knows for it.
    @discardableResult
    package func send(
        _ kind: FeedRecord.Kind, _ topic: TopicKind, channel: Span<UInt8>, text: Span<UInt8>,
        work: inout Int
    ) -> Int {
        storedAudience.send(kind, detail: topic.rawValue, channel: channel, text: text, work: &work)
    }

    /// Writes the reply to a `PUBLISH` or `SPUBLISH`, for which ``send(_:_:channel:text:work:)`` has returned `count`.
    @inline(always)
    package func answer(
        _ count: Int, _ topic: TopicKind, channel: Span<UInt8>, isForReceiptOnly: Bool,
        into reply: inout ReplyWriter
    ) {
        guard isForReceiptOnly, storedAudience.term == nil else { return reply.integer(count) }
        UncountedReply.write(topic, channel: channel, into: &reply)
    }

    /// Publishes a write's keyspace events.
    func tell(_ events: [KeyEvents.Event], in database: DatabaseID, work: inout Int) {
        storedAudience.tell(events, in: database, work: &work)
    }

    /// Publishes a request's messages, or their first slice.
    package func publish(_ messages: consuming [LoggedMessage], work: inout Int) {
        precondition(unpublished.isEmpty, "a request overtakes \(unpublished.count) messages")
        unpublished = messages
        unpublished.reverse()
        publishSlice(work: &work)
    }

    /// The slices are equal on all replicas, because the events of unblocked requests follow the first.
    package func publishSlice(work: inout Int) {
        var budget = 256 << 10
        while budget > 0, let message = unpublished.popLast() {
            let (channel, text) = (message.channel, message.text)
            send(.message, message.kind, channel: channel.span, text: text.span, work: &work)
            budget -= message.byteCount
        }
        if unpublished.isEmpty { unpublished = [] }
    }

    private func updateInterest() {
        let present = Interest(
            hasWaitingReads: !waitingReads.isEmpty, wantsKeys: audience.wantsKeys,
            wantsEvents: audience.wantsEvents,
            eventClasses: audience.eventClasses.union(audience.loggedClasses))
        guard present != interest else { return }
        interest = present
        machine?.interest = present
    }
}
