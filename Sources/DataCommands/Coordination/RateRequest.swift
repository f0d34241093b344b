import Commands
import Keyspace
import RESP

/// The arguments of `RATE.LIMIT`, and what they come to.
struct RateRequest {
    /// How many a key may have at a time: those that requests named before stay until they are free.
    private static let keptLimitCount = 32

    private struct Limit {
        var max: Int64 = 0
        /// In milliseconds.
        var period: Int64 = 0
    }

    /// What the limits allow at some time.
    struct Outcome {
        var isAllowed = true
        /// How much may still be taken of all limits.
        var remaining = Int64.max
        /// From when on the cost would be allowed, in milliseconds since the epoch; `nil`: never.
        var allowedTime: Int64? = .min
        /// When all is free.
        var end = Int64.min
    }

    /// How many limits the request names, and these.
    private var limitCount = 0
    private var limits = InlineArray<8, Limit>(repeating: Limit())
    /// Gives back if it is below 0.
    private(set) var cost: Int64 = 1

    init(parsing request: borrowing Request) throws(CommandError) {
        var index = 2
        while index < request.count, !request[index].equalsIgnoringCase("cost") {
            let max = try request[index].duration("max", from: 0)
            guard index + 1 < request.count, !request[index + 1].equalsIgnoringCase("cost") else {
                throw CommandError("ERR the max \(max) has no period behind it")
            }
            let period = try request[index + 1].duration("period")
            for place in 0..<limitCount where limits[place].period == period {
                throw CommandError("ERR the period \(period) is given twice")
            }
            guard limitCount < limits.count else {
                throw CommandError("ERR more than \(limits.count) pairs of max and period")
            }
            limits[limitCount] = Limit(max: max, period: period)
            limitCount += 1
            index += 2
        }
        guard limitCount > 0 else { throw CommandError("ERR max and period are missing") }
        guard index < request.count else { return }
        guard index + 2 == request.count else { throw .syntax }
        cost = try request[index + 1].duration("COST", from: -RateValue.greatestNumber)
    }

    /// What comes of taking `cost` at `now`, in milliseconds since the epoch.
    func outcome(ofTaking cost: Int64, from value: RateValue, at now: Int64) -> Outcome {
        var outcome = Outcome()
        for place in 0..<limitCount {
            let limit = limits[place]
            let taken = value.taken(ofPeriod: limit.period, at: now)
            outcome.remaining = min(outcome.remaining, max(0, limit.max - taken))
            outcome.end = max(outcome.end, value.end(ofPeriod: limit.period))
            guard cost > 0, taken + cost > limit.max else { continue }
            outcome.isAllowed = false
            if cost > limit.max {
                outcome.allowedTime = nil
            } else if let time = outcome.allowedTime {
                outcome.allowedTime = max(
                    time,
                    value.time(
                        whenFree: taken + cost - limit.max, ofPeriod: limit.period, after: now))
            }
        }
        return outcome
    }

    /// Whether a request that is allowed at `now` changes the limits.
    func changes(_ value: RateValue, at now: Int64) -> Bool {
        if cost >= 0 { return cost > 0 }
        for place in 0..<limitCount
        where value.taken(ofPeriod: limits[place].period, at: now) > 0 { return true }
        return false
    }

    /// Takes the cost of all limits, or gives it back.
    func take(from value: inout RateValue, at now: Int64) throws(CommandError) {
        for place in 0..<limitCount {
            value.take(cost, ofPeriod: limits[place].period, at: now)
        }
        guard value.limitCount <= Self.keptLimitCount else {
            throw CommandError(
                "ERR the key has limits with other periods that are not free yet, together more than "
                    + "\(Self.keptLimitCount)")
        }
    }
}

extension RateRequest.Outcome {
    /// Writes the reply to `RATE.LIMIT`, whose times are counted from `present`.
    func write(present: Int64, to reply: inout ReplyWriter) {
        reply.array(4)
        reply.integer(isAllowed ? 1 : 0)
        reply.integer(remaining)
        reply.integer(allowedTime.map { max(0, max($0, present) - present) } ?? -1)
        reply.integer(max(end, present) - present)
    }
}
