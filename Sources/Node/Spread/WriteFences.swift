import Primitives
import ShardState

/// The callers of `fence`, for whom this event loop's leaders admit no client's write to database 0.
///
/// A fence only makes a validated read likely to succeed, so losing one is harmless. Invariant: each ends within ``longestMilliseconds``.
struct WriteFences {
    private struct Fence {
        let holder: UInt64
        let shard: ShardIndex
        /// The last operation that was admitted before it.
        let operation: UInt64
        let end: Instant
    }

    /// Less than a forwarded write may take.
    private static let longestMilliseconds: UInt64 = 4000

    private var fences: [Fence] = []

    @inline(always)
    func holds(_ shard: ShardIndex) -> Bool {
        !fences.isEmpty && fences.contains { $0.shard == shard }
    }

    /// Begins or ends a fence. Returns whether the operations before it are applied.
    mutating func request(
        _ request: KeyLoanRequest, on shard: ShardIndex,
        operations: (applied: UInt64, last: UInt64),
        now: Instant
    ) -> Bool {
        let known = fences.firstIndex { $0.holder == request.id && $0.shard == shard }
        guard request.number > 0 else {
            if let known { fences.remove(at: known) }
            return true
        }
        if let known { return fences[known].operation <= operations.applied }
        let end = now.advanced(milliseconds: Int(min(request.number, Self.longestMilliseconds)))
        fences.append(Fence(holder: request.id, shard: shard, operation: operations.last, end: end))
        return operations.last <= operations.applied
    }

    mutating func removeEnded(now: Instant) {
        if !fences.isEmpty { fences.removeAll { $0.end <= now } }
    }
}
