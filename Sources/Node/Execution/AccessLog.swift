import Commands
import Primitives
import RESP

/// What was denied lately, for `ACL LOG`. Equal denials within a minute are one entry.
package struct AccessLog: Sendable {
    enum Reason: String, CaseIterable, Sendable {
        case auth, command, key, channel

        init(_ denial: Denial) {
            self =
                denial.reason == .command ? .command : denial.reason == .channel ? .channel : .key
        }
    }

    enum Context: String, Sendable {
        case toplevel, multi, lua
    }

    struct Event: Equatable, Sendable {
        var reason: Reason
        var context: Context
        var object: [UInt8]
        var user: UserName
    }

    private struct Entry {
        let event: Event
        var count: Int
        var at: Instant
        var client: String
    }

    /// The oldest first.
    private var entries: [Entry] = []
    var limit = 128

    /// How many of the newest entries are looked at for an equal one.
    private static let comparedCount = 10

    /// `client`: as `CLIENT LIST` shows it.
    mutating func add(_ event: Event, client: String, now: Instant) {
        add(Entry(event: event, count: 1, at: now, client: client))
    }

    private mutating func add(_ entry: Entry) {
        var entry = entry
        if let equal = entries.suffix(Self.comparedCount).lastIndex(where: {
            $0.event == entry.event && entry.at.milliseconds(since: $0.at) < 60_000
        }) {
            entry.count += entries.remove(at: equal).count
        }
        entries.append(entry)
        if entries.count > limit { entries.removeFirst(entries.count - limit) }
    }

    /// Adds that of another loop.
    mutating func add(_ other: Self) {
        let all = (entries + other.entries).sorted { $0.at < $1.at }
        entries = []
        for entry in all { add(entry) }
    }

    mutating func removeAll() { entries = [] }

    func write(newest count: Int, now: Instant, into reply: inout ReplyWriter) {
        reply.array(min(count, entries.count))
        for entry in entries.suffix(count).reversed() {
            let event = entry.event
            reply.map(7)
            reply.bulk("count")
            reply.integer(entry.count)
            for (name, value) in [
                ("reason", Array(event.reason.rawValue.utf8)),
                ("context", Array(event.context.rawValue.utf8)),
                ("object", event.object), ("username", event.user.bytes),
            ] {
                reply.bulk(name)
                reply.bulk(value)
            }
            reply.bulk("age-seconds")
            reply.double("\(Double(max(0, now.milliseconds(since: entry.at))) / 1000)")
            reply.bulk("client-info")
            reply.bulk(entry.client)
        }
    }
}
