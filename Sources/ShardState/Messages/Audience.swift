import Commands
import Keyspace
import NodeProtocol
import Primitives

/// The loops that listen to a shard, as its leader knows them: to the channels whose home it is, and to its keys.
///
/// It is open for one term: from the first entry of that term until the first of a later one is applied, though the replica
/// may have lost its place before. So each change is told by one replica at most. No part of the replicated state
/// (docs/decisions/0048).
package struct Audience {
    /// A loop of a node, and which process of the node it is.
    package struct Address: Equatable {
        package let origin: ForwardOrigin.Key
        package let incarnation: UInt64

        package init(origin: ForwardOrigin.Key, incarnation: UInt64) {
            self.origin = origin
            self.incarnation = incarnation
        }
    }

    private struct Listener {
        let address: Address
        var feed: FeedEnd
        var heardAt: Instant
        /// Whether it has told all its topics. Before, it gets nothing.
        var isStarted = false
        var syncedNumber: UInt64 = 0
        /// How many of its clients listen to each.
        var topics = Topics<Int>()
        var trackedKeys = NameTable<Void>()
        var mirror = MirrorProgress()

        var wantsKeys: Bool { !trackedKeys.isEmpty || !topics[.prefix].isEmpty }
        var mayWantEvents: Bool { topics.eventChannelCount > 0 || !topics[.pattern].isEmpty }

        /// Adds a message, an event or a doubt to the feed if somebody listens to its channel.
        ///
        /// - Returns: How many subscriptions there are for it.
        mutating func offer(
            _ kind: FeedRecord.Kind, detail: UInt8, channel: Span<UInt8>, text: Span<UInt8>,
            work: inout Int
        ) -> Int {
            let topic = kind == .event ? .channel : TopicKind(rawValue: detail) ?? .channel
            let count = topics.receivers(of: channel, topic, work: &work)
            guard count > 0 else { return 0 }
            let byteCount = FeedRecord.headerByteCount + channel.count + text.count
            guard count <= copiedByteLimit / byteCount else {
                feed.add(.doubt, detail: topic.rawValue, name: channel, text: Span())
                return 0
            }
            feed.add(kind, detail: detail, name: channel, text: text)
            work += byteCount + byteCount * count / copiesInWork
            return count
        }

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

    /// `nil` while it is closed.
    package private(set) var term: Term?
    /// `notify-keyspace-events`.
    package var eventClasses = EventClasses()
    /// The slot behind the shard's last one, if its family has split, and the term in which it has left; 0 if that isn't known.
    package var lastSplit: (slot: SlotID, term: Term)?
    private var listeners: [Listener] = []
    /// The messages, events and doubts since the term began; `nil` once that is long ago, or they are too many.
    private var backlog: [UInt8]?
    private var openedAt = Instant.zero
    private var lastBeatAt = Instant.zero
    /// The last chunks of feeds that have ended, and refusals.
    private var lastWords: [(address: Address, chunk: FeedChunk)] = []
    /// Keys that the present write has changed.
    private var changedKeys: [(database: DatabaseID, key: [UInt8])] = []
    package var hasChangedKeys: Bool { @inline(__always) get { !changedKeys.isEmpty } }
    private var fault: NodeFault?
    /// Grows with each change of the subscriber counts; 0 until a loop mirrors them.
    private var countVersion: UInt64 = 0

    /// Whether ``takeNews()`` may have something.
    package var isThere: Bool { !listeners.isEmpty || !lastWords.isEmpty }

    // Both are asked after each message: a call would copy the audience (docs/decisions/0016).

    var wantsEvents: Bool {
        @inline(__always) get {
            eventClasses.areOn && (backlog != nil || listeners.contains { $0.mayWantEvents })
        }
    }

    package var wantsKeys: Bool { @inline(__always) get { listeners.contains { $0.wantsKeys } } }

    // MARK: Terms

    package mutating func open(_ term: Term, fault: NodeFault?, now: Instant) {
        (self.term, self.fault, backlog, openedAt) = (term, fault, [], now)
    }

    /// Ends all feeds. `next` is the term of the next entry; `nil` if entries are left out.
    package mutating func close(before next: Term?) {
        tellChangedKeys(by: nil)
        countVersion = 0
        while !listeners.isEmpty { end(listeners.count - 1, before: next) }
        (term, backlog) = (nil, nil)
    }

    /// Ends all feeds, since they have missed something.
    mutating func dropListeners() {
        countVersion = 0
        while !listeners.isEmpty { end(listeners.count - 1, before: nil) }
        backlog = nil
    }

    /// Gives signs of life while the replica leads, and forgets the loops that give none.
    package mutating func tick(isLeader: Bool, now: Instant) {
        guard now.milliseconds(since: lastBeatAt) >= FeedTimes.beat else { return }
        lastBeatAt = now
        if now.milliseconds(since: openedAt) >= FeedTimes.backlog { backlog = nil }
        removeListeners { now.milliseconds(since: $0.heardAt) >= FeedTimes.forgetting }
        for index in listeners.indices where isLeader && listeners[index].isStarted {
            listeners[index].mirror.beat()
            listeners[index].feed.add(.synced, number: listeners[index].syncedNumber)
        }
    }

    /// Forgets the loops of a node. They learn it when they give their next sign of life.
    package mutating func forget(_ node: NodeID) {
        removeListeners { $0.address.origin.node == node }
    }

    private mutating func end(_ index: Int, before next: Term?) {
        var listener = removeListener(at: index)
        listener.feed.add(.ended, number: next?.rawValue ?? 0)
        if let chunk = listener.feed.takeChunk() { lastWords.append((listener.address, chunk)) }
    }

    private mutating func removeListeners(where condition: (Listener) -> Bool) {
        while let index = listeners.firstIndex(where: condition) { removeListener(at: index) }
    }

    @discardableResult
    private mutating func removeListener(at index: Int) -> Listener {
        let listener = listeners.remove(at: index)
        if countVersion > 0 {
            countVersion += 1
            for other in listeners.indices {
                listeners[other].tellCounts(listener.topics, sign: -1)
            }
        }
        return listener
    }

    private var acknowledgedVersion: UInt64 {
        listeners.indices.reduce(.max) { min($0, listeners[$1].mirror.acknowledgedVersion) }
    }

    // MARK: What loops want

    /// Takes a chunk of a loop's feed.
    ///
    /// - Parameters:
    ///   - chunk: The chunk.
    ///   - address: The loop.
    ///   - isLeader: Whether the replica leads.
    ///   - now: The time.
    ///   - canTrack: Whether all changes of what a key stands for are made in this shard.
    package mutating func receive(
        _ chunk: FeedChunk, from address: Address, isLeader: Bool, now: Instant,
        canTrack: (Span<UInt8>) -> Bool
    ) {
        if chunk.offset == 0 {
            removeListeners { $0.address.origin == address.origin }
            if term != nil, isLeader {
                let feed = FeedEnd(group: chunk.group, attempt: chunk.attempt)
                listeners.append(Listener(address: address, feed: feed, heardAt: now))
            }
        }
        guard
            let index = listeners.firstIndex(where: {
                $0.address == address && $0.feed.attempt == chunk.attempt
            })
        else { return lastWords.append((address, chunk.refusal)) }
        guard let records = listeners[index].feed.receive(chunk) else {
            return end(index, before: nil)
        }
        listeners[index].heardAt = now
        let bytes = records.span
        var offset = 0
        while let record = FeedRecord(bytes, at: offset) {
            offset = record.end
            guard record.kind != .leave else {
                removeListener(at: index)
                return
            }
            let name = bytes.extracting(record.name)
            if record.kind == .track, !canTrack(name) {
                listeners[index].feed.add(.changed, name: name, text: Span())
            } else {
                take(record, name, of: index, isLeader: isLeader)
            }
        }
    }

    private mutating func take(
        _ record: FeedRecord, _ name: Span<UInt8>, of index: Int, isLeader: Bool
    ) {
        switch record.kind {
        case .want:
            guard let kind = TopicKind(rawValue: record.detail) else { return }
            setCount(Int(UInt32(clamping: record.number)), kind, name, of: index)
        case .mirror:
            listeners[index].mirror.isMirroring = record.detail == 1
            guard record.detail == 1 else { return }
            countVersion += 1
            listeners[index].feed.add(.countsBegin)
            for topics in listeners.map(\.topics) { listeners[index].tellCounts(topics, sign: 1) }
        case .countsSeen: listeners[index].mirror.acknowledge(record.number)
        case .start:
            if record.detail == 1 {
                startLate(index)
            } else {
                start(index, from: Term(record.number))
            }
            // The loop may not know of it.
            if let (slot, term) = lastSplit {
                listeners[index].feed.add(.split, number: term.rawValue, name: slot.bytes)
            }
        case .sync where record.number > listeners[index].syncedNumber:
            let version = acknowledgedVersion < countVersion ? countVersion : nil
            listeners[index].sync(record.number, isLeader: isLeader, heldUntil: version)
        case .track: listeners[index].trackedKeys.insert(name, ())
        case .untrack: listeners[index].trackedKeys.remove(name)
        default: break
        }
    }

    private mutating func setCount(
        _ count: Int, _ kind: TopicKind, _ name: Span<UInt8>, of index: Int
    ) {
        let place = listeners[index].topics.insert(kind, name, 0).index
        let former = exchange(&listeners[index].topics[kind, valueAt: place], with: count)
        if count == 0 { listeners[index].topics.remove(kind, name) }
        guard countVersion > 0 else { return }
        countVersion += 1
        for other in listeners.indices { listeners[other].tellCount(count - former, kind, name) }
    }

    private mutating func start(_ index: Int, from first: Term) {
        listeners[index].isStarted = true
        guard first == term, let backlog else { return listeners[index].feed.add(.started) }
        listeners[index].feed.add(.started, number: 1)
        let bytes = backlog.span
        var work = 0
        for _ in 0..<(fault == .messagesReplayedTwice ? 2 : 1) {
            var offset = 0
            while let record = FeedRecord(bytes, at: offset), let kind = record.kind {
                offset = record.end
                guard kind != .split else {
                    let slot = [UInt8](copying: bytes.extracting(record.name))
                    listeners[index].feed.add(.split, number: record.number, name: slot)
                    continue
                }
                _ = listeners[index].offer(
                    kind, detail: record.detail, channel: bytes.extracting(record.name),
                    text: bytes.extracting(record.text), work: &work)
            }
        }
    }

    /// Starts a feed with a doubt for each message that its subscribers have missed since this term began, if that was recently.
    private mutating func startLate(_ index: Int) {
        listeners[index].isStarted = true
        let isRecent = listeners[index].heardAt.milliseconds(since: openedAt) < FeedTimes.backlog
        listeners[index].feed.add(.started, detail: isRecent && backlog == nil ? 1 : 0)
        guard let backlog else { return }
        let bytes = backlog.span
        var (offset, work) = (0, 0)
        while let record = FeedRecord(bytes, at: offset) {
            offset = record.end
            guard record.kind == .message || record.kind == .doubt else { continue }
            _ = listeners[index].offer(
                .doubt, detail: record.detail, channel: bytes.extracting(record.name), text: Span(),
                work: &work)
        }
    }

    /// This shard's part of the answer to `PUBSUB`.
    package func counts(for census: Census) -> [Census.Count] {
        listeners.flatMap { $0.topics.counts(for: census) { $0 } }
    }

    // MARK: What loops hear

    /// Adds a message, an event or a doubt to the feeds of those who listen to its channel; see ``FeedRecord/Kind``.
    ///
    /// - Returns: How many subscriptions there are for it.
    package mutating func send(
        _ kind: FeedRecord.Kind, detail: UInt8, channel: Span<UInt8>, text: Span<UInt8>,
        work: inout Int
    ) -> Int {
        if var kept = backlog.take(), kept.count + channel.count + text.count < backlogByteLimit {
            FeedRecord.append(kind, detail: detail, name: channel, text: text, to: &kept)
            backlog = kept
        }
        var count = 0
        for index in listeners.indices where listeners[index].isStarted {
            count += listeners[index].offer(
                kind, detail: detail, channel: channel, text: text, work: &work)
        }
        return count
    }

    /// Tells all loops that the slots from `slot` on are a child's from here on.
    package mutating func tellSplit(at slot: SlotID, in term: Term) {
        lastSplit = (slot, term)
        let name = slot.bytes
        if var kept = backlog.take() {
            FeedRecord.append(
                .split, number: term.rawValue, name: name.span, text: Span(), to: &kept)
            backlog = kept
        }
        for index in listeners.indices where listeners[index].isStarted {
            listeners[index].feed.add(.split, number: term.rawValue, name: name)
        }
    }

    package mutating func tell(
        _ events: [KeyEvents.Event], in database: DatabaseID, work: inout Int
    ) {
        for event in events where eventClasses.contains(event.eventClass) {
            if fault == .eventLeftOut, event.name == "del" { continue }
            var messages: [(channel: [UInt8], text: [UInt8])] = []
            if eventClasses.contains(.byKey) {
                messages.append(
                    (EventChannel.of(key: event.key, in: database), Array(event.name.utf8)))
            }
            if eventClasses.contains(.byEvent) {
                messages.append((EventChannel.of(event: event.name, in: database), event.key))
            }
            for (channel, text) in messages {
                work += workOfEvent
                _ = send(
                    .event, detail: database.rawValue, channel: channel.span, text: text.span,
                    work: &work)
            }
        }
    }

    /// Takes note of changes, for ``tellChangedKeys(by:)``.
    package mutating func note(_ changes: KeyChanges, in database: DatabaseID) {
        guard wantsKeys else { return }
        if changes.haveRemovedAll { tellFlush(of: database) }
        changes.forEach { _, name in
            let key = [UInt8](copying: name)
            if changedKeys.last?.key != key, !PartitionKey.isOne(name) {
                changedKeys.append((database, key))
            }
        }
    }

    /// Tells the loops that track them of the keys that a write has changed.
    package mutating func tellChangedKeys(
        by writer: (address: ForwardOrigin.Key, id: ConnectionID)?
    ) {
        var work = 0
        for index in listeners.indices where listeners[index].wantsKeys {
            let isOwn = listeners[index].address.origin == writer?.address
            for (database, key) in changedKeys {
                // The writer's loop says whether it stays tracked: with `NOLOOP` the writer may have read it since.
                let place = listeners[index].trackedKeys.index(of: key.span)
                if let place, !isOwn { listeners[index].trackedKeys.remove(at: place) }
                guard
                    place != nil
                        || !listeners[index].topics.indices(
                            of: .prefix, matching: key.span, work: &work
                        ).isEmpty
                else { continue }
                listeners[index].feed.add(
                    .changed, detail: database.rawValue,
                    number: isOwn ? writer?.id.feedNumber ?? 0 : 0, name: key)
            }
        }
        changedKeys.removeAll()
    }

    /// All keys of a database are gone.
    mutating func tellFlush(of database: DatabaseID) {
        for index in listeners.indices where listeners[index].wantsKeys {
            listeners[index].trackedKeys = NameTable()
            listeners[index].feed.add(.flushed, detail: database.rawValue)
        }
    }

    /// Hands out what the loops are to be sent.
    package mutating func takeNews() -> [(address: Address, chunk: FeedChunk)] {
        var news: [(address: Address, chunk: FeedChunk)] = []
        swap(&news, &lastWords)
        if countVersion > 0 {
            let (version, acknowledged) = (countVersion, acknowledgedVersion)
            for index in listeners.indices {
                listeners[index].flushMirror(version: version, acknowledged: acknowledged)
            }
        }
        for index in listeners.indices {
            guard let chunk = listeners[index].feed.takeChunk() else { continue }
            news.append((listeners[index].address, chunk))
        }
        return news
    }
}

extension SlotID {
    /// As the name of a ``FeedRecord/Kind/split``.
    fileprivate var bytes: [UInt8] { [UInt8(rawValue & 0xFF), UInt8(rawValue >> 8)] }
}

extension FeedChunk {
    /// What says that the receiver of this chunk knows no such feed.
    package var refusal: FeedChunk {
        FeedChunk(group: group, attempt: attempt, offset: 0, bytes: [])
    }
}

/// With more, a loop that comes late to a new leader has its subscribers disconnected.
private let backlogByteLimit = 16 << 20
/// The subscribers of a loop are disconnected instead of getting a message whose copies would take more memory.
private let copiedByteLimit = 1 << 30
/// So many copies of a message for subscribers count as its bytes once. A turn that sends more of them needs fewer
/// system calls for each.
private let copiesInWork = 16
private let workOfEvent = 256
