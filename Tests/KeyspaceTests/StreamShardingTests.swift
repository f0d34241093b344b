import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Partitions of a sharded stream") struct StreamShardingTests {
    @Test("each slot has a hash tag of two bytes") func tags() {
        for number in 0..<UInt16(SlotID.count) {
            let key = [UInt8(ascii: "{")] + SlotID(number).shortestTag + [UInt8(ascii: "}"), 1]
            let slot = SlotID(key: key.span)
            expect(slot, equals: SlotID(number))
        }
    }

    @Test(
        "are spread evenly, and all have other keys than those of another stream",
        arguments: [1, 3, 16, 1000])
    func keys(count: Int) {
        let home = SlotID(16000)
        let sharding = StreamSharding(incarnation: 7, partitionCount: count, field: [1])
        let slots = (0..<count).map {
            Int(SlotID(key: sharding.key(of: $0, home: home).span).rawValue)
        }
        expect(slots[0], equals: 16000)
        for (one, next) in zip(slots, slots.dropFirst()) {
            let distance = (next - one + SlotID.count) % SlotID.count
            expect(abs(distance - SlotID.count / count), atMost: 1)
        }
        var dead = sharding
        dead.holdsDeadLetters = true
        let later = StreamSharding(incarnation: 8, partitionCount: count, field: [1])
        let keys =
            [sharding, dead, later].map { $0.key(of: 0, home: home) }
            + [sharding.key(of: 0, home: SlotID(1))]
        let areHidden = keys.allSatisfy { PartitionKey.isOne($0.span) }
        expect(Set(keys).count == 4 && areHidden)
        let first = keys[0]
        let deadKey = Keyspace.deadLetterKey(of: first.span)
        expect(deadKey, equals: keys[1])
    }

    @Test("have IDs that end with their numbers, and never go back") func numbering() {
        var generator = SeededGenerator(seed: 5)
        for partition in [0, 7, 999] {
            var stream = Stream()
            stream.partition = partition
            var now: Int64 = 1000
            for _ in 0..<500 {
                now += Int64(generator.below(3)) - 1
                if generator.chance(percent: 20) {
                    let id = StreamID(UInt64(now), UInt64(generator.below(3000)))
                    expect(stream.raiseLastID(to: id), equals: max(stream.lastID, id))
                }
                guard let id = stream.nextID(now: now) else {
                    Issue.record("no ID at \(now)")
                    return
                }
                expect(id > stream.lastID && id.sequence % 1000 == UInt64(partition))
                var fields = StreamFields()
                fields.append([1].span, [2].span)
                stream.append(id, fields)
            }
        }
    }

    @Test("aren't raised beyond an entry that is due before") func raising() {
        var stream = Stream()
        stream.partition = 3
        var fields = StreamFields()
        fields.append([1].span, [2].span)
        let id = stream.schedule(fields, at: 500)
        expect(id, equals: StreamID(500, 3))
        expect(stream.raiseLastID(to: StreamID(900, 0)), equals: StreamID(498, .max))
        expect(stream.nextID(now: 700), equals: StreamID(499, 3))
    }

    @Test("are no keys for clients, and are in snapshots with their numbers") func hidden() throws {
        let sharding = StreamSharding(incarnation: 7, partitionCount: 2, field: [1])
        var keyspace = Keyspace(hashSecret: 1)
        let keys = [0, 1].map { sharding.key(of: $0, home: SlotID(5)) }
        for (number, key) in keys.enumerated() {
            var place = keyspace.locate(key.span, now: 0)
            keyspace.addStream(key.span, at: &place)
            let stream = keyspace.findStream(at: place)
            keyspace[stream].partition = number
            for time in 1...3 as ClosedRange<Int64> {
                var fields = StreamFields()
                fields.append(key.span, key.span)
                _ = keyspace[stream].schedule(fields, at: time)
            }
        }
        let (name, value) = ([UInt8(9)], sharding.bytes)
        var own = keyspace.locate(name.span, now: 0)
        keyspace.setBytes(
            value.span, .sharding, of: name.span, at: &own, deadline: Keyspace.noDeadline)
        func check(_ keyspace: borrowing Keyspace) {
            expect(keyspace.shownKeyCount == 1 && keyspace.keyCount == 3)
            expect(keyspace.shardedStreamCount, equals: 1)
            var found: [[UInt8]] = []
            var budget = ScanBudget(keyCount: 100)
            _ = keyspace.scan(
                from: .beginning, budget: &budget, filter: ScanFilter(type: .only(.stream)), now: 0,
                into: &found)
            expect(found, equals: [[9]])
            var generator = SeededGenerator(seed: 1)
            expect(keyspace.randomKey(now: 0, from: &generator).key, equals: [9])
        }
        check(keyspace)
        let copy = try restored(snapshot(of: &keyspace), hashSecret: 1)
        check(copy)
        expect(copy.stateHash(), equals: keyspace.stateHash())
        for (number, key) in keys.enumerated() {
            let partition = copy[copy.findStream(at: copy.locate(key.span, now: 0))].partition
            expect(partition, equals: number)
        }
        for key in keys + [name] {
            var place = keyspace.locate(key.span, now: 0)
            keyspace.remove(&place)
        }
        expect(keyspace.shownKeyCount == 0 && keyspace.shardedStreamCount == 0)
    }
}
