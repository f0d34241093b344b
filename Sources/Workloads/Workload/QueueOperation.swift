import Primitives

/// A command on a work queue: a group called `g`, whose consumers are called by their numbers.
///
/// Each entry is for one of a few users, and has a value that no other entry has.
package enum QueueOperation: Codable, Equatable, Sendable {
    /// `STREAM.SET`, always the same for one queue.
    case set(hasRate: Bool)
    /// `XADD`
    case add(user: Int, value: [UInt8])
    /// `XREADGROUP … >`
    case take(consumer: Int, count: Int, milliseconds: Int?)
    /// `XACK`
    case acknowledge([EntryID])
    /// `XNACK` of one entry.
    case giveBack(EntryID, Mode)
    /// `STREAM.REDRIVE` of one dead letter.
    case redrive
    /// `XRANGE` of the whole stream.
    case range
    /// The same of its dead letters.
    case deadLetters

    package enum Mode: String, CaseIterable, Codable, Sendable {
        case silent = "SILENT"
        case fail = "FAIL"
        case fatal = "FATAL"
    }

    /// How many users have entries; the first has the number 0.
    static let userCount = 5

    package var isRead: Bool { self == .range || self == .deadLetters }

    package var waitMilliseconds: Int? {
        guard case .take(_, _, let milliseconds) = self else { return nil }
        return milliseconds
    }

    package func arguments(name: [UInt8]) -> [[UInt8]] {
        switch self {
        case .set(let hasRate):
            words("STREAM.SET") + [name] + words(QueueLimits.arguments)
                + words(hasRate ? QueueLimits.argumentsOfRate : "")
        case .add(let user, let value): words("XADD") + [name] + words("* user \(user) v") + [value]
        case .take(let consumer, let count, let milliseconds):
            words("XREADGROUP GROUP g \(consumer) COUNT \(count)")
                + words(milliseconds.map { "BLOCK \($0)" } ?? "") + words("STREAMS") + [name]
                + words(">")
        case .acknowledge(let ids): words("XACK") + [name] + words("g") + ids.map(\.text)
        case .giveBack(let id, let mode):
            words("XNACK") + [name] + words("g \(mode.rawValue) IDS 1") + [id.text]
        case .redrive: words("STREAM.REDRIVE") + [name] + words("COUNT 1")
        case .range: words("XRANGE") + [name] + words("- +")
        case .deadLetters: words("XRANGE") + [name + .ascii(":dead")] + words("- +")
        }
    }
}

/// What `STREAM.SET` sets of a work queue. One entry of each user may be under way at a time.
package enum QueueLimits {
    /// In milliseconds, as are the others.
    static let acknowledgementTime = 1_500
    static let firstBackoff = 300
    static let longestBackoff = 1_200
    static let mostDeliveries = 3
    static let mostPending = 3
    /// Some queues give out only so many entries in a period.
    static let mostInPeriod = 4
    static let period = 2_000

    static let arguments =
        "KEEP UNACKED \(argumentsOfGroup) MAXDELIVER \(mostDeliveries) MAXPENDING \(mostPending)"
    static let argumentsOfRate = "RATE \(mostInPeriod) \(period)"
    /// Those of the group that limit neither how often an entry is given out nor how many are.
    static let argumentsOfGroup =
        "GROUP g ACKWAIT \(acknowledgementTime) BACKOFF \(firstBackoff) \(longestBackoff) PERKEY user 1"

    /// How long an entry waits at least that has come back so often.
    static func backoff(returnCount: Int) -> Int {
        min(firstBackoff << min(returnCount - 1, 8), longestBackoff)
    }

    /// How long an entry waits in all, at least, before its last delivery.
    static let wholeBackoff = (1..<mostDeliveries).reduce(0) { $0 + backoff(returnCount: $1) }
}

/// An entry of a work queue, as replies show it.
package struct QueueEntry: Equatable, Sendable {
    package var id: EntryID
    package var user: Int
    package var value: [UInt8]
}

extension QueueEntry: CustomStringConvertible {
    package var description: String {
        "entry \(id) of user \(user)"
    }
}

extension Reply {
    /// The entries that the reply shows, in its order. What is added to a dead letter is left out.
    var queueEntries: [QueueEntry] {
        guard case .array(let elements) = self else { return [] }
        if elements.count == 2, case .bulk(let text) = elements[0], let id = EntryID(text),
            case .array(let fields) = elements[1], fields.count >= 4,
            case .bulk(let user) = fields[1], case .bulk(let value) = fields[3]
        {
            let user = Int(String(decoding: user, as: UTF8.self)) ?? -1
            return [QueueEntry(id: id, user: user, value: value)]
        }
        return elements.flatMap(\.queueEntries)
    }
}

extension Partition {
    /// What clients try on a work queue.
    func nextQueueOperation(
        _ value: [UInt8], consumer: Int, _ generator: inout SeededGenerator
    ) -> QueueOperation {
        guard hasQueue else { return .set(hasRate: hasRate) }
        let held = heldEntries(of: consumer)
        switch generator.below(40) {
        case 0: return .set(hasRate: hasRate)
        case 1: return .redrive
        case 2: return generator.choice(of: [.range, .deadLetters])
        case 3..<15: return .add(user: generator.below(QueueOperation.userCount), value: value)
        case 15..<28 where !held.isEmpty:
            return .acknowledge(Array(held.prefix(generator.number(in: 1...3))))
        case 28..<32 where !held.isEmpty:
            return .giveBack(
                generator.choice(of: held),
                generator.choice(of: [.silent, .fail, .fail, .fatal]))
        default:
            return .take(
                consumer: consumer, count: generator.number(in: 1...4),
                milliseconds: generator.choice(of: [nil, 60, 250, 250, 1_200]))
        }
    }

    /// Whether the last reply that tells says that there is a queue.
    private var hasQueue: Bool {
        for entry in history.reversed() {
            guard case .queue(let operation) = entry.operation, let reply = entry.reply else {
                continue
            }
            switch operation {
            case .set: return true
            case .take, .giveBack: return !reply.isError("NOGROUP")
            case .add, .acknowledge, .redrive, .range, .deadLetters: break
            }
        }
        return false
    }

    /// What a consumer was given, and has neither acknowledged nor given back.
    func heldEntries(of consumer: Int) -> [EntryID] {
        var held: [EntryID] = []
        for entry in history where entry.client == consumer {
            guard let operation = entry.operation.ofQueue else { continue }
            switch operation {
            case .take:
                for shown in entry.reply?.queueEntries ?? [] where !held.contains(shown.id) {
                    held.append(shown.id)
                }
            case .acknowledge(let ids): held.removeAll { ids.contains($0) }
            case .giveBack(let id, _): held.removeAll { $0 == id }
            case .set, .add, .redrive, .range, .deadLetters: break
            }
        }
        return held
    }
}
