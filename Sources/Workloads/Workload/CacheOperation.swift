import Primitives

/// `CACHE.FETCH` or `CACHE.FILL` of a partition's first key.
package enum CacheOperation: Codable, Equatable, Sendable {
    /// With the lease's length; it may wait for so many milliseconds while somebody else has the lease.
    case fetch(lease: Int, milliseconds: Int?)
    /// `PX`, and `STALE` if the value is to be shown for longer.
    case fill(token: Int64, value: [UInt8], milliseconds: Int, stale: Int?)

    package var waitMilliseconds: Int? {
        guard case .fetch(_, let milliseconds) = self else { return nil }
        return milliseconds
    }

    package func arguments(names: [[UInt8]]) -> [[UInt8]] {
        switch self {
        case .fetch(let lease, let milliseconds):
            [.ascii("CACHE.FETCH"), names[0], .ascii("\(lease)")]
                + Self.option("BLOCK", milliseconds)
        case .fill(let token, let value, let milliseconds, let stale):
            [.ascii("CACHE.FILL"), names[0], .ascii("\(token)"), value]
                + Self.option("PX", milliseconds) + Self.option("STALE", stale)
        }
    }

    private static func option(_ name: String, _ milliseconds: Int?) -> [[UInt8]] {
        milliseconds.map { [.ascii(name), .ascii("\($0)")] } ?? []
    }
}

extension Partition {
    /// Whoever got a token mostly uses it; some use one that others got, or that is old.
    func nextCacheOperation(
        _ value: [UInt8], client: Int, _ generator: inout SeededGenerator
    ) -> Operation {
        let own = openToken(of: client)
        if let token = own ?? anyToken, generator.chance(percent: own == nil ? 10 : 75) {
            let stale = generator.choice(of: [nil, 400, 3_000])
            return .cache(
                .fill(
                    token: token, value: value, milliseconds: generator.choice(of: [60, 400]),
                    stale: stale))
        }
        switch generator.below(20) {
        case 0..<14:
            return .cache(
                .fetch(
                    lease: generator.choice(of: [100, 800, 3_000]),
                    milliseconds: generator.choice(of: [nil, nil, 60, 400, 1_200])))
        case 14..<16: return .get(key: 0)
        case 16: return .set(key: 0, value: value)
        default: return .delete(keys: [0])
        }
    }

    /// The token that a client got last, unless it has tried to use it.
    private func openToken(of client: Int) -> Int64? {
        for entry in history.reversed() where entry.client == client {
            switch entry.operation {
            case .cache(.fill): return nil
            case .cache(.fetch): if let token = entry.reply?.token { return token }
            default: break
            }
        }
        return nil
    }

    private var anyToken: Int64? { history.lazy.reversed().compactMap { $0.reply?.token }.first }
}

extension Reply {
    /// What `CACHE.FETCH` has replied behind the value.
    var token: Int64? {
        guard case .array(let elements) = self, elements.count == 2,
            case .integer(let token) = elements[1]
        else { return nil }
        return token
    }
}

extension Partition {
    /// A client uses the token of a `CACHE.FETCH` also when the effect, and so the reply, no longer counts. Nobody has
    /// learnt that token then.
    ///
    /// - Parameter whole: The same history with all replies.
    package mutating func forgetTokens(knownFrom whole: [HistoryEntry]) {
        let forgotten = zip(whole, history).compactMap { entry, weaker -> Int64? in
            guard case .cache(.fetch) = entry.operation, weaker.reply == nil else { return nil }
            return entry.reply?.token
        }
        for place in history.indices {
            guard
                case .cache(.fill(let token, let value, let milliseconds, let stale)) =
                    history[place].operation, forgotten.contains(token)
            else { continue }
            history[place].operation = .cache(
                .fill(token: 0, value: value, milliseconds: milliseconds, stale: stale))
        }
    }
}
