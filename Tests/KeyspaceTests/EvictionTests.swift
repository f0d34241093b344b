import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Evicting keys") struct EvictionTests {
    private static let now: Int64 = 1_700_000_000_000

    private func set(_ name: String, byteCount: Int = 8, in keyspace: inout Keyspace) {
        let key = [UInt8](name.utf8)
        var place = keyspace.locate(key.span, now: Self.now)
        let value = [UInt8](repeating: 1, count: byteCount)
        keyspace.setString(value.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
    }

    private func choose(
        in keyspace: inout Keyspace, level: Int = .max, byteCount: Int = .max, blindUntil: Int64 = 0
    ) -> (prints: [KeyPrint], scope: EvictionScope) {
        let view = EvictionView(
            policy: .allKeysLRU, unchangedSince: 10, now: Self.now, lastIndex: 11,
            blindUntil: blindUntil)
        var (hand, generator) = (KeyHand(), SeededGenerator(seed: 1))
        let victims = keyspace.chooseVictims(
            byteCount: byteCount, below: level, by: view, from: &hand, lookLimit: .max,
            generator: &generator)
        return (victims.prints, view.scope)
    }

    @Test("a key that is written after it was chosen stays", arguments: [false, true])
    func rewritten(isWhole: Bool) {
        var keyspace = Keyspace(hashSecret: 1, isWhole: isWhole)
        keyspace.version = 10
        for number in 0..<2000 { set("k\(number)", in: &keyspace) }
        let (prints, scope) = choose(in: &keyspace)
        expect(prints.count, equals: 2000)
        keyspace.version = 12
        set("k7", in: &keyspace)
        var count = 0
        for print in prints {
            count += keyspace.evict(print, within: scope, now: Self.now, index: 12)
        }
        expect(count, equals: 1999)
        let isPresent = keyspace.locate([UInt8]("k7".utf8).span, now: Self.now).isPresent
        expect(isPresent)
    }

    @Test("a follower's read counts only for the key with its whole hash") func reportedUse() {
        var keyspace = Keyspace(hashSecret: 1, isWhole: true)
        set("k", in: &keyspace)
        let key = [UInt8]("k".utf8)
        let hash = keyspace.prefetchTable(of: key.span, slot: SlotID(0)).hash
        let place = keyspace.locate(key.span, now: Self.now)
        keyspace.setUse(KeyUse(at: Self.now, idleSeconds: 60), at: place)
        // The first has the same bucket and tag.
        for (reported, expected) in [(hash ^ 1 << 20, 60), (hash, 0)] {
            var hashes: [UInt8] = []
            hashes.append(littleEndian: reported)
            keyspace.noteUses(ofHashes: hashes.span, time: Self.now, seed: 1)
            let idleSeconds = Int(keyspace.use(at: place).idleSeconds(at: Self.now))
            expect(idleSeconds, equals: expected)
        }
    }

    @Test("who knows no reads takes all keys for equally warm") func blind() {
        var keyspace = Keyspace(hashSecret: 1)
        for number in 0..<500 {
            set("k\(number)", in: &keyspace)
            let place = keyspace.locate([UInt8]("k\(number)".utf8).span, now: Self.now)
            keyspace.setUse(
                KeyUse(at: Self.now, idleSeconds: Int64(number * 10)), at: place)
        }
        func spread(blindUntil: Int64) -> Int {
            var generator = SeededGenerator(seed: 1)
            let view = EvictionView(
                policy: .allKeysLRU, unchangedSince: 10, now: Self.now, lastIndex: 11,
                blindUntil: blindUntil)
            let worths = keyspace.sampleWorth(128, by: view, from: &generator).map(\.worth)
            return ((worths.max() ?? 0) - (worths.min() ?? 0)) >> 23
        }
        expect(spread(blindUntil: 0), atLeast: 9)
        expect(spread(blindUntil: Self.now), equals: 0)
    }

    @Test("what is removed counts until it is freed", arguments: [false, true]) func garbage(
        all: Bool
    ) {
        var keyspace = Keyspace(hashSecret: 1)
        set("large", byteCount: 8 << 20, in: &keyspace)
        if all {
            keyspace.removeAll()
        } else {
            let (prints, scope) = choose(in: &keyspace)
            for print in prints {
                _ = keyspace.evict(print, within: scope, now: Self.now, index: 12)
            }
        }
        expect(keyspace.memoryByteCount, equals: 0)
        while keyspace.hasGarbage {
            expect(keyspace.garbageByteCount, above: 6 << 20)
            keyspace.freeSome(limit: 100)
        }
        expect(keyspace.garbageByteCount, equals: 0)
    }
}
