import Commands
import Keyspace
import Primitives
import RESP

/// Paces the upkeep of search indexes (docs/internals/search.md). It never affects a result, because a search catches up first.
extension StateMachine {
    package var hasIndexWork: Bool {
        mayHaveIndexes
            && heldDatabases.contains {
                $0.keyspace.unindexedCount > 0 || $0.keyspace.isBuildingIndex
            }
    }

    package var isBuildingIndex: Bool {
        mayHaveIndexes && heldDatabases.contains { $0.keyspace.isBuildingIndex }
    }

    /// Follows the changes of commands that have cost `work`, with a bounded multiple of that. A backlog raises the bound, so that
    /// writes can't outrun their indexes for long.
    ///
    /// - Returns: The work done.
    @inline(never)
    package func followWrites(costing work: Int) -> Int {
        heldDatabases.reduce(0) { done, database in
            let extra = min(256 * database.keyspace.unindexedCount, 8 << 20)
            return done
                + database.keyspace.updateIndexes(
                    work: min(64 * work, 8 << 20) + extra, builds: false)
        }
    }

    /// Does about half a millisecond of the work that ``hasIndexWork`` stands for.
    package func continueIndexes() {
        var rest = 256 << 10
        for database in heldDatabases where rest > 0 {
            rest -= database.keyspace.updateIndexes(work: rest, builds: true)
        }
    }

    /// Whether a request should wait for a build in the background. Running it now would finish the build, and keep others waiting.
    @inline(never)
    package func isBuildingIndex(
        for request: borrowing Request, _ use: IndexUse, in database: DatabaseID
    ) -> Bool {
        guard use.needsAllKeys(request), let number = database.number else { return false }
        return numberedDatabases[number].keyspace.searchIndex(named: request.copy(1))?.isBuilt
            == false
    }
}
