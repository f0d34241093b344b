import JSON
import Keyspace
import Primitives
import RESP

/// Appends the keyspace events of one write, expiry step or eviction to the streams that capture them, or queues them for the shard's
/// outbox (docs/internals/capture.md).
///
/// Invariant: what is appended depends only on the log and the state before, never on a replica's subscribers or encodings.
package struct ChangeCapture {
    /// An event for the outbox: its ``CaptureIndex/Item/queue``, and its ``StreamFields/encoded`` fields.
    package typealias Queued = (queue: Int, event: [UInt8])

    /// What an event takes in a stream besides its key and value, roughly.
    private static let eventByteCount = 64
    /// See ``CommandReport/work``.
    private static let workOfEvent = 512
    /// Once an entry's writes have stored so much, further values are omitted. Admission can't foresee the rules that the entry itself sets.
    private static let entryByteLimit = 512 << 20

    /// The former values of the keys that may have been removed, sorted by key.
    private var lastValues: [(key: [UInt8], value: CapturedValue)] = []
    /// See ``KeyChanges/expiredElements``. A key has one `hexpired` or `sexpired` for all of them, because repeats are dropped.
    private var expiredElements: [(key: [UInt8], elements: ExpiredElements)] = []
    /// The slot of all keys, if they have the same one.
    private var slot: SlotID?
    /// The appended events whose streams are relayed.
    package private(set) var queued: [Queued] = []

    /// Prepares for a write that is about to run; `nil` if no rule matches any of its keys.
    package init?(
        before request: borrowing Request, _ positions: KeyPositions, _ rule: KeyEventRule,
        in keyspace: borrowing Keyspace, slot: SlotID?, now: Int64
    ) {
        guard rule.isCaptured else { return nil }
        self.slot = slot
        var hasMatch = false
        var values: [(key: [UInt8], value: CapturedValue)] = []
        let mayRemove = rule.removesKeys || keyspace.earliestDeadlineBound ?? .max <= now
        positions.forEachIndex(in: request) { index in
            guard let limit = keyspace.captures.valueByteLimit(for: request[index]) else { return }
            hasMatch = true
            guard limit > 0, mayRemove else { return }
            let place = keyspace.locate(request[index], slot: slot, now: now)
            if place.hasEnded || rule.removesKeys,
                let value = keyspace.capturedValue(at: place, byteLimit: limit)
            {
                values.append((request.copy(index), value))
            }
        }
        guard hasMatch else { return nil }
        if !values.isEmpty { keep(values) }
    }

    /// For the changes of an expiry step or an eviction.
    package init(after changes: borrowing KeyChanges) {
        keep(changes.lastValues)
        expiredElements = changes.expiredElements
    }

    private mutating func keep(_ values: [(key: [UInt8], value: CapturedValue)]) {
        lastValues =
            values.count > 1 ? values.sorted { $0.key.lexicographicallyPrecedes($1.key) } : values
    }

    /// Appends the events of a write, and charges them to its script and its entry.
    package mutating func append(
        _ events: [KeyEvents.Event], to keyspace: inout Keyspace,
        _ context: inout ExecutionContext
    ) {
        let (count, byteCount) = append(
            events, to: &keyspace, room: Self.entryByteLimit - context.storedByteCount,
            now: context.now)
        context.storedByteCount += byteCount
        if context.isInScript { context.scriptMemoryLeft &-= byteCount }
        context.report.work += count * Self.workOfEvent + byteCount
        context.report.commonWork += count * Self.workOfEvent + byteCount
    }

    /// Appends the events of an expiry step or an eviction, and returns the work.
    ///
    /// Nothing has admitted these events. With `isMemoryFull` they only take the values of keys and elements that are gone.
    package mutating func append(
        _ events: [KeyEvents.Event], to keyspace: inout Keyspace, isMemoryFull: Bool, now: Int64
    ) -> Int {
        let room = isMemoryFull ? 0 : Self.entryByteLimit
        let (count, byteCount) = append(events, to: &keyspace, room: room, now: now)
        return count * Self.workOfEvent + byteCount
    }

    /// Once the events have taken `room` bytes, the values of present keys are omitted.
    private mutating func append(
        _ events: [KeyEvents.Event], to keyspace: inout Keyspace, room: Int, now: Int64
    ) -> (count: Int, byteCount: Int) {
        var (count, byteCount) = (0, 0)
        let captures = keyspace.captures
        for event in Self.withoutRepeats(events) {
            let (key, name) = (event.key, event.name)
            captures.forEachMatch(of: key.span) { item in
                guard item.rule.eventClasses & event.eventClass.rawValue != 0,
                    !Self.ignores(event.eventClass, of: key.span, item, in: keyspace)
                else { return }
                let limits = (
                    last: item.rule.valueByteLimit,
                    present: byteCount < room ? item.rule.valueByteLimit : 0
                )
                if let queue = item.queue {
                    var fields = StreamFields(
                        event: name.utf8.span, key: key.span, sequence: Span())
                    byteCount += appendValue(of: event, to: &fields, limits, in: keyspace, now: now)
                    queued.append((queue, fields.encoded))
                } else {
                    let place = keyspace.locate(item.stream.span, slot: item.slot, now: now)
                    guard place.isPresent else { return }
                    let stream = keyspace.findStream(at: place)
                    var fields = keyspace.fields(ofEvent: name.utf8.span, key: key.span, in: stream)
                    byteCount += appendValue(of: event, to: &fields, limits, in: keyspace, now: now)
                    keyspace.append(event: fields, to: stream, now: now)
                }
                count += 1
                byteCount += Self.eventByteCount + key.count
            }
        }
        return (count, byteCount)
    }

    /// Returns the size that was stored. `limits` are those for removed keys or elements, and for a present key.
    @inline(__always)
    private func appendValue(
        of event: borrowing KeyEvents.Event, to fields: inout StreamFields,
        _ limits: (last: Int, present: Int), in keyspace: borrowing Keyspace, now: Int64
    ) -> Int {
        switch limits.last > 0 ? event.subject : .noValue {
        case .noValue: return 0
        case .lastValue:
            return lastValue(of: event.key)?.append(to: &fields, byteLimit: limits.last) ?? 0
        case .presentValue:
            let key = event.key
            let source = keyspace.locate(key.span, slot: slot, now: now)
            let size =
                source.isPresent
                ? keyspace.appendValue(at: source, to: &fields, byteLimit: limits.present) : 0
            if expiredElements.isEmpty { return size }
            // In an expiry step, only `hexpired` and `sexpired` have the present value of a hash or set.
            return size + appendExpiredElements(of: key, to: &fields, byteLimit: limits.last)
        }
    }

    @inline(never)
    private func appendExpiredElements(
        of key: [UInt8], to fields: inout StreamFields, byteLimit: Int
    ) -> Int {
        let position = expiredElements.partitionPoint { $0.key.lexicographicallyPrecedes(key) }
        guard position < expiredElements.count, expiredElements[position].key == key else {
            return 0
        }
        return expiredElements[position].elements.append(to: &fields, byteLimit: byteLimit)
    }

    /// Keeps the last of equal events, as of a key that one `MSET` names twice. Each would copy the same value.
    private static func withoutRepeats(_ events: [KeyEvents.Event]) -> [KeyEvents.Event] {
        guard events.count > 2 || events.count == 2 && events[0] == events[1] else { return events }
        let order = events.indices.sorted {
            let (one, other) = (events[$0], events[$1])
            return one.key == other.key
                ? (one.name, $0) < (other.name, $1) : one.key.lexicographicallyPrecedes(other.key)
        }
        var isRepeated = [Bool](repeating: false, count: events.count)
        for (earlier, later) in zip(order, order.dropFirst()) where events[earlier] == events[later]
        {
            // Each scheduled entry is an event of its own.
            isRepeated[earlier] = events[earlier].eventClass != .stream
        }
        return events.indices.filter { !isRepeated[$0] }.map { events[$0] }
    }

    /// Whether such events concern a capture stream or this rule's dead letters. Consumers would otherwise cause the events that they read.
    private static func ignores(
        _ classes: EventClasses, of key: Span<UInt8>, _ item: borrowing CaptureIndex.Item,
        in keyspace: borrowing Keyspace
    ) -> Bool {
        let stream = item.stream
        if key.isSame(as: stream.span) { return true }
        guard classes.contains(.stream) || classes.contains(.module) else { return false }
        return keyspace.captureRule(at: key) != nil
            || Keyspace.deadLetterKey(of: stream.span) == [UInt8](copying: key)
    }

    private func lastValue(of key: [UInt8]) -> CapturedValue? {
        let position = lastValues.partitionPoint { $0.key.lexicographicallyPrecedes(key) }
        return position < lastValues.count && lastValues[position].key == key
            ? lastValues[position].value : nil
    }

    // MARK: Admission

    /// Estimates how many bytes the events of a write will take.
    ///
    /// - Parameters:
    ///   - request: The write.
    ///   - positions: Where its keys are.
    ///   - rule: Which events it causes.
    ///   - keyspace: The applied state.
    ///   - now: The time.
    ///   - pendingByteCount: By how much unapplied writes may enlarge its values.
    /// - Returns: The bytes by the applied state, and how many more there may be. Deletions count as 0, because they are never refused.
    package static func estimate(
        _ request: borrowing Request, _ positions: KeyPositions, _ rule: KeyEventRule,
        in keyspace: borrowing Keyspace, now: Int64, pendingByteCount: Int
    ) -> (known: Int, possible: Int) {
        let classes = rule.refusedClasses
        guard !classes.isEmpty, !rule.deletesDocument(by: request) else { return (0, 0) }
        var (keyCount, storedSize) = (0, 0)
        let countsContents = keyspace.captures.wantsValues && rule.keepsContents
        positions.forEachIndex(in: request) { index in
            keyCount += 1
            guard countsContents else { return }
            storedSize += keyspace.capturedSize(at: keyspace.locate(request[index], now: now))
        }
        let brought = request.bytes.count + 16 * request.count
        let sizes: (least: Int, most: Int) =
            switch rule {
            case .deadline: (0, 0)
            case .set: (brought / max(keyCount, 1), brought / max(keyCount, 1))
            default: (storedSize + brought, storedSize + brought + pendingByteCount)
            }
        var (known, possible) = (0, 0)
        positions.forEachIndex(in: request) { index in
            keyspace.captures.forEachMatch(of: request[index]) { item in
                guard item.rule.eventClasses & classes.rawValue != 0,
                    !ignores(classes, of: request[index], item, in: keyspace)
                else { return }
                let limit = item.rule.valueByteLimit
                known += eventByteCount + request[index].count + min(limit, sizes.least)
                possible += min(limit, sizes.most) - min(limit, sizes.least)
            }
        }
        return (known, possible)
    }
}

