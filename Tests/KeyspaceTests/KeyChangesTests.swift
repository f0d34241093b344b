import Expectations
import Keyspace
import Primitives
import Testing

struct ToldChange: Equatable {
    var kind: KeyChanges.Kind
    var key: [UInt8]

    init(_ kind: KeyChanges.Kind, _ key: [UInt8]) {
        self.kind = kind
        self.key = key
    }
}

/// What a keyspace has told since the last call.
func takeChanges(of keyspace: inout Keyspace) -> [ToldChange] {
    var changes: [ToldChange] = []
    keyspace.changes.forEach { changes.append(ToldChange($0, [UInt8](copying: $1))) }
    keyspace.changes.removeAll()
    return changes
}

@Suite("What a keyspace tells of its changes") struct KeyChangesTests {
    @Test(
        "each key that changes is told, and none that doesn't",
        arguments: 1...8 as ClosedRange<UInt64>)
    func model(seed: UInt64) {
        var exercise = KeyspaceExercise(
            seed: seed, keyCount: 60, hashSecret: seed, hasLargeValues: seed == 8)
        exercise.keyspace.changes.areHeard = true
        var toldCount = 0
        for step in 0..<3000 {
            let before = exercise.model.records
            exercise.step()
            let after = exercise.model.records
            let told = takeChanges(of: &exercise.keyspace)
            toldCount += told.count
            for key in Set(before.keys).union(after.keys) where before[key] != after[key] {
                let kinds = told.filter { $0.key == key }.map(\.kind)
                expect(!kinds.isEmpty, "step \(step): \(key)")
                let last = kinds.last { $0 != .deadline }
                expect((last == .removal), equals: (after[key] == nil), "step \(step): \(key)")
                if last == nil { expect(before[key]?.value, equals: after[key]?.value) }
            }
            // What is set to the value that it has is told too, but no key that wasn't touched.
            expect(Set(told.map(\.key)).count, atMost: 6)
        }
        expect(toldCount, above: 1000)
    }

    @Test("nothing is kept while nobody listens") func unheard() {
        var exercise = KeyspaceExercise(seed: 1, keyCount: 60, hashSecret: 1)
        for _ in 0..<1000 { exercise.step() }
        exercise.removeAll()
        expect(exercise.keyspace.changes.isEmpty)
    }

    @Test("the end of all keys is one change") func removalOfAll() {
        var exercise = KeyspaceExercise(seed: 1, keyCount: 60, hashSecret: 1)
        for _ in 0..<1000 { exercise.step() }
        exercise.keyspace.changes.areHeard = true
        exercise.removeAll()
        expect(exercise.keyspace.changes.haveRemovedAll)
        expect(takeChanges(of: &exercise.keyspace).isEmpty)
        expect(exercise.keyspace.changes.isEmpty)
    }

    @Test("many changes of a key in a row are one") func repeated() {
        var keyspace = Keyspace(hashSecret: 1)
        keyspace.changes.areHeard = true
        let (one, other) = ([1] as [UInt8], [1, 2] as [UInt8])
        for name in 0..<100 as Range<UInt8> {
            var place = keyspace.locate(one.span, now: 0)
            keyspace.setField([name].span, to: one.span, of: one.span, at: &place)
        }
        var place = keyspace.locate(other.span, now: 0)
        keyspace.setString(one.span, of: other.span, at: &place, deadline: Keyspace.noDeadline)
        keyspace.setDeadline(9, at: &place)
        keyspace.remove(&place)
        expect(
            takeChanges(of: &keyspace),
            equals: [
                ToldChange(.value, one), ToldChange(.value, other), ToldChange(.deadline, other),
                ToldChange(.removal, other),
            ])
    }
}
