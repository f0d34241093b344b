import Primitives

/// A command on the lists, sets or sorted set of a partition.
package enum CollectionOperation: Codable, Equatable, Sendable {
    // Two lists, used as queues: each element that is pushed must come out once, and in its turn.
    case push(key: Int, value: [UInt8])
    case pop(key: Int)
    /// `BLPOP`.
    case awaitElement(keys: [Int], milliseconds: Int)
    /// From the front of the first list to the end of the second.
    case move(milliseconds: Int?)
    case range(key: Int)

    // Two sets, whose members are named by numbers.
    case add(key: Int, member: Int)
    case remove(key: Int, member: Int)
    /// To the other set.
    case moveMember(from: Int, member: Int)
    case members(key: Int)

    // One sorted set.
    case setScore(member: Int, score: Int)
    case popLowest(milliseconds: Int?)
    case ranking

    var isRead: Bool {
        switch self {
        case .range, .members, .ranking: true
        case .push, .pop, .awaitElement, .move, .add, .remove, .moveMember, .setScore, .popLowest:
            false
        }
    }

    var waitMilliseconds: Int? {
        switch self {
        case .awaitElement(_, let milliseconds): milliseconds
        case .move(let milliseconds), .popLowest(let milliseconds): milliseconds
        case .push, .pop, .range, .add, .remove, .moveMember, .members, .setScore, .ranking: nil
        }
    }

    /// One is too long for a compact value.
    static func name(ofMember member: Int) -> [UInt8] {
        .ascii(String(repeating: "\(member)", count: member == 0 ? 70 : 1))
    }

    func arguments(names: [[UInt8]]) -> [[UInt8]] {
        let timeout = words(waitMilliseconds.map { "\(Double($0) / 1000)" } ?? "")
        let prefix = timeout.isEmpty ? "" : "B"
        let parts: [[[UInt8]]] =
            switch self {
            case .push(let key, let value): [words("RPUSH"), [names[key], value]]
            case .pop(let key): [words("LPOP"), [names[key]]]
            case .awaitElement(let keys, _): [words("BLPOP"), keys.map { names[$0] }]
            case .move: [words(prefix + "LMOVE"), [names[0], names[1]], words("LEFT RIGHT")]
            case .range(let key): [words("LRANGE"), [names[key]], words("0 -1")]
            case .add(let key, let member):
                [words("SADD"), [names[key], Self.name(ofMember: member)]]
            case .remove(let key, let member):
                [words("SREM"), [names[key], Self.name(ofMember: member)]]
            case .moveMember(let key, let member):
                [words("SMOVE"), [names[key], names[1 - key], Self.name(ofMember: member)]]
            case .members(let key): [words("SMEMBERS"), [names[key]]]
            case .setScore(let member, let score):
                [words("ZADD"), [names[0], .ascii("\(score)"), Self.name(ofMember: member)]]
            case .popLowest: [words(prefix + "ZPOPMIN"), [names[0]]]
            case .ranking: [words("ZRANGE"), [names[0]], words("0 -1 WITHSCORES")]
            }
        return parts.flatMap { $0 } + timeout
    }

    // MARK: Draws

    static func onLists(_ value: [UInt8], _ generator: inout SeededGenerator) -> Self {
        let key = generator.chance(percent: 75) ? 0 : 1
        let milliseconds = generator.choice(of: [30, 200, 600])
        switch generator.below(16) {
        case 0..<6: return .push(key: key, value: value)
        case 6..<8: return .pop(key: generator.below(2))
        case 8..<11:
            return .awaitElement(
                keys: generator.choice(of: [[0], [1], [1, 0]]), milliseconds: milliseconds)
        case 11..<13: return .move(milliseconds: generator.chance(percent: 75) ? milliseconds : nil)
        default: return .range(key: generator.below(2))
        }
    }

    static func onSets(_ generator: inout SeededGenerator) -> Self {
        let (key, member) = (generator.below(2), generator.below(3))
        switch generator.below(10) {
        case 0..<3: return .add(key: key, member: member)
        case 3..<5: return .remove(key: key, member: member)
        case 5..<7: return .moveMember(from: key, member: member)
        default: return .members(key: key)
        }
    }

    static func onSortedSet(_ generator: inout SeededGenerator) -> Self {
        switch generator.below(10) {
        case 0..<4: .setScore(member: generator.below(3), score: generator.below(4))
        case 4..<7: .popLowest(milliseconds: generator.choice(of: [nil, 30, 400]))
        default: .ranking
        }
    }
}
