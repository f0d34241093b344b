import Primitives
import RESP

/// What was denied lately, for `ACL LOG`. Equal denials within a minute are one entry.
package struct AccessLog: Sendable {
    package enum Reason: String, CaseIterable, Sendable {
        case auth, command, key, channel
    }

    package enum Context: String, Sendable {
        case toplevel, multi, lua
    }

    package struct Event: Equatable, Sendable {
        package var reason: Reason
        package var context: Context
        package var object: [UInt8]
        package var user: UserName

        package init(reason: Reason, context: Context, object: [UInt8], user: UserName) {
            self.reason = reason
            self.context = context
            self.object = object
            self.user = user
        }
    }

    private struct Entry {
        let event: Event
        var count: Int
        var at: Moment
        var createdAt: Moment
        var id = 0
        var client: String
    }

    /// The oldest first.
    private var entries: [Entry] = []
    package var limit = 128
    private var nextID: Int
    private let idStep: Int

    /// How many of the newest entries are looked at for an equal one.
    private static let comparedCount = 10

    /// Event loops interleave their entry IDs.
    package init(loop: Int = 0, of loopCount: Int = 1) { (nextID, idStep) = (loop, loopCount) }

    /// `client`: as `CLIENT LIST` shows it.
    package mutating func add(_ event: Event, client: String, now: Moment) {
        add(Entry(event: event, count: 1, at: now, createdAt: now, client: client))
    }

    private mutating func add(_ entry: Entry, keepsID: Bool = false) {
        var entry = entry
        if let equal = entries.suffix(Self.comparedCount).lastIndex(where: {
            $0.event == entry.event && entry.at.boot.milliseconds(since: $0.at.boot) < 60_000
        }) {
            let other = entries.remove(at: equal)
            entry.count += other.count
            if !keepsID || (other.createdAt.boot, other.id) < (entry.createdAt.boot, entry.id) {
                (entry.id, entry.createdAt) = (other.id, other.createdAt)
            }
        } else if !keepsID {
            entry.id = nextID
            nextID += idStep
        }
        entries.append(entry)
        if entries.count > limit { entries.removeFirst(entries.count - limit) }
    }

    /// Adds that of another loop.
    package mutating func add(_ other: Self) {
        let all = (entries + other.entries).sorted { $0.at.boot < $1.at.boot }
        entries = []
        for entry in all { add(entry, keepsID: true) }
    }

    /// Adds a worker thread's entries under IDs of this loop.
    package mutating func adopt(_ other: Self) {
        for entry in other.entries { add(entry) }
    }

    package mutating func removeAll() { entries = [] }

    // MARK: Peers

    /// A leader logs these for the clients of all nodes.
    package mutating func removeScriptDenials() { entries.removeAll { $0.event.context == .lua } }

    /// Encodes the entries with IDs from `firstID` on. The results of several logs may be concatenated. `onlyScripts` selects the
    /// older format, which has no context.
    package func encoded(onlyScripts: Bool = false, firstID: UInt64, now: Instant) -> [UInt8] {
        var bytes: [UInt8] = []
        for entry in entries where entry.event.context == .lua || !onlyScripts {
            if !onlyScripts { bytes.append(sized: entry.event.context.rawValue) }
            bytes.append(sized: entry.event.reason.rawValue)
            bytes.append(sized: entry.event.object)
            bytes.append(sized: entry.event.user.bytes)
            bytes.append(littleEndian: UInt32(clamping: entry.count))
            for time in [entry.at, entry.createdAt] {
                bytes.append(littleEndian: now.nanoseconds(since: time.boot))
                bytes.append(littleEndian: time.wallMilliseconds)
            }
            bytes.append(littleEndian: firstID + UInt64(entry.id))
            bytes.append(sized: entry.client)
        }
        return bytes
    }

    /// Reads to the end.
    package init(reading reader: inout ByteReader, onlyScripts: Bool = false, now: Instant)
        throws(DecodingFailure)
    {
        self.init()
        while !reader.isAtEnd {
            let context = onlyScripts ? .lua : Context(rawValue: try reader.readText("context"))
            guard let context, let reason = Reason(rawValue: try reader.readText("reason")) else {
                throw DecodingFailure(what: "kind of a denial", offset: reader.offset)
            }
            let event = Event(
                reason: reason, context: context, object: try reader.readSized("object"),
                user: UserName(try reader.readSized("user")))
            entries.append(
                Entry(
                    event: event, count: Int(try reader.read(UInt32.self, "count")),
                    at: try Self.readTime(&reader, now: now),
                    createdAt: try Self.readTime(&reader, now: now),
                    id: Int(clamping: try reader.read(UInt64.self, "entry ID")),
                    client: try reader.readText("client")))
        }
    }

    private static func readTime(_ reader: inout ByteReader, now: Instant) throws(DecodingFailure)
        -> Moment
    {
        let age = min(try reader.read(UInt64.self, "age"), now.nanoseconds)
        return Moment(
            boot: Instant(nanoseconds: now.nanoseconds - age),
            wallMilliseconds: try reader.read(Int64.self, "time"))
    }

    // MARK: Reply

    package func write(newest count: Int, now: Instant, into reply: inout ReplyWriter) {
        reply.array(min(count, entries.count))
        for entry in entries.suffix(count).reversed() {
            let event = entry.event
            reply.map(10)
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
            reply.double("\(Double(max(0, now.milliseconds(since: entry.at.boot))) / 1000)")
            reply.bulk("client-info")
            reply.bulk(entry.client)
            reply.bulk("entry-id")
            reply.integer(entry.id)
            reply.bulk("timestamp-created")
            reply.integer(entry.createdAt.wallMilliseconds)
            reply.bulk("timestamp-last-updated")
            reply.integer(entry.at.wallMilliseconds)
        }
    }
}
