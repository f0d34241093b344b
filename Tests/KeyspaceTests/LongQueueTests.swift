import Expectations
import Primitives
import Testing

@testable import Keyspace

private let jobs = Array("jobs".utf8)

extension Keyspace {
    fileprivate mutating func push(_ count: Int, to key: [UInt8] = jobs, byteCount: Int = 1) {
        let job = [UInt8](repeating: 120, count: byteCount)
        var place = locate(key.span, now: 0)
        for _ in 0..<count { insert(job.span, at: 0, ofList: key.span, at: &place) }
    }
}

@Suite("A long queue") struct LongQueueTests {
    @Test("begins at 128 elements, and is a backlog until it is empty") func length() {
        var keyspace = Keyspace(hashSecret: 7, isWhole: true)
        keyspace.push(127)
        expect(keyspace.hasBacklog, equals: false)
        keyspace.push(1)
        expect(keyspace.longestQueue(), equals: LongQueue(key: jobs, count: 128))
        for (count, hasBacklog) in [(127, true), (1, false)] {
            var place = keyspace.locate(jobs.span, now: 0)
            keyspace.removeElements(at: 0..<count, at: &place)
            expectNil(keyspace.longestQueue())
            expect(keyspace.hasBacklog, equals: hasBacklog)
        }
    }

    @Test("is a sorted set only if its scores are times", arguments: [5, 1_800_000_000.0])
    func sortedSet(score: Double) {
        var keyspace = Keyspace(hashSecret: 7, isWhole: true)
        var place = keyspace.locate(jobs.span, now: 0)
        for number in UInt8(0)..<128 {
            let member = [number]
            keyspace.setScore(score, former: nil, of: member.span, in: jobs.span, at: &place)
        }
        expect(keyspace.hasBacklog, equals: score > 5)
        expect(!keyspace.queueSize(of: jobs.span, featureVersion: 16, now: 0).isLongQueue)
    }

    @Test("may be a few large jobs") func largeJobs() {
        var keyspace = Keyspace(hashSecret: 7, isWhole: true)
        keyspace.push(3, byteCount: 300_000)
        expectNil(keyspace.longestQueue())
        keyspace.push(1, byteCount: 300_000)
        expect(keyspace.longestQueue()?.count, equals: 4)
    }

    @Test("stays the longest among more queues than are tracked") func many() {
        var keyspace = Keyspace(hashSecret: 7, isWhole: true)
        keyspace.push(300)
        for name in UInt8(0)..<40 { keyspace.push(128, to: [name]) }
        expect(keyspace.longestQueue(), equals: LongQueue(key: jobs, count: 300))
    }

    @Test("follows a rename, and ends with its key", arguments: ["DEL", "EXPIRE", "FLUSHDB"])
    func ending(command: String) {
        var keyspace = Keyspace(hashSecret: 7, isWhole: true)
        keyspace.push(200)
        let key = Array("renamed".utf8)
        var place = keyspace.locate(key.span, now: 0)
        keyspace.rename(keyspace.locate(jobs.span, now: 0), to: key.span, at: &place)
        expect(keyspace.longestQueue(), equals: LongQueue(key: key, count: 200))
        place = keyspace.locate(key.span, now: 0)
        switch command {
        case "DEL": _ = keyspace.remove(&place)
        case "EXPIRE":
            keyspace.setDeadline(10, at: &place)
            keyspace.expireStep(now: 20, limit: 10)
        default: keyspace.removeAll()
        }
        expectNil(keyspace.longestQueue())
        expect(keyspace.hasBacklog, equals: false)
    }
}
