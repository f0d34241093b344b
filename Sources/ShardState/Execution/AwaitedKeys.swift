import Keyspace
import Primitives

/// The keys of one shard's database for which a write is blocked, or a pop may block once it is applied.
package struct AwaitedKeys {
    private let machine: StateMachine
    private let database: DatabaseID
    private let unapplied: [UInt64]

    /// `unapplied` holds the sorted hashes of those pops' keys.
    package init(on machine: StateMachine, in database: DatabaseID, unapplied: [UInt64]) {
        (self.machine, self.database, self.unapplied) = (machine, database, unapplied)
    }

    @inline(never)
    package func contains(_ key: Span<UInt8>) -> Bool {
        let hash = BlockedClientQueue.hash(of: key, in: database)
        let place = unapplied.partitionPoint(by: { $0 < hash })
        return place < unapplied.count && unapplied[place] == hash
            || machine.blockedClients.mayWait(for: hash)
                && !machine.blockedClients.lines(waitingFor: hash).isEmpty
    }

    var containsLentKey: Bool { machine.ledger.lent.items.contains { contains($0.name.span) } }
}
