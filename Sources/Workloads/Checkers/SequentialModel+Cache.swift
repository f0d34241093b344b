/// A string that may become stale, and who computes the next one. Times are the earliest that the guarantee allows.
package struct CachedString: Equatable, Sendable {
    /// `nil` while the key is missing.
    package var value: [UInt8]?
    package var end: UInt64?
    /// `nil` if it never is.
    package var staleTime: UInt64?
    /// `nil` if nobody has a lease; 0 if nobody has learnt the token.
    package var token: Int64?
    package var leaseEnd: UInt64 = 0

    func hash(into hash: inout StableHash) {
        hash.combine(value ?? [])
        hash.combine(end ?? 0)
        hash.combine(staleTime ?? 0)
        hash.combine(UInt64(bitPattern: token ?? -1))
        hash.combine(leaseEnd)
    }
}

/// One lease at a time, and no value of a lease that a write has ended since.
extension SequentialModel {
    /// Does a command, if its reply fits.
    ///
    /// - Parameters:
    ///   - operation: The command.
    ///   - entry: The attempt at it; without a reply, whatever it may have done is allowed for.
    ///   - cell: Changed.
    /// - Returns: Whether the reply is possible; of no meaning if there is none.
    func perform(
        _ operation: CacheOperation, _ entry: HistoryEntry, on cell: inout Cell
    ) -> Bool {
        var cached = cell.cached
        let hasLease = cached.token != nil && entry.returned < cached.leaseEnd
        switch operation {
        case .fetch(let lease, _):
            let isStale = cached.staleTime.map { entry.returned >= $0 } ?? false
            let mayLease = !hasLease && (cached.value == nil || isStale)
            let token = entry.reply == nil ? 0 : entry.reply?.token
            guard let token else {
                return entry.reply == .array([cached.shown, .null])
                    && (cached.value != nil || cached.token != nil)
            }
            guard mayLease else { return false }
            cached.token = token
            cached.leaseEnd = expiryBound.earliestEnd(setAt: entry.invoked, milliseconds: lease)
            cell = .cached(cached)
            return entry.reply == .array([cached.shown, .integer(token)])
        case .fill(let token, let value, let milliseconds, let stale):
            if entry.reply == .integer(0) { return cached.token != token || !hasLease }
            guard cached.token == token else { return false }
            let end = { expiryBound.earliestEnd(setAt: entry.invoked, milliseconds: $0) }
            cell = .cached(
                CachedString(
                    value: value, end: end(milliseconds + (stale ?? 0)),
                    staleTime: stale == nil ? nil : end(milliseconds)))
            return entry.reply == .integer(1)
        }
    }
}

extension CachedString {
    fileprivate var shown: Reply { value.map(Reply.bulk) ?? .null }
}

extension Cell {
    fileprivate var cached: CachedString {
        switch self {
        case .cached(let cached): cached
        case .string(let value, let end): CachedString(value: value, end: end)
        case .missing, .hash, .stream, .collection: CachedString()
        }
    }

    /// The key's time is over; a lease outlives it.
    mutating func expire() {
        if case .cached(let cached) = self, cached.token != nil {
            self = .cached(CachedString(token: cached.token, leaseEnd: cached.leaseEnd))
        } else {
            self = .missing
        }
    }
}
