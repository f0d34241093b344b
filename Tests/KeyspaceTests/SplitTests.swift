import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Split of a keyspace") struct SplitTests {
    private static func split(_ keyspace: inout Keyspace, at slot: UInt16, limit: Int) -> Keyspace {
        var heir = Keyspace(hashSecret: 5)
        var cursor = keyspace.beginSplit(at: SlotID(slot), into: &heir)
        while !keyspace.continueSplit(&cursor, into: &heir, limit: limit) {}
        return heir
    }

    @Test(
        "each half goes on as if it had only ever had its own keys",
        arguments: 1...12 as ClosedRange<UInt64>)
    func halves(seed: UInt64) throws {
        let slot = UInt16(1300 * seed)
        for isUpper in [false, true] {
            var exercise = KeyspaceExercise(
                seed: seed, keyCount: 600, hashSecret: 5, hasLargeValues: true)
            for _ in 0..<2000 { exercise.step() }
            // So that the era is not that of a new keyspace.
            if seed % 2 == 0 { _ = snapshot(of: &exercise.keyspace) }
            let (keyCount, byteCount) = (exercise.keyspace.keyCount, exercise.keyspace.byteCount)
            var other = Self.split(&exercise.keyspace, at: slot, limit: 1 + Int(seed))
            expect(exercise.keyspace.keyCount + other.keyCount, equals: keyCount)
            expect(exercise.keyspace.byteCount + other.byteCount, equals: byteCount)
            if isUpper { swap(&exercise.keyspace, &other) }
            exercise.model.records = exercise.model.records.filter {
                (SlotID(key: $0.key.span).rawValue >= slot) == isUpper
            }
            expect(exercise.agrees(), equals: true)
            let copy = try restored(snapshot(of: &exercise.keyspace), hashSecret: 5)
            expect(copy.stateHash(), equals: exercise.keyspace.stateHash())
            for _ in 0..<1000 { exercise.step() }
            expect(exercise.agrees(), equals: true)
            other.expireStep(now: .max - 1, limit: .max)
            expect(other.deadlineCount, equals: 0)
        }
    }

    @Test("one slot with many keys is counted in slices")
    func slices() {
        var keyspace = Keyspace(hashSecret: 5)
        var heir = Keyspace(hashSecret: 5)
        for number in 0..<10_000 {
            let key = Array("{t}\(number)".utf8)
            var place = keyspace.locate(key.span, now: 0)
            keyspace.setString(key.span, of: key.span, at: &place, deadline: 9)
        }
        var cursor = keyspace.beginSplit(at: SlotID(1), into: &heir)
        let isDone = keyspace.continueSplit(&cursor, into: &heir, limit: 100)
        expect(!isDone && (100...164).contains(heir.keyCount) && heir.deadlineCount == 0)
        while !keyspace.continueSplit(&cursor, into: &heir, limit: 100) {}
        expect(keyspace.memoryByteCount == 0 && keyspace.earliestDeadlineBound == nil)
        expect(heir.deadlineCount == 10_000 && heir.expiringKeyCount == 10_000)
    }
}
