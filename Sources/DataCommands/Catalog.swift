package import Commands

/// Defines the symbol that ``CommandCatalog/linked`` calls.
@_silgen_name("martlet_command_catalog")
package func commandCatalog() -> CommandCatalog {
    let families = [
        StringCommands.rows, KeyCommands.rows, ObjectCommands.rows, HashCommands.rows,
        StreamCommands.rows, LockCommands.rows, RateCommands.rows, CacheCommands.rows,
        SessionCommands.rows, TransactionCommands.rows, AdminCommands.rows, BackupCommands.rows,
        SpreadCommands.rows, SyncCommands.rows, SaveCommands.rows, ListCommands.rows,
        SetCommands.rows, MemberTTLCommands.rows, SortedSetCommands.rows, BitmapCommands.rows,
        HyperLogLogCommands.rows, GeoCommands.rows, SortCommands.rows, DumpCommands.rows,
        ScriptCommands.rows, MessageCommands.rows, UserCommands.rows, JSONCommands.rows,
        SearchCommands.rows,
    ]
    return CommandCatalog(
        rows: families.flatMap { $0 }, partitionRows: PartitionRequests.rows,
        modules: [JSONCommands.module, SearchCommands.module])
}
