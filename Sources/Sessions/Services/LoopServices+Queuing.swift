import Topology
import Commands
import Primitives
import RESP
import ShardState

/// The limits of a transaction, checked as its commands are queued.
extension LoopServices {
    /// Why a command can't be queued: it is a `ONCE` that isn't right, or one whose reply `ONCE` can't keep.
    package func refusalByOnce(
        of request: borrowing Request, row: Int, _ index: SessionIndex
    ) -> CommandError? {
        if executor.table.rows[row].isOnce {
            guard connections[index].transaction.commandCount == 0,
                !connections[index].transaction.hasServerCommands
            else {
                return .onceOutsideTransaction
            }
            do throws(CommandError) {
                _ = try OnceCommand.milliseconds(request)
                return nil
            } catch {
                return error
            }
        }
        let name = executor.table.commands[row].fullName
        guard executor.table.rows[row].differsByReplica else { return nil }
        return CommandError(
            "ERR '\(name)' can't be queued after ONCE: each server has a reply of its own, and one is kept"
        )
    }

    /// Why a key can't be used together with others; `nil` if it can.
    package func refusal(
        of location: KeyLocation, for index: SessionIndex
    ) -> CommandError? {
        // The subscript of `connections` would allocate here.
        guard let others = connections.sessions[index].transaction.destination, location != others
        else { return nil }
        guard location.database == others.database else {
            let keys =
                connections[index].transaction.watchedCount > 0 ? "watched" : "queued"
            return CommandError(
                "ERR the \(keys) keys are in another database: all keys of a transaction are in one"
            )
        }
        return connections[index].transaction.location == nil || !location.database.isSharded
            ? nil : crossSlot(for: index)
    }

    package func crossSlot(for index: SessionIndex) -> CommandError {
        connections[index].isStandaloneClient ? .crossSlotInShardedDatabase : .crossSlot
    }

    /// The slot of a client's queued or watched keys. A request without keys runs at `otherwise`.
    @inline(always)
    package func slot(
        of request: borrowing Request, row: Int, in database: DatabaseID, else otherwise: SlotID?,
        hint: SlotID?
    ) -> SlotVerdict {
        guard cluster.spreads(database) else {
            return executor.table.rows[row].slot(
                of: request, in: database, else: otherwise, hint: hint)
        }
        if let hint, executor.table.rows[row].isSimple { return .one(hint) }
        let verdict = executor.table.rows[row].slot(
            of: request, by: cluster.spreadRules, else: otherwise)
        return verdict == .crossSlot ? .one(SpreadRules.homeSlot) : verdict
    }

    /// Why a transaction can't grow to that size, which is above `limits.max-write-size`.
    @inline(never)
    package mutating func refusal(ofLargeTransaction byteCount: Int, _ index: SessionIndex)
        -> CommandError?
    {
        let limit = largeWriteByteLimit
        guard
            byteCount > limit
                || connections[index].transaction.commandCount >= largeCommandLimit
        else { return nil }
        let error =
            byteCount > limit
            ? .writeTooLarge(limit)
            : CommandError("ERR a transaction of this size may have \(largeCommandLimit) commands")
        // Some libraries ignore EXECABORT.
        outbox.log(
            .warning,
            "refused a transaction from \(connections.address(of: index)): \(error.text)")
        return error
    }
}

/// The leader inspects all commands of a transaction, or all arguments of a write, in one turn.
let largeCommandLimit = 2_000_000