extension KeyEventRule {
    /// A consumer that comes or goes changes no value.
    fileprivate var isCaptured: Bool {
        switch self {
        case .none, .consumers, .deleteIndexed: false
        default: true
        }
    }

    /// The classes of the events for which a command needs memory. A key's removal is not among them.
    fileprivate var refusedClasses: EventClasses {
        switch self {
        case .none, .deleteIndexed, .consumers, .delete, .expiryOnly: []
        // Locks can be renewed and released at any time. The other commands of this class have their own rules.
        case .change(_, .module): []
        case .change(_, let eventClass), .store(_, let eventClass),
            .moveMember(_, _, let eventClass):
            [eventClass, .new]
        case .set, .incrementWithDeadline: [.string, .generic, .new]
        case .deadline: .generic
        case .replace, .rename: [.generic, .new]
        case .trim, .moveElement: [.list, .new]
        case .popOfSeveral: [.list, .sortedSet]
        case .addScores: [.sortedSet, .new]
        case .document: [.module, .new]
        case .fieldDeadlines, .setFields: [.hash, .new]
        case .memberDeadlines, .addMembers: [.set, .new]
        case .addEntry, .removeEntries, .destroyGroup: [.stream, .new]
        }
    }

    /// Whether it is a `JSON.DEL` of the root, which is a deletion like `DEL`.
    fileprivate func deletesDocument(by request: borrowing Request) -> Bool {
        guard case .document("json.del") = self else { return false }
        return request.count < 3 || JSONPath.isRoot(request[2])
    }

