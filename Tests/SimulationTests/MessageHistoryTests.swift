import Expectations
import Primitives
import Testing

@testable import Simulation
@testable import Workloads

// Times are in milliseconds. It is calm for the first second; node 1 stands still from 6 s to 12 s.
private let bound = {
    var bound = DeliveryBound(inCalm: .milliseconds(100))
    bound.calms = [0...(.seconds(1))]
    bound.pauses = [(1, .seconds(6)...(.seconds(12)))]
    return bound
}()

private func time(_ milliseconds: Int?) -> UInt64 {
    milliseconds.map { .milliseconds($0) } ?? HistoryEntry.openEnd
}

/// A subscription to `c`, which gets everything at the time `at`.
private func subscriber(
    _ texts: [some CustomStringConvertible], from confirmed: Int = 0, alive: Int = 0,
    at: Int = 900, subject: String = "c", isPartial: Bool = false
) -> SubscriberRecord {
    SubscriberRecord(
        name: "a subscriber", node: 0, prefixes: ["c"], isPartial: isPartial,
        asked: time(confirmed), confirmed: time(confirmed), aliveAt: time(alive),
        deliveries: texts.map { .init(subject: subject, text: "\($0)", time: time(at)) })
}

@Suite struct DeliveryBoundTests {
    @Test(
        "a node has little time in calm, more in trouble, and all of it again after its own pause",
        arguments: [
            (500, 0, 600), (950, 0, 3_950), (2_000, 1, 5_000), (4_000, 0, 7_000),
            (4_000, 1, 15_000), (13_000, 1, 16_000),
        ])
    func deadline(done: Int, node: Int, expected: Int) {
        expect(bound.deadline(after: time(done), on: node), equals: time(expected))
    }
}

@Suite struct MessageHistoryTests {
    private func message(
        _ sent: Int, _ answered: Int?, by connection: Int, key: String? = nil, isDone: Bool? = nil
    ) -> MessageHistory.Publication {
        .init(
            channel: "c", connection: connection, key: key, sent: time(sent),
            answered: time(answered), isDone: answered == nil ? isDone : true)
    }

    private func isRight(_ messages: [MessageHistory.Publication], _ got: SubscriberRecord...)
        -> Bool
    {
        MessageHistory(
            publications: messages, subscribers: got, bound: bound, settledAt: .seconds(20)
        ).fault == nil
    }

    private var inTurn: [MessageHistory.Publication] {
        [message(10, 20, by: 1), message(30, 40, by: 2), message(50, 60, by: 3)]
    }

    private var unanswered: [MessageHistory.Publication] {
        (1...3).map { message(10, nil, by: $0) }
    }

    @Test(
        "an old message reaches a new subscriber only from a transaction, and only if its entry may be lost",
        arguments: [nil, "k"], [15, 25])
    func relayedAgain(key: String?, lossBegins: Int) {
        let history = MessageHistory(
            publications: [message(10, 20, by: 1, key: key)],
            subscribers: [subscriber([0], from: 500)], bound: bound, settledAt: .seconds(20)
        ).withoutRelays(in: [time(lossBegins)...time(400)])
        expect((history.fault == nil), equals: (key != nil && lossBegins == 15))
    }

    @Test("a message comes once at most, if it was sent, and to its channel's subscribers")
    func atMostOnce() {
        expect(isRight(inTurn, subscriber([0, 1, 2])))
        expect(!isRight(unanswered, subscriber([0, 0])))
        expect(!isRight(inTurn, subscriber([3])))
        expect(!isRight(inTurn, subscriber([0], subject: "c1")))
        expect(!isRight([message(10, nil, by: 1, isDone: false)], subscriber([0])))
    }

    @Test("all subscribers see one order, and none skips what another one got")
    func oneOrder() {
        expect(
            isRight(unanswered, subscriber([2, 0]), subscriber([0, 1]), subscriber([2, 0, 1])))
        expect(!isRight(unanswered, subscriber([0, 1]), subscriber([1, 0])))
        expect(!isRight(unanswered, subscriber([0, 1]), subscriber([1, 2]), subscriber([2, 0])))
        expect(!isRight(unanswered, subscriber([0, 1]), subscriber([0, 2])))
        expect(!isRight(unanswered, subscriber([1, 2]), subscriber([0, 2])))
    }

    @Test("the order is that of the answers, and that of each connection")
    func publishersOrder() {
        expect(!isRight(inTurn, subscriber([1, 0])))
        expect(isRight([message(10, 20, by: 1), message(10, 20, by: 2)], subscriber([1, 0])))
        expect(!isRight([message(10, 20, by: 1), message(10, 20, by: 1)], subscriber([1, 0])))
        let first = message(10, 20, by: 1, key: "a")
        expect(!isRight([first, message(10, 20, by: 1, key: "a")], subscriber([1, 0])))
        expect(isRight([first, message(10, 20, by: 1, key: "b")], subscriber([1, 0])))
    }

    @Test("what was answered is not skipped once a subscription has begun")
    func gap() {
        expect(!isRight(inTurn, subscriber([1, 2])))
        expect(isRight(inTurn, subscriber([1, 2], from: 15)))
        expect(!isRight(inTurn, subscriber([0, 2], from: 15)))
    }

    @Test("a message that was answered before SUBSCRIBE is not delivered") func stale() {
        expect(isRight(inTurn, subscriber([0, 1, 2], from: 15)))
        expect(!isRight(inTurn, subscriber([0, 1, 2], from: 25)))
    }

