import Keyspace
import Primitives

/// The ``RemovedKeys`` of a shard's databases, on their way through a snapshot or a split. Unused ones are left out.
struct RemovedKeysByDatabase {
    fileprivate var items: [(database: DatabaseID, keys: RemovedKeys)] = []

    init() {}

    var isEmpty: Bool { items.isEmpty }

    func filter(_ isIncluded: (DatabaseID) -> Bool) -> Self {
        var kept = self
        kept.items.removeAll { !isIncluded($0.database) }
        return kept
    }

    /// What the half of a split with these slots needs. Database 0 may have spread keys on both.
    func inherited(by slots: ServedSlots) -> Self {
        filter { $0 == .whole(0) || $0.slot.map(slots.serves) != false }
    }

    var stateHash: UInt64 {
        var bytes: [UInt8] = []
        encode(into: &bytes)
        return isEmpty ? 0 : Keyspace.hash(of: bytes.span)
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(UInt8(items.count))
        for (database, keys) in items {
            bytes.append(database.rawValue)
            keys.encode(into: &bytes)
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt8.self, "count of databases")) {
            guard let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database"))
            else { throw DecodingFailure(what: "database", offset: reader.offset - 1) }
            items.append((database, try RemovedKeys(reading: &reader)))
        }
    }
}

extension ReplicatedState {
    var removedKeys: RemovedKeysByDatabase {
        var all = RemovedKeysByDatabase()
        for database in DatabaseID.all where kind == .shard {
            withKeyspace(of: database) {
                if !$0.removed.isUnused { all.items.append((database, $0.removed)) }
            }
        }
        return all
    }

    /// Replaces those of all databases. The shard's feature version decides whether they record anything.
    @inline(never)
    func setRemovedKeys(_ all: RemovedKeysByDatabase) {
        guard kind == .shard else { return }
        let empty = RemovedKeys(isActive: featureVersion >= FeatureVersion.removedKeys)
        for database in DatabaseID.all {
            let keys = all.items.first { $0.database == database }?.keys ?? empty
            withKeyspace(of: database) { $0.removed = keys }
        }
    }
}
