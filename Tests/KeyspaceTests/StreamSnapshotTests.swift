import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Streams in the bytes of a snapshot") struct StreamSnapshotTests {
    private static func text(_ text: String) -> [UInt8] { [UInt8](text.utf8) }

    /// A stream with all that one can have.
    private static func make(entryCount: Int, largeByteCount: Int = 0) -> Keyspace {
        var keyspace = Keyspace(hashSecret: 1)
        let key = text("s")
        var place = keyspace.locate(key.span, now: 0)
        keyspace.addStream(key.span, at: &place)
        let stream = keyspace.findStream(at: place)
        for number in 1...entryCount {
            var fields = StreamFields()
            fields.append(text("a").span, text("b").span)
            if number == 2 { fields.append(text("c").span, text("").span) }
            if number == 3, largeByteCount > 0 {
                fields.append(
                    text("l").span, [UInt8](repeating: 7, count: largeByteCount).span)
            }
            keyspace[stream].append(StreamID(UInt64(number * 100), 3), fields)
        }
        let wasThere = keyspace[stream].removeEntry(StreamID(100, 3))
        precondition(wasThere)
        keyspace[stream].addGroup(text("g").span, lastID: StreamID(300, 3), entriesRead: 2)
        keyspace[stream].addGroup(text("h").span, lastID: StreamID(0, 0), entriesRead: nil)
        for name in ["x", "y", "z"] {
            _ = keyspace[stream][group: 0].addConsumer(text(name).span, now: 500)
        }
        _ = keyspace[stream][group: 0].removeConsumer(0)
        keyspace[stream][group: 0][consumer: 2].activeTime = 600
        for (time, consumer) in [(200, 1), (300, nil)] as [(UInt64, Int?)] {
            keyspace[stream][group: 0].setPending(
                StreamID(time, 3),
                PendingEntry(
                    consumer: consumer, deliveryTime: consumer == nil ? 0 : 550, deliveryCount: 1))
        }
        keyspace[stream].setIdempotence(StreamIdempotence(seconds: 50, count: 7))
        keyspace[stream].keep(
            StreamID(200, 3), from: text("p").span, text("i").span, now: 400)
        _ = keyspace[stream].entryID(from: text("p").span, text("i").span, now: 400)
        return keyspace
    }

    /// A stream whose group is a work queue, with entries in all states.
    private static func makeQueue() -> Keyspace {
        var keyspace = Keyspace(hashSecret: 1)
        var place = keyspace.locate(text("q").span, now: 0)
        keyspace.addStream(text("q").span, at: &place)
        let stream = keyspace.findStream(at: place)
        for number in 1...9 {
            var fields = StreamFields()
            fields.append(text("user").span, [UInt8(number % 4)].span)
            keyspace[stream].append(StreamID(UInt64(number), 0), fields)
        }
        keyspace[stream].addGroup(text("g").span, lastID: .smallest, entriesRead: 0)
        var settings = WorkQueueSettings()
        settings.keyField = text("user")
        settings.mostOfKey = 1
        settings.rate = 5
        settings.ratePeriod = 3000
        keyspace[stream][group: 0].setQueue(settings)
        var retention = StreamRetention()
        retention.removesDone = true
        retention.longestAge = 300
        keyspace[stream].setRetention(retention)
        let consumer = keyspace[stream][group: 0].addConsumer(text("c").span, now: 1000)
        var (work, budget) = (0, StreamReadBudget())
        for limit in [3, 9] {
            let ids = keyspace[stream].deliver(
                from: 0, to: consumer, limit: limit, byteLimit: .max, &budget, mayWait: true,
                rotatesRetries: true, now: 1000, work: &work)
            if let last = ids.last {
                keyspace[stream][group: 0].giveBack(last, deliveryCount: 1, now: 1001)
            }
        }
        precondition(keyspace[stream][group: 0].waitingCount == 2)
        precondition(keyspace[stream][group: 0].passedOverCount == 5)
        return keyspace
    }

    private static func hexadecimalText(_ bytes: some Sequence<UInt8>) -> String {
        bytes.map { hexadecimal(UInt64($0), digitCount: 2) }.joined()
    }

    @Test("they never change: old snapshots must be readable") func golden() {
        var keyspace = Self.make(entryCount: 3)
        let bytes = snapshot(of: &keyspace)
        let expected = [
            "0c", "030100000073", "43000000",
            // Last ID, greatest deleted ID, entries added, entries, names of fields.
            "ac0203", "6403", "03", "02",
            "16", "01020161" + "000000000000000000000000", "020401610163",
            // Idempotence: seconds, count, IDs added, duplicates, IDs kept.
            "32", "07", "01", "01", "01",
            // Groups: name, last ID, entries read, pending entries, consumers.
            "02", "0167", "ac0203", "0104", "02", "03", "00", "020179e80700", "02017ae80701b009",
            "0168", "0000", "00", "00", "00",
            "05000000", "c80103", "0401016200", "6403", "03000162",
            "d4fdffffffffffffff0100", "08a006c80103017069",
            "c80103", "0502bc050100", "6403", "0500d7040100",
            "080100000000000000",
        ]
        expect(Self.hexadecimalText(bytes), equals: expected.joined())
        expect(keyspace.stateHash(), equals: 12_618_524_993_069_133_218)
    }

    private static func failure(_ bytes: [UInt8]) -> String? {
        do throws(DecodingFailure) {
            var keyspace = try restored(bytes, hashSecret: 1)
            let hash = keyspace.stateHash()
            // What is read can be written, and read again.
            let other = try restored(snapshot(of: &keyspace), hashSecret: 2)
            return other.stateHash() == hash ? nil : "another state"
        } catch {
            return error.what
        }
    }

    private static func stateHash(_ bytes: [UInt8]) throws(DecodingFailure) -> UInt64 {
        let keyspace = try restored(bytes, hashSecret: 1)
        return keyspace.stateHash()
    }

    private static let samples: [[UInt8]] = [(3, 0), (200, 0), (5, 50_000), (0, 0)].map {
        var keyspace = $0 == 0 ? makeQueue() : make(entryCount: $0, largeByteCount: $1)
        return snapshot(of: &keyspace)
    }

    @Test("every shorter one is refused", arguments: 0..<4) func truncation(sample: Int) {
        let bytes = Self.samples[sample]
        for count in stride(from: 0, to: bytes.count, by: max(1, bytes.count / 400)) {
            expect(Self.failure(Array(bytes.prefix(count))) != nil, "\(count) bytes")
        }
        expectNil(Self.failure(bytes))
    }

    @Test("any change of a byte is refused or restores differently", arguments: 0..<4)
    func meaning(sample: Int) throws {
        let bytes = Self.samples[sample]
        let state = try Self.stateHash(bytes)
        // The inside of the long value is all alike.
        for index in bytes.indices where bytes[index] != 7 || index % 5000 == 0 {
            for bit: UInt8 in [1, 16, 128] {
                var changed = bytes
                changed[index] ^= bit
                if let hash = try? Self.stateHash(changed) {
                    expect(hash, differsFrom: state, "\(index)")
                }
            }
        }
    }

    @Test(
        "whatever the bytes are, they are refused or restored",
        arguments: 1...40 as ClosedRange<UInt64>)
    func fuzz(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        let valid = Self.samples[[0, 1, 3][Int(seed % 3)]]
        for _ in 0..<200 {
            var bytes = valid
            for _ in 0...generator.below(4) {
                let place = generator.below(bytes.count)
                switch generator.below(4) {
                case 0: bytes[place] = UInt8(truncatingIfNeeded: generator.next())
                case 1: bytes.removeSubrange(place..<min(bytes.count, place + generator.below(9)))
                case 2: bytes.insert(UInt8(generator.below(16)), at: place)
                default: bytes.swapAt(place, generator.below(bytes.count))
                }
                if bytes.isEmpty { bytes = [1] }
            }
            expect(Self.failure(bytes), differsFrom: "another state")
        }
    }
}
