/// A command on streams, or on the group of consumers that a stream has.
///
/// Each entry has one field with a value that no other entry has. A group is called `g`, its consumers by their
/// numbers.
package enum StreamOperation: Codable, Equatable, Sendable {
    /// `XADD key * v value`
    case add(key: Int, value: [UInt8])
    /// `XRANGE` or `XREVRANGE` of the whole stream.
    case range(key: Int, isReversed: Bool)
    /// `XREAD`, which may wait for this many milliseconds.
    case read([StreamPosition], milliseconds: Int?)
    /// `XGROUP CREATE … 0 MKSTREAM`
    case createGroup
    /// `XREADGROUP … >`: the next entries that no consumer had.
    case take(consumer: Int, count: Int, milliseconds: Int?)
    /// `XREADGROUP … 0`: what the consumer has and did not acknowledge.
    case review(consumer: Int)
    /// `XACK`
    case acknowledge([EntryID])
    /// `XCLAIM` of these entries, or `XAUTOCLAIM` of any: those that were delivered this long ago.
    case claim(consumer: Int, [EntryID]?, idleMilliseconds: Int)
    /// `XPENDING key g - +`
    case pending

    /// The places of the keys that the operation looks at; a group is that of the first key.
    package var keys: [Int] {
        switch self {
        case .add(let key, _), .range(let key, _): [key]
        case .read(let positions, _): positions.map(\.key)
        case .createGroup, .take, .review, .acknowledge, .claim, .pending: [0]
        }
    }

    package var isRead: Bool {
        switch self {
        case .range, .read, .pending: true
        case .add, .createGroup, .take, .review, .acknowledge, .claim: false
        }
    }

    /// For how long the operation may wait until there is something to reply.
    package var waitMilliseconds: Int? {
        switch self {
        case .read(_, let milliseconds), .take(_, _, let milliseconds): milliseconds
        case .add, .range, .createGroup, .review, .acknowledge, .claim, .pending: nil
        }
    }

    package func arguments(names: [[UInt8]]) -> [[UInt8]] {
        switch self {
        case .add(let key, let value):
            return [.ascii("XADD"), names[key], .ascii("*"), .ascii("v"), value]
        case .range(let key, let isReversed):
            return isReversed
                ? [.ascii("XREVRANGE"), names[key], .ascii("+"), .ascii("-")]
                : [.ascii("XRANGE"), names[key], .ascii("-"), .ascii("+")]
        case .read(let positions, let milliseconds):
            return [.ascii("XREAD")] + Self.block(milliseconds) + [.ascii("STREAMS")]
                + positions.map { names[$0.key] }
                + positions.map { $0.last?.text ?? .ascii("$") }
        case .createGroup:
            return words("XGROUP CREATE") + [names[0]] + words("g 0 MKSTREAM")
        case .take(let consumer, let count, let milliseconds):
            return words("XREADGROUP GROUP g \(consumer) COUNT \(count)")
                + Self.block(milliseconds) + [.ascii("STREAMS"), names[0], .ascii(">")]
        case .review(let consumer):
            return words("XREADGROUP GROUP g \(consumer) STREAMS") + [names[0], .ascii("0")]
        case .acknowledge(let ids):
            return [.ascii("XACK"), names[0], .ascii("g")] + ids.map(\.text)
        case .claim(let consumer, let ids?, let idle):
            return [.ascii("XCLAIM"), names[0]] + words("g \(consumer) \(idle)") + ids.map(\.text)
        case .claim(let consumer, nil, let idle):
            return [.ascii("XAUTOCLAIM"), names[0]] + words("g \(consumer) \(idle) 0")
        case .pending: return [.ascii("XPENDING"), names[0]] + words("g - + 1000")
        }
    }

    private static func block(_ milliseconds: Int?) -> [[UInt8]] {
        milliseconds.map { [.ascii("BLOCK"), .ascii("\($0)")] } ?? []
    }
}

/// Where a client reads on in a stream.
package struct StreamPosition: Codable, Equatable, Sendable {
    package var key: Int
    /// The last entry that the client knows; `nil` for what comes from now on, `$`.
    package var last: EntryID?
}

/// The ID of a stream's entry.
package struct EntryID: Codable, Comparable, Sendable {
    package var milliseconds: UInt64
    package var sequence: UInt64

    package static let zero = EntryID(milliseconds: 0, sequence: 0)

    package init(milliseconds: UInt64, sequence: UInt64) {
        self.milliseconds = milliseconds
        self.sequence = sequence
    }

    package init?(_ text: [UInt8]) {
        let parts = text.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard parts.count == 2,
            let milliseconds = UInt64(String(decoding: parts[0], as: UTF8.self)),
            let sequence = UInt64(String(decoding: parts[1], as: UTF8.self))
        else { return nil }
        self.init(milliseconds: milliseconds, sequence: sequence)
    }

    package var text: [UInt8] { .ascii(description) }

    /// The smallest that is greater.
    package var next: EntryID { EntryID(milliseconds: milliseconds, sequence: sequence + 1) }

    package static func < (left: Self, right: Self) -> Bool {
        (left.milliseconds, left.sequence) < (right.milliseconds, right.sequence)
    }
}

extension EntryID: CustomStringConvertible {
    package var description: String { "\(milliseconds)-\(sequence)" }
}

extension Reply {
    /// What the reply shows of entries, each as `[ID, [field, value]]`, in the order of the reply.
    package var shownEntries: [(id: EntryID, value: [UInt8])] {
        guard case .array(let elements) = self else { return [] }
        if elements.count == 2, case .bulk(let text) = elements[0], let id = EntryID(text),
            case .array(let fields) = elements[1], fields.count == 2,
            case .bulk(let value) = fields[1]
        {
            return [(id, value)]
        }
        return elements.flatMap(\.shownEntries)
    }

    func isError(_ code: String) -> Bool {
        guard case .error(let text) = self else { return false }
        return text.starts(with: code.utf8)
    }

    var elementCount: Int? {
        guard case .array(let elements) = self else { return nil }
        return elements.count
    }

    /// The part of a reply of `XREAD` that is about the key of this place, which is the last digit of its name.
    func section(of key: Int) -> Reply? {
        guard case .array(let sections) = self else { return nil }
        for case .array(let section) in sections {
            if section.count == 2, case .bulk(let name) = section[0],
                name.last == UInt8(ascii: "0") + UInt8(key)
            {
                return section[1]
            }
        }
        return nil
    }
}