    @Test(
        "unless the subscription waited, and the clocks that dated it drift by that much",
        arguments: [(UInt64(0), false), (4_000, false), (6_000, true)])
    func drifting(partsPerMillion: UInt64, isAllowed: Bool) {
        var (drifting, late) = (bound, subscriber([0, 1, 2], from: 25, at: 1_030))
        (drifting.driftPartsPerMillion, late.confirmed) = (partsPerMillion, time(1_025))
        let history = MessageHistory(
            publications: inTurn, subscribers: [late], bound: drifting, settledAt: .seconds(20))
        expect((history.fault == nil), equals: isAllowed)
    }

    @Test("a transaction that gave up waiting for the home is owed only in the end")
    func lateReply() {
        let messages = [message(10, 6_000, by: 1, key: "a"), message(7_000, 7_010, by: 1)]
        expect(isRight(messages, subscriber([1], alive: 19_000)))
        expect(!isRight(messages, subscriber([1], alive: 30_000)))
        expect(!isRight([message(10, 6_000, by: 1), messages[1]], subscriber([1])))
    }

    @Test("who stays connected gets what was answered or committed")
    func completeness() {
        expect(isRight(inTurn, subscriber([0, 1], alive: 150)))
        expect(!isRight(inTurn, subscriber([0, 1], alive: 170)))
        let nothing: [Int] = []
        let committed = message(10, nil, by: 1, key: "a", isDone: true)
        expect(isRight(unanswered, subscriber(nothing, alive: 30_000)))
        expect(isRight([committed], subscriber(nothing, alive: 19_000)))
        expect(!isRight([committed], subscriber(nothing, alive: 30_000)))
    }
}

@Suite struct EventHistoryTests {
    /// The key `c` has the events a, b, a, c, sent at 100, 200, 300 and 400.
    private func isRight(_ subscriber: SubscriberRecord) -> Bool {
        var events = SortedMap<String, [EventHistory.Event]>()
        events["c"] = zip(["a", "b", "a", "c"], [100, 200, 300, 400]).map {
            .init(name: $0, sent: time($1), doneBy: time($1 + 10))
        }
        return EventHistory(events: events, subscribers: [subscriber], bound: bound).fault == nil
    }

    @Test(
        "events are the key's changes: none is left out, repeated, moved or made up",
        arguments: [
            ("abac", true), ("ab", true), ("", true), ("bac", false), ("aac", false),
            ("abbac", false), ("abca", false), ("abacc", false),
        ])
    func run(heard: String, expected: Bool) {
        expect(isRight(subscriber(Array(heard))), equals: expected)
    }

    @Test("a subscription may begin with what was under way, but not with what was long over")
    func beginning() {
        expect(isRight(subscriber(Array("ac"), from: 250)))
        expect(isRight(subscriber(Array("bac"), from: 250)))
        expect(!isRight(subscriber(Array("abac"), from: 250)))
        expect(!isRight(subscriber(Array("c"), from: 250)))
        expect(isRight(subscriber(Array(""), from: 450, alive: 900)))
    }

    @Test("with spread keys, only events before the confirmation may be missing")
    func earlyGap() {
        func accepts(_ heard: String, confirmed: Int, startsPerShard: Bool = true) -> Bool {
            var record = subscriber(Array(heard))
            (record.confirmed, record.startsPerShard) = (time(confirmed), startsPerShard)
            return isRight(record)
        }
        expect(accepts("aac", confirmed: 250))
        expect(!accepts("aac", confirmed: 250, startsPerShard: false))
        expect(!accepts("aac", confirmed: 150))
        expect(!accepts("baac", confirmed: 250))
    }

    @Test("an event comes after its write was sent, and in time")
    func times() {
        expect(!isRight(subscriber(Array("ab"), at: 150)))
        expect(isRight(subscriber(Array("aba"), alive: 500)))
        expect(!isRight(subscriber(Array("aba"), alive: 520)))
        expect(!isRight(subscriber(Array(""), alive: 220)))
    }

    @Test("on the cluster listener events may be missing, but nothing else")
    func partial() {
        expect(isRight(subscriber(Array("bc"), alive: 900, isPartial: true)))
        expect(!isRight(subscriber(Array("bb"), isPartial: true)))
        expect(!isRight(subscriber(Array("cb"), isPartial: true)))
    }

    @Test("nobody hears of other keys", arguments: ["c1", "d"])
    func otherKeys(key: String) { expect(!isRight(subscriber(["a"], subject: key))) }
}

@Suite struct TrackingHistoryTests {
    @Test(
        "a cached value is not used for long after a later one of its key was seen",
        arguments: [
            ("k", 2, 500, 590, true), ("k", 2, 500, 610, false), ("k", 1, 500, 9_000, true),
            ("other", 2, 500, 9_000, true), ("k", 2, 2_000, 4_900, true),
            ("k", 2, 2_000, 5_100, false),
        ])
    func staleness(key: String, version: Int, seen: Int, used: Int, expected: Bool) {
        let copy = TrackingHistory.Copy(
            owner: "a client", node: 0, value: .init(key: "k", version: 1, time: time(10)),
            usedAt: time(used))
        let history = TrackingHistory(
            sightings: [.init(key: key, version: version, time: time(seen))], copies: [copy])
        expect((history.fault(bound: bound) == nil), equals: expected)
    }
}
