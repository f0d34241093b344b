import Keyspace
import RESP
import Search

/// What an `FT.*` command does with the keys that its index covers. Its request doesn't name them, so the shard checks ACLs and spread rules.
package enum IndexUse: Sendable {
    /// `FT._LIST`.
    case names
    /// It changes an alias, which concerns its present index and the one in its second argument.
    case aliases
    /// `FT.CREATE`.
    case defines
    /// It tells of the keys, or changes how they are indexed.
    case describes
    /// It needs the complete index.
    case searches
    /// `FT.DROPINDEX`, which deletes the keys with `DD`.
    case drops

    /// Whether the request reads or deletes indexed keys, for which the index must be built.
    package func needsAllKeys(_ request: borrowing Request) -> Bool {
        self == .searches || self == .drops && request.count > 2 && !request[2].isEmpty
    }

    /// The prefixes of the index that the request concerns; none if it has no such index or is malformed.
    package func prefixes(
        of request: borrowing Request, in keyspace: borrowing Keyspace, featureVersion: UInt16
    )
        -> [[UInt8]]
    {
        switch self {
        case .names: []
        case .aliases:
            (1..<request.count).flatMap {
                keyspace.searchIndex(named: request.copy($0))?.definition.prefixes ?? []
            }
        case .defines:
            (try? IndexChanges.definition(of: request, featureVersion: featureVersion))?.prefixes
                ?? []
        case .describes, .searches, .drops:
            keyspace.searchIndex(named: request.copy(1))?.definition.prefixes ?? []
        }
    }
}
