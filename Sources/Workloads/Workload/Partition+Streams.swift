import Primitives

/// What clients try on streams and on groups of consumers.
extension Partition {
    func nextStreamOperation(
        _ value: [UInt8], _ generator: inout SeededGenerator
    ) -> StreamOperation {
        let key = generator.below(names.count)
        switch generator.below(20) {
        case 0..<8: return .add(key: key, value: value)
        case 8..<11: return .range(key: key, isReversed: generator.chance(percent: 30))
        case 11..<13: return .read([readingOn(key, &generator)], milliseconds: nil)
        case 13..<17:
            return .read([readingOn(key, &generator)], milliseconds: Self.patience(&generator))
        default:
            let positions = names.indices.map { readingOn($0, &generator) }
            return .read(positions, milliseconds: Self.patience(&generator))
        }
    }

    func nextGroupOperation(
        _ value: [UInt8], consumer: Int, _ generator: inout SeededGenerator
    ) -> StreamOperation {
        guard hasGroup else { return .createGroup }
        let held = unacknowledged(by: consumer)
        switch generator.below(20) {
        case 0..<7: return .add(key: 0, value: value)
        case 7..<9:
            return .take(
                consumer: consumer, count: generator.number(in: 1...3), milliseconds: nil)
        case 9..<13:
            return .take(
                consumer: consumer, count: generator.number(in: 1...3),
                milliseconds: Self.patience(&generator))
        case 13..<17 where !held.isEmpty:
            return .acknowledge(Array(held.prefix(generator.number(in: 1...3))))
        case 17: return .review(consumer: consumer)
        case 18:
            let idle = generator.choice(of: [0, 300, 1_500])
            let ids = knownEntries.suffix(8).filter { _ in generator.chance(percent: 40) }
            return .claim(
                consumer: consumer, ids.isEmpty ? nil : ids.sorted(), idleMilliseconds: idle)
        default: return .claim(consumer: consumer, nil, idleMilliseconds: 1_000)
        }
    }

    private static func patience(_ generator: inout SeededGenerator) -> Int {
        generator.choice(of: [10, 60, 60, 250, 250, 1_200])
    }

    /// Mostly behind the newest entry that any client knows of.
    private func readingOn(_ key: Int, _ generator: inout SeededGenerator) -> StreamPosition {
        switch generator.below(8) {
        case 0: StreamPosition(key: key, last: .zero)
        case 1: StreamPosition(key: key, last: nil)
        default: StreamPosition(key: key, last: newestEntry(of: key))
        }
    }

    /// The newest entry of a key that a late reply has shown.
    private func newestEntry(of key: Int) -> EntryID {
        for entry in history.reversed() {
            guard case .stream(let operation) = entry.operation, let reply = entry.reply else {
                continue
            }
            switch operation {
            case .add(key, _):
                if case .bulk(let text) = reply, let id = EntryID(text) { return id }
            case .range(key, _):
                if let id = reply.shownEntries.map(\.id).max() { return id }
            case .read:
                if let id = reply.section(of: key)?.shownEntries.last?.id { return id }
            case .add, .range, .createGroup, .take, .review, .acknowledge, .claim, .pending: break
            }
        }
        return .zero
    }

    /// Whether the last reply that tells says that there is a group.
    private var hasGroup: Bool {
        for entry in history.reversed() {
            guard case .stream(let operation) = entry.operation, let reply = entry.reply else {
                continue
            }
            switch operation {
            case .createGroup: return true
            case .take, .review, .claim: return !reply.isError("NOGROUP")
            case .add, .range, .read, .acknowledge, .pending: break
            }
        }
        return false
    }

    /// The IDs that `XADD` has replied, in the order of the requests.
    private var knownEntries: [EntryID] {
        history.compactMap { entry in
            guard case .stream(.add) = entry.operation, case .bulk(let text)? = entry.reply else {
                return nil
            }
            return EntryID(text)
        }
    }

    /// What a consumer was given and has not tried to acknowledge.
    private func unacknowledged(by consumer: Int) -> [EntryID] {
        var held: [EntryID] = []
        for entry in history {
            guard case .stream(let operation) = entry.operation else { continue }
            switch operation {
            case .take(consumer, _, _), .claim(consumer, _, _):
                held += entry.reply?.shownEntries.map(\.id) ?? []
            case .acknowledge(let ids): held.removeAll { ids.contains($0) }
            case .add, .range, .read, .createGroup, .take, .review, .claim, .pending: break
            }
        }
        return held
    }
}
