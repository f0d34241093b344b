import Keyspace
import Primitives

/// One of the databases 0 to 15. One shard holds all of its keys, except those that ``SpreadRules`` match and the partitions of
/// sharded streams.
///
/// A class so that a replica can hold many in an array though a ``Keyspace`` can't be copied.
package final class NumberedDatabase {
    package var keyspace = Keyspace(hashSecret: 0, isWhole: true)

    /// All of them, empty.
    package static var all: [NumberedDatabase] {
        (0..<DatabaseID.wholeCount).map { _ in NumberedDatabase() }
    }

    /// Empties the database; the memory is freed later, in slices.
    package func empty(hashSecret: UInt64) {
        var nothing = Keyspace(hashSecret: hashSecret, isWhole: true)
        keyspace.replaceContents(with: &nothing)
    }
}
