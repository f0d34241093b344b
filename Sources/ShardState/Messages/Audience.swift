import Commands
import Keyspace
import NodeProtocol
import Primitives

/// The loops that listen to a shard, as its leader knows them: to the channels whose owner it is, and to its keys.
///
/// It is open for one term: from the first entry of that term until the first of a later one is applied, though the replica
/// may have lost its place before. While it is closed, it only fills the ``MessageBacklog``. No part of the replicated state.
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

    /// `nil` while it is closed.
    package private(set) var term: Term?
    /// `notify-keyspace-events`.
    package var eventClasses = EventClasses()
    /// The classes that the current entry names. All replicas produce those events.
    package var loggedClasses = EventClasses()
    /// The slot behind the shard's last one, if its family has split, and the entry by which it has left; zero if that isn't known.
    package var lastSplit: (slot: SlotID, position: FeedPosition)?
    private var listeners: [FeedListener] = []
    private var returning = ReturningListeners()
    private var announced = AnnouncedChanges()
    package var backlog = MessageBacklog()
    /// Whether all replicas have the same backlog, so that feeds get positions.
    private(set) var isResumable = false
    /// Whether the loops of the former leader may still be on their way.
    private var isNewTerm = false
    private var openedAt = Instant.zero
    private var lastBeatAt = Instant.zero
    /// The last chunks of feeds that have ended, and refusals.
    private var lastWords: [(address: Address, chunk: FeedChunk)] = []
    /// Keys that the present write has changed, with the loan that it commits, or 0.
    private var changedKeys: [(database: DatabaseID, key: [UInt8], loan: UInt64)] = []
    package var hasChangedKeys: Bool { @inline(__always) get { !changedKeys.isEmpty } }
    /// Empty between events; only its capacity is reused.
    private var channelBuffer: [UInt8] = []
    package var fault: NodeFault?
    /// Grows with each change of the subscriber counts; 0 until a loop mirrors them.
    private var countVersion: UInt64 = 0
    /// Whether a ``FeedDependency`` may be waiting for the end of the current entry.
    private var owesPosition = false

    /// Whether ``takeNews()`` may have something.
    package var isThere: Bool { !listeners.isEmpty || !lastWords.isEmpty }

    // Both are asked after each message: a call would copy the audience (docs/decisions/0016).

    var wantsEvents: Bool {
        @inline(__always) get {
            !loggedClasses.isEmpty
                || eventClasses.areOn && (isNewTerm || listeners.contains { $0.mayWantEvents })
        }
    }

    package var wantsKeys: Bool { @inline(__always) get { listeners.contains { $0.wantsKeys } } }

    // MARK: Terms

    package mutating func open(_ term: Term, now: Instant) {
        (self.term, isNewTerm, openedAt) = (term, true, now)
        returning.beginTerm(now: now)
    }

    /// Whether the leader of `term` would count too few subscribers, because feeds have yet to resume.
    @inline(always)
    package func awaitsListeners(in term: Term) -> Bool {
        returning.isAwaiting || !listeners.isEmpty && self.term != term
    }

    /// Each listener's topics, for a message of an earlier term.
    var formerTopics: [Topics<Int>] { returning.formerTopics ?? listeners.map(\.topics) }

    package var needsTick: Bool { @inline(always) get { term != nil || returning.isAwaiting } }

    /// The shard has reached ``FeatureVersion/loggedMessages``.
    @inline(never)
    mutating func makeResumable() {
        isResumable = true
        for index in listeners.indices where listeners[index].isStarted {
            listeners[index].sentPosition = .zero
            listeners[index].send(backlog.position)
        }
    }

    /// Ends all feeds. `next` is the term of the next entry; `nil` if entries are left out.
    package mutating func close(before next: Term?) {
        tellChangedKeys(by: nil, on: nil)
        countVersion = 0
        returning.endTerm()
        for listener in listeners {
            returning.expect(listener.address.origin, now: listener.heardAt)
        }
        while !listeners.isEmpty { end(listeners.count - 1, before: next) }
        (term, isNewTerm) = (nil, false)
    }

    /// Has the subscribers of keyspace events disconnected. Older releases can only be made to disconnect all subscribers.
    mutating func tellLostEvents() {
        guard !isResumable else {
            if !loggedClasses.isEmpty {
                backlog.advance()
                backlog.append(.eventsLost, detail: 0, name: Span(), text: Span())
            }
            for index in listeners.indices where listeners[index].isStarted {
                listeners[index].feed.add(.eventsLost)
            }
            return
        }
        countVersion = 0
        while !listeners.isEmpty { end(listeners.count - 1, before: nil) }
        backlog.dropThroughEntry()
    }

    /// Gives signs of life while the replica leads, and forgets the loops that give none.
    package mutating func tick(isLeader: Bool, now: Instant) {
        // A leader that has stepped down may be elected again before it applies another entry.
        if !isLeader { returning.endTerm() }
        returning.tick(now: now)
        guard term != nil, now.milliseconds(since: lastBeatAt) >= FeedTimes.beat else { return }
        lastBeatAt = now
        if now.milliseconds(since: openedAt) >= FeedTimes.newTerm { isNewTerm = false }
        removeListeners { now.milliseconds(since: $0.heardAt) >= FeedTimes.forgetting }
        for index in listeners.indices where isLeader && listeners[index].isStarted {
            listeners[index].mirror.beat()
            listeners[index].feed.add(.synced, number: listeners[index].syncedNumber)
        }
    }

    /// Forgets the loops of a node. They learn it when they give their next sign of life.
    package mutating func forget(_ node: NodeID) {
        removeListeners { $0.address.origin.node == node }
        returning.forget(node)
    }

    private mutating func end(_ index: Int, before next: Term?) {
        var listener = removeListener(at: index)
        if next != nil { listener.send(backlog.position) }
        listener.feed.add(.ended, number: next?.rawValue ?? 0)
        if let chunk = listener.feed.takeChunk() { lastWords.append((listener.address, chunk)) }
    }

    private mutating func removeListeners(where condition: (FeedListener) -> Bool) {
        while let index = listeners.firstIndex(where: condition) { removeListener(at: index) }
    }

    @discardableResult
    private mutating func removeListener(at index: Int) -> FeedListener {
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
    ///   - hasLease: Whether no other replica can lead.
    ///   - mayClockStop: Whether this machine's clock can stand still, so that it can't date a change by its age.
    ///   - now: The time.
    ///   - rulesVersion: That of the shard's spread rules.
    ///   - machine: Its state, unless a worker thread has it.
    ///   - canTrack: Whether all changes of what a key stands for are made in this shard.
    package mutating func receive(
        _ chunk: FeedChunk, from address: Address, isLeader: Bool, hasLease: Bool,
        mayClockStop: Bool = false, now: Instant, rulesVersion: UInt64 = 0,
        machine: StateMachine? = nil, canTrack: (Span<UInt8>) -> Bool
    ) {
        if chunk.isPresence {
            if mayClockStop { announced.note(chunk.offset, from: address, now: now) }
            return returning.expect(address.origin, now: now)
        }
        // A former leader keeps its listeners until its term's last messages are applied and counted.
        let keepsListeners = isResumable && !isLeader
        if chunk.offset == 0, !keepsListeners {
            removeListeners { $0.address.origin == address.origin }
            if term != nil, isLeader {
                let feed = FeedEnd(group: chunk.group, attempt: chunk.attempt)
                listeners.append(
                    FeedListener(
                        address: address, mayClockStop: mayClockStop, feed: feed, heardAt: now))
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
            let first = exchange(&offset, with: record.end)
            guard record.kind != .leave else {
                if !keepsListeners { removeListener(at: index) }
                return
            }
            let name = bytes.extracting(record.name)
            // A deposed leader may be behind the feed.
            if record.kind == .start, let start = FeedPosition(name), start > backlog.position {
                return end(index, before: nil)
            }
            // A key that was routed by older rules may have left. Newer rules invalidate all keys when they arrive.
            if record.kind == .track,
                record.number > 0 && record.number < rulesVersion || !canTrack(name)
            {
                listeners[index].feed.add(.changed, name: name, text: Span())
            } else if record.kind == .track, let notice = LoanNotice(bytes.extracting(record.text)),
                machine?.confirms(notice, of: name) != true
            {
                listeners[index].feed.add(.changed, LoanNotice.stale, of: name)
            } else if record.kind == .track {
                // Only the read of a spread key at its owner names the rules.
                listeners[index].track(
                    name, behind: record.number > 0 ? machine?.ledger.loan(ofLent: name) : nil)
            } else if mustHold(record, of: index, hasLease: hasLease) {
                listeners[index].held.append((Array(records[first..<offset]), nil))
            } else {
                take(record, name, of: index, isLeader: isLeader)
            }
        }
    }

    /// A subscription change is a linearizable read of the position. If a deposed leader confirmed it, the resumed feed would apply it
    /// to messages that the new leader had already acknowledged.
    private func mustHold(_ record: FeedRecord, of index: Int, hasLease: Bool) -> Bool {
        guard isResumable, listeners[index].isStarted, !hasLease || !listeners[index].held.isEmpty
        else { return false }
        return record.kind == .want
            || record.kind == .sync && record.number > listeners[index].syncedNumber
    }

    package var holdsChanges: Bool {
        @inline(__always) get { listeners.indices.contains { !listeners[$0].held.isEmpty } }
    }

    package var needsRound: Bool { listeners.contains { $0.held.contains { $0.round == nil } } }

    /// Applies the held changes whose round is confirmed. Those without a round get `next`.
    package mutating func releaseChanges(confirmedRound: UInt64, next: UInt64?) {
        for index in listeners.indices {
            for (bytes, round) in exchange(&listeners[index].held, with: []) {
                guard listeners[index].held.isEmpty, let round = round ?? next,
                    round <= confirmedRound
                else {
                    listeners[index].held.append((bytes, round ?? next))
                    continue
                }
                guard let record = FeedRecord(bytes.span, at: 0) else { continue }
                take(record, bytes.span.extracting(record.name), of: index, isLeader: true)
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
        case .confirmed:
            guard let kind = TopicKind(rawValue: record.detail) else { return }
            returning.setCount(
                Int(UInt32(clamping: record.number)), kind, name,
                of: listeners[index].address.origin)
        case .mirror:
            listeners[index].mirror.isMirroring = record.detail == 1
            guard record.detail == 1 else { return }
            countVersion += 1
            listeners[index].feed.add(.countsBegin)
            for topics in listeners.map(\.topics) { listeners[index].tellCounts(topics, sign: 1) }
        case .countsSeen: listeners[index].mirror.acknowledge(record.number)
        case .waiting where name.count == 4:
            let waited = UInt64(name.littleEndianWord(at: 0)) * 1_000_000
            let now = listeners[index].heardAt.nanoseconds
            listeners[index].waitingChanges.append(
                (record.number, Instant(nanoseconds: now - min(now, waited))))
        case .start:
            var position = FeedPosition(name)
            if position == nil, isNewTerm, let term, term.rawValue == record.number {
                position = FeedPosition(term: term, index: .zero)
            }
            start(index, after: position, isLate: record.detail == 1)
        case .sync where record.number > listeners[index].syncedNumber:
            let version = acknowledgedVersion < countVersion ? countVersion : nil
            // A feed that resumed earlier would bring messages that precede the subscription.
            listeners[index].send(backlog.position)
            listeners[index].sync(record.number, isLeader: isLeader, heldUntil: version)
        case .trackBorrowed: listeners[index].wantsBorrowedKeys = record.detail == 1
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

    /// Starts a feed with the records that it has missed.
    private mutating func start(_ index: Int, after position: FeedPosition?, isLate: Bool) {
        guard let term else { return }
        var mayHaveMissed =
            if let askedAt = listeners[index].waitingChanges.first?.askedAt {
                backlog.floor.term == term && backlog.floorTime > askedAt
            } else {
                // Older releases don't say since when they have waited.
                position == nil && isNewTerm && backlog.newest.term == term
            }
        if listeners[index].mayClockStop,
            let skipped = listeners[index].postponeChanges(to: announced)
        {
            backlog.forEach(
                after: FeedPosition(term: term, index: .zero), since: skipped.lowerBound
            ) { _, _, _, appliedAt in
                if skipped.contains(appliedAt) { mayHaveMissed = true }
            }
        }
        let isComplete = position.map { $0 >= backlog.floor } ?? false
        listeners[index].isStarted = true
        returning.noteStart(
            of: listeners[index].address.origin, with: isComplete ? listeners[index].topics : nil)
        listeners[index].sentPosition = isResumable ? .zero : nil
        listeners[index].feed.add(
            .started, detail: isLate && mayHaveMissed ? 1 : 0, number: isComplete ? 1 : 0,
            name: backlog.position.bytes)
        for _ in 0..<(fault == .messagesReplayedTwice ? 2 : 1) {
            listeners[index].replay(
                backlog, after: isComplete ? position : nil, in: term,
                lastSplit: lastSplit.map { ($0.slot.bytes, $0.position) })
        }
    }

    /// This shard's part of the answer to `PUBSUB`.
    package func counts(for census: Census) -> [Census.Count] {
        listeners.flatMap { $0.topics.counts(for: census) { $0 } }
    }

    // MARK: What loops hear

    /// Adds a message, an event or a doubt to the feeds of those who listen to its channel; see ``FeedRecord/Kind``.
    /// `isLogged` says that every replica produces it.
    ///
    /// - Returns: How many subscriptions there are for it.
    package mutating func send(
        _ kind: FeedRecord.Kind, detail: UInt8, channel: Span<UInt8>, text: Span<UInt8>,
        isLogged: Bool = true, work: inout Int
    ) -> Int {
        if isLogged { backlog.advance() }
        if isNewTerm || isLogged && (term != nil || fault != .followerRetainsNothing) {
            backlog.append(kind, detail: detail, name: channel, text: text)
        }
        var count = 0
        for index in listeners.indices where listeners[index].isStarted {
            count += listeners[index].offer(
                kind, detail: detail, channel: channel, text: text, at: backlog.position,
                work: &work)
        }
        return count
    }

    /// Tells all loops that the slots from `slot` on are a child's after the current entry.
    package mutating func tellSplit(at slot: SlotID) {
        let name = slot.bytes
        backlog.advance()
        backlog.append(.split, detail: 0, name: name.span, text: Span())
        lastSplit = (slot, backlog.position)
        for index in listeners.indices where listeners[index].isStarted {
            listeners[index].sendSplit(slot: name.span, at: backlog.position)
        }
    }

    package mutating func tell(
        _ events: [KeyEvents.Event], in database: DatabaseID, work: inout Int
    ) {
        for event in events {
            // Misses come from reads, which only one replica executes.
            let isLogged = !loggedClasses.isEmpty && event.eventClass != .miss
            let classes = isLogged ? loggedClasses : eventClasses
            guard classes.contains(event.eventClass), isLogged || term != nil else { continue }
            if fault == .eventLeftOut, event.name == "del" { continue }
            let (key, name) = (event.key, Array(event.name.utf8))
            func send(_ prefixes: [[UInt8]], _ subject: [UInt8], _ text: [UInt8]) {
                var channel = exchange(&channelBuffer, with: [])
                channel += prefixes[database.number ?? 0]
                channel += subject
                work += workOfEvent
                _ = self.send(
                    .event, detail: database.rawValue, channel: channel.span, text: text.span,
                    isLogged: isLogged, work: &work)
                channel.removeAll(keepingCapacity: channel.count <= 1024)
                channelBuffer = channel
            }
            if classes.contains(.byKey) { send(EventChannel.keyPrefixes, key, name) }
            if classes.contains(.byEvent) { send(EventChannel.eventPrefixes, name, key) }
        }
    }

    /// Orders the keyspace events that follow behind those of another shard's entry.
    mutating func tell(_ dependency: FeedDependency) {
        guard !loggedClasses.isEmpty else { return }
        let name = dependency.bytes
        backlog.advance()
        backlog.append(.dependency, detail: 0, name: name.span, text: Span())
        for index in listeners.indices where listeners[index].isStarted {
            listeners[index].sendDependency(name.span, at: backlog.position)
        }
    }

    /// Sends the position to the subscribers of keyspace events at once, instead of with the next record.
    mutating func announcePosition() { owesPosition = true }

    /// Takes note of changes, for ``tellChangedKeys(by:on:)``.
    package mutating func note(_ changes: KeyChanges, in database: DatabaseID, by loan: UInt64 = 0)
    {
        guard wantsKeys else { return }
        if changes.haveRemovedAll { tellFlush(of: database) }
        changes.forEach { _, name in
            let key = [UInt8](copying: name)
            if changedKeys.last?.key != key || changedKeys.last?.loan != loan,
                !PartitionKey.isOne(name)
            {
                changedKeys.append((database, key, loan))
            }
        }
    }

    /// Tells the loops that track them of the keys that a write has changed.
    package mutating func tellChangedKeys(
        by writer: (address: ForwardOrigin.Key, id: ConnectionID)?, on machine: ReplicatedState?
    ) {
        var work = 0
        for index in listeners.indices where listeners[index].wantsKeys {
            let isOwn = listeners[index].address.origin == writer?.address
            for (database, key, loan) in changedKeys {
                // The writer's loop says whether it stays tracked: with `NOLOOP` the writer may have read it since.
                let place = listeners[index].place(of: key.span, changedBy: loan)
                if let place, !isOwn { listeners[index].trackedKeys.remove(at: place) }
                guard
                    place != nil
                        || listeners[index].wantsBorrowedKeys
                            && machine?.ledger.record(of: key.span) != nil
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

    /// Tells the loops that track a key that its loan has ended.
    mutating func tell(_ notice: LoanNotice, of key: [UInt8], by loan: UInt64) {
        for index in listeners.indices {
            guard let place = listeners[index].place(of: key.span, changedBy: loan) else {
                continue
            }
            if notice == .stale { listeners[index].trackedKeys.remove(at: place) }
            listeners[index].feed.add(.changed, notice, of: key.span)
        }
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
        // Scripts wait for the end of their mirror's list.
        if countVersion > 0, !returning.isAwaiting {
            let (version, acknowledged) = (countVersion, acknowledgedVersion)
            for index in listeners.indices {
                listeners[index].flushMirror(version: version, acknowledged: acknowledged)
            }
        }
        for index in listeners.indices {
            if listeners[index].feed.hasUnsent || owesPosition && listeners[index].mayWantEvents {
                listeners[index].send(backlog.position)
            }
            guard let chunk = listeners[index].feed.takeChunk() else { continue }
            news.append((listeners[index].address, chunk))
        }
        if backlog.position.ordinal == .max { owesPosition = false }
        return news
    }
}

extension SlotID {
    /// As the name of a ``FeedRecord/Kind/split``.
    fileprivate var bytes: [UInt8] { [UInt8(rawValue & 0xFF), UInt8(rawValue >> 8)] }
}

extension FeedChunk {
    /// Tells a replica that the sender listens to its shard (``ReturningListeners``). No feed has attempt 0.
    ///
    /// The offset is the sender's last subscription change that waits for the shard, or 0 (``AnnouncedChanges``).
    package init(presenceIn group: GroupID, waitingChange: UInt64) {
        self.init(group: group, attempt: 0, offset: waitingChange, bytes: [])
    }

    package var isPresence: Bool { attempt == 0 && bytes.isEmpty }

    /// What says that the receiver of this chunk knows no such feed.
    package var refusal: FeedChunk {
        FeedChunk(group: group, attempt: attempt, offset: 0, bytes: [])
    }
}

private let workOfEvent = 256
