/// A command that the node runs itself: it concerns the connection or the node, or many shards.
package enum SessionCommand: UInt8, Sendable, CaseIterable {
    case hello
    case auth
    case ping
    case echo
    case quit
    case reset
    case select
    case client
    case command
    case info
    case time
    case dbsize
    case flushall
    case wait
    case waitaof
    case cluster
    case readonly
    case readwrite
    case asking
    case scan
    case keys
    case randomkey
    case flushdb
    case debug
    case config
    /// `SCRIPT` and `FUNCTION`.
    case scripts
    case slowlog
    case latency
    /// `MEMORY`, but for its subcommand on a key.
    case memory
    case lolwut
    case role
    /// `MODULE LIST`.
    case module
    case multi
    case exec
    case discard
    case watch
    case unwatch
    case save
    case bgsave
    case bgrewriteaof
    case lastsave
    case shutdown
    case backupCluster
    case backupShard
    case backupRead
    case backupRecord
    case backupWrite
    case spreadCheck
    case spreadSet
    /// `SYNC`, `PSYNC` and `REPLCONF`.
    case replication
    case subscribe
    case unsubscribe
    case psubscribe
    case punsubscribe
    case ssubscribe
    case sunsubscribe
    case pubsub
    case monitor
    case acl
    /// `HELP` of a container.
    case help

    package var changesSubscriptions: Bool {
        switch self {
        case .subscribe, .unsubscribe, .psubscribe, .punsubscribe, .ssubscribe, .sunsubscribe: true
        default: false
        }
    }
}
