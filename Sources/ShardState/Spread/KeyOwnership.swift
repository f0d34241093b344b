import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Finds out whether a shard has custody of everything that a request of database 0 names.
package struct KeyOwnership {
    /// The keys that are not ``Custody/own``; they may repeat.
    package private(set) var otherKeys: [[UInt8]] = []
    package private(set) var hasBorrowedKey = false
    package private(set) var hasFrozenKey = false
    package private(set) var hasForeignKey = false
    /// Whether it uses keys without naming them, so that the shard must have no loan.
    package private(set) var usesAllKeys = false
    /// Whether a node without rules expects the whole database here, although it is spread.
    package private(set) var isMisrouted = false
    package private(set) var hasScript = false
    /// Whether the elements of a collection name some of the keys, so that a write to it can change them.
    package private(set) var followsElements = false
    /// Why no loan can help.
    package private(set) var refusal: CommandError?

    private let machine: ReplicatedState
    private let slot: SlotID
    private let changing: [NameTable<Void>]
    /// Its earlier commands may change what a later one finds.
    private var isOfTransaction = false
    private var hasWrite = false

    /// `changing` has the keys of unapplied loan steps, which count as frozen. The words that `plan` ships are left out.
    package init(
        _ request: borrowing Request, row: Int, at slot: SlotID?, isInScript: Bool = false,
        on machine: ReplicatedState, changing: [NameTable<Void>] = [],
        plan: TransactionPlan? = nil,
        _ executor: borrowing CommandExecutor
    ) {
        (self.machine, self.slot, self.changing) = (machine, slot ?? SpreadRules.homeSlot, changing)
        if plan?.keepsOnlyOwnKeys(of: machine) == true, changing.allSatisfy(\.isEmpty) { return }
        if row >= executor.table.firstTransactionRow {
            isOfTransaction = true
            add(transaction: request, row: row, plan: plan, executor)
        } else {
            add(request, row: row, isAtomic: isInScript, executor)
        }
    }

    package var lacksKeys: Bool { hasFrozenKey || hasForeignKey }

    private mutating func add(
        _ request: borrowing Request, row: Int, isAtomic: Bool,
        _ executor: borrowing CommandExecutor
    ) {
        let command = executor.table.rows[row]
        if command.shardKind != nil {
            let name = executor.table.commands[row].sessionCommand
            return name == .backupWrite
                ? add(request[2]) : add(keyless: name, request, isAtomic: isAtomic)
        }
        if let use = command.indexUse { return add(index: use, request) }
        if executor.table.deliversEvents(row), hasMovingStream(request[1]) { return }
        let usesDeadLetters = command.usesDeadLetters(at: machine.featureVersion)
        if command.keys.isFirstArgument, request.count > 1 {
            add(request[1], withDeadLetters: usesDeadLetters)
        } else {
            for index in command.keys.indices(in: request) ?? [] {
                add(request[index], withDeadLetters: usesDeadLetters)
            }
        }
        if command.mayRunScript {
            hasScript = true
        } else if command.shardedUse == .streamSet, isAtomic, let prefix = request.capturedPrefix,
            machine.spreadRules.prefix(separating: request[1], fromKeysBeginning: prefix.span)
                != nil
        {
            refusal = .relayedRuleInScript
        } else if request.count > 3, !command.isBrief,
            executor.table.commands[row].isSort
        {
            addSortPatterns(request)
        }
    }

    private mutating func add(_ key: Span<UInt8>, withDeadLetters: Bool = false) {
        switch changing.contains(where: { $0.index(of: key) != nil })
            ? .frozen : machine.custody(of: key)
        {
        case .own: return
        case .borrowed: hasBorrowedKey = true
        case .frozen: hasFrozenKey = true
        case .foreign: hasForeignKey = true
        }
        otherKeys.append([UInt8](copying: key))
        if withDeadLetters, let dead = Keyspace.deadLetterKey(of: key) { add(dead.span) }
    }

    /// Whether a delivery of events may use a moving stream without a loan, which would carry all of it back and forth each time.
    /// That is safe on the one shard that stores it, until a loan freezes it.
    private func hasMovingStream(_ key: Span<UInt8>) -> Bool {
        guard case .moving = machine.spreadRules.placement(of: key),
            machine.ledger.custody(of: key) == nil,
            !changing.contains(where: { $0.index(of: key) != nil })
        else { return false }
        return machine.numberedDatabases[0].keyspace.locate(key, now: .min).type == .stream
    }

    /// Adds keys that an earlier run of the request has revealed.
    package mutating func add(_ keys: [[UInt8]]) {
        for key in keys { add(key.span) }
    }

    private mutating func add(
        transaction request: borrowing Request, row: Int, plan: TransactionPlan?,
        _ executor: borrowing CommandExecutor
    ) {
        guard executor.table.isTransaction(row) else {
            for index in 2..<request.count { add(request[index]) }
            return
        }
        guard let queued = TransactionRequest.queued(in: request) else { return }
        for index in 2..<queued.lowerBound where plan?.keeps(wordAt: index) != false {
            add(request[index].extracting(droppingFirst: TransactionRequest.watchedHeaderByteCount))
        }
        var frame = RequestFrame()
        for index in queued where plan?.keeps(wordAt: index) != false {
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
            add(Request(bytes: bytes, frame: frame), row: row, isAtomic: true, executor)
            if executor.table.rows[row].kind.isWrite { hasWrite = true }
        }
        for share in plan?.homeShares ?? [] {
            guard let row = executor.parseKept(share.span, into: &frame) else { continue }
            add(Request(bytes: share.span, frame: frame), row: row, isAtomic: true, executor)
        }
    }

    /// A node that asks all shards names the last slot of each. With the home slot, it expects the whole database to be here.
    private mutating func add(
        keyless command: SessionCommand?, _ request: borrowing Request, isAtomic: Bool
    ) {
        guard isAtomic, !machine.spreadRules.areAllKeysHome else {
            usesAllKeys = true
            isMisrouted = slot == SpreadRules.homeSlot && !machine.spreadRules.areAllKeysHome
            if isAtomic, !machine.isHome { hasForeignKey = true }
            return
        }
        var pattern = command == .keys ? request.copy(1) : []
        for index in stride(from: 3, to: request.count, by: 2)
        where command == .scan && request[index - 1].equalsIgnoringCase(text: "match") {
            pattern = request.copy(index)
        }
        let start = SampledPattern.start(of: pattern)
        add(
            keysBeginning: start.span,
            "a script or transaction can't scan, count or flush spread keys")
    }

    /// Indexes are on the home shard, and can cover only its keys. One that overlaps a rule can still be dropped.
    private mutating func add(index use: IndexUse, _ request: borrowing Request) {
        guard machine.isHome else { return hasForeignKey = true }
        guard use != .aliases, use != .drops || use.needsAllKeys(request) else { return }
        for prefix in machine.indexedPrefixes(of: request, use, in: SpreadRules.database) {
            guard let rule = machine.spreadRules.prefix(overlapping: prefix.span) else { continue }
            refusal =
                machine.spreadRules.goal.contains(rule)
                ? .unservable("a search index can't cover spread keys", rules: [rule])
                : CommandError(
                    "TRYAGAIN the keys of the rule '\(rule)' are still moving back; martlet spread shows the progress"
                )
        }
    }

    private mutating func addSortPatterns(_ request: borrowing Request) {
        for index in 3..<request.count
        where request[index - 1].equalsIgnoringCase(text: "by")
            || request[index - 1].equalsIgnoringCase(text: "get")
        {
            let pattern = request[index]
            guard let parts = SortPattern(pattern) else { continue }
            let star = parts.star
            if needsLoans(pattern.extracting(first: star), beside: request[1]) {
                add(elementsOf: request[1], in: pattern, parts)
                continue
            }
            // `ONCE` can store a script's error, so all replicas must give the same one.
            let objection =
                (machine.featureVersion >= FeatureVersion.borrowedSortKeys
                    ? "with STORE, or in a transaction or script, " : "")
                + "a pattern of SORT can't name spread keys of other shards"
            guard star == 0, !isOfTransaction else {
                add(keysBeginning: pattern.extracting(first: star), objection)
                continue
            }
            if let rule = rule(ofElementsOf: request[1], suffix: pattern.extracting(1...)) {
                refusal = .unservable(objection, rules: [rule])
            } else if !machine.isHome {
                hasForeignKey = true
            }
        }
    }

    /// Whether a pattern's keys share the slot of the sorted key, but not this shard: the slot is moving, or the route is outdated.
    private func needsLoans(_ start: Span<UInt8>, beside key: Span<UInt8>) -> Bool {
        guard machine.featureVersion >= FeatureVersion.borrowedSortKeys,
            let placement = machine.spreadRules.placement(ofKeysBeginning: start),
            placement != .home, !machine.owns(placement)
        else { return false }
        return machine.spreadRules.placement(of: key) != .home
            && SlotID(key: start) == SlotID(key: key)
    }

    /// Adds the keys that a pattern of `SORT` names. They are complete once the shard has custody of `key`.
    private mutating func add(
        elementsOf key: Span<UInt8>, in pattern: Span<UInt8>, _ parts: SortPattern
    ) {
        let name = [UInt8](copying: key)
        // The transaction's earlier commands could add elements whose keys are not borrowed.
        let mayBeWritten =
            machine.custody(of: key) == .own || otherKeys.count(where: { $0 == name }) > 1
        if hasScript || hasWrite && mayBeWritten { return refusal = .outOfCustody }
        var keys: [[UInt8]] = []
        ElementKeys.forEach(
            of: key, prefix: [UInt8](copying: pattern.extracting(first: parts.star)),
            suffix: pattern.extracting(parts.star + 1..<parts.keyEnd),
            in: machine.numberedDatabases[0].keyspace
        ) {
            keys.append($0)
            return keys.count <= KeyLoanRequest.keyLimit
        }
        if keys.count > KeyLoanRequest.keyLimit { return refusal = .loanTooLarge }
        followsElements = true
        add(keys)
    }

    /// A rule that matches one of a collection's ``ElementKeys``.
    private func rule(ofElementsOf key: Span<UInt8>, suffix: Span<UInt8>) -> String? {
        var found: String?
        ElementKeys.forEach(of: key, suffix: suffix, in: machine.numberedDatabases[0].keyspace) {
            found = machine.spreadRules.prefix(matching: $0.span)
            return found == nil
        }
        return found
    }

    private mutating func add(keysBeginning start: Span<UInt8>, _ objection: String) {
        switch machine.spreadRules.placement(ofKeysBeginning: start) {
        case .home?: if !machine.isHome { hasForeignKey = true }
        case let placement? where machine.owns(placement):
            let slot = SlotID(key: start)
            if machine.ledger.frozenKeys.contains(where: { SlotID(key: $0.span) == slot })
                || changing.contains(where: {
                    $0.items.contains { SlotID(key: $0.name.span) == slot }
                })
            {
                usesAllKeys = true
            }
        case .spread?, .moving?, nil:
            refusal = .unservable(
                objection, rules: machine.spreadRules.prefixes(overlapping: start))
        }
    }
}

extension DispatchTable.Row {
    func usesDeadLetters(at featureVersion: UInt16) -> Bool {
        isOfStreams
            && (kind.isWrite || shardedUse == .streamGet
                || featureVersion < FeatureVersion.streamReadsAlone)
    }
}

extension CommandError {
    package static let outOfCustody = CommandError(
        "TRYAGAIN the request's keys are changing shards, and nothing was done. If this persists, run martlet spread"
    )
}
