import Commands
import Primitives
import Sessions
import ShardState
import Topology

/// A loop's ends of its feeds: one for each shard that its clients listen to (``FeedChunk``).
///
/// An interrupted feed resumes at its ``FeedPosition``, at any later leader that still has the records behind it. Below
/// ``FeatureVersion/loggedMessages`` it has no position, and only survives a leadership transfer. Everything else is a *gap*.
package struct Feeds {
    package struct Feed {
        /// Where it is open; `nil` while it isn't.
        package fileprivate(set) var target: ForwardTarget?
        var end: FeedEnd
        /// Whether the leader has answered.
        var isStarted = false
        /// The term from which on the feed must be told, after one has ended.
        var nextTerm: Term?
        /// Up to where the shard's records are delivered.
        var delivered: FeedPosition?
        /// Since when it has been trying to resume there.
        var interruptedAt: Instant?
        /// The last terms in which this node has led the shard.
        private(set) var ownTerms: [Term] = []
        /// Up to which ``Feeds/lastNumber`` the leader has all that the loop wants, and up to which it is asked for that.
        var syncedNumber: UInt64 = 0
        fileprivate var askedNumber: UInt64 = 0
        /// The last change that precedes the next message. Unlike ``syncedNumber``, it outlasts a gap, and a child inherits it.
        var position: UInt64 = 0
        /// The last change that concerns this shard. It waits while it is above ``position``.
        var awaitedNumber: UInt64 = 0
        /// The last change that was announced to all replicas.
        fileprivate var announcedNumber: UInt64 = 0
        /// See ``FeedRecord/Kind/confirmable``.
        var confirmableNumber = UInt64.max
        fileprivate var needsSync = false
        var heardAt: Instant
        fileprivate var beatAt = Instant.zero
        fileprivate var announcedAt = Instant.zero
        fileprivate var retryAt = Instant.zero
        /// By when it must have ended, since ``target`` leads no more, or can't be reached.
        var lastChance: Instant?
        /// When it was last seen to be of use.
        var neededAt: Instant
        /// How many topics concern this shard alone.
        var topicCount = 0
        /// Since when the feed of a child waits for the end of what its parent has to tell of its slots.
        var heldSince: Instant?
        fileprivate(set) var wantsBorrowedKeys = false

        mutating func noteDelivered(ordinal: UInt64) {
            if let known = delivered?.ordinal { delivered?.ordinal = max(known, ordinal) }
        }

        mutating func noteOwn(_ term: Term) {
            if !ownTerms.contains(term) { ownTerms = ownTerms.suffix(7) + [term] }
        }
    }

    private var feeds = SortedMap<GroupID, Feed>()
    private var lastAttempt: UInt32 = 0
    /// Changes of subscriptions are numbered.
    private(set) var lastNumber: UInt64 = 0
    /// Whether ``takeChunks()`` has something.
    package private(set) var hasUnsent = false
    private var lastChunks: [(target: ForwardTarget, chunk: FeedChunk)] = []

    package var groups: [GroupID] { feeds.keys }
    var isEmpty: Bool { feeds.isEmpty }

    func has(_ group: GroupID) -> Bool { feeds.index(of: group) != nil }

    /// The shards whose feeds wait for a split mark that `group` may send.
    func heldChildren(of group: GroupID) -> [GroupID] {
        groups.filter { $0 != group && $0.family == group.family && self[$0].heldSince != nil }
    }

    /// The feed, which must be there.
    package subscript(group: GroupID) -> Feed {
        _read { yield feeds[valueAt: feeds.position(of: group).index] }
        _modify { yield &feeds[valueAt: feeds.position(of: group).index] }
    }

    /// Makes sure that there is a feed; it is opened once its leader is known.
    package mutating func need(_ group: GroupID, now: Instant) {
        if !has(group) {
            feeds[group] = Feed(end: FeedEnd(group: group, attempt: 0), heardAt: now, neededAt: now)
        }
        self[group].neededAt = now
    }

    /// Tells the leader something, if the feed is open. When it is opened, all is told that holds then.
    mutating func tell(
        _ group: GroupID, _ kind: FeedRecord.Kind, detail: UInt8 = 0, number: UInt64 = 0,
        name: [UInt8] = []
    ) {
        guard has(group), self[group].target != nil else { return }
        self[group].end.add(kind, detail: detail, number: number, name: name)
        hasUnsent = true
    }

    /// Whether the home shard reports each change of a borrowed key. Its owner would do so only after the writer's reply.
    package mutating func setWantsBorrowedKeys(_ isOn: Bool, of home: GroupID) {
        guard self[home].wantsBorrowedKeys != isOn else { return }
        self[home].wantsBorrowedKeys = isOn
        tell(home, .trackBorrowed, detail: isOn ? 1 : 0)
    }

    /// Has an owner track a key that was read in a loan. Returns `false` if its feed is not open.
    mutating func track(_ key: Span<UInt8>, after notice: LoanNotice, at group: GroupID) -> Bool {
        guard has(group), self[group].target != nil, self[group].lastChance == nil else {
            return false
        }
        self[group].end.add(.track, notice, of: key)
        hasUnsent = true
        return true
    }

    /// Has the leaders answer once all is in force that they were told.
    ///
    /// - Returns: The number that their ``Feed/syncedNumber`` will reach.
    mutating func sync(_ groups: [GroupID]) -> UInt64 {
        lastNumber += 1
        let number = lastNumber
        for group in groups {
            self[group].needsSync = true
            self[group].awaitedNumber = number
        }
        hasUnsent = true
        return lastNumber
    }

    // MARK: Opening and closing

    func mayOpen(_ group: GroupID, now: Instant) -> Bool {
        self[group].target == nil && now >= self[group].retryAt && self[group].heldSince == nil
    }

    /// Opens the feed at a leader, with the topics that concern it and how many clients listen to each.
    mutating func open(
        _ group: GroupID, at target: ForwardTarget,
        topics: [(kind: TopicKind, name: [UInt8], count: Int)],
        waiting: [(number: UInt64, askedAt: Instant)], isLate: Bool, now: Instant
    ) {
        lastAttempt = max(1, lastAttempt &+ 1)
        self[group].target = target
        self[group].end = FeedEnd(group: group, attempt: lastAttempt)
        self[group].needsSync = true
        self[group].beatAt = now
        if self[group].nextTerm == nil { self[group].heardAt = now }
        // A leader that is not ready refuses the feed, and it may have been unreachable for the announcement.
        let announced = self[group].announcedNumber
        if announced > self[group].position {
            lastChunks.append((target, FeedChunk(presenceIn: group, waitingChange: announced)))
        }
        // A client that is unsubscribing still gets the messages that it has missed.
        for (kind, name, count) in topics {
            tell(group, .want, detail: kind.rawValue, number: UInt64(max(1, count)), name: name)
        }
        for (number, askedAt) in waiting where now.milliseconds(since: askedAt) > 0 {
            var waited: [UInt8] = []
            waited.append(littleEndian: UInt32(clamping: now.milliseconds(since: askedAt)))
            tell(group, .waiting, number: number, name: waited)
        }
        tell(
            group, .start, detail: isLate ? 1 : 0, number: self[group].nextTerm?.rawValue ?? 0,
            name: self[group].delivered?.bytes ?? [])
        if self[group].wantsBorrowedKeys { tell(group, .trackBorrowed, detail: 1) }
        for (kind, name, count) in topics where count == 0 {
            tell(group, .want, detail: kind.rawValue, name: name)
        }
    }

    /// Closes the feed, to be opened again. `isRefused` if the leader knows of it no more.
    mutating func close(_ group: GroupID, isRefused: Bool, now: Instant) {
        if !isRefused {
            tell(group, .leave)
            if let target = self[group].target, let chunk = self[group].end.takeChunk() {
                lastChunks.append((target, chunk))
            }
        }
        self[group].target = nil
        self[group].isStarted = false
        self[group].lastChance = nil
        self[group].confirmableNumber = .max
        if isRefused { self[group].retryAt = now.advanced(milliseconds: FeedTimes.retry) }
        if self[group].delivered != nil, self[group].interruptedAt == nil {
            self[group].interruptedAt = now
        }
    }

    mutating func remove(_ group: GroupID, now: Instant) {
        close(group, isRefused: false, now: now)
        feeds[group] = nil
    }

    /// Gives a sign of life when it is due.
    mutating func beat(_ group: GroupID, now: Instant) {
        guard now.milliseconds(since: self[group].beatAt) >= FeedTimes.beat else { return }
        self[group].beatAt = now
        tell(group, .sync, number: self[group].askedNumber)
    }

    /// Reminds the shard's other replicas of a feed that can resume, so that the next leader waits for it. `isCounted` says that the
    /// shard counts some of this loop's subscribers.
    ///
    /// A leader without leases applies a waiting change only to messages that follow its announcement, which is therefore not delayed.
    mutating func announce(
        _ group: GroupID, isCounted: Bool, now: Instant, _ services: borrowing LoopServices
    ) {
        let isWaiting =
            self[group].awaitedNumber > self[group].position
            && services.cluster.metadata.featureVersion >= FeatureVersion.announcedChanges
        let number = isWaiting ? self[group].awaitedNumber : 0
        let isDue = now.milliseconds(since: self[group].announcedAt) >= FeedTimes.beat
        if isWaiting {
            guard isDue || number > self[group].announcedNumber else { return }
            self[group].announcedNumber = number
        } else {
            guard isDue, isCounted, self[group].delivered != nil else { return }
        }
        self[group].announcedAt = now
        let loop = services.cluster.loop(of: group)
        for member in services.cluster.metadata.shards[group]?.replicas ?? [] {
            var target = ForwardTarget.node(member.node)
            if member.node == services.settings.nodeID {
                target = loop == services.settings.loopIndex ? .here(.zero) : .loop(loop)
            } else if services.outbox.bulkLinks[member.node] == nil {
                continue
            }
            guard isWaiting || target != self[group].target else { continue }
            lastChunks.append((target, FeedChunk(presenceIn: group, waitingChange: number)))
            hasUnsent = true
        }
    }

    /// Hands out what the leaders are to be sent.
    package mutating func takeChunks() -> [(target: ForwardTarget, chunk: FeedChunk)] {
        var chunks: [(target: ForwardTarget, chunk: FeedChunk)] = []
        swap(&chunks, &lastChunks)
        for index in 0..<feeds.count {
            guard let target = feeds[valueAt: index].target else { continue }
            if feeds[valueAt: index].needsSync {
                feeds[valueAt: index].needsSync = false
                feeds[valueAt: index].askedNumber = lastNumber
                feeds[valueAt: index].end.add(.sync, number: lastNumber)
            }
            if let chunk = feeds[valueAt: index].end.takeChunk() { chunks.append((target, chunk)) }
        }
        hasUnsent = false
        return chunks
    }
}
