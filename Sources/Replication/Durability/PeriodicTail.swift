import Primitives

/// The periodic entries at the end of what a replica has applied, which a power failure may take back.
///
/// They change no `sync` database. But they advance the shard's time and index, from which a read would conclude that a key has
/// expired, or where a `WATCH` begins. Reads of `sync` databases therefore see the shard as it was before the tail.
package struct PeriodicTail: Sendable {
    /// The time and the index that a read goes by.
    package struct Point: Sendable {
        package let index: LogIndex
        package let stamp: Int64
    }

    /// The last entry before the tail; `nil` if there is no tail.
    package private(set) var synced: Point?

    /// Notes the entry that is applied after `last`. A committed entry that isn't periodic makes all before it durable.
    @inline(__always)
    mutating func noteEntry(isPeriodic: Bool, after last: Point) {
        synced = isPeriodic ? synced ?? last : nil
    }

    /// A snapshot doesn't tell where its tail begins.
    mutating func noteSnapshot() { synced = Point(index: .zero, stamp: 0) }
}

extension Shard {
    /// What a read of applied state in `database` goes by.
    @inline(__always)
    package func readPoint(in database: DatabaseID) -> PeriodicTail.Point {
        guard let synced = periodicTail.synced, isSynced(besidePeriodic: database) else {
            return PeriodicTail.Point(index: appliedIndex, stamp: appliedStamp)
        }
        return synced
    }

    /// Whether the committed entries from `index` on may all be periodic; `nil` until they are applied.
    func hasOnlyPeriodicEntries(from index: LogIndex) -> Bool? {
        guard kind == .shard, !isHalted else { return false }
        guard let machine, machine.isReady, appliedIndex >= raft.commitIndex else { return nil }
        return machine.durability.epoch != 0 && index > periodicTail.synced?.index ?? appliedIndex
    }

    /// Whether the shard may have periodic entries, and `database` must not depend on them.
    @inline(never)
    func isSynced(besidePeriodic database: DatabaseID) -> Bool {
        guard let machine, machine.fault != .syncReadSeesPeriodicEntry else { return false }
        return !machine.durability.periodic.isEmpty
            && !machine.durability.periodic.contains(database)
    }
}
