import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("Splices of documents") struct SpliceTests {
    private static let key = Array("k".utf8)

    /// A keyspace whose document is one long string, and the text that it should have.
    private struct Replica: ~Copyable {
        var keyspace = Keyspace(hashSecret: 1)
        var text: [UInt8]
        var generator: SeededGenerator

        init(byteCount: Int, seed: UInt64) {
            let text = Array("\"\(String(repeating: "x", count: byteCount))\"".utf8)
            (self.text, generator) = (text, SeededGenerator(seed: seed))
            var place = keyspace.locate(key.span, now: 0)
            keyspace.setBytes(text.span, .json, of: key.span, at: &place, deadline: 99)
        }

        mutating func splice() {
            let limit = generator.chance(percent: 10) ? text.count : 20
            let start = 1 + generator.below(text.count - 1)
            let range = start..<min(start + generator.below(limit), text.count - 1)
            let letter = UInt8(ascii: "a") + UInt8(generator.below(26))
            let byteCount =
                generator.chance(percent: 20) ? range.count : generator.below(min(limit, 20_000))
            let bytes = [UInt8](repeating: letter, count: byteCount)
            var place = keyspace.locate(key.span, now: 0)
            keyspace.splice(range, with: bytes.span, at: &place)
            text.replaceSubrange(range, with: bytes)
        }

        /// Makes a few splices, alone or in a script that commits or rolls back. Returns the script's charge.
        mutating func step() -> Int {
            let (isScript, before) = (generator.chance(percent: 70), text)
            if isScript { keyspace.beginUndo() }
            for _ in 0...generator.below(5) { splice() }
            let charge = keyspace.undoByteCount
            if isScript, generator.chance(percent: 50) {
                keyspace.rollBack()
                text = before
            } else if isScript {
                keyspace.commitUndo()
            }
            return charge
        }

        var isSound: Bool {
            let place = keyspace.locate(key.span, now: 0)
            let entry = keyspace.presentEntry(place)
            return keyspace.bytes(at: place).isSame(as: text.span) && place.deadline == 99
                && keyspace.byteCount == Keyspace.accountedByteCount(entry)
                && !entry.hasMuchSpareRoom(beside: text.count)
        }
    }

    @Test(
        "snapshots and rollbacks keep the former text, and replicas are charged alike",
        arguments: [10, 1000, 100_000], 0..<4 as Range<UInt64>)
    func splices(byteCount: Int, seed: UInt64) throws {
        var busy = Replica(byteCount: byteCount, seed: seed)
        var idle = Replica(byteCount: byteCount, seed: seed)
        for round in 0..<30 {
            let expected = busy.keyspace.stateHash()
            busy.keyspace.beginSnapshot()
            var isDone = false
            if round % 2 == 0 { isDone = busy.keyspace.continueSnapshot(byteBudget: 70_000) }
            repeat {
                let charges = (busy.step(), idle.step())
                let areSound = [busy.isSound, idle.isSound]
                try require(charges.0 == charges.1 && areSound == [true, true])
                if !isDone { isDone = busy.keyspace.continueSnapshot(byteBudget: 30_000) }
            } while !isDone
            let written = try restored(busy.keyspace.takeSnapshotOutput(), hashSecret: 2)
                .stateHash()
            try require(written == expected)
        }
    }

    @Test("a growing document is rarely copied") func growth() {
        var replica = Replica(byteCount: 1000, seed: 0)
        var place = replica.keyspace.locate(Self.key.span, now: 0)
        var copyCount = 0
        for _ in 0..<1000 {
            let before = replica.keyspace.presentEntry(place)
            replica.keyspace.splice(1..<1, with: Self.key.span, at: &place)
            if !replica.keyspace.presentEntry(place).isSame(as: before) { copyCount += 1 }
        }
        expect(copyCount, below: 10)
    }
}
