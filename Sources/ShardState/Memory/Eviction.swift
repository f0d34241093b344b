import Keyspace
import Primitives

/// A command of an entry that removes keys to make room (``EntryCommandKind/evict``).
///
/// Layout: `UInt8` 1 if the keys must have a deadline · `UInt64` index since which they must be unchanged · a ``KeyPrint`` for each.
package struct Eviction: Equatable, Sendable {
    package var scope: EvictionScope
    package var prints: [KeyPrint]

    package init(_ prints: [KeyPrint], within scope: EvictionScope) {
        self.scope = scope
        self.prints = prints
    }

    package func encode() -> [UInt8] {
        var bytes: [UInt8] = [scope.needsDeadline ? 1 : 0]
        bytes.append(littleEndian: scope.unchangedSince)
        for print in prints { bytes.append(littleEndian: print.rawValue) }
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        let flags = try reader.read(UInt8.self, "scope")
        guard flags <= 1 else { throw DecodingFailure(what: "scope", offset: 0) }
        scope = EvictionScope(
            needsDeadline: flags == 1, unchangedSince: try reader.read(UInt64.self, "index"))
        prints = []
        while !reader.isAtEnd {
            prints.append(KeyPrint(rawValue: try reader.read(UInt64.self, "print of a key")))
        }
    }
}

extension ReplicatedState {
    /// What ``evict(_:in:now:index:)`` has done.
    package struct EvictionStep {
        package var keyCount = 0
        package var byteCount = 0
        package var changed = ChangedKeys()
        /// What it took to tell of it, in bytes worked on.
        package var work = 0
    }

    /// The versions of the keys that an eviction names; `nil` for those that are not there.
    package func versions(of eviction: Eviction, in database: DatabaseID) -> [UInt32?] {
        var versions: [UInt32?] = []
        withKeyspace(of: database) { keyspace in
            for print in eviction.prints { versions.append(keyspace.version(of: print)) }
        }
        return versions
    }

    /// Does an eviction of the entry `index`, whose stamp is `now`.
    package func evict(
        _ eviction: Eviction, in database: DatabaseID, now: Int64, index: LogIndex
    ) -> EvictionStep {
        var step = EvictionStep()
        withKeyspace(of: database) { keyspace in
            keyspace.version = UInt32(truncatingIfNeeded: index.rawValue)
            keyspace.changes.areHeard = isHeard
            let before = keyspace.memoryByteCount
            for print in eviction.prints {
                step.keyCount += keyspace.evict(
                    print, within: eviction.scope, now: now, index: index.rawValue)
            }
            if fault == .indexMissesEviction { keyspace.forgetUnindexedKeys() }
            step.work += keyspace.updateIndexes(work: 8 << 20, builds: false)
            step.changed = tellOwnChanges(
                of: &keyspace, in: database, isMemoryFull: true, now: now, work: &step.work)
            // Captured events take back some of it.
            step.byteCount = max(0, before - keyspace.memoryByteCount)
        }
        return step
    }
}
