import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Defragmentation") struct DefragmentationTests {
    private func add(_ numbers: Range<Int>, to keyspace: inout Keyspace) {
        for number in numbers {
            let key = [UInt8]("filler:\(number)".utf8)
            var place = keyspace.locate(key.span, now: 0)
            keyspace.setString(key.span, of: key.span, at: &place, deadline: Int64(1 + number))
        }
    }

    private func remove(_ numbers: Range<Int>, from keyspace: inout Keyspace) {
        for number in numbers {
            let key = [UInt8]("filler:\(number)".utf8)
            var place = keyspace.locate(key.span, now: 0)
            keyspace.remove(&place)
        }
    }

    /// The number of keys that each step moved.
    private func finishPass(of keyspace: inout Keyspace) -> [Int] {
        var counts: [Int] = []
        while keyspace.isDefragmenting { counts.append(keyspace.defragment(limit: 100)) }
        return counts
    }

    @Test("halving the key count moves each survivor once, in steps", arguments: [false, true])
    func pass(isWhole: Bool) {
        var keyspace = Keyspace(hashSecret: 1, isWhole: isWhole)
        add(0..<4000, to: &keyspace)
        remove(0..<1900, from: &keyspace)
        let early = finishPass(of: &keyspace)
        expect(early.isEmpty)
        remove(1900..<2100, from: &keyspace)
        let before = (keyspace.stateHash(), keyspace.byteCount)
        let counts = finishPass(of: &keyspace)
        let after = (keyspace.stateHash(), keyspace.byteCount)
        expect(counts.reduce(0, +), equals: 1900)
        expect(counts.allSatisfy { $0 < 200 })
        expect(before == after)
        let expiredCount = keyspace.expireStep(now: 3000, limit: .max)
        expect(expiredCount, equals: 900)
    }

    @Test("a table may shrink below the cursor") func shrinking() {
        var keyspace = Keyspace(hashSecret: 1, isWhole: true)
        add(0..<3200, to: &keyspace)
        remove(0..<2600, from: &keyspace)
        keyspace.defragment(limit: 600)
        remove(2600..<2700, from: &keyspace)
        // Each change migrates some buckets to the smaller table.
        add(0..<600, to: &keyspace)
        let counts = finishPass(of: &keyspace)
        expect(counts, equals: [0])
    }

    @Test("a split cancels the pass") func split() {
        var keyspace = Keyspace(hashSecret: 1)
        var heir = Keyspace(hashSecret: 1)
        add(0..<2000, to: &keyspace)
        remove(0..<1100, from: &keyspace)
        let key = [UInt8]("c".utf8)
        var cursor = keyspace.beginSplit(at: SlotID(key: key.span), into: &heir)
        let counts = finishPass(of: &keyspace)
        expect(counts.isEmpty)
        while !keyspace.continueSplit(&cursor, into: &heir, limit: 100) {}
    }

    @Test("concurrent writes and snapshots are unaffected", arguments: 1...6 as ClosedRange<UInt64>)
    func concurrentWork(seed: UInt64) throws {
        var exercise = KeyspaceExercise(
            seed: seed, keyCount: 2000, hashSecret: seed, hasLargeValues: true)
        for _ in 0..<4000 { exercise.step() }
        for _ in 0..<20 { exercise.widen() }
        let expected = exercise.keyspace.stateHash()
        exercise.keyspace.beginSnapshot()
        // Writes make the snapshot hold large values.
        for _ in 0..<4000 { exercise.step() }
        add(0..<4000, to: &exercise.keyspace)
        remove(0..<4000, from: &exercise.keyspace)
        var movedCount = 0
        while exercise.keyspace.isDefragmenting {
            movedCount += exercise.keyspace.defragment(limit: 50)
            exercise.step()
        }
        while !exercise.keyspace.continueSnapshot(byteBudget: 20_000) { exercise.step() }
        let found = try restored(exercise.keyspace.takeSnapshotOutput(), hashSecret: 0).stateHash()
        let matchesModel = exercise.agrees()
        expect(movedCount, above: 250)
        expect(found, equals: expected)
        expect(matchesModel)
    }
}
