/// Judges what clients saw of a lock: by what is certain of each holder's time.
///
/// A holder certainly has the lock from its reply on, until its time may have ended (``ExpiryBound``), or until somebody
/// asked for what may have ended or shortened it.
struct LockHistory {
    /// A time in which an owner certainly holds the lock; the end is not part of it.
    private struct Holding {
        var owner: Int
        var start: UInt64
        var end: UInt64
    }

    /// A reply that has given an owner a token.
    private struct Grant {
        var place: Int
        var owner: Int
        var token: Int64
    }

    private let history: [HistoryEntry]
    private let bound: ExpiryBound
    private var holdings: [Holding] = []
    private var grants: [Grant] = []

    init(_ history: [HistoryEntry], bound: ExpiryBound) {
        self.history = history.filter { !$0.isRefused }
        self.bound = bound
        for (place, entry) in self.history.enumerated() {
            guard case .lock(let operation) = entry.operation, let owner = operation.owner else {
                continue
            }
            if case .acquire = operation, case .integer(let token)? = entry.reply {
                grants.append(Grant(place: place, owner: owner, token: token))
            }
            guard let end = end(of: operation, at: place) else { continue }
            if entry.returned < end {
                holdings.append(Holding(owner: owner, start: entry.returned, end: end))
            }
        }
    }

    /// Until when the owner certainly holds the lock that an operation has given it, or kept for it.
    private func end(of operation: LockOperation, at place: Int) -> UInt64? {
        let entry = history[place]
        guard let end = earliestEnd(setBy: entry), entry.isKnown, entry.reply != .null,
            entry.reply != .integer(0)
        else { return nil }
        var earliest = end
        for (other, later) in history.enumerated()
        where other != place && later.returned >= entry.invoked {
            switch later.operation {
            case .delete: earliest = min(earliest, later.invoked)
            case .lock(let change) where change.owner == operation.owner:
                if later.reply == .null || later.reply == .integer(0) { continue }
                earliest = min(earliest, earliestEnd(setBy: later) ?? later.invoked)
            default: break
            }
        }
        return earliest
    }

    /// When the time that an operation sets may end; `nil` if it sets none.
    private func earliestEnd(setBy entry: HistoryEntry) -> UInt64? {
        switch entry.operation {
        case .lock(.acquire(_, let milliseconds, _)), .lock(.renew(_, let milliseconds)):
            bound.earliestEnd(setAt: entry.invoked, milliseconds: milliseconds)
        default: nil
        }
    }

    /// What no lock may do; `nil` if all is well.
    var fault: String? { crowd ?? tokenOutOfOrder ?? wrongReply }

    // MARK: Checks

    private var crowd: String? {
        for holding in holdings {
            var owners: [Int] = []
            for other in holdings
            where other.start <= holding.start && holding.start < other.end
                && !owners.contains(other.owner)
            {
                owners.append(other.owner)
            }
            let limit = owners.map(LockOperation.limit).min() ?? 0
            if owners.count > limit {
                return "owners \(owners) hold the lock at the same time, and one allows \(limit)"
            }
        }
        return nil
    }

    private var tokenOutOfOrder: String? {
        for earlier in grants {
            for later in grants where later.owner != earlier.owner {
                if later.token == earlier.token {
                    return "owners \(earlier.owner) and \(later.owner) have the same token"
                }
                let firstAsked = history.first { entry in
                    if case .lock(.acquire(later.owner, _, _)) = entry.operation {
                        true
                    } else {
                        false
                    }
                }
                if let firstAsked, firstAsked.invoked > history[earlier.place].returned,
                    later.token < earlier.token
                {
                    return "owner \(later.owner) has a lower token than \(earlier.owner) before it"
                }
            }
        }
        return nil
    }

    private var wrongReply: String? {
        for entry in history {
            guard case .lock(let operation) = entry.operation, let reply = entry.reply else {
                continue
            }
            let certain = holdings.filter {
                $0.start < entry.invoked && entry.returned < $0.end
            }
            guard let owner = operation.owner else {
                let shown = Self.holders(in: reply)
                if let missing = certain.first(where: { !shown.contains($0.owner) }) {
                    return "owner \(missing.owner) holds the lock, and is missing in \(reply)"
                }
                if shown.count > shown.map(LockOperation.limit).min() ?? 0 {
                    return "too many holders: \(reply)"
                }
                continue
            }
            if reply == .null || reply == .integer(0),
                certain.contains(where: { $0.owner == owner })
            {
                return "owner \(owner) holds the lock, and is told that it doesn't"
            }
        }
        return nil
    }

    /// The owners that `LOCK.INFO` has listed.
    private static func holders(in reply: Reply) -> [Int] {
        guard case .array(let fields) = reply, fields.count == 4, case .array(let rows) = fields[1]
        else { return [] }
        return rows.compactMap { row in
            guard case .array(let columns) = row, case .bulk(let name)? = columns.first else {
                return nil
            }
            return Int(String(decoding: name, as: UTF8.self))
        }
    }
}