    /// Whether the values of its events may include what the keys held before.
    fileprivate var keepsContents: Bool {
        switch self {
        case .set, .deadline: false
        default: true
        }
    }

    /// Whether the command may remove a key as a whole, so that its `del` event has a last value.
    fileprivate var removesKeys: Bool {
        switch self {
        case .delete, .deadline, .document("json.del"): true
        default: false
        }
    }
}

extension KeyEvents.Event {
    fileprivate enum Subject { case noValue, lastValue, presentValue }

    fileprivate var subject: Subject {
        if eventClass == .expired { return .lastValue }
        // Moving evicted values into a stream would free no memory, and so empty the cache.
        if eventClass == .evicted { return .noValue }
        if eventClass == .generic {
            return name == "del"
                ? .lastValue
                : name == "expire" || name == "persist" || name == "rename_from"
                    ? .noValue : .presentValue
        }
        let isOfFieldTTL = eventClass == .hash && (name == "hexpire" || name == "hpersist")
        let isOfMemberTTL = eventClass == .set && (name == "sexpire" || name == "spersist")
        return eventClass == .new || isOfFieldTTL || isOfMemberTTL ? .noValue : .presentValue
    }
}

extension KeyPositions {
    @inline(__always)
    fileprivate func forEachIndex(in request: borrowing Request, _ visit: (Int) -> Void) {
        if let index = onlyIndex(in: request) { return visit(index) }
        for index in indices(in: request) ?? [] { visit(index) }
    }
}
