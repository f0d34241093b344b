import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Entries that enter their stream later") struct StreamScheduleTests {
    private static let key: [UInt8] = [1]

    private static func fields(byteCount: Int = 1) -> StreamFields {
        var fields = StreamFields()
        fields.append(key.span, [UInt8](repeating: 7, count: byteCount).span)
        return fields
    }

    private static func makeStream(in keyspace: inout Keyspace) -> StreamPlace {
        var place = keyspace.locate(key.span, now: 0)
        keyspace.addStream(key.span, at: &place)
        return keyspace.findStream(at: place)
    }

    private static func ids(_ stream: borrowing Stream) -> [StreamID] {
        var ids: [StreamID] = []
        stream.forEachEntry(in: .smallest ... .largest) { id, _ in
            ids.append(id)
            return true
        }
        return ids
    }

    @Test("what is due at once is spread over the next milliseconds, and enters over many steps")
    func many() {
        var keyspace = Keyspace(hashSecret: 1)
        let stream = Self.makeStream(in: &keyspace)
        var ids: [StreamID] = []
        for number in 0..<20_000 {
            let id = keyspace[stream].schedule(Self.fields(), at: 5000)
            expect(id.sequence, equals: UInt64(number))
            ids.append(id)
        }
        expect(ids.last?.milliseconds ?? 0, below: 5300)
        expect(keyspace.earliestDeadlineBound, equals: 5000)
        expect(keyspace.expireStep(now: 4999, limit: 1000), equals: 0)
        var stepCount = 0
        while keyspace.earliestDeadlineBound != nil, stepCount < 100 {
            let doneCount = keyspace.expireStep(now: 6000, limit: 1000)
            expect(doneCount, below: 1200)
            stepCount += 1
        }
        expect(18...22 ~= stepCount)
        let place = keyspace.locate(Self.key.span, now: 6000)
        let found = Self.ids(keyspace[keyspace.findStream(at: place)])
        expect(found, equals: ids.sorted())
    }

    @Test("large entries have a millisecond of their own, and more") func large() {
        var keyspace = Keyspace(hashSecret: 1)
        let stream = Self.makeStream(in: &keyspace)
        let times = (0..<4).map { _ in
            keyspace[stream].schedule(Self.fields(byteCount: 250_000), at: 100).milliseconds
        }
        expect(times, equals: [100, 102, 104, 107])
        expect(keyspace[stream].schedule(Self.fields(), at: 99).milliseconds, equals: 99)
        expect(keyspace[stream].schedule(Self.fields(), at: 120).milliseconds, equals: 120)
    }

    private static func every(
        _ period: Int64, in keyspace: inout Keyspace
    ) -> StreamRecurrence {
        let recurrence = StreamRecurrence(name: key, period: period, offset: 0)
        let stream = makeStream(in: &keyspace)
        _ = keyspace[stream].schedule(fields(), at: period, recurrence)
        return recurrence
    }

    @Test(
        "after an outage one entry comes late, and not each that was missed",
        arguments: [
            (10_000, 10_500, [10_000]), (10_000, 55_000, [10_000]),
            (10_000, 50_500, [10_000, 50_000]), (100, 500, [100, 200, 300, 400, 500]),
            (500, 3200, [500, 2500, 3000]),
        ] as [(Int64, Int64, [UInt64])])
    func outage(period: Int64, now: Int64, expected: [UInt64]) {
        var keyspace = Keyspace(hashSecret: 1)
        _ = Self.every(period, in: &keyspace)
        keyspace.expireStep(now: now, limit: 1000)
        let place = keyspace.locate(Self.key.span, now: now)
        let stream = keyspace.findStream(at: place)
        expect(Self.ids(keyspace[stream]).map(\.milliseconds), equals: expected)
        let next = keyspace[stream].findRecurring(Self.key.span)
        expect(next?.milliseconds, equals: UInt64((now / period + 1) * period))
    }

    @Test("what is due already still comes when its series is stopped") func stop() throws {
        for (now, count) in [(900, 0), (1000, 1)] as [(Int64, Int)] {
            var keyspace = Keyspace(hashSecret: 1)
            _ = Self.every(1000, in: &keyspace)
            let stream = keyspace.findStream(at: keyspace.locate(Self.key.span, now: now))
            let found = keyspace[stream].findRecurring(Self.key.span)
            let next = try require(found)
            keyspace[stream].stop(next, now: now)
            expectNil(keyspace[stream].findRecurring(Self.key.span))
            expect(keyspace[stream].scheduledCount, equals: count)
            keyspace.expireStep(now: 9000, limit: 1000)
            let place = keyspace.locate(Self.key.span, now: 9000)
            expect(keyspace[keyspace.findStream(at: place)].count, equals: count)
            expectNil(keyspace.earliestDeadlineBound)
        }
    }

    @Test("snapshots and copies have the schedule, with what comes again") func snapshots() throws {
        var keyspace = Keyspace(hashSecret: 1)
        let recurrence = Self.every(1000, in: &keyspace)
        let stream = keyspace.findStream(at: keyspace.locate(Self.key.span, now: 0))
        for number in 0..<300 {
            _ = keyspace[stream].schedule(Self.fields(), at: 5000 + Int64(number))
        }
        let copy = try restored(snapshot(of: &keyspace), hashSecret: 2)
        expect(copy.stateHash(), equals: keyspace.stateHash())
        expect(copy.earliestDeadlineBound, equals: 1000)
        let found = copy.findStream(at: copy.locate(Self.key.span, now: 0))
        let recurring = copy[found].findRecurring(Self.key.span)
        let next = try require(recurring)
        expect(copy[found].recurrence(of: next), equals: recurrence)
        expect(copy[found].scheduledCount, equals: 301)
    }
}
