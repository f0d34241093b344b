import Commands
import Expectations
import Keyspace
import Primitives
import Testing

@testable import ShardState

@Suite("Captured expiry of fields and members") struct CapturedExpiryTests {
    /// A shard with one stream for each limit, named after it, that captures all keys.
    private func makeMachine(
        limits: Int..., featureVersion: UInt16 = FeatureVersion.capturedElements
    )
        -> StateMachine
    {
        let machine = StateMachine(kind: .shard)
        machine.makeReady(hashSecret: 7, slots: ServedSlots())
        machine.featureVersion = featureVersion
        for limit in limits {
            let key = Array("\(limit)".utf8)
            var place = machine.keyspace.locate(key.span, now: 0)
            machine.keyspace.addStream(key.span, at: &place)
            let stream = machine.keyspace.findStream(at: place)
            machine.keyspace.setCapture(
                CaptureRule(prefix: [], eventClasses: .max, valueByteLimit: limit), of: stream)
        }
        machine.noteCaptures()
        return machine
    }

    private func setField(
        _ name: String, _ value: String, of key: String = "h", until deadline: Int64,
        on machine: StateMachine
    ) {
        let (key, name, value) = (Array(key.utf8), Array(name.utf8), Array(value.utf8))
        var place = machine.keyspace.locate(key.span, now: 0)
        machine.keyspace.setField(
            name.span, to: value.span, deadline: deadline, of: key.span, at: &place)
    }

    /// The values of `event` and `key`, and then `name=value` for each field after `seq`.
    private func events(ofLimit limit: Int, on machine: StateMachine) -> [String] {
        let key = Array("\(limit)".utf8)
        let place = machine.keyspace.locate(key.span, now: 0)
        let stream = machine.keyspace.findStream(at: place)
        var events: [String] = []
        machine.keyspace[stream].forEachEntry(in: .smallest ... .largest) { _, entry in
            var words: [String] = []
            entry.forEachField { nameBytes, valueBytes in
                let name = String(decoding: [UInt8](copying: nameBytes), as: UTF8.self)
                let value = String(decoding: [UInt8](copying: valueBytes), as: UTF8.self)
                if name != "seq" { words.append(words.count < 2 ? value : "\(name)=\(value)") }
            }
            events.append(words.joined(separator: " "))
            return true
        }
        return events
    }

    @Test("a key's event names its fields by deadline and name, and the next step's only its own")
    func order() {
        let machine = makeMachine(limits: 100)
        setField("b", "1", until: 30, on: machine)
        setField("a", "2", until: 30, on: machine)
        setField("c", "3", until: 10, on: machine)
        setField("d", "4", until: 90, on: machine)
        setField("x", "5", of: "other", until: 20, on: machine)
        machine.expireStep(now: 50, index: LogIndex(1), limit: 100)
        machine.expireStep(now: 90, index: LogIndex(2), limit: 100)
        expect(
            events(ofLimit: 100, on: machine),
            equals: [
                "hexpired other expired:x=5", "del other",
                "hexpired h type=hash value:d=4 expired:c=3 expired:a=2 expired:b=1",
                "hexpired h expired:d=4", "del h",
            ])
    }

    @Test("members are named")
    func members() {
        let machine = makeMachine(limits: 100)
        let key = Array("s".utf8)
        var place = machine.keyspace.locate(key.span, now: 0)
        for name in ["b", "a"] {
            let member = Array(name.utf8)
            machine.keyspace.add(member.span, toSet: key.span, at: &place)
            machine.keyspace.setMemberDeadline(10, of: member.span, at: &place)
        }
        machine.expireStep(now: 50, index: LogIndex(1), limit: 100)
        expect(
            events(ofLimit: 100, on: machine),
            equals: ["sexpired s expired:a= expired:b=", "del s"])
    }

    @Test(
        "a rule's limit drops values before names, whatever other rules copy",
        arguments: [
            (40, "hexpired h expired:a=one expired:b=two"),
            (39, "hexpired h expired:a= expired:b= expired-omitted=40"),
            (34, "hexpired h expired:a= expired:b= expired-omitted=40"),
            (33, "hexpired h expired:a= expired-omitted=40 expired-unnamed=1"),
            (16, "hexpired h expired-omitted=40 expired-unnamed=2"),
            (0, "hexpired h"),
        ])
    func limits(limit: Int, event: String) {
        for machine in [makeMachine(limits: limit), makeMachine(limits: limit, 1000)] {
            setField("a", "one", until: 10, on: machine)
            setField("b", "two", until: 10, on: machine)
            machine.expireStep(now: 50, index: LogIndex(1), limit: 100)
            expect(events(ofLimit: limit, on: machine), equals: [event, "del h"])
        }
    }

    @Test("copies count toward a step's limit, and the next step names the rest")
    func largeValues() {
        let machine = makeMachine(limits: 10_000)
        let value = String(repeating: "v", count: 4096)
        for name in ["a", "b"] { setField(name, value, until: 10, on: machine) }
        machine.expireStep(now: 50, index: LogIndex(1), limit: 4)
        machine.expireStep(now: 50, index: LogIndex(2), limit: 4)
        expect(
            events(ofLimit: 10_000, on: machine),
            equals: ["hexpired h expired:a=\(value)", "hexpired h expired:b=\(value)", "del h"])
    }

    @Test("an earlier feature version names nothing")
    func earlierFeatureVersion() {
        let machine = makeMachine(limits: 100, featureVersion: FeatureVersion.capturedElements - 1)
        setField("a", "1", until: 10, on: machine)
        machine.expireStep(now: 50, index: LogIndex(1), limit: 100)
        expect(events(ofLimit: 100, on: machine), equals: ["hexpired h", "del h"])
    }
}
