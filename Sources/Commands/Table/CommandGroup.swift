import Primitives

/// A family of commands. It supplies their default ACL categories and feature version, so changing a row's group changes behavior.
package enum CommandGroup: String, Sendable, CaseIterable {
    case generic, string, hash, list, set
    case sortedSet = "sorted-set"
    case bitmap, hyperloglog, geo, stream, connection, server, cluster, transactions, scripting
    case pubsub, lock, rate, cache, json, search

    /// What Redis puts most commands of the group in.
    var categories: CommandCategories {
        switch self {
        case .generic: .keyspace
        case .string: .string
        case .hash: .hash
        case .list: .list
        case .bitmap: .bitmap
        case .hyperloglog: .hyperloglog
        case .geo: .geo
        case .set: .set
        case .sortedSet: .sortedSet
        case .stream: .stream
        case .connection: .connection
        case .transactions: .transaction
        case .scripting: .scripting
        case .lock: .lock
        case .rate: .rate
        case .cache: .cache
        case .json: .json
        case .search: .search
        case .server, .cluster, .pubsub: []
        }
    }

    /// The feature version that has brought the group.
    var featureVersion: UInt16 {
        switch self {
        case .list, .set, .sortedSet, .bitmap, .hyperloglog, .geo: FeatureVersion.collections
        case .generic, .string, .hash, .stream, .connection, .transactions, .scripting, .lock,
            .rate,
            .cache, .server, .cluster:
            FeatureVersion.first
        case .pubsub: FeatureVersion.messages
        case .json: FeatureVersion.json
        case .search: FeatureVersion.search
        }
    }
}
