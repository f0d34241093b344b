import Commands
import Primitives
import RESP
import Topology

/// What dispatch needs of each row of the command table, without the rest of it. Subcommands have
/// rows too, behind those of all commands.
///
/// A row here is a few words that can be copied for nothing; a whole ``Command`` is dozens of
/// references.
package struct DispatchTable: Sendable {
    package enum Kind: Sendable {
        case session(SessionCommand)
        case read
        case write

        package var isWrite: Bool {
            if case .write = self { true } else { false }
        }

        /// Whether a shard does it, and not the connection's node.
        package var concernsShard: Bool {
            if case .session = self { false } else { true }
        }
    }

    package struct Row: Sendable {
        package var kind: Kind
        /// How a command without keys, such as `DBSIZE` or `SCAN`, runs when one shard does it: for a
        /// numbered database, or for its part of the sharded one.
        var shardKind: Kind?
        package var needsAuthentication: Bool
        /// Whether it is answered though the node serves no data, as Redis answers it while it loads.
        package var runsWhileLoading: Bool
        /// Where the subcommands' rows are; empty when it has none.
        package var subcommands: Range<Int16>
        /// Whether a small one takes so little that several share a reading of the clock.
        package var isBrief: Bool
        var arity: Int16
        /// See ``Command/featureVersion``.
        package var featureVersion: UInt16
        package var keys: KeyPositions
        /// Whether it may ask to wait until it can be served.
        package var isBlocking: Bool
        /// See ``CommandFlags/coordinates``.
        package var coordinates: Bool
        /// See ``CommandFlags/handsOut``.
        package var handsOut: Bool
        /// Whether its keys are streams.
        var isOfStreams: Bool
        /// Whether it is `ONCE`.
        package var isOnce: Bool
        /// See ``CommandFlags/condition``.
        package var isCondition: Bool
        /// With fewer arguments ``Bodies/dryRun`` can't answer it; very many if it has none.
        package var dryRunCount: Int16
        /// Whether a write may make much more than its request brings.
        package var mayGrow: Bool
        /// Whether it is refused while memory is full.
        package var needsMemory: Bool
        /// How it is done when its keys lie in several slots; `nil`: it isn't.
        package var splitting: Splitting?
        package var shardedUse: ShardedUse
        /// Of a command that has no body of its own.
        package var script: ScriptCommand?
        /// Whether it needs ``ScriptTerms``: it runs a script, or is a transaction that may.
        package var mayRunScript: Bool
        /// Whether a script may call it.
        var runsInScripts: Bool
        /// Whether its reply tells how one replica keeps its data, or goes by that.
        package var differsByReplica: Bool

        /// Whether a shard reads or writes its one key, the first argument, and that is all that routing must know.
        package var isSimple = false
        /// See ``DisabledCommands``. It differs between nodes, and only keeps requests off the fast paths.
        var isDisabled = false
        /// See ``CommandBehavior/Replica/follower``.
        package var isPlainRead = false
        /// Whether an ``EntryBudget`` applies to it: transactions, scripts, and writes that need memory and ``mayGrow``.
        package var isBudgeted = false
        /// Whether a client's small request may take long, so that a shard's `WorkWindow` limits how many are in its log.
        package var isMetered = false
        /// Whether it ``isBlocking`` and has a mandatory timeout, like `BRPOP`.
        package var alwaysBlocks = false
        /// Whether it removes elements of a list or a sorted set, or delivers a stream's entries.
        package var takesJobs = false
        /// One flag for both, so that routing tests other commands only once.
        package var isScriptOrFlush = false
        package var isFlush: Bool { isScriptOrFlush && !mayRunScript }
        /// Whether it is `PUBLISH` or `SPUBLISH`.
        package var isMessage = false
        /// See ``CommandTrait/drawsAtRandom``.
        var drawsAtRandom = false
        /// Of an `FT.*` command.
        package var indexUse: IndexUse?
        /// Whether a restricted user's request may have ``ScriptPermissions``.
        package var carriesPermissions: Bool {
            mayRunScript || indexUse != nil && indexUse != .names || shardedUse == .streamSet
        }

        /// Whether this request of a restricted user needs them, in a cluster of this feature version.
        package func needsPermissions(_ request: borrowing Request, at featureVersion: UInt16)
            -> Bool
        {
            guard shardedUse == .streamSet else { return carriesPermissions }
            return featureVersion >= FeatureVersion.capturePermissions
                && request.capturedPrefix != nil
        }
        /// With fewer arguments it is a simple write of which nothing can be said before it is applied.
        package var onlyLoggedCount: Int16 = 0

        /// Whether it is a brief write that needs nothing of its shard but the keyspace.
        package var isPlainWrite: Bool { isSimple && kind.isWrite && isBrief && !coordinates }

        package func acceptsCount(_ count: Int) -> Bool {
            arity >= 0 ? count == Int(arity) : count >= -Int(arity)
        }

        /// Whether a shard's leader, or another replica, does it.
        package var isDoneByShard: Bool {
            switch kind(onOneShard: true) {
            case .session(.debug), .session(.backupShard), .session(.backupRead),
                .session(.spreadCheck):
                true
            case .session: false
            case .read, .write: true
            }
        }

        /// How the command runs; `onOneShard` for a numbered database, or for one shard's part of the sharded
        /// one.
        package func kind(onOneShard: Bool) -> Kind { onOneShard ? shardKind ?? kind : kind }

        /// The slot of `request`'s keys; of a command without keys it is `shardSlot`.
        ///
        /// - Parameters:
        ///   - request: The request.
        ///   - database: The session's.
        ///   - shardSlot: See ``Session/shardSlot``.
        ///   - hint: The slot of the first argument, where it is known.
        /// - Returns: The slot, or why there isn't one.
        package func slot(
            of request: borrowing Request, in database: DatabaseID, else shardSlot: SlotID?,
            hint: SlotID?
        ) -> SlotVerdict {
            guard let slot = database.slot else {
                if let hint, keys.isFirstArgument {
                    assert(request.count < 2 || SlotID(key: request[1]) == hint)
                    return .one(hint)
                }
                if let shardSlot, shardKind != nil { return .one(shardSlot) }
                if script != nil || indexUse != nil, !keys.areNamed(in: request) {
                    return .one(shardSlot ?? SlotID(0))
                }
                return keys.slot(of: request)
            }
            return shardKind != nil || script != nil || keys.first > 0 && keys.first < request.count
                || indexUse != nil
                ? .one(shardSlot ?? slot) : .none
        }

        /// The same in database 0 while it has rules. A request without keys runs at `otherwise`.
        @inline(never)
        package func slot(
            of request: borrowing Request, by rules: SpreadRules, else otherwise: SlotID?
        ) -> SlotVerdict {
            if keys.isFirstArgument, request.count > 1 { return .one(rules.slot(of: request[1])) }
            var found: SlotID?
            for index in keys.indices(in: request) ?? [] {
                let slot = rules.slot(of: request[index])
                guard found == nil || found == slot else { return .crossSlot }
                found = slot
            }
            return slot(of: request, in: SpreadRules.database, else: found ?? otherwise, hint: nil)
        }
    }

    /// What listeners hear of a command.
    package struct Heard: Sendable {
        /// Of a command that the owner of a channel does.
        package var message: MessageCommand?
        var events = KeyEventRule.none
        package var misses = MissRule.none
    }

    /// What runs a command. In a struct, since a function that is an array's element is called through another one.
    package struct Bodies: Sendable {
        package var read: ReadBody?
        package var write: WriteBody?
        package var dryRun: PeekBody?
        var growthEstimate: WeighBody?
        /// See ``ScriptWalks``.
        var scriptWalk: ReadBody?
    }

    private let addressOnly = AddressOnly()
    package let names = CommandTable.standard
    package private(set) var rows: [Row] = []
    package private(set) var commands: [Command] = []
    package private(set) var bodies: [Bodies] = []
    package private(set) var heard: [Heard] = []
    /// Where the rows of ``CommandCatalog/partitionRows``, ``StoreRequests``, ``MessageCommands/nodeRows``, ``KeyLoanStep`` and
    /// ``CaptureRequests`` are.
    private var partitionRows = 0..<0
    /// The same rows by the length of their names. Each step of a request across shards is looked up.
    private var partitionRowsByLength: [[Int]] = []
    /// The row of the first ``TransactionRequest``; those of all others follow, and no command's.
    private(set) var firstTransactionRow = 0

    package init(_ table: borrowing CommandTable) {
        for command in table.rows { append(command, isOfClients: true) }
        for (index, range) in table.subcommandRows.enumerated() where !range.isEmpty {
            rows[index].subcommands = Int16(range.lowerBound)..<Int16(range.upperBound)
        }
        let firstPartitionRow = rows.count
        for row in CommandCatalog.linked.partitionRows + StoreRequests.rows + [
            DurabilityRequest.row
        ]
            + MessageCommands.nodeRows + KeyLoanStep.rows + CaptureRequests.rows
        {
            append(row, isOfClients: false)
        }
        partitionRows = firstPartitionRow..<rows.count
        let lengths = commands.map(\.name.utf8.count)
        partitionRowsByLength = (0...lengths.reduce(0, max)).map { [partitionRows] length in
            partitionRows.filter { lengths[$0] == length }
        }
        firstTransactionRow = rows.count
        for name in TransactionRequest.Name.allCases { append(name, table) }
    }

    mutating func mark(_ disabled: DisabledCommands) {
        for row in 0..<partitionRows.lowerBound {
            rows[row].isDisabled = disabled.contains(row: row)
        }
    }

    /// Adds the row of a request that clients can't make. It is counted as what it is made for, if at all.
    private mutating func append(
        _ name: TransactionRequest.Name, _ table: borrowing CommandTable
    ) {
        let command: SessionCommand = name == .watch ? .watch : .exec
        let origin = (0..<table.count).first { index in
            if case .session(command) = rows[index].kind { true } else { false }
        }
        guard let origin else { return }
        var row = rows[origin]
        row.kind = name.isWrite ? .write : .read
        row.arity = -2
        row.mayGrow = name == .growing
        row.isBudgeted = true
        row.isBrief = false
        row.isMetered = name != .watch
        row.dryRunCount = name.isWrite ? 0 : .max
        row.mayRunScript = name.isWrite
        rows.append(row)
        commands.append(commands[origin])
        var own = Bodies()
        if name == .watch { own.read = TransactionRequest.watch }
        if name.isWrite { own.dryRun = TransactionRequest.peek }
        bodies.append(own)
        heard.append(Heard())
    }

    private mutating func append(_ command: Command, isOfClients: Bool) {
        let kind: Kind
        let (behavior, isOnce) = (command.behavior, command.traits.contains(.once))
        let isRead = command.flags.contains(.readonly)
        var peekCount = Int(Int16.max)
        var (script, runsScript): (ScriptCommand?, Bool) = (nil, false)
        var message: MessageCommand?
        var bodies = Bodies(scriptWalk: ScriptWalks.body(of: command))
        switch command.body {
        case .session(let session): kind = .session(session)
        case .read(let body):
            kind = .read
            bodies.read = body
        case .write(let body, let peek, let count, let weigh):
            kind = .write
            if peek != nil { peekCount = count }
            bodies.write = body
            bodies.dryRun = peek
            bodies.growthEstimate = weigh
        case .script(let command):
            script = command
            kind = isRead ? .read : .write
            if case .run = command { (runsScript, peekCount) = (true, 0) }
            if command == .capture(.rule) { peekCount = 0 }
        case .message(let command):
            message = command
            kind = isRead ? .read : .write
        }
        var shardKind: Kind? = [.count, .termSent, .relay].contains(message) ? kind : nil
        switch command.wholeBody {
        case .read(let body)?:
            shardKind = .read
            bodies.read = body
        case .write(let body)?:
            shardKind = .write
            bodies.write = body
        case nil: break
        }
        var row = Row(
            kind: kind, shardKind: shardKind,
            needsAuthentication: !command.flags.contains(.noAuth),
            runsWhileLoading: command.flags.contains(.loading),
            subcommands: 0..<0,
            isBrief: behavior.duration == .brief,
            arity: Int16(command.arity), featureVersion: command.featureVersion,
            // A message goes by its channel, whatever database the client has selected.
            keys: message != nil ? .none : command.keys.positions,
            isBlocking: command.flags.contains(.blocking),
            coordinates: command.flags.contains(.coordinates),
            handsOut: command.flags.contains(.handsOut),
            isOfStreams: command.categories.contains(.stream), isOnce: isOnce,
            isCondition: command.flags.contains(.condition), dryRunCount: Int16(peekCount),
            mayGrow: bodies.growthEstimate != nil || runsScript && !isRead,
            needsMemory: command.flags.contains(.denyOOM),
            splitting: command.splitting, shardedUse: command.shardedUse, script: script,
            mayRunScript: runsScript,
            runsInScripts: !command.flags.contains(.noScript) && !isOnce,
            differsByReplica: behavior.replica != .follower && behavior.replica != .leader)
        row.isScriptOrFlush = runsScript || command.sessionCommand == .flushdb
        row.isMessage = message?.isPublishing == true
        row.drawsAtRandom = command.traits.contains(.drawsAtRandom)
        row.indexUse = command.indexUse
        row.alwaysBlocks = command.block?.isMandatory == true
        row.takesJobs =
            command.categories.isDisjoint(with: [.list, .sortedSet])
            ? row.isOfStreams && row.handsOut : kind.isWrite && (row.handsOut || !row.needsMemory)
        // Releases whose `STREAM.SET` never grows apply it whatever the budget.
        row.isBudgeted =
            runsScript
            || bodies.growthEstimate != nil && command.flags.contains(.denyOOM)
                && command.shardedUse != .streamSet
        row.isSimple =
            kind.concernsShard && shardKind == nil && script == nil && message == nil
            && command.keys.positions.isFirstArgument && abs(command.arity) > 1
            && command.subcommands.isEmpty && !command.flags.contains(.blocking)
            && command.shardedUse != .streamSet
            && !command.isSort
        row.isMetered =
            isOfClients && kind.concernsShard && !row.isBrief && !command.flags.contains(.fast)
            && !row.isBlocking && message == nil && command.splitting == nil
        if row.isSimple, kind.isWrite, bodies.growthEstimate == nil, !row.isMetered {
            row.onlyLoggedCount = Int16(peekCount)
        }
        row.isPlainRead = behavior.replica == .follower && behavior.reach == .namedKeys
        rows.append(row)
        commands.append(command)
        self.bodies.append(bodies)
        heard.append(Heard(message: message, events: behavior.events, misses: behavior.misses))
    }

    // MARK: Hot path

    /// The row of the command, or of the subcommand, that `request` is for; `nil` when there is none.
    package func find(_ request: borrowing Request) -> Int? {
        guard let found = names.find(request[0]) else {
            return transactionRow(request[0]) ?? scriptRow(request[0]) ?? partitionRow(request[0])
        }
        guard !rows[found].subcommands.isEmpty, request.count > 1 else { return found }
        return subcommand(request[1], of: found)
    }

    /// The argument that is most likely a key. `row` is -1 if it is not in the command table.
    @inline(always)
    package func keyToPrefetch(of request: borrowing Request, row: Int, _ hasStreams: inout Bool)
        -> Argument?
    {
        guard let row = row >= 0 ? row : scriptRow(request[0]) else { return nil }
        if rows[row].isOfStreams { hasStreams = true }
        let index = rows[row].keys.likelyIndex(among: request.count)
        return index > 0 && index < request.count ? request.arguments[index] : nil
    }

    @inline(never)
    package func keyToPrefetch(of bytes: Span<UInt8>, _ hasStreams: inout Bool) -> Argument? {
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame)
        else { return nil }
        let request = Request(bytes: bytes, frame: frame)
        return keyToPrefetch(of: request, row: names.find(request[0]) ?? -1, &hasStreams)
    }

    /// Whether a request asks to wait until it can be served.
    package func mayWait(_ request: borrowing Request, _ row: Int) -> Bool {
        rows[row].alwaysBlocks
            || BlockOption.mayBe(in: request) && commands[row].block?.index(in: request) != nil
    }

    /// Whether other requests may overtake a long one. Not a blocking one: they would overtake its cancellation too.
    @inline(never)
    package func mayTravelInParts(_ request: borrowing Request) -> Bool {
        guard let row = names.find(request[0]) else { return true }
        return !mayWait(request, row)
    }

    /// The row of the ``TransactionRequest`` that `word` names.
    package func transactionRow(_ word: Span<UInt8>) -> Int? {
        TransactionRequest.Name(word).map(row)
    }

    /// The row of `EVAL`, `FT.SEARCH` or their like, if `word` is its name with ``ScriptPermissions``.
    package func scriptRow(_ word: Span<UInt8>) -> Int? {
        guard let count = ScriptPermissions.nameByteCount(in: word),
            let row = names.find(word.extracting(..<count))
        else { return nil }
        return rows[row].carriesPermissions ? row : nil
    }

    /// The row of the ``CommandCatalog/partitionRows`` or ``StoreRequests`` that `word` names.
    package func partitionRow(_ word: Span<UInt8>) -> Int? {
        guard word.count < partitionRowsByLength.count else { return nil }
        return partitionRowsByLength[word.count].first {
            word.equalsIgnoringCase(text: commands[$0].name)
        }
    }

    /// Whether only nodes can ask for it, of a sharded stream's own key or of a partition.
    package func isOfPartitions(_ row: Int) -> Bool { partitionRows.contains(row) }

    /// Whether it carries committed events to their capture stream.
    package func deliversEvents(_ row: Int) -> Bool {
        row == partitionRows.upperBound - CaptureRequests.rows.count
    }

    /// Whether it is in the command table.
    func isOfClients(_ row: Int) -> Bool { row < partitionRows.lowerBound }

    package func row(of name: TransactionRequest.Name) -> Int { firstTransactionRow + name.place }

    /// Whether the row is that of an `EXEC` for a shard, which runs command by command.
    package func isTransaction(_ row: Int) -> Bool { row > firstTransactionRow }

    /// The row of the subcommand of the container at `row` that `word` names.
    package func subcommand(_ word: Span<UInt8>, of row: Int) -> Int? {
        commands[row].subcommandIndex(word).map { Int(rows[row].subcommands.lowerBound) + $0 }
    }
}
