import Primitives

/// How many bytes the rest of the entry that is being applied may add to each database (docs/decisions/0030).
///
/// The leader grants them in the entry, and only what all replicas count alike is charged. A budget ends with its entry, so
/// snapshots don't contain it.
package struct EntryBudget {
    private var entryIndex: UInt64 = 0
    private var remaining: [(database: DatabaseID, byteCount: Int)] = []

    /// The body of an ``EntryCommandKind/budget`` command: a `UInt64`.
    package static func encode(byteCount: Int) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: UInt64(clamping: byteCount))
        return bytes
    }

    /// Applies such a command of the entry `index`.
    ///
    /// - Returns: Whether it is well-formed.
    package mutating func grant(_ bytes: Span<UInt8>, to database: DatabaseID, in index: UInt64)
        -> Bool
    {
        guard bytes.count == 8 else { return false }
        if index != entryIndex { remaining.removeAll(keepingCapacity: true) }
        entryIndex = index
        remaining.append((database, Int(clamping: bytes.littleEndian(UInt64.self, at: 0))))
        return true
    }

    package func isSpent(for database: DatabaseID, in index: UInt64) -> Bool {
        position(of: database, in: index).map { remaining[$0].byteCount <= 0 } ?? false
    }

    package mutating func charge(_ byteCount: Int, to database: DatabaseID, in index: UInt64) {
        guard let position = position(of: database, in: index) else { return }
        remaining[position].byteCount -= byteCount
    }

    private func position(of database: DatabaseID, in index: UInt64) -> Int? {
        index == entryIndex ? remaining.lastIndex { $0.database == database } : nil
    }
}
