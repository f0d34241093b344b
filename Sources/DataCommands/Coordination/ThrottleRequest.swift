import Commands
import RESP

/// The arguments of `CL.THROTTLE`, and what they come to.
///
/// The generic cell rate algorithm, as the module redis-cell has it: the key holds when a request would arrive if all
/// that were allowed had come evenly spaced, in nanoseconds since the epoch. It may be ahead of the clock by as much
/// as the burst allows.
struct ThrottleRequest {
    private static let second: Int64 = 1_000_000_000
    static let millisecond: Int128 = 1_000_000

    private let limit: Int64
    private let quantity: Int64
    /// The time from one to the next when they come evenly, in nanoseconds.
    private let interval: Int64

    /// What is allowed at some time. Times are in nanoseconds.
    struct Outcome {
        var isAllowed: Bool
        var limit: Int64
        var remaining: Int64
        /// How long until the request would be allowed; `nil` when it is, and when it never would be.
        var wait: Int128?
        /// How long until all is free.
        var reset: Int128
        /// What the key holds then.
        var arrival: Int128
    }

    init(parsing request: borrowing Request) throws(CommandError) {
        guard request.count <= 6 else { throw .wrongArgumentCount("cl.throttle") }
        let burst = try Self.number(request[2], "max_burst", in: 0...Int64.max - 1)
        let count = try Self.number(request[3], "count", in: 1...Int64.max)
        let period = try Self.number(request[4], "period", in: 1...Int64.max / Self.second)
        quantity =
            request.count > 5
            ? try Self.number(request[5], "quantity", in: Int64.min...Int64.max) : 1
        limit = burst + 1
        interval = period * Self.second / count
        guard interval > 0 else {
            throw CommandError("ERR count is more than one in a nanosecond")
        }
    }

    private static func number(
        _ argument: Span<UInt8>, _ name: String, in range: ClosedRange<Int64>
    ) throws(CommandError) -> Int64 {
        guard let number = argument.decimalInteger(), range ~= number else {
            throw CommandError("ERR \(name) is not an integer or out of range")
        }
        return number
    }

    /// Whether a request that is allowed changes the key.
    var mayChange: Bool { quantity != 0 }

    /// What is allowed at `now`, in milliseconds since the epoch. `arrival` is what the key holds; 0 when there is none.
    func outcome(on arrival: Int64, at now: Int64) -> Outcome {
        let now = Int128(now) * Self.millisecond
        let tolerance = Int128(interval) * Int128(limit)
        let cost = Int128(interval) * Int128(quantity)
        let before = max(Int128(arrival), now)
        // No more can be given back than was taken.
        let after = max(before + cost, now)
        let wait = after - tolerance - now
        let isAllowed = wait <= 0 || cost < 0
        let reached = isAllowed ? after : before
        return Outcome(
            isAllowed: isAllowed, limit: limit,
            remaining: Int64(clamping: max(0, tolerance - (reached - now)) / Int128(interval)),
            wait: isAllowed || cost > tolerance ? nil : wait, reset: reached - now,
            arrival: reached)
    }
}

extension ThrottleRequest.Outcome {
    func write(to reply: inout ReplyWriter) {
        reply.array(5)
        reply.integer(isAllowed ? 0 : 1)
        reply.integer(limit)
        reply.integer(remaining)
        reply.integer(wait.map(Self.seconds) ?? -1)
        reply.integer(Self.seconds(reset))
    }

    /// Rounded up, since who waits for so long must find it over.
    private static func seconds(_ nanoseconds: Int128) -> Int64 {
        Int64(clamping: (nanoseconds + 999_999_999) / 1_000_000_000)
    }
}
