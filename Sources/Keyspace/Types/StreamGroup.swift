import BasicContainers
import Primitives

/// A group of consumers: each entry is given to one of them, and is pending until it is acknowledged.
///
/// A consumer is removed at once, but of its pending entries only some: the rest go with the next changes of the
/// group, and count as absent until then. So a consumer with a million of them stops nobody.
package struct StreamGroup: ~Copyable {
    package let name: [UInt8]
    /// The last entry that was given to a consumer.
    package var lastID: StreamID
    /// How many entries of the stream the group has read; `nil` when that can't be known.
    package var entriesRead: Int64?

    /// Pending entries by their IDs, as ``StoredPendingEntry``.
    var pendingEntries = BlockTree(blockByteCount: Self.blockByteCount)
    /// The same by the time of their last delivery, as ``PendingReference``. In a work queue they are those that
    /// consumers have.
    private(set) var deliveries = BlockTree(blockByteCount: Self.blockByteCount)
    /// By their numbers; a free number has an empty box.
    private(set) var consumers = UniqueArray<Box<GroupMember>>()
    /// The consumers' numbers, in the order of their names.
    private var order: [UInt32] = []
    /// Numbers of removed consumers that still have pending entries, in their order.
    private var leaving: [UInt32] = []
    /// How many these are.
    private var leavingCount = 0
    /// No number below is free.
    private var leastFree = 0
    private var nameByteCount: Int
    /// Empty unless the group is a work queue.
    var queue = Box<WorkQueue>()
    /// Which of the trees that a snapshot writes ``pendingEntries`` is; see ``StreamParts``.
    var walkNumber = 0
    /// Set during a change that is recorded.
    var undo: UndoRecorder?

    private static let blockByteCount = 1024
    /// How many pending entries of removed consumers go with each change of the group.
    private static let removedAtOnce = 100

    init(_ name: Span<UInt8>, lastID: StreamID, entriesRead: Int64?) {
        self.name = [UInt8](copying: name)
        self.lastID = lastID
        self.entriesRead = entriesRead
        nameByteCount = name.count
    }

    // MARK: Consumers. A number stays a consumer's until it is removed.

    package var consumerCount: Int { order.count }

    package func findConsumer(_ name: Span<UInt8>) -> Int? {
        let place = placeInOrder(of: name)
        return place.isPresent ? Int(order[place.index]) : nil
    }

    private func placeInOrder(of name: Span<UInt8>) -> (index: Int, isPresent: Bool) {
        var (low, high) = (0, order.count)
        while low < high {
            let middle = (low + high) / 2
            let order = consumers[Int(order[middle])].value.name.span.order(to: name)
            if order == 0 { return (middle, true) }
            if order < 0 { low = middle + 1 } else { high = middle }
        }
        return (low, false)
    }

    @_lifetime(borrow self)
    package func consumerName(_ number: Int) -> Span<UInt8> {
        let span = consumers[number].value.name.span
        return unsafe _overrideLifetime(span, borrowing: self)
    }

    package func pendingCount(of number: Int) -> Int {
        consumers[number].value.pendingIDs.count
    }

    package subscript(consumer number: Int) -> StreamConsumer {
        get { consumers[number].value.times }
        set {
            if let undo {
                undo.value.record(.changedConsumer(number, from: consumers[number].value.times))
            }
            consumers[number].value.times = newValue
        }
    }

    /// Calls `visit` with each consumer's number, in the order of their names.
    package func forEachConsumer(_ visit: (Int) -> Void) {
        for number in order { visit(Int(number)) }
    }

    /// Adds a consumer that is not there.
    package mutating func addConsumer(_ name: Span<UInt8>, now: Int64) -> Int {
        removeLeft()
        while leastFree < consumers.count, !consumers[leastFree].isEmpty { leastFree += 1 }
        let number = leastFree
        if let undo {
            undo.value.record(.addedConsumer(number, isNewNumber: number == consumers.count))
        }
        let member = GroupMember([UInt8](copying: name), StreamConsumer(seenTime: now))
        if number == consumers.count {
            consumers.append(Box(member))
        } else {
            consumers[number] = Box(member)
        }
        link(number)
        return number
    }

    private mutating func link(_ number: Int) {
        let place = placeInOrder(of: consumerName(number))
        precondition(!place.isPresent, "a consumer is added twice")
        order.insert(UInt32(number), at: place.index)
        nameByteCount += consumers[number].value.name.count
    }

    private mutating func unlink(_ number: Int) {
        let place = placeInOrder(of: consumerName(number))
        precondition(place.isPresent, "consumer \(number) is removed twice")
        order.remove(at: place.index)
        nameByteCount -= consumers[number].value.name.count
    }

    /// Removes a consumer and its pending entries; returns how many there were.
    package mutating func removeConsumer(_ number: Int) -> Int {
        if let undo {
            undo.value.record(
                .removedConsumer(number, self[consumer: number]), consumerName(number))
        }
        unlink(number)
        consumers[number].value.name = []
        consumers[number].value.isLeaving = true
        consumers[number].value.givesBack = isQueue
        let count = pendingCount(of: number)
        leavingCount += count
        leaving.insert(UInt32(number), at: leaving.firstIndex { $0 > number } ?? leaving.count)
        removeLeft()
        return count
    }

    var hasLeavingConsumers: Bool { !leaving.isEmpty }

    /// Removes some of the pending entries that removed consumers have left; those of a work queue are given back.
    mutating func removeLeft() {
        var rest = Self.removedAtOnce
        while let number = leaving.first.map(Int.init) {
            while rest > 0, pendingCount(of: number) > 0 {
                let id = StreamID(consumers[number].value.pendingIDs.key(at: 0))
                if consumers[number].value.givesBack { release(id) } else { remove(id) }
                rest -= 1
            }
            guard pendingCount(of: number) == 0 else { return }
            if let undo {
                undo.value.record(
                    .freedConsumer(number, givesBack: consumers[number].value.givesBack))
            }
            consumers[number] = Box()
            leastFree = min(leastFree, number)
            leaving.removeFirst()
        }
    }

    // MARK: Pending entries

    package var pendingCount: Int { pendingEntries.count - leavingCount - untakenCount }

    /// How many entries a work queue keeps that no consumer was ever given.
    package var untakenCount: Int { queue.isEmpty ? 0 : queue.value.newCount }

    /// How many entries consumers have.
    package var heldCount: Int { deliveries.count - leavingCount }

    package var firstPendingID: StreamID? { endOfPending(isReversed: false) }
    package var lastPendingID: StreamID? { endOfPending(isReversed: true) }

    private func endOfPending(isReversed: Bool) -> StreamID? {
        var end: StreamID?
        var rest = mostSkipped
        pendingEntries.forEach(in: .first ... .last, isReversed: isReversed) { key, payload in
            let id = StreamID(key)
            if !isHidden(StoredPendingEntry(trusted: payload, id).entry) { end = id }
            rest -= 1
            return end == nil && rest > 0
        }
        guard end == nil, rest == 0 else { return end }
        let ids = deliveredIDs(in: .smallest ... .largest)
        return isReversed ? ids.last : ids.first
    }

    /// How many hidden entries a walk passes before it is cheaper to sort the visible ones.
    private var mostSkipped: Int { untakenCount > 0 ? 256 + 8 * pendingCount : .max }

    package func pending(_ id: StreamID) -> PendingEntry? {
        guard let stored = stored(id), !isHidden(stored.entry) else { return nil }
        return stored.entry
    }

    /// Whether the group keeps something of an entry, be it only until it is its turn.
    package func keeps(_ id: StreamID) -> Bool { stored(id) != nil }

    /// Of how many entries of a range the group keeps something.
    func keptCount(in range: ClosedRange<StreamID>) -> Int {
        let end = range.upperBound.next.map { pendingEntries.position(of: BlockTreeKey($0)) }
        return (end ?? pendingEntries.count)
            - pendingEntries.position(of: BlockTreeKey(range.lowerBound))
    }

    /// The first entry of a range of which the group keeps something.
    package func firstKept(in range: ClosedRange<StreamID>) -> StreamID? {
        var first: StreamID?
        pendingEntries.forEach(
            in: BlockTreeKey(range.lowerBound)...BlockTreeKey(range.upperBound)
        ) { key, payload in
            let id = StreamID(key)
            // What a removed consumer had comes back to a work queue only.
            if queue.isEmpty, isHidden(StoredPendingEntry(trusted: payload, id).entry) {
                return true
            }
            first = id
            return false
        }
        return first
    }

    func stored(_ id: StreamID) -> StoredPendingEntry? {
        guard let payload = pendingEntries.find(BlockTreeKey(id)) else { return nil }
        return StoredPendingEntry(trusted: payload, id)
    }

    /// Whether it counts as absent.
    private func isHidden(_ entry: PendingEntry) -> Bool {
        entry.isNew || isLeaving(entry.consumer)
    }

    private func isLeaving(_ consumer: Int?) -> Bool {
        guard leavingCount > 0, let consumer else { return false }
        return consumers[consumer].value.isLeaving
    }

    /// Adds a pending entry, or changes the one with `id`.
    package mutating func setPending(_ id: StreamID, _ entry: PendingEntry) {
        removeLeft()
        var entry = entry
        // Claims and the like take an entry out of its rotation.
        entry.lane = 0
        replace(id, with: entry)
    }

    /// Adds a pending entry, or changes the one with `id`, and nothing else.
    mutating func replace(_ id: StreamID, with entry: PendingEntry) {
        if let former = stored(id) { unlink(id, former) }
        // Those of the same time come in the order of their deliveries.
        var order: UInt64 = 0
        let first = listKey(of: StoredPendingEntry(entry: entry, order: 0))
        self[listOf: entry].forEach(
            in: first...BlockTreeKey(first.high, first.low + StoredPendingEntry.orderLimit - 1),
            isReversed: true
        ) { last, _ in
            order = last.low - first.low + 1
            return false
        }
        add(id, StoredPendingEntry(entry: entry, order: order))
    }

    /// Where a pending entry is listed besides under its ID.
    private subscript(listOf entry: PendingEntry) -> BlockTree {
        _read {
            if entry.isPassedOver {
                yield queue.value.passedOver
            } else if entry.isRetryInRotation {
                yield queue.value.rotation.retries
            } else if entry.lane != 0 {
                yield queue.value.rotation.entries
            } else if entry.isWaiting {
                yield queue.value.waiting
            } else {
                yield deliveries
            }
        }
        _modify {
            if entry.isPassedOver {
                yield &queue.value.passedOver
            } else if entry.isRetryInRotation {
                yield &queue.value.rotation.retries
            } else if entry.lane != 0 {
                yield &queue.value.rotation.entries
            } else if entry.isWaiting {
                yield &queue.value.waiting
            } else {
                yield &deliveries
            }
        }
    }

    @inline(__always)
    private func listKey(of stored: StoredPendingEntry) -> BlockTreeKey {
        let entry = stored.entry
        if entry.isInRotation { return Rotation.key(of: stored) }
        return BlockTreeKey(
            entry.isPassedOver ? entry.keyHash : Self.key(ofTime: entry.deliveryTime),
            stored.order)
    }

    private mutating func add(_ id: StreamID, _ stored: StoredPendingEntry) {
        undo?.value.record(.addedPending(id))
        let entry = stored.entry
        pendingEntries.set(BlockTreeKey(id), to: stored.payload(id).span)
        let reference = PendingReference(id: id, consumer: entry.consumer)
        self[listOf: entry].set(
            listKey(of: stored),
            to: reference.payload(entry.lane == 0 ? entry.deliveryTime : 0).span)
        if let consumer = entry.consumer {
            consumers[consumer].value.pendingIDs.set(BlockTreeKey(id), to: Span())
        }
        if !queue.isEmpty { queue.value.count(entry, 1) }
    }

    package mutating func removePending(_ id: StreamID) -> Bool {
        removeLeft()
        guard let stored = stored(id), !isHidden(stored.entry) else { return false }
        remove(id, stored)
        return true
    }

    /// Removes what the group has of an entry, if there is something; in a work queue another entry with the same
    /// value takes its place.
    @discardableResult
    package mutating func remove(_ id: StreamID) -> Bool {
        guard let stored = stored(id) else { return false }
        remove(id, stored)
        return true
    }

    private mutating func remove(_ id: StreamID, _ stored: StoredPendingEntry) {
        unlink(id, stored)
        let entry = stored.entry
        if entry.keyHash != 0, !entry.isPassedOver { letThrough(entry.keyHash) }
    }

    private mutating func unlink(_ id: StreamID, _ stored: StoredPendingEntry) {
        undo?.value.willRemovePending(id, stored)
        let entry = stored.entry
        pendingEntries.remove(BlockTreeKey(id))
        self[listOf: entry].remove(listKey(of: stored))
        if let consumer = entry.consumer {
            consumers[consumer].value.pendingIDs.remove(BlockTreeKey(id))
            if consumers[consumer].value.isLeaving { leavingCount -= 1 }
        }
        if !queue.isEmpty { queue.value.count(entry, -1) }
    }

    /// Calls `visit` with the pending entries of `range` in their order, all or those of one consumer, until
    /// it returns false.
    package func forEachPending(
        in range: ClosedRange<StreamID>, of consumer: Int? = nil,
        _ visit: (StreamID, PendingEntry) -> Bool
    ) {
        let keys = BlockTreeKey(range.lowerBound)...BlockTreeKey(range.upperBound)
        if let consumer {
            consumers[consumer].value.pendingIDs.forEach(in: keys) { key, _ in
                let id = StreamID(key)
                guard let stored = stored(id) else {
                    preconditionFailure("a consumer has \(id), and the group doesn't")
                }
                return visit(id, stored.entry)
            }
        } else {
            var (rest, last) = (mostSkipped, range.lowerBound)
            pendingEntries.forEach(in: keys) { key, payload in
                last = StreamID(key)
                let entry = StoredPendingEntry(trusted: payload, last).entry
                guard isHidden(entry) else { return visit(last, entry) }
                rest -= 1
                return rest > 0
            }
            guard rest == 0 else { return }
            for id in deliveredIDs(in: last...range.upperBound) {
                if let entry = pending(id), !visit(id, entry) { return }
            }
        }
    }

    /// Calls `visit` with pending entries by the time of their last delivery, the earliest first, up to `time`,
    /// until it returns false.
    package func forEachPending(
        deliveredUpTo time: Int64, _ visit: (StreamID, PendingEntry) -> Bool
    ) {
        let last = BlockTreeKey(Self.key(ofTime: time), .max)
        deliveries.forEach(in: .first...last) { key, payload in
            let reference = PendingReference(trusted: payload, Self.time(ofKey: key.high))
            if isLeaving(reference.consumer) { return true }
            guard let stored = stored(reference.id) else {
                preconditionFailure("\(reference.id) is delivered, but not pending")
            }
            return visit(reference.id, stored.entry)
        }
    }

    /// Times before 1970 come first, too.
    static func key(ofTime time: Int64) -> UInt64 { UInt64(bitPattern: time) ^ 1 << 63 }
    static func time(ofKey key: UInt64) -> Int64 { Int64(bitPattern: key ^ 1 << 63) }

    // MARK: Undo

    mutating func reinstate(_ id: StreamID, _ stored: StoredPendingEntry) {
        add(id, stored)
        if let consumer = stored.entry.consumer, consumers[consumer].value.isLeaving {
            leavingCount += 1
        }
    }

    mutating func revert(_ change: GroupUndo.Change, _ bytes: Span<UInt8>, _ log: UndoRecorder) {
        switch change {
        case .head(let lastID, let entriesRead, let isQueue):
            (self.lastID, self.entriesRead) = (lastID, entriesRead)
            if isQueue { log.value.takeQueue().restore(&queue.value) } else { queue = Box() }
        case .addedPending(let id):
            guard let stored = stored(id) else { preconditionFailure("\(id) is not pending") }
            unlink(id, stored)
        case .addedConsumer(let number, let isNewNumber):
            unlink(number)
            if isNewNumber { _ = consumers.remove(at: number) } else { consumers[number] = Box() }
            leastFree = min(leastFree, number)
        case .changedConsumer(let number, let times): consumers[number].value.times = times
        case .removedConsumer(let number, let times):
            leaving.removeAll { $0 == number }
            leavingCount -= pendingCount(of: number)
            consumers[number].value.name = [UInt8](copying: bytes)
            consumers[number].value.times = times
            consumers[number].value.isLeaving = false
            consumers[number].value.givesBack = false
            link(number)
        case .freedConsumer(let number, let givesBack):
            consumers[number] = Box(GroupMember([], StreamConsumer(seenTime: 0), isLeaving: true))
            consumers[number].value.givesBack = givesBack
            leaving.insert(UInt32(number), at: 0)
        }
    }

    // MARK: The group as a whole

    /// What a consumer counts as. Results go by it, so it must not follow the size of a type.
    private static let memberByteCount = 176

    /// For accounting: that of the consumers' IDs is taken for granted.
    var byteCount: Int {
        pendingEntries.byteCount + deliveries.byteCount + pendingEntries.count * 16
            + nameByteCount + consumers.count * Self.memberByteCount
            + (queue.isEmpty ? 0 : queue.value.byteCount)
    }

    var memoryByteCount: Int {
        var byteCount = MemoryLayout<StreamGroup>.size + nameByteCount + consumers.memoryByteCount
        byteCount += pendingEntries.memoryByteCount + deliveries.memoryByteCount
        if !queue.isEmpty { byteCount += queue.value.memoryByteCount }
        byteCount += (order.count + leaving.count) * MemoryLayout<UInt32>.size
        for number in 0..<consumers.count where !consumers[number].isEmpty {
            byteCount += MemoryLayout<GroupMember>.size
            byteCount += consumers[number].value.pendingIDs.memoryByteCount
        }
        return byteCount
    }

    /// Frees up to `limit` blocks and consumers of a group that is used no more.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        var freed = pendingEntries.freeSome(limit: limit)
        if freed < limit { freed += deliveries.freeSome(limit: limit - freed) }
        if freed < limit, !queue.isEmpty { freed += queue.value.freeSome(limit: limit - freed) }
        while freed < limit, !consumers.isEmpty {
            let last = consumers.count - 1
            if !consumers[last].isEmpty {
                freed += consumers[last].value.pendingIDs.freeSome(limit: limit - freed)
                if freed == limit { return freed }
            }
            _ = consumers.remove(at: last)
            freed += 1
        }
        return freed
    }

    // MARK: Read snapshots

    /// No consumer has the next number.
    mutating func restoreFreeNumber() { consumers.append(Box()) }

    /// A removed consumer with pending entries has the next number.
    mutating func restoreLeavingConsumer(givesBack: Bool) {
        leaving.append(UInt32(consumers.count))
        var member = GroupMember([], StreamConsumer(seenTime: 0), isLeaving: true)
        member.givesBack = givesBack
        consumers.append(Box(member))
    }

    /// Adds a consumer with the next number; returns whether that can be.
    mutating func restoreConsumer(_ name: Span<UInt8>, _ times: StreamConsumer) -> Bool {
        guard findConsumer(name) == nil else { return false }
        consumers.append(Box(GroupMember([UInt8](copying: name), times)))
        link(consumers.count - 1)
        return true
    }

    /// Adds a pending entry that is not there.
    ///
    /// - Parameters:
    ///   - id: The entry's.
    ///   - payload: What a snapshot has of it.
    ///   - isFromClient: See ``SnapshotDecoder/isFromClient``.
    ///   - featureVersion: See ``SnapshotDecoder/featureVersion``.
    /// - Returns: Whether `payload` is one that the group can have.
    mutating func restorePending(
        _ id: StreamID, _ payload: Span<UInt8>, isFromClient: Bool, featureVersion: UInt16
    ) -> Bool {
        guard let stored = StoredPendingEntry(payload, id),
            stored.payload(id).span.isSame(as: payload), self.stored(id) == nil,
            isPossible(stored.entry), !isFromClient || stored.isSafe,
            featureVersion >= FeatureVersion.fairRetries || !stored.entry.isRetryInRotation,
            featureVersion >= FeatureVersion.deliveryOwners || !stored.entry.hasLateWorker,
            !self[listOf: stored.entry].has(listKey(of: stored))
        else { return false }
        if let consumer = stored.entry.consumer {
            guard consumer < consumers.count, !consumers[consumer].isEmpty else { return false }
            guard !isFromClient || !consumers[consumer].value.givesBack || isQueue else {
                return false
            }
            if consumers[consumer].value.isLeaving { leavingCount += 1 }
        }
        add(id, stored)
        return true
    }

    /// No time that a group keeps is later: so the distance of any two is a number.
    package static let latestTime: Int64 = 1 << 62

    private func isPossible(_ entry: PendingEntry) -> Bool {
        if entry.isNew {
            guard entry.consumer == nil, entry.deliveryCount == 0, entry.returnCount == 0,
                !entry.isQueued || entry.lane != 0
            else { return false }
        }
        return !queue.isEmpty
            || !entry.isWaiting && !entry.isNew && entry.returnCount == 0 && entry.keyHash == 0
                && !entry.hasLateWorker
    }
}

/// What a group has of a consumer.
struct GroupMember: ~Copyable {
    var name: [UInt8]
    var times: StreamConsumer
    /// It is removed, but not yet all that it had.
    var isLeaving: Bool
    /// Others get what it had, since the group was a work queue when it was removed.
    var givesBack = false
    var pendingIDs = BlockTree(blockByteCount: 1024)

    init(_ name: [UInt8], _ times: StreamConsumer, isLeaving: Bool = false) {
        self.name = name
        self.times = times
        self.isLeaving = isLeaving
    }
}

package struct StreamConsumer: Equatable, Sendable {
    /// When it last tried to read or claim.
    package var seenTime: Int64
    /// When it last got something; `nil`: never.
    package var activeTime: Int64?

    package init(seenTime: Int64, activeTime: Int64? = nil) {
        self.seenTime = seenTime
        self.activeTime = activeTime
    }
}
