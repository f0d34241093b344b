import Expectations
import Keyspace
import Primitives
import Testing

/// What ``Keyspace/forEachListed(from:limit:now:_:)`` tells, whatever has happened to the keys.
@Suite("The list of streams and locks") struct ListedKeyTests {
    private static func listed(_ keyspace: borrowing Keyspace, now: Int64) -> [[UInt8]: ListedKey] {
        var found: [[UInt8]: ListedKey] = [:]
        var start: Int? = 0
        while let next = start {
            var budget = 3
            start = keyspace.forEachListed(from: next, budget: &budget, now: now) { key, known in
                expectNil(found.updateValue(known, forKey: [UInt8](copying: key)))
            }
        }
        return found
    }

    /// Makes a random change to one of twelve keys.
    private static func change(
        _ keyspace: inout Keyspace, _ generator: inout SeededGenerator, now: Int64
    ) {
        let key = [UInt8(generator.below(12))]
        let deadline = generator.chance(percent: 50) ? now + 1 + Int64(generator.below(40)) : .max
        var place = keyspace.locate(key.span, now: now)
        switch generator.below(11) {
        case 0: keyspace.setString(key.span, of: key.span, at: &place, deadline: deadline)
        case 1:
            var lock = LockValue()
            let end = min(deadline, now + 30)
            lock.add(key.span, token: 1, end: end, limit: 1)
            keyspace.setBytes(lock.bytes.span, .lock, of: key.span, at: &place, deadline: end)
        case 2...4:
            if !place.isPresent { keyspace.addStream(key.span, at: &place) }
            guard place.type == .stream else { return }
            let stream = keyspace.findStream(at: place)
            if keyspace[stream].groupCount == 0 {
                keyspace[stream].addGroup(key.span, lastID: .smallest, entriesRead: nil)
            } else if generator.chance(percent: 30) {
                keyspace[stream].removeGroup(0)
            }
        case 5: if place.isPresent { keyspace.setDeadline(deadline, at: &place) }
        case 6: keyspace.remove(&place)
        case 7:
            let other = [UInt8(generator.below(12))]
            guard place.isPresent, other != key else { return }
            var target = keyspace.locate(other.span, now: now)
            keyspace.rename(place, to: other.span, at: &target)
        case 8: if generator.chance(percent: 5) { keyspace.removeAll() }
        case 9:
            let sharding = StreamSharding(incarnation: 1, partitionCount: 2, field: key)
            keyspace.setBytes(
                sharding.bytes.span, .sharding, of: key.span, at: &place, deadline: deadline)
        default: keyspace.expireStep(now: now, limit: 2)
        }
    }

    private static func check(_ keyspace: borrowing Keyspace, now: Int64) {
        let found = listed(keyspace, now: now)
        for name in 0..<12 {
            let key = [UInt8(name)]
            let place = keyspace.locate(key.span, now: now)
            let isExpected =
                switch place.type {
                case .lock, .sharding: true
                case .stream: keyspace[keyspace.findStream(at: place)].groupCount > 0
                default: false
                }
            expect((found[key] != nil), equals: isExpected)
        }
    }

    @Test(
        "has them all and no other key, and what is made of a snapshot goes on as the original does",
        arguments: 1...20 as ClosedRange<UInt64>)
    func model(seed: UInt64) throws {
        var generator = SeededGenerator(seed: seed)
        var keyspace = Keyspace(hashSecret: 1)
        for round in 1...4 {
            var copy = try restored(snapshot(of: &keyspace), hashSecret: 1)
            keyspace.changes.areHeard = true
            copy.changes.areHeard = true
            for step in 0..<150 {
                let now = Int64(40 * round + step / 4)
                var sameGenerator = generator
                Self.change(&keyspace, &generator, now: now)
                Self.change(&copy, &sameGenerator, now: now)
                Self.check(keyspace, now: now)
                Self.check(copy, now: now)
                expect(copy.stateHash(), equals: keyspace.stateHash())
            }
            // Streams without a deadline are in the list, and don't count as keys that have one.
            let end = Int64(40 * round + 30)
            while keyspace.expireStep(now: end, limit: 3) > 0 {}
            while copy.expireStep(now: end, limit: 5) > 0 {}
            expect(takeChanges(of: &keyspace), equals: takeChanges(of: &copy))
            expect(copy.deadlineCount, equals: keyspace.deadlineCount)
        }
        while keyspace.expireStep(now: .max - 1, limit: 10) > 0 {}
        expect(keyspace.deadlineCount == 0 && keyspace.earliestDeadlineBound == nil)
        Self.check(keyspace, now: .max - 1)
    }

    @Test("doesn't change the order in which keys end") func order() {
        var keyspace = Keyspace(hashSecret: 1)
        for name in 1...6 as ClosedRange<UInt8> {
            let (key, end) = ([name], Int64(name))
            var place = keyspace.locate(key.span, now: 0)
            var lock = LockValue()
            lock.add(key.span, token: 1, end: end, limit: 1)
            keyspace.setBytes(
                lock.bytes.span, name % 2 == 0 ? .lock : .string, of: key.span, at: &place,
                deadline: end)
        }
        keyspace.changes.areHeard = true
        keyspace.expireStep(now: 6, limit: 9)
        expect(takeChanges(of: &keyspace).map(\.key), equals: (1...6).map { [$0] })
    }

    @Test("tells what each group of a stream has to do") func load() {
        var keyspace = Keyspace(hashSecret: 1)
        let key: [UInt8] = [1]
        var place = keyspace.locate(key.span, now: 0)
        keyspace.addStream(key.span, at: &place)
        let stream = keyspace.findStream(at: place)
        for number in 1...10 as ClosedRange<UInt64> {
            var fields = StreamFields()
            fields.append(key.span, key.span)
            keyspace[stream].append(StreamID(number, 0), fields)
        }
        keyspace[stream].addGroup([7].span, lastID: StreamID(8, 0), entriesRead: nil)
        keyspace[stream].addGroup([8].span, lastID: StreamID(3, 0), entriesRead: nil)
        _ = keyspace[stream].removeEntry(StreamID(5, 0))
        let groups = [
            StreamLoad.Group(name: [7], lag: 2, pendingCount: 0),
            StreamLoad.Group(name: [8], lag: 6, pendingCount: 0),
        ]
        guard case .stream(let load)? = Self.listed(keyspace, now: 0)[key] else {
            Issue.record("the stream isn't listed")
            return
        }
        expect(load.groups == groups && load.deadLetterCount == 0 && load.origin == nil)
    }
}
