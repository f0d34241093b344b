import Commands
import Keyspace
import Primitives
import Sessions
import ShardState

/// The requests that wait at the home shard for a loan, one per session, in the order of their arrival.
///
/// A waiting request is retried when its state changes, and every 50 ms. One that is no longer retried has timed out or lost its client, and is forgotten.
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
        /// Of a transaction with shipped commands, whose ``keys`` are only those that it borrows.
        fileprivate(set) var plan: TransactionPlan?
        fileprivate(set) var loan: UInt64?
        /// In its loan's ``ShippedRound``.
        fileprivate(set) var number: UInt32?
        /// Whether it was retried since its loan opened.
        fileprivate var hasReturned = false
        /// Whether its loan is open.
        fileprivate(set) var isReady = false
        /// Whether it was in a loan that turned out too large.
        fileprivate var goesAlone = false
        /// Whether it needs a value that takes many slices. It then shares loans only with its like.
        fileprivate(set) var isBulky = false
        fileprivate(set) var isTooLarge = false
        fileprivate var isMetered = false
        /// Set if an owner of its keys has no memory left, or too few replicas.
        fileprivate(set) var ownerError: CommandError?

        fileprivate func needsAny(of others: NameTable<Void>) -> Bool {
            keys.contains { others.index(of: $0.span) != nil }
                || plan?.keys.items.contains { others.index(of: $0.name.span) != nil } == true
        }

        fileprivate var graceMilliseconds: Int {
            KeyWants.graceMilliseconds(keys.count + (plan?.keys.count ?? 0))
        }
    }

    private static let loanKeyCount = 8192
    private static let retryMilliseconds = 50
    private static let silenceMilliseconds = 200
    private static let reservingMilliseconds = 500
    /// How long a step of a large loan may take, and how long all its attempts.
    static let transferMilliseconds = (step: 2000, total: 60_000)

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
        (wants[valueAt: index].seenAt, wants[valueAt: index].hasReturned) = (now, true)
        return wants[valueAt: index]
    }

    /// Whether the session's request is waiting for a loan, and was retried a moment ago.
    func isParked(_ session: SessionIndex, now: Instant) -> Bool {
        guard let index = wants.index(of: session), !wants[valueAt: index].isReady,
            !wants[valueAt: index].isTooLarge
        else { return false }
        return now.milliseconds(since: wants[valueAt: index].seenAt)
            < Self.retryMilliseconds + min(250, wants[valueAt: index].graceMilliseconds / 10)
    }

    mutating func add(
        _ keys: [[UInt8]], plan: TransactionPlan? = nil, for session: SessionReference,
        fingerprint: UInt64, now: Instant
    ) {
        lastOrder += 1
        wants[session.index] = Want(
            session: session, fingerprint: fingerprint, order: lastOrder, addedAt: now, seenAt: now,
            keys: keys, plan: plan)
    }

    /// A request that may run now, but only once, since it may be admitted again.
    mutating func takeToMeter(_ session: SessionIndex) -> Want? {
        guard let want = wants[session], want.isReady, !want.isMetered else { return nil }
        wants[session]?.isMetered = true
        return want
    }

    mutating func remove(_ session: SessionIndex) { wants[session] = nil }

    mutating func removeSilent(now: Instant) {
        wants.removeAll {
            now.milliseconds(since: $1.seenAt) >= Self.silenceMilliseconds + $1.graceMilliseconds
        }
    }

    /// Gives the oldest requests that are available to a new loan, and adds their keys and plans. No key is both borrowed and shipped.
    ///
    /// A request that has long waited for `bulkyKeys` reserves its keys. Otherwise others would retake each one as it gets free.
    ///
    /// - Returns: Whether the loan may get other keys too.
    mutating func assign(
        to loan: UInt64, keys: inout NameTable<Void>, round: inout ShippedRound,
        bulkyKeys: [NameTable<Void>], now: Instant, isAvailable: (Want) -> Bool
    ) -> Bool {
        var (isBulky, reserved) = (false, NameTable<Void>())
        for index in (0..<wants.count).sorted(by: {
            wants[valueAt: $0].order < wants[valueAt: $1].order
        }) {
            let want = wants[valueAt: index]
            guard want.loan == nil, !want.isTooLarge else { continue }
            if now.milliseconds(since: want.addedAt) >= Self.reservingMilliseconds,
                bulkyKeys.contains(where: want.needsAny)
            {
                for key in want.keys { reserved.insert(key.span, ()) }
                for item in want.plan?.keys.items ?? [] { reserved.insert(item.name.span, ()) }
                continue
            }
            guard reserved.isEmpty || !want.needsAny(of: reserved), isAvailable(want) else {
                continue
            }
            if keys.isEmpty, round.isEmpty { isBulky = want.isBulky }
            guard
                want.isBulky == isBulky
                    || isBulky && want.plan == nil
                        && want.keys.allSatisfy({ keys.index(of: $0.span) != nil })
            else { continue }
            guard
                keys.isEmpty && round.isEmpty
                    || !want.goesAlone && want.plan.map(round.hasRoom) != false
                        && keys.count + want.keys.count <= Self.loanKeyCount
            else { break }
            guard !want.keys.contains(where: { round.holds($0.span) }) else { continue }
            if let plan = want.plan {
                guard !round.conflicts(with: plan),
                    !keys.items.contains(where: { plan.keys.index(of: $0.name.span) != nil })
                else { continue }
                wants[valueAt: index].number = round.add(plan, of: want.session.index)
            }
            for key in want.keys { keys.insert(key.span, ()) }
            (wants[valueAt: index].loan, wants[valueAt: index].ownerError) = (loan, nil)
            if want.plan?.isLarge == true {
                wants[valueAt: index].transfersUntil = want.addedAt.advanced(
                    milliseconds: Self.transferMilliseconds.total)
            }
            if want.goesAlone || want.plan?.isLarge == true { return false }
        }
        return !isBulky
    }

    /// Marks the loan's requests that need one of the large keys.
    ///
    /// - Returns: Whether any of them was unmarked, and whether the loan has other requests.
    mutating func markBulky(in loan: UInt64, needing large: NameTable<Void>) -> (
        isNew: Bool, hasOthers: Bool
    ) {
        var (isNew, hasOthers) = (false, false)
        change(loan) { want in
            if want.keys.contains(where: { large.index(of: $0.span) != nil }) {
                (isNew, want.isBulky) = (isNew || !want.isBulky, true)
            } else {
                hasOthers = true
            }
        }
        return (isNew, hasOthers)
    }

    func contains(_ session: SessionIndex, as number: UInt32, in loan: UInt64) -> Bool {
        guard let index = wants.index(of: session) else { return false }
        return wants[valueAt: index].loan == loan && wants[valueAt: index].number == number
    }

    func contains(session: SessionIndex) -> Bool { wants.index(of: session) != nil }

    func contains(loan: UInt64) -> Bool { wants.contains { $1.loan == loan } }

    mutating func open(_ loan: UInt64) {
        change(loan) { ($0.isReady, $0.hasReturned) = (true, false) }
    }

    /// Returns the loan's remaining requests to the queue. A shipped one that has missed its turn is forgotten, because it would hold up
    /// its successors again.
    mutating func release(_ loan: UInt64) {
        wants.removeAll { $1.loan == loan && $1.plan != nil && $1.isReady && !$1.hasReturned }
        change(loan) { ($0.loan, $0.isReady) = (nil, false) }
    }

    /// Returns one request to the queue, at its former position.
    mutating func release(_ session: SessionIndex, goesAlone: Bool) {
        if goesAlone { wants[session]?.goesAlone = true }
        wants[session]?.loan = nil
        wants[session]?.isReady = false
    }

    /// Makes the loan's shipped requests plan again: keys may have moved, or their shard may have split.
    mutating func removePlans(in loan: UInt64) {
        wants.removeAll { $1.loan == loan && $1.plan != nil }
    }

    /// Another part of a large loan has arrived.
    mutating func noteTransfer(of loan: UInt64, now: Instant) {
        change(loan) {
            guard $0.plan?.isLarge != true else { return }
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
        _ ownerError: CommandError, in loan: UInt64, ofKeys isAffected: ([UInt8]) -> Bool
    ) {
        change(loan) {
            if $0.ownerError != .noReplicas, $0.keys.contains(where: isAffected) {
                $0.ownerError = ownerError
            }
        }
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
