import Primitives

/// The paths that the seeds with spread keys must reach.
package enum SpreadPath: String, CaseIterable, Sendable {
    case acrossSlots = "requests across slots"
    case undeclaredKeys = "scripts with undeclared keys"
    case behindScript = "requests pipelined behind them"
    case queuedScript = "scripts in transactions"
    case watchConflict = "conflicts of watched keys across slots"
    case borrowedKey = "borrowed keys"
    case spread = "rules added"
    case gathered = "rules removed"
    case cancelled = "moves cancelled"
    case homeFails = "home leaders that failed during a loan"
    case ownerFails = "owners that failed during a loan"
}

package typealias SpreadMarks = PathMarks<SpreadPath>

/// One way to send an ``Operation`` to a database with spread keys: as it is, in a script, or in a transaction with a key of the home
/// shard. All ways are atomic and have the same reply, so the checkers needn't know which one was drawn.
package struct SpreadRequest: Sendable {
    /// The prefixes that rules may spread.
    package static let prefixes = ["a", "b", "c"]
    private static let homePrefix = "h"
    private static let homeKey = [UInt8].ascii("{\(homePrefix)}")

    /// A script can return 66 stream entries within 8,000 units of work. The rest is a margin for the time that a request may wait.
    private static let scriptEntryLimit = 45

    private static let oneCall = "return redis.pcall(unpack(ARGV))"
    /// Each call's words follow their count.
    static let severalCalls =
        "local r, i = {}, 1 while ARGV[i] do local n = i + ARGV[i] "
        + "r[#r + 1] = redis.call(unpack(ARGV, i + 1, n)) i = n + 1 end return r"

    private(set) var preparation: [(arguments: [[UInt8]], reply: Reply)]
    private(set) var arguments: [[UInt8]]
    private(set) var paths: [SpreadPath] = []
    /// Whether a transaction was put around the operation.
    private(set) var isWrapped = false
    /// Whether the transaction ends with a command on ``homeKey``.
    private var hasHomeKey = false
    /// The slot to which a rule may route it; `nil` if it always goes to the home shard.
    private var slot: SlotID?

    /// Names for a partition's keys, mostly in different slots.
    static func names(count: Int, number: Int, staysHome: Bool, _ generator: inout SeededGenerator)
        -> [[UInt8]]
    {
        let prefixes = staysHome ? [homePrefix] : prefixes
        let shared =
            count == 1 || generator.chance(percent: 25) ? generator.choice(of: prefixes) : nil
        return (0..<count).map {
            let prefix = shared ?? "\(generator.choice(of: prefixes + [homePrefix]))\($0)."
            return .ascii("{\(prefix)\(number)}\($0)")
        }
    }

    /// Replaces an operation that would block on several slots, which is refused.
    static func servable(_ operation: Operation, names: [[UInt8]]) -> Operation {
        guard spanSlots(names) else { return operation }
        switch operation {
        case .collection(.awaitElement(let keys, let milliseconds)):
            return .collection(.awaitElement(keys: [keys[0]], milliseconds: milliseconds))
        case .collection(.move): return .collection(.move(milliseconds: nil))
        case .stream(.read(let positions, _)) where positions.count > 1:
            return .stream(.read(positions, milliseconds: nil))
        default: return operation
        }
    }

    /// Whether a script can do the operation within the lowest of ``ScriptDrawer/workLimits``.
    ///
    /// A partition's operations are too few to exceed it. Only recurring entries keep arriving, for as long as the run lasts.
    static func fitsScript(_ operation: Operation, after history: [HistoryEntry], now: UInt64)
        -> Bool
    {
        guard case .delayed(.range) = operation else { return true }
        var (entryCount, recursSince) = (0, now)
        for entry in history where !entry.isRefused {
            switch entry.operation {
            case .delayed(.add): entryCount += 1
            case .delayed(.every): recursSince = min(recursSince, entry.invoked)
            default: break
            }
        }
        let period = UInt64.milliseconds(DelayedOperation.periods[0])
        return entryCount + Int((now - recursSince) / period) <= scriptEntryLimit
    }

    init(
        _ operation: Operation, names: [[UInt8]], fitsScript: Bool, isBare: Bool = false,
        _ generator: inout SeededGenerator
    ) {
        (preparation, arguments) = (
            operation.preparation(names: names), operation.arguments(names: names)
        )
        var declared = (preparation.flatMap(\.arguments) + arguments).filter(names.contains)
        let draw = isBare ? 5 : generator.below(6)
        switch operation {
        // A repetition under `ONCE` must be the same request.
        case .once, .any, .getWatched: break
        case _ where operation.waitMilliseconds != nil: break
        case .setIfUnchanged: hasHomeKey = draw < 4
        case .transaction(let operations) where draw < 3:
            let calls = operations.map { $0.arguments(names: names) }
            declared = declare(declared, &generator)
            preparation = []
            arguments = Self.script(
                Self.severalCalls, isReadOnly: operation.isRead && draw == 0, keys: declared,
                calls.flatMap { [.ascii("\($0.count)")] + $0 })
        case .transaction where draw == 3:
            let call = preparation[preparation.count - 1].arguments
            let keys = declare(call.filter(names.contains), &generator)
            declared = preparation.dropLast().flatMap(\.arguments).filter(names.contains) + keys
            preparation[preparation.count - 1].arguments = Self.script(
                Self.oneCall, keys: keys, call)
            paths.append(.queuedScript)
        case .transaction: break
        // Lua's numbers can't hold all of their integers.
        case .lock, .cache: isWrapped = draw < 2
        default:
            isWrapped = draw == 0
            guard !isWrapped, fitsScript, draw < 3 else { break }
            declared = declare(declared, &generator)
            arguments = Self.script(Self.oneCall, keys: declared, arguments)
        }
        if isWrapped {
            let transaction = Operation.transaction([operation])
            (preparation, arguments) = (
                transaction.preparation(names: names), transaction.arguments(names: names)
            )
            hasHomeKey = true
        }
        if hasHomeKey {
            preparation.append(([.ascii("EXISTS"), Self.homeKey], .simple(.ascii("QUEUED"))))
            declared.append(Self.homeKey)
        }
        if Self.spanSlots(declared) {
            paths.append(.acrossSlots)
        } else if let key = declared.first, !key.starts(with: Self.homeKey.dropLast()) {
            slot = SlotID(key: key.span)
        }
    }

    /// The operation's part of the last request's reply.
    func unwrap(_ reply: Reply) -> Reply {
        guard hasHomeKey, case .array(let replies) = reply, replies.count == 2,
            replies[1] == .integer(0)
        else { return reply }
        return isWrapped ? replies[0] : .array([replies[0]])
    }

    /// Whether a pipeline keeps the order of the two. Only requests to different spread slots may be reordered.
    func follows(_ earlier: Self) -> Bool {
        slot == nil || earlier.slot == nil || slot == earlier.slot
    }

    /// Draws the keys that a script declares.
    private mutating func declare(_ keys: [[UInt8]], _ generator: inout SeededGenerator)
        -> [[UInt8]]
    {
        let declared = keys.filter { _ in generator.chance(percent: 60) }
        if declared.count < keys.count { paths.append(.undeclaredKeys) }
        return declared
    }

    private static func script(
        _ text: String, isReadOnly: Bool = false, keys: [[UInt8]], _ words: [[UInt8]]
    ) -> [[UInt8]] {
        [isReadOnly ? "EVAL_RO" : "EVAL", text, "\(keys.count)"].map { .ascii($0) } + keys + words
    }

    private static func spanSlots(_ keys: [[UInt8]]) -> Bool {
        let slots = keys.map { SlotID(key: $0.span) }
        return slots.contains { $0 != slots[0] }
    }
}
