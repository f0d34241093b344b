import Commands
import Primitives

/// The event loops that listened to a shard's previous leader. A new leader cannot count subscribers until they have resumed their feeds.
///
/// Invariant: once a term has begun, ``isAwaiting`` ends within ``FeedTimes/returning`` and does not start again.
struct ReturningListeners {
    private var heardAt = SortedMap<ForwardOrigin.Key, Instant>()
    private var termBeganAt: Instant?
    /// The subscriptions that each event loop had before this term; `nil` once the term is no longer new.
    private var subscriptions: SortedMap<ForwardOrigin.Key, Topics<Int>>?

    var isAwaiting: Bool { @inline(always) get { !heardAt.isEmpty } }

    /// The event loop has a feed at another leader, or is looking for one.
    mutating func expect(_ loop: ForwardOrigin.Key, now: Instant) {
        if termBeganAt == nil { heardAt[loop] = now }
    }

    mutating func forget(_ node: NodeID) { heardAt.removeAll { loop, _ in loop.node == node } }

    mutating func beginTerm(now: Instant) {
        assert(termBeganAt == nil, "the previous term has not ended")
        (termBeganAt, subscriptions) = (now, SortedMap())
    }

    mutating func endTerm() { (termBeganAt, subscriptions) = (nil, nil) }

    mutating func tick(now: Instant) {
        guard let termBeganAt else {
            return heardAt.removeAll { _, time in now.milliseconds(since: time) > 2 * FeedTimes.beat
            }
        }
        let age = now.milliseconds(since: termBeganAt)
        if age >= FeedTimes.returning, isAwaiting { heardAt.removeAll() }
        if age >= FeedTimes.newTerm { subscriptions = nil }
    }

    /// A feed has started. `topics` is `nil` unless it continues an earlier feed.
    mutating func noteStart(of loop: ForwardOrigin.Key, with topics: Topics<Int>?) {
        heardAt[loop] = nil
        if subscriptions?[loop] == nil { subscriptions?[loop] = topics }
    }

    /// Corrects a topic whose subscribers have changed while the feed was interrupted.
    mutating func setCount(
        _ count: Int, _ kind: TopicKind, _ name: Span<UInt8>, of loop: ForwardOrigin.Key
    ) {
        guard let index = subscriptions?.index(of: loop),
            let place = subscriptions?[valueAt: index][kind].index(of: name)
        else { return }
        subscriptions?[valueAt: index][kind, valueAt: place] = count
    }

    /// The topics that were subscribed when the previous term ended, while they are known.
    var formerTopics: [Topics<Int>]? { subscriptions?.values }
}
