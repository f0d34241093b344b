import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Applies ``KeyOwnership`` to executions. Needed only if ``ReplicatedState/checksOwnership``.
extension CommandExecutor {
    /// Refuses a request that uses keys without custody. A script's keys are left to ``KeyDiscovery``.
    ///
    /// - Returns: Whether the request has a script.
    @inline(never) @discardableResult
    package func checkOwnership(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) throws(CommandError) -> Bool {
        context.hasHadRules = true
        guard context.shipping == nil,
            !isPlainlyOwned(row, request, on: machine, in: context.database)
        else { return false }
        let ownership = KeyOwnership(
            request, row: row, at: context.slot, isInScript: context.isInScript, on: machine, self)
        let isOutdated =
            ownership.lacksKeys && !context.isInScript || ownership.isMisrouted
            || ownership.usesAllKeys && !machine.ledger.isEmpty
        var refusal = ownership.refusal ?? (isOutdated ? .outOfCustody : nil)
        if ownership.hasBorrowedKey, mayOutgrowLoan(row, request, on: machine, now: context.now) {
            refusal = .loanTooLarge
        }
        if let refusal {
            if context.isInScript { machine.refuseScript(refusal, &context) }
            throw refusal
        }
        // A wait for a borrowed key ends with the loan, and would be repeated forever.
        if ownership.hasBorrowedKey, table.rows[row].isBlocking,
            table.commands[row].block?.isUsedUp(in: request) == true
        {
            context.mayWait = false
        }
        return ownership.hasScript
    }

    /// Whether the shard has custody of a request's keys.
    @inline(never)
    package func hasCustody(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        in database: DatabaseID
    ) -> Bool {
        isPlainlyOwned(row, request, on: machine, in: database)
            || !KeyOwnership(request, row: row, at: nil, on: machine, self).lacksKeys
    }

    /// The same for a request that was kept.
    @inline(never)
    package func hasCustody(
        ofKept bytes: [UInt8], on machine: ReplicatedState, in database: DatabaseID
    ) -> Bool {
        var frame = RequestFrame()
        guard machine.checksOwnership, let row = parseKept(bytes.span, into: &frame) else {
            return true
        }
        return hasCustody(row, Request(bytes: bytes.span, frame: frame), on: machine, in: database)
    }

    /// Whether it is a script that only the replica with its client runs to the end.
    package func isReadOnlyScript(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState
    ) -> Bool {
        guard case .run(let form)? = table.rows[row].script, ScriptCall.mayOnlyRead(form, request)
        else { return false }
        return (try? ScriptCall(form, request, in: &machine.scripts))?.flags.contains(.noWrites)
            == true
    }

    /// The refusal of a blocking command whose keys are in several slots.
    package func refusal(ofBlocking request: borrowing Request, _ row: Int, by rules: SpreadRules)
        -> CommandError
    {
        var matching: [String] = []
        for index in table.rows[row].keys.indices(in: request) ?? []
        where rules.placement(of: request[index]) != .home {
            matching += rules.prefixes(matching: request[index]).filter { !matching.contains($0) }
        }
        return .unservable(
            "a blocking command can't wait for spread keys in several hash slots", rules: matching)
    }

    @inline(always)
    func isPlainlyOwned(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState,
        in database: DatabaseID
    ) -> Bool {
        guard database == SpreadRules.database else { return true }
        return table.rows[row].isSimple && machine.custody(of: request[1]) == .own
    }

    /// Whether a write could make a borrowed key too large to be returned.
    private func mayOutgrowLoan(
        _ row: Int, _ request: borrowing Request, on machine: ReplicatedState, now: Int64
    ) -> Bool {
        let command = table.rows[row]
        guard !command.mayRunScript, command.kind.isWrite,
            command.needsMemory || !command.isSimple && command.splitting == nil
        else { return false }
        let copies = command.mayGrow || table.commands[row].categories.contains(.keyspace)
        let database = machine.numberedDatabases[0]
        var (byteCount, mustReturn) = (request.bytes.count, false)
        for index in command.keys.indices(in: request) ?? [] {
            let leaves =
                machine.ledger.record(of: request[index]).map { $0.source != .home } ?? false
            if leaves { mustReturn = true }
            guard leaves || copies else { continue }
            byteCount += database.keyspace.transferredByteCount(
                at: database.keyspace.locate(request[index], now: now))
        }
        return mustReturn && byteCount > KeyLoanRequest.byteLimit
    }
}

extension ReplicatedState {
    /// Ends the running script as if it were out of memory, which rolls it back and which `pcall` can't catch.
    func refuseScript(_ error: CommandError, _ context: inout ExecutionContext) {
        (scriptRefusal, context.scriptMemoryLeft) = (error, .min / 2)
    }
}

extension ExecutionContext {
    /// Whether ``ReplicatedState/scriptRefusal`` has ended the running script.
    var isScriptRefused: Bool { scriptMemoryLeft < .min / 4 }
}
