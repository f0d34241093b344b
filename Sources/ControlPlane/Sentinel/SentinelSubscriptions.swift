import Commands
import Keyspace
import RESP

/// The channels and patterns of one Sentinel connection.
struct SentinelSubscriptions {
    private struct Entry: Equatable {
        var name: [UInt8]
        var isPattern: Bool
    }

    /// Redis Sentinel has about 40 channels.
    private static let limit = 128

    private var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }

    func areAllowed(by permissions: UserPermissions?) -> Bool {
        entries.allSatisfy {
            permissions?.allows(channel: $0.name, isPattern: $0.isPattern) ?? true
        }
    }

    mutating func add(_ names: [[UInt8]], arePatterns: Bool, into writer: inout ReplyWriter)
        throws(CommandError)
    {
        for name in names {
            let entry = Entry(name: name, isPattern: arePatterns)
            if !entries.contains(entry) {
                guard entries.count < Self.limit else {
                    throw CommandError(
                        "ERR a Sentinel connection can have at most \(Self.limit) subscriptions")
                }
                entries.append(entry)
            }
            confirm(arePatterns ? "psubscribe" : "subscribe", name, into: &writer)
        }
    }

    /// Without names, removes all of that kind.
    mutating func remove(_ names: [[UInt8]], arePatterns: Bool, into writer: inout ReplyWriter) {
        let verb = arePatterns ? "punsubscribe" : "unsubscribe"
        let names =
            names.isEmpty ? entries.filter { $0.isPattern == arePatterns }.map(\.name) : names
        if names.isEmpty { confirm(verb, nil, into: &writer) }
        for name in names {
            entries.removeAll { $0 == Entry(name: name, isPattern: arePatterns) }
            confirm(verb, name, into: &writer)
        }
    }

    func publish(_ message: String, on channel: String, into writer: inout ReplyWriter) {
        let channel = Array(channel.utf8)
        if entries.contains(Entry(name: channel, isPattern: false)) {
            writer.push(3)
            writer.bulk("message")
            writer.bulk(channel)
            writer.bulk(message)
        }
        for entry in entries where entry.isPattern {
            let text = entry.name
            guard let pattern = GlobPattern(text.span), pattern.matches(channel.span) else {
                continue
            }
            writer.push(4)
            writer.bulk("pmessage")
            writer.bulk(text)
            writer.bulk(channel)
            writer.bulk(message)
        }
    }

    private func confirm(_ verb: String, _ name: [UInt8]?, into writer: inout ReplyWriter) {
        writer.push(3)
        writer.bulk(verb)
        if let name { writer.bulk(name) } else { writer.null() }
        writer.integer(entries.count)
    }
}
