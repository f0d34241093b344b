import Commands
import Keyspace
import Primitives
import RESP

/// A blocked pop loses its element if the client has gone, unlike a wait for a stream's entry or a lock.
extension CommandExecutor {
    /// Whether a blocked request is such a pop.
    package func isPop(kept request: [UInt8]) -> Bool {
        var frame = RequestFrame()
        return parseKept(request.span, into: &frame).map { table.rows[$0].alwaysBlocks } ?? false
    }

    /// Whether the write could add an element for which a pop is blocked. A script may write keys that it doesn't name.
    package func mayServePop(
        _ row: Int, _ request: borrowing Request, waitingFor keys: AwaitedKeys
    ) -> Bool {
        if table.isTransaction(row) {
            return containsQueued(in: request) { mayServePop($0, $1, waitingFor: keys) }
        }
        let command = table.rows[row]
        if command.mayRunScript { return true }
        if let step = command.loanStep {
            return (step == .return || step == .commit) && keys.containsLentKey
        }
        guard command.kind.isWrite, !command.isOfStreams, !command.coordinates,
            command.needsMemory || !command.handsOut
        else { return false }
        // A command such as `LMOVE` only takes from its first key.
        for index in (command.keys.indices(in: request) ?? []).dropFirst(command.handsOut ? 1 : 0)
        where keys.contains(request[index]) {
            return true
        }
        return false
    }
}
