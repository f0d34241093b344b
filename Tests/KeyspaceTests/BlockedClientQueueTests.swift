import Expectations
import Primitives
import Testing

@testable import Keyspace

@Suite("The queue of requests that wait") struct BlockedClientQueueTests {
    private struct Member {
        var number: UInt64
        var line: UInt64
        var keys: [UInt64]
    }

    private static func blockedClient(line: UInt64 = 0) -> BlockedClientQueue.BlockedClient {
        BlockedClientQueue.BlockedClient(
            database: .sharded, slot: SlotID(1), line: line, request: [7])
    }

    /// For each line of a key the numbers in it, in order.
    private static func lines(_ queue: borrowing BlockedClientQueue, of key: UInt64) -> Set<
        [UInt64]
    > {
        var lines: Set<[UInt64]> = []
        for line in queue.lines(waitingFor: key) {
            var numbers: [UInt64] = []
            while let next = queue.next(in: line, after: numbers.last ?? 0) { numbers.append(next) }
            lines.insert(numbers)
        }
        return lines
    }

    private static func lines(_ members: [Member], of key: UInt64) -> Set<[UInt64]> {
        let waiting = members.filter { $0.keys.contains(key) }
        return Set(Dictionary(grouping: waiting, by: \.line).values.map { $0.map(\.number) })
    }

    @Test("is what a simple list would be, whatever comes and goes", arguments: [1, 2, 3, 4])
    func model(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var queue = BlockedClientQueue()
        var members: [Member] = []
        let hashes = (0..<200).map { _ in random.next() }
        for _ in 0..<3000 {
            if members.isEmpty || random.below(100) < 55 {
                let keys = (0...random.below(3)).map { _ in hashes[random.below(hashes.count)] }
                let line = UInt64(random.below(3))
                let number = queue.add(Self.blockedClient(line: line), keys: SmallArray(keys))
                members.append(Member(number: number, line: line, keys: keys))
            } else {
                let removed = members.remove(at: random.below(members.count)).number
                if removed % 2 == 0 { queue.remove(removed) } else { queue.drop(removed) }
                let (isThere, wasDropped) = (queue.has(removed), queue.wasDropped(removed))
                expect(!isThere && wasDropped == (removed % 2 == 1))
            }
            let key = hashes[random.below(hashes.count)]
            let expected = Self.lines(members, of: key)
            let found = Self.lines(queue, of: key)
            let mayWait = queue.mayWait(for: key)
            expect(found, equals: expected)
            expect(expected.isEmpty || mayWait)
        }
        var bytes: [UInt8] = []
        queue.encode(into: &bytes)
        var reader = ByteReader(bytes)
        let read = try BlockedClientQueue(reading: &reader, of: bytes)
        let (hash, hashRead) = (queue.stateHash(), read.stateHash())
        expect(hash, equals: hashRead)
        for key in hashes {
            let found = Self.lines(read, of: key)
            expect(found, equals: Self.lines(members, of: key))
        }
    }

    @Test("finds old requests and their clients after many others have left") func compaction() {
        var queue = BlockedClientQueue()
        for _ in 1...1000 {
            let number = queue.add(Self.blockedClient(), keys: [7])
            queue.setClient((session: number, sequence: 0, version: 2), of: number)
            if number % 97 != 0 { queue.remove(number) }
        }
        let sessions = (0...1001).compactMap { queue.client(of: $0)?.session }
        let numbers = queue.numbers
        expect(sessions == numbers && numbers == (1...10).map { $0 * 97 })
    }

    @Test("knows that nobody waits for most keys") func filter() {
        var random = SeededGenerator(seed: 1)
        var queue = BlockedClientQueue()
        for _ in 0..<10_000 { _ = queue.add(Self.blockedClient(), keys: [random.next()]) }
        var wrongCount = 0
        for _ in 0..<10_000 where queue.mayWait(for: random.next()) { wrongCount += 1 }
        expect(wrongCount, below: 2000)
    }
}
