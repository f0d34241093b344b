import Commands
import Primitives
import RESP
import Topology

/// Checks that a request of database 0 uses only keys that the shard's ``SpreadRules`` put into the request's slot.
///
/// Otherwise a node with outdated rules, or a script's undeclared key, would find an existing key missing.
struct KeyOwnership {
    private let rules: SpreadRules
    private let slot: SlotID
    private let isInScript: Bool

    init(_ rules: SpreadRules, _ context: borrowing ExecutionContext) {
        assert(context.database == SpreadRules.database, "\(context.database) has no rules")
        self.rules = rules
        slot = context.slot ?? SpreadRules.homeSlot
        isInScript = context.isInScript
    }

    func check(
        _ request: borrowing Request, row: Int, isQueued: Bool = false,
        _ executor: borrowing CommandExecutor
    ) throws(CommandError) {
        if row >= executor.table.firstTransactionRow {
            return try check(transaction: request, row: row, executor)
        }
        if executor.table.rows[row].shardKind != nil {
            if executor.table.commands[row].sessionCommand == .backupWrite {
                return try check(request[2])
            }
            return try checkWholeDatabase(isAtomic: isQueued || isInScript)
        }
        let keys = executor.table.rows[row].keys
        if keys.isFirstArgument, request.count > 1 {
            try check(request[1])
        } else {
            for index in keys.indices(in: request) ?? [] { try check(request[index]) }
        }
        if request.count > 3, !executor.table.rows[row].isBrief,
            executor.table.commands[row].behavior.reach == .anyKeys,
            executor.table.commands[row].categories.contains(.list)
        {
            try checkSortPatterns(request)
        }
    }

    func check(_ key: Span<UInt8>) throws(CommandError) {
        guard rules.slot(of: key) != slot || rules.relocates(key) else { return }
        let shown = [UInt8](copying: key.extracting(first: 128)).map {
            0x20...0x7E ~= $0 ? $0 : UInt8(ascii: "?")
        }
        let name = String(decoding: shown, as: UTF8.self)
        if rules.relocates(key) {
            throw CommandError(
                "TRYAGAIN the spread rule for '\(name)' is being changed. If this persists, run martlet spread"
            )
        }
        guard isInScript else { throw Self.outdatedRoute }
        throw CommandError(
            "CROSSSLOT the script used '\(name)', which a rule separates from its KEYS (see martlet spread). Nothing was written"
        )
    }

    private func check(
        transaction request: borrowing Request, row: Int, _ executor: borrowing CommandExecutor
    ) throws(CommandError) {
        guard executor.table.isTransaction(row) else {
            for index in 2..<request.count { try check(request[index]) }
            return
        }
        guard let queued = TransactionRequest.queued(in: request) else { return }
        for index in 2..<queued.lowerBound {
            try check(
                request[index].extracting(droppingFirst: TransactionRequest.watchedHeaderByteCount))
        }
        var frame = RequestFrame()
        for index in queued {
            switch TransactionRequest.Queued(request[index]) {
            case .command?, .condition?, .once?: break
            case .reply?, .denied?, nil: continue
            }
            let word = request[index]
            let bytes = word.extracting(droppingFirst: 1)
            guard let row = executor.parseKept(bytes, into: &frame),
                executor.table.isOfClients(row),
                executor.table.rows[row].acceptsCount(frame.count)
            else { continue }
            try check(Request(bytes: bytes, frame: frame), row: row, isQueued: true, executor)
        }
    }

    /// A node that asks all shards names the last slot of each. With the home slot, it expects the whole database to be here.
    private func checkWholeDatabase(isAtomic: Bool) throws(CommandError) {
        let isHome = slot == SpreadRules.homeSlot
        if isAtomic, rules.isActive || !isHome {
            throw CommandError(
                "CROSSSLOT a script or transaction can't scan, count or flush a database with spread keys (see martlet spread). Nothing was written"
            )
        }
        if isHome, rules.isActive { throw Self.outdatedRoute }
    }

    private func checkSortPatterns(_ request: borrowing Request) throws(CommandError) {
        for index in 3..<request.count
        where request[index - 1].equalsIgnoringCase(text: "by")
            || request[index - 1].equalsIgnoringCase(text: "get")
        {
            let pattern = request[index]
            guard let star = pattern.indices.first(where: { pattern[$0] == UInt8(ascii: "*") }),
                rules.slot(ofKeysBeginning: pattern.extracting(first: star)) != slot
            else { continue }
            throw CommandError(
                "CROSSSLOT a pattern of SORT can name keys that a rule separates from the sorted key (see martlet spread)"
            )
        }
    }

    private static let outdatedRoute = CommandError(
        "TRYAGAIN the request was routed by other spread rules than its shard has. If this persists, upgrade the proxy or run martlet spread"
    )
}

extension CommandExecutor {
    /// Refuses a request that uses another shard's keys. Needed only if ``StateMachine/checksOwnership``.
    @inline(never)
    package func checkOwnership(
        _ row: Int, _ request: borrowing Request, on machine: StateMachine,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        guard context.database == SpreadRules.database else { return }
        do {
            try KeyOwnership(machine.spreadRules, context).check(request, row: row, self)
        } catch {
            // Running out of memory rolls a script back, and `pcall` can't catch it.
            if context.isInScript {
                (machine.scriptRefusal, context.scriptMemoryLeft) = (error, .min / 2)
            }
            throw error
        }
    }

    /// The same for a simple request outside a script.
    @inline(never)
    func checkOwnership(
        of key: Span<UInt8>, on machine: StateMachine, _ context: borrowing ExecutionContext
    ) throws(CommandError) {
        guard context.database == SpreadRules.database else { return }
        try KeyOwnership(machine.spreadRules, context).check(key)
    }
}

extension ExecutionContext {
    /// Whether ``StateMachine/scriptRefusal`` has ended the running script.
    var isScriptRefused: Bool { scriptMemoryLeft < .min / 4 }
}
