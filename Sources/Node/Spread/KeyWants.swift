import Commands
import Primitives
import Sessions
import ShardState

/// The requests that wait at the home shard for borrowed keys, one per session, in the order of their arrival.
///
/// A waiting request is retried in every turn. One that is no longer retried has timed out or lost its client, and is forgotten.
struct KeyWants {
    struct Want {
        fileprivate let session: SessionReference
        fileprivate let fingerprint: UInt64
        fileprivate let order: UInt64
        fileprivate let addedAt: Instant
        fileprivate var seenAt: Instant
        /// Until then it doesn't time out, because the values of its large loan keep arriving.
        fileprivate(set) var transfersUntil = Instant.zero
        fileprivate(set) var keys: [[UInt8]]
        fileprivate var loan: UInt64?
        /// Whether its loan is open.
        fileprivate(set) var isReady = false
        /// Whether it was in a loan that turned out too large.
        fileprivate var goesAlone = false
        fileprivate(set) var isTooLarge = false
        fileprivate var isMetered = false
        /// Set if an owner of its keys has no memory left.
        fileprivate(set) var memoryError: CommandError?
    }

    private static let loanKeyCount = 8192
    private static let silenceMilliseconds = 200
    /// How long a step of a large loan may take, and how long all its attempts.
    private static let transferMilliseconds = (step: 2000, total: 60_000)

    private var wants = SortedMap<SessionIndex, Want>()
    private var lastOrder: UInt64 = 0

    /// What a loan's timeouts gain for its size. Its own steps make the event loop's turns long, so it would otherwise never finish.
    static func graceMilliseconds(_ keyCount: Int) -> Int { keyCount / 40 }

    var isEmpty: Bool { wants.isEmpty }

    /// The state of a request that is retried.
    mutating func retry(_ session: SessionReference, fingerprint: UInt64, now: Instant) -> Want? {
        guard let index = wants.index(of: session.index), wants[valueAt: index].session == session,
            wants[valueAt: index].fingerprint == fingerprint
        else { return nil }
        wants[valueAt: index].seenAt = now
        return wants[valueAt: index]
    }

    mutating func add(
        _ keys: [[UInt8]], for session: SessionReference, fingerprint: UInt64, now: Instant
    ) {
        lastOrder += 1
        wants[session.index] = Want(
            session: session, fingerprint: fingerprint, order: lastOrder, addedAt: now, seenAt: now,
            keys: keys)
    }

    /// The keys of a request that may run now, but only once, since it may be admitted again.
    mutating func takeKeysToMeter(of session: SessionIndex) -> [[UInt8]]? {
        guard let want = wants[session], want.isReady, !want.isMetered else { return nil }
        wants[session]?.isMetered = true
        return want.keys
    }

    mutating func remove(_ session: SessionIndex) { wants[session] = nil }

    mutating func removeSilent(now: Instant) {
        wants.removeAll {
            now.milliseconds(since: $1.seenAt) >= Self.silenceMilliseconds
                + Self.graceMilliseconds($1.keys.count)
        }
    }

    /// Gives the oldest requests whose keys are all available to a new loan, and adds their keys.
    ///
    /// - Returns: Whether the loan may get other keys too.
    mutating func assign(
        to loan: UInt64, keys: inout NameTable<Void>, isAvailable: ([UInt8]) -> Bool
    ) -> Bool {
        for index in (0..<wants.count).sorted(by: {
            wants[valueAt: $0].order < wants[valueAt: $1].order
        }) {
            let want = wants[valueAt: index]
            guard want.loan == nil, !want.isTooLarge, want.keys.allSatisfy(isAvailable) else {
                continue
            }
            guard
                keys.isEmpty || !want.goesAlone && keys.count + want.keys.count <= Self.loanKeyCount
            else { break }
            for key in want.keys { keys.insert(key.span, ()) }
            (wants[valueAt: index].loan, wants[valueAt: index].memoryError) = (loan, nil)
            if want.goesAlone { return false }
        }
        return true
    }

    func contains(session: SessionIndex) -> Bool { wants.index(of: session) != nil }

    func contains(loan: UInt64) -> Bool { wants.contains { $1.loan == loan } }

    mutating func open(_ loan: UInt64) { change(loan) { $0.isReady = true } }

    /// Returns the loan's remaining requests to the queue.
    mutating func release(_ loan: UInt64) { change(loan) { ($0.loan, $0.isReady) = (nil, false) } }

    /// Another part of a large loan has arrived.
    mutating func noteTransfer(of loan: UInt64, now: Instant) {
        change(loan) {
            $0.transfersUntil = min(
                now.advanced(milliseconds: Self.transferMilliseconds.step),
                $0.addedAt.advanced(milliseconds: Self.transferMilliseconds.total))
        }
    }

    func isTransferring(now: Instant) -> Bool { wants.contains { now < $1.transfersUntil } }

    mutating func noteTooLarge(_ loan: UInt64) {
        change(loan) { ($0.isTooLarge, $0.goesAlone) = ($0.goesAlone, true) }
    }

    mutating func note(
        _ memoryError: CommandError, in loan: UInt64, ofKeys isAffected: ([UInt8]) -> Bool
    ) {
        change(loan) { if $0.keys.contains(where: isAffected) { $0.memoryError = memoryError } }
    }

    private mutating func change(_ loan: UInt64, _ body: (inout Want) -> Void) {
        for index in 0..<wants.count where wants[valueAt: index].loan == loan {
            body(&wants[valueAt: index])
        }
    }
}

extension NameTable<Void> {
    init(_ keys: [[UInt8]]) {
        self.init()
        for key in keys { insert(key.span, ()) }
    }
}
