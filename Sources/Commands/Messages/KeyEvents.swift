import Keyspace
import Primitives
import RESP

/// The keyspace events of one write (Redis: "Redis keyspace notifications").
///
/// No command knows of events. While somebody listens, its keys are looked at before and after it, ``KeyChanges`` says which
/// of them it has changed, and the command's ``KeyEventRule`` names what has happened.
///
/// One value serves write after write, so that a write of one key allocates nothing.
package struct KeyEvents {
    package struct Event: Equatable, Sendable {
        package let name: String
        package let eventClass: EventClasses
        package let key: [UInt8]
    }

    /// What events depend on.
    private struct Facts {
        var isPresent = false
        /// Whether its time is over, and it isn't removed yet.
        var hasEnded = false
        var deadline = Keyspace.noDeadline
        /// Of a hash, a set or a stream.
        var elementCount = 0
        var addedCount = 0
        var groupCount = 0
        var consumerCount = 0
    }

    private struct Key {
        var name: [UInt8]
        /// Kept up with the events that are told.
        var before: Facts
        var after = Facts()
        var isChanged = false
    }

    /// The memory of a longer key is not kept for the next write.
    private static var reusedNameByteLimit: Int { 4096 }

    private var rule = KeyEventRule.none
    private var now: Int64 = 0
    private var slot: SlotID?
    /// Each once, sorted.
    private var keys: [Key] = []
    /// Those of the request, in its order, as indices of ``keys``.
    private var named: [Int] = []
    private var lastKeyIndex = 0
    private var destination = 0
    /// The result of ``finish(_:in:)``.
    package private(set) var events: [Event] = []

    package init() {}

    /// Looks at the keys of a write that is about to be done. ``reset()`` must follow.
    package mutating func begin(
        _ request: borrowing Request, _ positions: KeyPositions, _ rule: KeyEventRule,
        in keyspace: borrowing Keyspace, slot: SlotID?, now: Int64
    ) {
        precondition(events.isEmpty && keys.count <= 1, "the previous write's events are not reset")
        (self.rule, self.slot, self.now, destination) = (rule, slot, now, 0)
        if case .none = rule { return }
        if let index = positions.onlyIndex(in: request) {
            if keys.isEmpty { (keys, named) = ([Key(name: [], before: Facts())], [0]) }
            keys[0].name.removeAll(keepingCapacity: true)
            keys[0].name.append(copying: request[index])
            let before = facts(of: request[index], in: keyspace)
            (keys[0].before, keys[0].after, keys[0].isChanged) = (before, Facts(), false)
            lastKeyIndex = index
            return
        }
        keys = []
        let indices = positions.indices(in: request) ?? []
        let names = indices.map { request.copy($0) }
        for name in names.sorted(by: { $0.lexicographicallyPrecedes($1) })
        where name != keys.last?.name {
            keys.append(Key(name: name, before: facts(of: name.span, in: keyspace)))
        }
        named = names.compactMap { position(of: $0) }
        lastKeyIndex = indices.last ?? 0
        if let last = named.last, let first = named.first {
            destination = positions.destination == nil ? first : last
        }
    }

    /// Makes the ``events`` of the write, which has been done. The keyspace's changes are those of that write alone.
    package mutating func finish(_ request: borrowing Request, in keyspace: borrowing Keyspace) {
        if case .none = rule { return }
        if case .trim = rule, let key = named.first { keys[key].isChanged = true }
        keyspace.changes.forEach { _, key in
            if keys.count == 1 {
                let name = keys[0].name
                if key.isSame(as: name.span) { keys[0].isChanged = true }
            } else if let index = position(of: [UInt8](copying: key)) {
                keys[index].isChanged = true
            }
        }
        for index in keys.indices where keys[index].isChanged {
            let name = keys[index].name
            let after = facts(of: name.span, in: keyspace)
            keys[index].after = after
            if keys[index].before.hasEnded, !keys[index].after.hasEnded {
                add("expired", .expired, index)
            }
        }
        applyRule(to: request)
    }

    /// Forgets the write, and keeps only the memory that the next one with a single key needs.
    package mutating func reset() {
        guard named.count == 1, keys[0].name.count <= Self.reusedNameByteLimit else {
            return self = KeyEvents()
        }
        events.removeAll(keepingCapacity: true)
    }

    /// The events of ``Keyspace/expireStep(now:limit:isMemoryFull:)``.
    package static func events(ofExpiry changes: borrowing KeyChanges) -> [Event] {
        var events: [Event] = []
        for (due, key) in changes.dues where !PartitionKey.isOne(key.span) {
            let event: Event =
                switch due {
                case .keyEnded: Event(name: "expired", eventClass: .expired, key: key)
                case .keyEvicted: Event(name: "evicted", eventClass: .evicted, key: key)
                case .fieldEnded: Event(name: "hexpired", eventClass: .hash, key: key)
                case .memberEnded: Event(name: "sexpired", eventClass: .set, key: key)
                case .nothingLeft: Event(name: "del", eventClass: .generic, key: key)
                case .entryEntered: Event(name: "xadd", eventClass: .stream, key: key)
                }
            // Fields or members that end together are one event.
            if event != events.last || due != .fieldEnded && due != .memberEnded {
                events.append(event)
            }
        }
        return events
    }

    /// `keymiss` for each key that a command reads and that is absent.
    package static func events(
        ofMisses request: borrowing Request, _ positions: KeyPositions, _ rule: MissRule,
        in keyspace: borrowing Keyspace, now: Int64
    ) -> [Event] {
        var events: [Event] = []
        var indices = (positions.indices(in: request) ?? [])[...]
        switch rule {
        case .all: break
        case .first: indices = indices.prefix(1)
        case .firstWithGet where Self.has("get", in: request, from: 3): break
        case .allButFirst: indices = indices.dropFirst()
        case .none, .firstWithGet: return []
        }
        for index in indices
        where !keyspace.locate(request[index], now: now).isPresent
            && !PartitionKey.isOne(request[index])
        {
            events.append(Event(name: "keymiss", eventClass: .miss, key: request.copy(index)))
        }
        return events
    }

    // MARK: Rules

    private mutating func applyRule(to request: borrowing Request) {
        let changed = keys.allSatisfy(\.isChanged) ? named : named.filter { keys[$0].isChanged }
        guard let first = changed.first, let last = named.last else { return }
        switch rule {
        case .none, .expiryOnly, .deleteIndexed: break
        case .change(let name, let eventClass): change(name, eventClass, first)
        case .document(let name): for key in changed { change(name, .module, key) }
        case .set:
            let keepsDeadline = Self.has("keepttl", in: request, from: lastKeyIndex + 2)
            for key in changed { set("set", key, setsDeadline: !keepsDeadline) }
        case .delete: for key in changed { deleteIfGone(key) }
        case .deadline: changeDeadline(of: first)
        case .store(let name, let eventClass): store(name, eventClass, destination)
        case .replace(let name): store(name, .generic, last, isNew: true)
        case .rename where named[0] == last: break
        case .rename:
            add("new", .new, last)
            add("rename_from", .generic, named[0])
            add("rename_to", .generic, last)
        case .trim: change("ltrim", .list, first)
        case .moveElement:
            let hasEnds = request.count > 4
            let isToLeft = !hasEnds || request[4].equalsIgnoringCase("left")
            tell(isToLeft ? "lpush" : "rpush", .list, last)
            change(hasEnds && request[3].equalsIgnoringCase("left") ? "lpop" : "rpop", .list, first)
        case .moveMember(let removal, let addition, let eventClass):
            change(removal, eventClass, first)
            if keys[last].isChanged { tell(addition, eventClass, last) }
        case .popOfSeveral: pop(from: first, end: request[lastKeyIndex + 1])
        case .addScores: change(addsToScore(request) ? "zincr" : "zadd", .sortedSet, first)
        case .incrementWithDeadline:
            set(
                Self.has("byfloat", in: request, from: 2) ? "incrbyfloat" : "incrby", first,
                setsDeadline: keys[first].after.deadline != keys[first].before.deadline)
        case .fieldDeadlines, .setFields: changeFields(of: first, request)
        case .memberDeadlines, .addMembers: changeMembers(of: first, request)
        case .addEntry, .removeEntries, .destroyGroup, .consumers:
            for key in changed { changeStream(key) }
        }
    }

    private mutating func change(_ name: String, _ eventClass: EventClasses, _ key: Int) {
        guard keys[key].before.isPresent || keys[key].after.isPresent else { return }
        tell(name, eventClass, key)
        deleteIfGone(key)
    }

    private mutating func set(_ name: String, _ key: Int, setsDeadline: Bool) {
        guard keys[key].after.isPresent else { return deleteIfGone(key) }
        tell(name, .string, key)
        if setsDeadline, keys[key].after.deadline != Keyspace.noDeadline {
            add("expire", .generic, key)
        }
    }

    private mutating func changeDeadline(of key: Int) {
        guard keys[key].after.isPresent else { return deleteIfGone(key) }
        if keys[key].after.deadline != Keyspace.noDeadline {
            add("expire", .generic, key)
        } else if keys[key].before.deadline != Keyspace.noDeadline {
            add("persist", .generic, key)
        }
    }

    private mutating func store(
        _ name: String, _ eventClass: EventClasses, _ key: Int, isNew: Bool = false
    ) {
        guard keys[key].isChanged else { return }
        guard keys[key].after.isPresent else { return deleteIfGone(key) }
        if isNew { keys[key].before.isPresent = false }
        tell(name, eventClass, key)
    }

    private mutating func pop(from key: Int, end: Span<UInt8>) {
        if end.equalsIgnoringCase("left") || end.equalsIgnoringCase("right") {
            change(end.equalsIgnoringCase("left") ? "lpop" : "rpop", .list, key)
        } else {
            change(end.equalsIgnoringCase("min") ? "zpopmin" : "zpopmax", .sortedSet, key)
        }
    }

    /// Whether `ZADD` has the option `INCR`, which allows one score and member only.
    private func addsToScore(_ request: borrowing Request) -> Bool {
        for index in 2..<max(2, min(request.count - 2, 8)) {
            if request[index].equalsIgnoringCase("incr") { return true }
            // Options are two letters, and come before the first score.
            guard request[index].count == 2, request[index][1] > UInt8(ascii: "9") else { break }
        }
        return false
    }

    private mutating func changeFields(of key: Int, _ request: borrowing Request) {
        var options = 2
        while options < request.count, !request[options].equalsIgnoringCase("fields") {
            options += 1
        }
        let isShorter = keys[key].after.elementCount < keys[key].before.elementCount
        guard case .setFields = rule else {
            let persists = Self.has("persist", in: request, from: 2, before: options)
            return change(isShorter ? "hdel" : persists ? "hpersist" : "hexpire", .hash, key)
        }
        guard !isShorter, keys[key].after.isPresent else { return change("hdel", .hash, key) }
        tell("hset", .hash, key)
        for unit in ["ex", "px", "exat", "pxat"]
        where Self.has(unit, in: request, from: 2, before: options) {
            add("hexpire", .hash, key)
        }
    }

    private mutating func changeMembers(of key: Int, _ request: borrowing Request) {
        guard keys[key].after.elementCount >= keys[key].before.elementCount else {
            return change("srem", .set, key)
        }
        guard case .addMembers = rule else { return change("sexpire", .set, key) }
        if keys[key].after.elementCount > keys[key].before.elementCount { tell("sadd", .set, key) }
        switch (try? ElementSetOptions(
            parsing: request, .saddex, now: now, correction: .none))?.time
        {
        case .deadline?: add("sexpire", .set, key)
        case _ where keys[key].after.elementCount == keys[key].before.elementCount:
            add("spersist", .set, key)
        default: break
        }
    }

    private mutating func changeStream(_ key: Int) {
        let (before, after) = (keys[key].before, keys[key].after)
        let addedCount = after.addedCount - before.addedCount
        let isShorter = after.elementCount < before.elementCount + addedCount
        switch rule {
        case .addEntry:
            tellIfNew(key)
            if addedCount > 0 { add("xadd", .stream, key) }
            if isShorter { add("xtrim", .stream, key) }
        case .removeEntries(let name) where isShorter: add(name, .stream, key)
        case .destroyGroup where after.groupCount < before.groupCount:
            add("xgroup-destroy", .stream, key)
        case .consumers where after.consumerCount != before.consumerCount:
            let hasMore = after.consumerCount > before.consumerCount
            add(hasMore ? "xgroup-createconsumer" : "xgroup-delconsumer", .stream, key)
        default: break
        }
    }

    // MARK: Events

    private mutating func tell(_ name: String, _ eventClass: EventClasses, _ key: Int) {
        tellIfNew(key)
        add(name, eventClass, key)
    }

    private mutating func tellIfNew(_ key: Int) {
        guard !keys[key].before.isPresent, keys[key].after.isPresent else { return }
        keys[key].before.isPresent = true
        add("new", .new, key)
    }

    private mutating func deleteIfGone(_ key: Int) {
        guard keys[key].before.isPresent, !keys[key].after.isPresent else { return }
        keys[key].before.isPresent = false
        add("del", .generic, key)
    }

    private mutating func add(_ name: String, _ eventClass: EventClasses, _ key: Int) {
        let key = keys[key].name
        guard !PartitionKey.isOne(key.span) else { return }
        events.append(Event(name: name, eventClass: eventClass, key: key))
    }

    // MARK: Looking

    private func facts(of key: Span<UInt8>, in keyspace: borrowing Keyspace) -> Facts {
        let place = keyspace.locate(key, slot: slot, now: now)
        var facts = Facts(isPresent: place.isPresent, hasEnded: place.hasEnded)
        guard place.isPresent else { return facts }
        facts.deadline = place.deadline
        if place.type == .hash { facts.elementCount = keyspace.fieldCount(at: place) }
        if place.type == .set { facts.elementCount = keyspace.elements(at: place).count }
        guard place.type == .stream else { return facts }
        let stream = keyspace.findStream(at: place)
        facts.elementCount = keyspace[stream].count
        facts.addedCount = Int(clamping: keyspace[stream].addedCount)
        facts.groupCount = keyspace[stream].groupCount
        guard case .consumers = rule else { return facts }
        for group in 0..<facts.groupCount {
            facts.consumerCount += keyspace[stream][group: group].consumerCount
        }
        return facts
    }

    private func position(of name: [UInt8]) -> Int? {
        let low = keys.partitionPoint(by: { $0.name.lexicographicallyPrecedes(name) })
        return low < keys.count && keys[low].name == name ? low : nil
    }

    private static func has(
        _ word: String, in request: borrowing Request, from start: Int, before end: Int = .max
    ) -> Bool {
        for index in start..<max(start, min(end, request.count))
        where request[index].equalsIgnoringCase(text: word) {
            return true
        }
        return false
    }
}
