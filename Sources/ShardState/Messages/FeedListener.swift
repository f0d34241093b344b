import Commands
import Keyspace
import Primitives

/// The leader's end of one event loop's feed.
struct FeedListener {
    let address: Audience.Address
    /// Whether the leader's clock can stand still, which makes the times of ``waitingChanges`` too early.
    let mayClockStop: Bool
    var feed: FeedEnd
    var heardAt: Instant
    /// Whether it has sent all its topics. Before, it gets nothing.
    var isStarted = false
    var syncedNumber: UInt64 = 0
    /// How many of its clients listen to each.
    var topics = Topics<Int>()
    /// Each with the loan whose end its readers wait for, or 0.
    var trackedKeys = NameTable<UInt64>()
    var mirror = MirrorProgress()
    /// Subscription changes that have waited for this feed to open, oldest first.
    var waitingChanges: [(number: UInt64, askedAt: Instant)] = []
    /// Subscription records that arrived without a lease, with the heartbeat round that must confirm the leader first.
    var held: [(bytes: [UInt8], round: UInt64?)] = []
    /// The last position record's value; `nil` below ``FeatureVersion/loggedMessages``.
    var sentPosition: FeedPosition?
    /// Whether it hears of every change of a borrowed key, because it tracks keys at their owners.
    var wantsBorrowedKeys = false

    var wantsKeys: Bool { !trackedKeys.isEmpty || !topics[.prefix].isEmpty || wantsBorrowedKeys }
    var mayWantEvents: Bool { topics.eventChannelCount > 0 || !topics[.pattern].isEmpty }

    // MARK: Tracked keys

    /// Registers a read. If `loan` has frozen the key, the read follows that loan's changes, which therefore invalidate only earlier reads.
    mutating func track(_ key: Span<UInt8>, behind loan: UInt64?) {
        let place = trackedKeys.insert(key, loan ?? 0).index
        if loan == nil { trackedKeys[valueAt: place] = 0 }
    }

    /// The position of a key in ``trackedKeys``, if a change by `loan`, or by a request if that is 0, concerns its readers.
    func place(of key: Span<UInt8>, changedBy loan: UInt64) -> Int? {
        guard let place = trackedKeys.index(of: key) else { return nil }
        return loan != 0 && trackedKeys[valueAt: place] == loan ? nil : place
    }

    // MARK: Messages

    /// Adds a message, an event or a doubt to the feed if a client listens to its channel.
    ///
    /// - Returns: How many subscriptions there are for it.
    mutating func offer(
        _ kind: FeedRecord.Kind, detail: UInt8, channel: Span<UInt8>, text: Span<UInt8>,
        at position: FeedPosition, work: inout Int
    ) -> Int {
        let topic = kind == .event ? .channel : TopicKind(rawValue: detail) ?? .channel
        let count = topics.receivers(of: channel, topic, work: &work)
        guard count > 0 else { return 0 }
        if sentPosition?.index != position.index { send(position.previous) }
        let byteCount = FeedRecord.headerByteCount + channel.count + text.count
        guard count <= copiedByteLimit / byteCount else {
            feed.add(
                .doubt, detail: topic.rawValue, number: position.ordinal, name: channel,
                text: Span())
            return 0
        }
        feed.add(kind, detail: detail, number: position.ordinal, name: channel, text: text)
        work += byteCount + byteCount * count / copiesInWork
        return count
    }

    /// States that the feed has all of its records up to `position`.
    mutating func send(_ position: FeedPosition) {
        guard let sent = sentPosition, sent != position else { return }
        sentPosition = position
        feed.add(.position, name: position.bytes)
    }

    mutating func sendDependency(_ name: Span<UInt8>, at position: FeedPosition) {
        guard mayWantEvents else { return }
        // The loop may stop here, and other feeds may depend on everything before.
        send(position.previous)
        feed.add(.dependency, name: name, text: Span())
    }

