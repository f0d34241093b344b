import Commands
import Expectations
import Keyspace
import Primitives
import Testing

@testable import Node
@testable import ShardState

@Suite("Feeds, and the tables of what is listened to") struct FeedTests {
    private func word(from letters: String, upTo count: UInt64, _ generator: inout SeededGenerator)
        -> [UInt8]
    {
        let letters = Array(letters.utf8)
        return (0..<generator.next() % (count + 1)).map { _ in
            letters[Int(generator.next() % UInt64(letters.count))]
        }
    }

    @Test("a table of names holds what a dictionary holds", arguments: 1...5 as ClosedRange<UInt64>)
    func names(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        var table = NameTable<Int>()
        var model: [[UInt8]: Int] = [:]
        for step in 0..<20_000 {
            let name = word(from: "abcd", upTo: 5, &generator)
            // It grows and shrinks in turn.
            if generator.next() % 20 < (step / 5000 % 2 == 0 ? 15 : 1) {
                let isNew = table.insert(name.span, step).isNew
                expect(isNew, equals: (model[name] == nil))
                if isNew { model[name] = step }
            } else {
                let removed = table.remove(name.span)
                expect(removed, equals: model.removeValue(forKey: name))
            }
        }
        expect(
            Dictionary(uniqueKeysWithValues: table.items.map { ($0.name, $0.value) }), equals: model
        )
    }

    @Test(
        "patterns and prefixes are found as by trying each",
        arguments: [TopicKind.pattern, .prefix])
    func matching(kind: TopicKind) {
        var generator = SeededGenerator(seed: 7)
        var topics = Topics<Void>()
        var foundCount = 0
        for _ in 0..<3000 {
            let long = [UInt8](repeating: 97, count: generator.next() % 4 == 0 ? 62 : 0)
            let topic = long + word(from: "aab*?[]\\", upTo: 4, &generator)
            if generator.next() % 2 == 0 {
                _ = topics.insert(kind, topic.span, ())
            } else {
                topics.remove(kind, topic.span)
            }
            let name = long + word(from: "aab*", upTo: 5, &generator)
            let expected = topics[kind].items.indices.filter { index in
                let known = topics[kind].items[index].name
                return kind == .prefix
                    ? name.starts(with: known) : GlobPattern(known.span)?.matches(name.span) == true
            }
            var work = 0
            let found = topics.indices(of: kind, matching: name.span, work: &work)
            expect(found.sorted(), equals: expected)
            foundCount += found.count
        }
        expect(foundCount, above: 1000)
    }

    @Test(
        "a follower forgets a channel once leaders have had time for it, in however many terms",
        arguments: [(termMilliseconds: 6000, isKept: false), (3000, false), (900, true)])
    func recentChannels(termMilliseconds: Int, isKept: Bool) {
        var recent = RecentChannels()
        recent.add(LoggedMessage(kind: .channel, channel: [97], text: []), term: Term(1), stamp: 0)
        for time in stride(from: 0, to: 18_000, by: 100) {
            let now = Instant.zero.advanced(milliseconds: time)
            if time % termMilliseconds == 0 { recent.beginTerm(stamp: Int64(time), now: now) }
            recent.sweep(hasLeader: true, now: now)
        }
        expect(recent.isEmpty, differsFrom: isKept)
    }

    @Test("a channel isn't compared with the patterns that begin otherwise")
    func manyPatterns() {
        var topics = Topics<Void>()
        for number in 0..<10_000 {
            let pattern = Array("user:\(number):*".utf8)
            _ = topics.insert(.pattern, pattern.span, ())
        }
        var work = 0
        let name = Array("user:77:inbox".utf8)
        let found = topics.indices(of: .pattern, matching: name.span, work: &work)
        expect(found == [77] && work < 200)
    }

    @Test(
        "records arrive whole however they are cut, and a lost chunk is noticed",
        arguments: [1, 7, 18, 19, 100])
    func cuts(byteCount: Int) throws {
        var generator = SeededGenerator(seed: 3)
        var sender = FeedEnd(group: GroupID(1), attempt: 1)
        let names = (0..<50).map { _ in word(from: "xyz", upTo: 60, &generator) }
        for name in names { sender.add(.changed, name: name) }
        let chunk = sender.takeChunk()
        let parts = try require(chunk).parts(of: byteCount)
        var receiver = FeedEnd(group: GroupID(1), attempt: 1)
        var received: [[UInt8]] = []
        for part in parts {
            let records = receiver.receive(part)
            let bytes = try require(records)
            var offset = 0
            while let record = FeedRecord(bytes.span, at: offset) {
                received.append(Array(bytes[record.name]))
                offset = record.end
            }
            expect(offset, equals: bytes.count)
        }
        expect(received, equals: names)
        var deaf = FeedEnd(group: GroupID(1), attempt: 1)
        let (first, third) = (deaf.receive(parts[0]), deaf.receive(parts[2]))
        expect(first != nil && third == nil)
    }

