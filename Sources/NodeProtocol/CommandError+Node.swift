import Commands

/// The errors that a node answers itself, and no command.
extension CommandError {
    package static let helloWithoutAuthentication = CommandError(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
    )
    package static let noAuth = CommandError("NOAUTH Authentication required.")
    package static let crossSlot = CommandError(
        "CROSSSLOT Keys in request don't hash to the same slot")
    package static let crossSlotInShardedDatabase = CommandError(
        "CROSSSLOT Keys in request don't hash to the same slot: database 0 is sharded here "
            + "(plain.database0), so give the keys one tag, as in {tag}key, or use another database"
    )
    package static let keyOfPartition = CommandError(
        "ERR the key is one of those that the partitions of sharded streams have")
    package static let unknownFate = CommandError(
        "UNCERTAIN the write's fate is not known: it may or may not have been done")
    package static let lostRead = CommandError(
        "TRYAGAIN the read could not be served in its place in the pipeline: the shard's leader was lost"
    )
    package static let lostTooOften = CommandError(
        "TRYAGAIN the request was lost with each leader that was asked, and is not sent again")
    package static let clusterDown = CommandError("CLUSTERDOWN The cluster is down")
    /// As Redis says it while it loads its data: clients then ask again.
    package static let loading = CommandError(
        "LOADING the node doesn't know the leaders of all shards yet: martlet health shows why")

    package static let loadingUsers = CommandError(
        "LOADING the node waits for the other nodes, and knows no user but 'default' until then")
    package static let askingSeeds = CommandError(
        "LOADING the node has just started, and asks its seeds which cluster they have")
    package static let otherCluster = CommandError(
        "CLUSTERDOWN there is another cluster of this name: martlet cluster status says what to do"
    )

    package static func replyTooLong(_ limit: Int) -> CommandError {
        CommandError("ERR the reply would have more than \(limit) bytes")
    }

    package static func replyTooLongOfWrite(_ limit: Int) -> CommandError {
        CommandError("ERR the write was done, and its reply would have more than \(limit) bytes")
    }

    package static func writeTooLarge(_ limit: Int) -> CommandError {
        CommandError("ERR the request is larger than max-write-size (\(limit) bytes)")
    }

    package static let unblockedByClient = CommandError(
        "UNBLOCKED client unblocked via CLIENT UNBLOCK")
    package static let unblocked = CommandError(
        "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
    )
}