    /// Sends the mark of a split, whose entry is at `position`; zero if that is unknown.
    mutating func sendSplit(slot: Span<UInt8>, at position: FeedPosition) {
        let start =
            sentPosition == nil || position == .zero
            ? [] : FeedPosition(term: position.term, index: position.index).bytes
        feed.add(.split, number: position.term.rawValue, name: slot, text: start.span)
    }

    private mutating func sendSplit(_ split: (slot: [UInt8], position: FeedPosition)?) {
        if let (slot, position) = split { sendSplit(slot: slot.span, at: position) }
    }

    /// Returns the period whose messages the waiting changes miss by it, if there is one.
    mutating func postponeChanges(to announced: AnnouncedChanges) -> ClosedRange<Instant>? {
        announced.postpone(&waitingChanges, of: address, now: heardAt)
    }

    /// Sends the records after `start`, or without one those since the first of ``waitingChanges``.
    ///
    /// A waiting change takes effect at its time, but not before `term`: a former leader may have acknowledged an entry long before
    /// this replica applied it.
    ///
    /// The loop may not know of `lastSplit`. Its mark precedes every later change, because the child's feed inherits those before it.
    mutating func replay(
        _ backlog: MessageBacklog, after start: FeedPosition?, in term: Term,
        lastSplit: (slot: [UInt8], position: FeedPosition)?
    ) {
        var unsentSplit = lastSplit
        defer { sendSplit(unsentSplit) }
        var changes = exchange(&waitingChanges, with: [])[...]
        guard let time = start == nil ? changes.first?.askedAt : Instant.zero else { return }
        var work = 0
        backlog.forEach(after: start ?? FeedPosition(term: term, index: .zero), since: time) {
            record, bytes, position, appliedAt in
            if let split = unsentSplit, split.position < position { sendSplit(unsentSplit.take()) }
            while position.term == term, let change = changes.first, change.askedAt < appliedAt {
                send(position.previous)
                feed.add(.effective, number: changes.removeFirst().number)
            }
            if record.kind == .eventsLost { return feed.add(.eventsLost) }
            if record.kind == .dependency {
                return sendDependency(bytes.extracting(record.name), at: position)
            }
            guard let kind = record.kind, kind != .split else {
                return sendSplit(slot: bytes.extracting(record.name), at: position)
            }
            _ = offer(
                kind, detail: record.detail, channel: bytes.extracting(record.name),
                text: bytes.extracting(record.text), at: position, work: &work)
        }
    }

    // MARK: Subscriptions

    mutating func flushMirror(version: UInt64, acknowledged: UInt64) {
        mirror.flush(version: version, acknowledged: acknowledged, &feed)
    }

    /// Answers a ``FeedRecord/Kind/sync``, whose confirmations wait for the mirrors to reach `version`, if there is one.
    mutating func sync(_ number: UInt64, isLeader: Bool, heldUntil version: UInt64?) {
        if let version { mirror.hold(number, after: syncedNumber, until: version, &feed) }
        syncedNumber = number
        feed.add(.synced, detail: isLeader ? 0 : 1, number: number)
    }

    mutating func tellCount(_ difference: Int, _ kind: TopicKind, _ name: Span<UInt8>) {
        guard mirror.isMirroring, kind != .prefix, name.count <= SubscriberCounts.nameByteLimit
        else { return }
        feed.add(
            .count, detail: kind.rawValue, number: UInt64(truncatingIfNeeded: difference),
            name: name, text: Span())
    }

    mutating func tellCounts(_ topics: Topics<Int>, sign: Int) {
        for kind in TopicKind.allCases where mirror.isMirroring {
            for item in topics[kind].items {
                let name = item.name
                tellCount(sign * item.value, kind, name.span)
            }
        }
    }
}

/// The subscribers of a loop are disconnected instead of getting a message whose copies would take more memory.
private let copiedByteLimit = 1 << 30
/// So many copies of a message for subscribers count as its bytes once. A turn that sends more of them needs fewer
/// system calls for each.
private let copiesInWork = 16