    @Test(
        "a leader takes any records, and what it answers can be read",
        arguments: 1...20 as ClosedRange<UInt64>)
    func hostileRecords(seed: UInt64) {
        var generator = SeededGenerator(seed: seed)
        var audience = Audience()
        audience.open(Term(1), now: .zero)
        let address = Audience.Address(
            origin: ForwardOrigin.Key(node: NodeID(2), loop: 0), incarnation: 1)
        var answeredCount = 0
        for attempt: UInt32 in 0..<100 {
            var sender = FeedEnd(group: GroupID(1), attempt: attempt)
            for _ in 0..<30 {
                let kind = FeedRecord.Kind(rawValue: UInt8(generator.next() % 5 + 1)) ?? .leave
                sender.add(
                    kind, detail: UInt8(generator.next() % 5),
                    number: generator.next() >> (generator.next() % 2 * 62),
                    name: word(from: "a*[\\", upTo: 2, &generator))
            }
            guard var chunk = sender.takeChunk() else { continue }
            chunk.bytes[Int(generator.next() % UInt64(chunk.bytes.count))] = UInt8(
                truncatingIfNeeded: generator.next())
            audience.receive(chunk, from: address, isLeader: true, hasLease: true, now: .zero) {
                _ in true
            }
            var work = 0
            let channel = word(from: "a*", upTo: 2, &generator)
            _ = audience.send(
                .message, detail: 0, channel: channel.span, text: channel.span, isLogged: false,
                work: &work)
            var receiver = FeedEnd(group: GroupID(1), attempt: attempt)
            for (_, news) in audience.takeNews() {
                let records = receiver.receive(news)
                expect(records, equals: news.bytes)
                answeredCount += 1
            }
        }
        expect(answeredCount, above: 50)
    }

    /// The leader applies message 1 and is paused with its clock. A client subscribes 2 s before the pause ends, and message 2 follows.
    @Test(
        "a leader whose clock has stopped replays no message that precedes a waiting subscription",
        arguments: [true, false])
    func stoppedClock(isAnnounced: Bool) throws {
        let (group, term, channel) = (GroupID(1), Term(1), Array("c".utf8))
        let origin = ForwardOrigin.Key(node: NodeID(2), loop: 0)
        var audience = Audience()
        audience.open(term, now: .zero)
        audience.makeResumable()
        func publish(_ number: UInt8, at milliseconds: Int) {
            let (text, now) = ([number], Instant.zero.advanced(milliseconds: milliseconds))
            var work = 0
            audience.backlog.beginEntry(LogIndex(UInt64(number)), term: term, now: now)
            _ = audience.send(
                .message, detail: TopicKind.channel.rawValue, channel: channel.span,
                text: text.span, work: &work)
            audience.backlog.endEntry()
        }
        func receive(_ chunk: FeedChunk, ofProcess incarnation: UInt64, at milliseconds: Int) {
            audience.receive(
                chunk, from: Audience.Address(origin: origin, incarnation: incarnation),
                isLeader: true, hasLease: false, mayClockStop: true,
                now: Instant.zero.advanced(milliseconds: milliseconds)
            ) { _ in true }
        }
        // The numbers of the node's previous process prove nothing.
        receive(FeedChunk(presenceIn: group, waitingChange: 9), ofProcess: 1, at: 3000)
        publish(1, at: 4000)
        if isAnnounced {
            receive(FeedChunk(presenceIn: group, waitingChange: 1), ofProcess: 2, at: 5000)
        }
        publish(2, at: 5010)
        var (feed, age) = (FeedEnd(group: group, attempt: 1), [UInt8]())
        age.append(littleEndian: UInt32(2020))
        feed.add(.want, detail: TopicKind.channel.rawValue, number: 1, name: channel)
        feed.add(.waiting, number: 1, name: age)
        feed.add(.start, detail: 1)
        let opening = feed.takeChunk()
        receive(try require(opening), ofProcess: 2, at: 5020)

        let news = audience.takeNews().flatMap(\.chunk.bytes)
        var (offset, texts, isDoubted) = (0, [UInt8](), false)
        while let record = FeedRecord(news.span, at: offset) {
            offset = record.end
            if record.kind == .message { texts += news[record.text] }
            if record.kind == .started { isDoubted = record.detail == 1 }
        }
        expect(texts, equals: isAnnounced ? [2] : [])
        // The leader can't know that it was paused, so message 1 may as well be one that the client has missed.
        expect(isDoubted)
    }
}
