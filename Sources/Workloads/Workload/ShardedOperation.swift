import Primitives

/// A command on a sharded stream, which has a work queue too. Its entries stay until all of it is deleted.
package enum ShardedOperation: Codable, Equatable, Sendable {
    /// What clients do on any work queue. ``QueueOperation/range`` has the whole stream.
    case queue(QueueOperation)
    /// `XRANGE` of what follows an entry.
    case range(after: EntryID, count: Int)
    /// `XREAD` of the same, which may wait for this many milliseconds.
    case read(after: EntryID, count: Int, milliseconds: Int?)
    /// `XLEN`
    case length
    /// `DEL`
    case delete

    static let partitionCount = 16

    package var isRead: Bool {
        switch self {
        case .queue(let operation): operation.isRead
        case .range, .read, .length: true
        case .delete: false
        }
    }

    package var waitMilliseconds: Int? {
        switch self {
        case .queue(let operation): operation.waitMilliseconds
        case .read(_, _, let milliseconds): milliseconds
        case .range, .length, .delete: nil
        }
    }

    package func arguments(name: [UInt8]) -> [[UInt8]] {
        switch self {
        case .queue(.set):
            words("STREAM.SET") + [name]
                + words("PARTITIONS \(Self.partitionCount) BY user KEEP ALL")
                + words(QueueLimits.argumentsOfGroup)
        // Where the stream isn't there, no other one is to be made.
        case .queue(.add(let user, let value)):
            words("XADD") + [name] + words("NOMKSTREAM * user \(user) v") + [value]
        case .queue(let operation): operation.arguments(name: name)
        case .range(let last, let count):
            words("XRANGE") + [name, .ascii("(") + last.text] + words("+ COUNT \(count)")
        case .read(let last, let count, let milliseconds):
            words("XREAD COUNT \(count)") + words(milliseconds.map { "BLOCK \($0)" } ?? "")
                + words("STREAMS") + [name, last.text]
        case .length: words("XLEN") + [name]
        case .delete: words("DEL") + [name]
        }
    }
}

extension Partition {
    /// What clients try on a sharded stream.
    func nextShardedOperation(
        _ value: [UInt8], client: Int, _ generator: inout SeededGenerator
    ) -> ShardedOperation {
        // A part may be left, with which nothing else can be done.
        if isPartlyDeleted { return .delete }
        guard hasShardedStream || generator.chance(percent: 10) else {
            return .queue(.set(hasRate: false))
        }
        let held = heldEntries(of: client)
        let count = generator.number(in: 1...4)
        switch generator.below(40) {
        case 0: return generator.chance(percent: 50) ? .queue(.set(hasRate: false)) : .delete
        case 1: return .length
        case 2: return .queue(.range)
        case 3..<15:
            return .queue(.add(user: generator.below(QueueOperation.userCount), value: value))
        case 15..<19: return .range(after: lastSeenEntry(&generator), count: count)
        case 19..<24:
            return .read(
                after: lastSeenEntry(&generator), count: count,
                milliseconds: generator.choice(of: [nil, 60, 250, 1_200]))
        case 24..<32 where !held.isEmpty:
            return .queue(.acknowledge(Array(held.prefix(count))))
        case 32 where !held.isEmpty:
            return .queue(.giveBack(generator.choice(of: held), .silent))
        default:
            return .queue(
                .take(
                    consumer: client, count: count,
                    milliseconds: generator.choice(of: [nil, 60, 250, 1_200])))
        }
    }

    /// Whether the last reply that tells says that there is a stream.
    private var hasShardedStream: Bool {
        for entry in history.reversed() {
            guard case .sharded(let operation) = entry.operation, let reply = entry.reply else {
                continue
            }
            switch operation {
            case .queue(.set): return true
            case .queue(.add): return reply != .null
            case .queue(.take): return !reply.isError("NOGROUP")
            case .delete: return false
            case .queue, .range, .read, .length: break
            }
        }
        return false
    }

    /// Whether the stream may be deleted in part: nobody knows what has become of the last `DEL`.
    var isPartlyDeleted: Bool {
        let last = history.last { $0.operation == .sharded(.delete) && !$0.isRefused }
        return last.map { !$0.isKnown } ?? false
    }

    /// Whether nobody knows what has become of some attempt to make or delete the stream.
    var isPerhapsUnfinished: Bool {
        history.contains { attempt in
            switch attempt.operation {
            case .sharded(.queue(.set)), .sharded(.delete): !attempt.isKnown && !attempt.isRefused
            default: false
            }
        }
    }

    /// Where a reader reads on: mostly behind the last entry that any reader has got.
    private func lastSeenEntry(_ generator: inout SeededGenerator) -> EntryID {
        guard generator.chance(percent: 90) else { return .zero }
        for entry in history.reversed() {
            switch entry.operation {
            case .sharded(.range), .sharded(.read):
                if let last = entry.reply?.queueEntries.last { return last.id }
            default: break
            }
        }
        return .zero
    }
}
