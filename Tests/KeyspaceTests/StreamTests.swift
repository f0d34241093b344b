import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Streams in the keyspace") struct StreamTests {
    @Test("hold what a plain model does", arguments: 1...16 as ClosedRange<UInt64>)
    func model(seed: UInt64) {
        var exercise = StreamExercise(
            seed: seed, hashSecret: seed, entryCount: [20, 100, 800, 3000][Int(seed % 4)])
        for _ in 0..<12 {
            for _ in 0..<600 { exercise.step() }
            let agrees = exercise.agrees()
            expect(agrees)
            exercise.keyspace.freeSome(limit: 20)
        }
        exercise.removeAll()
        expect(exercise.keyspace.byteCount, equals: 0)
        while exercise.keyspace.hasGarbage { exercise.keyspace.freeSome(limit: 50) }
    }

    /// Takes snapshots in slices while random changes are made.
    @Test(
        "are in a snapshot as they were when it began",
        arguments: 1...24 as ClosedRange<UInt64>, [1, 40])
    func snapshots(seed: UInt64, changesAtOnce: Int) throws {
        var generator = SeededGenerator(seed: seed &+ 1000)
        var exercise = StreamExercise(
            seed: seed, hashSecret: seed, entryCount: [20, 300, 2000][Int(seed % 3)])
        for _ in 0..<3000 { exercise.step() }
        for _ in 0..<5 {
            let expected = exercise.keyspace.stateHash()
            exercise.keyspace.beginSnapshot()
            var bytes: [UInt8] = []
            var digest = SnapshotDigest(seed: 9)
            var isDone = false
            while !isDone {
                for _ in 0..<generator.below(changesAtOnce + 1) { exercise.step() }
                if generator.chance(percent: 20) { exercise.keyspace.freeSome(limit: 30) }
                isDone = exercise.keyspace.continueSnapshot(
                    byteBudget: 1 + generator.below(20_000))
                let records = exercise.keyspace.takeSnapshotOutput()
                try digest.take(records)
                bytes += records
            }
            let agrees = exercise.agrees()
            expect(agrees)
            var copy = try restored(bytes, hashSecret: seed &+ 1)
            expect(copy.stateHash(), equals: expected)
            var atRest = SnapshotDigest(seed: 9)
            try atRest.take(snapshot(of: &copy))
            expect(digest.value, equals: atRest.value)
        }
    }

    @Test("a removed consumer takes its pending entries along, however many")
    func leaving() throws {
        var keyspace = Keyspace(hashSecret: 1)
        let (key, one, other) = ([1] as [UInt8], [2] as [UInt8], [3] as [UInt8])
        var place = keyspace.locate(key.span, now: 0)
        keyspace.addStream(key.span, at: &place)
        let stream = keyspace.findStream(at: place)
        keyspace[stream].addGroup(key.span, lastID: .smallest, entriesRead: 0)
        let empty = keyspace.byteCount
        let numbers = [one, other].map {
            keyspace[stream][group: 0].addConsumer($0.span, now: 0)
        }
        func id(_ number: Int) -> StreamID { StreamID(UInt64(number), 0) }
        for number in 0..<10_000 {
            keyspace[stream][group: 0].setPending(
                id(number),
                PendingEntry(consumer: numbers[number % 2], deliveryTime: 5, deliveryCount: 1))
        }
        let removedCount = keyspace[stream][group: 0].removeConsumer(numbers[0])
        expect(removedCount, equals: 5000)
        func check(_ group: borrowing StreamGroup, from first: Int) {
            expectNil(group.findConsumer([2].span))
            expect(group.pendingCount, equals: (10_000 - first) / 2)
            expectNil(group.pending(id(9998)))
            expect(group.firstPendingID, equals: id(first + 1))
            expect(group.lastPendingID, equals: id(9999))
            var byID: [StreamID] = []
            group.forEachPending(in: .smallest ... .largest) { id, _ in
                byID.append(id)
                return true
            }
            var byTime: [StreamID] = []
            group.forEachPending(deliveredUpTo: 5) { id, _ in
                byTime.append(id)
                return true
            }
            expect(byID, equals: stride(from: first + 1, to: 10_000, by: 2).map(id))
            expect(byTime, equals: byID)
        }
        check(keyspace[stream][group: 0], from: 0)
        let wasThere = keyspace[stream][group: 0].removePending(id(9998))
        expect(!wasThere)
        // The same name is another consumer, with another number as long as the old one is needed.
        let again = keyspace[stream][group: 0].addConsumer(one.span, now: 0)
        expect(again, equals: 2)
        _ = keyspace[stream][group: 0].removeConsumer(again)

        var copy = try restored(snapshot(of: &keyspace), hashSecret: 1)
        let copyStream = copy.findStream(at: copy.locate(key.span, now: 0))
        check(copy[copyStream][group: 0], from: 0)
        for number in stride(from: 1, to: 1000, by: 2) {
            _ = keyspace[stream][group: 0].removePending(id(number))
            _ = copy[copyStream][group: 0].removePending(id(number))
        }
        check(copy[copyStream][group: 0], from: 1000)
        expect(copy.stateHash(), equals: keyspace.stateHash())
        let last = keyspace[stream][group: 0].addConsumer(one.span, now: 0)
        expect(last, equals: 0)
        for number in [last, numbers[1]] { _ = keyspace[stream][group: 0].removeConsumer(number) }
        for _ in 0..<60 { _ = keyspace[stream][group: 0].removePending(id(1)) }
        expect(keyspace.byteCount - empty, below: 1000)
    }

    @Test("what a living stream has removed is freed without a further change")
    func trimming() throws {
        var keyspace = Keyspace(hashSecret: 1)
        let key: [UInt8] = [1]
        var place = keyspace.locate(key.span, now: 0)
        keyspace.addStream(key.span, at: &place)
        let stream = keyspace.findStream(at: place)
        func fill(from first: Int) {
            for number in first..<first + 20_000 {
                var fields = StreamFields()
                fields.append(key.span, [UInt8](repeating: 1, count: 40).span)
                keyspace[stream].append(StreamID(UInt64(number), 0), fields)
            }
        }
        func freeAll() -> Int {
            var stepCount = 0
            while keyspace.hasGarbage {
                keyspace.freeSome(limit: 10)
                stepCount += 1
            }
            return stepCount
        }
        fill(from: 1)
        keyspace[stream].removeFirstEntries(19_990)
        expect(freeAll(), above: 10)
        // While a snapshot needs it, it stays.
        fill(from: 30_000)
        let expected = keyspace.stateHash()
        keyspace.beginSnapshot()
        keyspace[stream].removeFirstEntries(20_000)
        expect(freeAll(), equals: 0)
        while !keyspace.continueSnapshot(byteBudget: 10_000) {}
        expect(freeAll(), above: 10)
        let copy = try restored(keyspace.takeSnapshotOutput(), hashSecret: 1)
        expect(copy.stateHash(), equals: expected)
    }

    /// What doesn't show, such as free numbers of consumers, must come back as well.
    @Test(
        "go on from a snapshot as if there had been none", arguments: 1...12 as ClosedRange<UInt64>)
    func continuation(seed: UInt64) throws {
        var exercise = StreamExercise(seed: seed, hashSecret: 7, entryCount: 100)
        for _ in 0..<4000 { exercise.step() }
        var copy = StreamExercise(seed: seed, hashSecret: 7, entryCount: 100)
        for _ in 0..<4000 { copy.step() }
        copy.keyspace = try restored(snapshot(of: &copy.keyspace), hashSecret: 7)
        expect(copy.keyspace.byteCount, equals: exercise.keyspace.byteCount)
        for _ in 0..<20 {
            for _ in 0..<200 {
                exercise.step()
                copy.step()
            }
            expect(copy.keyspace.stateHash(), equals: exercise.keyspace.stateHash())
            expect(copy.keyspace.byteCount, equals: exercise.keyspace.byteCount)
        }
    }
}
