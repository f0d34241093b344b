import Commands
import Primitives
import Sessions
import ShardState

/// A replica stops before an entry that has crashed this node twice, or that a later release has written
/// (docs/decisions/0011). It keeps its log and its vote; the other shards go on.
extension Replicas {
    // MARK: Later releases

    /// Has a replica go no further: without the entry its state would not be that of the others.
    mutating func halt(
        _ index: ShardIndex, before entry: LogEntry, _ unknown: String,
        using services: inout LoopServices
    ) {
        shards[index].halt(before: entry.index, unknownPart: unknown)
        services.outbox.log(
            .error,
            "group \(shards[index].group) is halted before entry \(entry.index), which a later release has "
                + "written: \(unknown). It resumes once this node is upgraded")
    }

    // MARK: Crashes

    /// Takes note of the entries at which this node's process ended before.
    mutating func haltBeforeCrashedEntries(
        _ crashes: [CrashMark], using services: inout LoopServices
    ) {
        var seen: [CrashMark] = []
        for crash in crashes where !seen.contains(crash) {
            seen.append(crash)
            guard let index = shardIndexes[crash.group],
                shards[index].replica == crash.replica, shards[index].appliedIndex < crash.index
            else { continue }
            let count = crashes.count { $0 == crash }
            let entryName = "entry \(crash.index) of group \(crash.group)"
            guard count >= CrashMark.limit else {
                services.outbox.log(
                    .warning, "this node crashed while applying \(entryName)")
                continue
            }
            shards[index].halt(before: crash.index)
            services.outbox.log(
                .error,
                "group \(crash.group) is halted before \(entryName): this node crashed \(count) times while "
                    + "applying it. To retry, upgrade or remove the file \(CrashMark.fileName) from the data directory"
            )
        }
    }

    /// Whether a halted replica has received as much as it can hold: what it doesn't apply stays in memory
    /// and in the WAL.
    func isFilledUp(_ index: ShardIndex, using services: borrowing LoopServices) -> Bool {
        shards[index].isHalted && shards[index].heldByteCount > services.settings.proposalByteCount
    }

    /// The error for a request to a halted shard.
    package func haltError(of index: ShardIndex, using services: borrowing LoopServices)
        -> CommandError
    {
        let node = services.settings.nodeID
        let reason =
            shards[index].unknownPart == nil
            ? "applying it ended the process of node \(node) time and again"
            : "a later release than that of node \(node) has written it"
        return CommandError(
            "MISCONF Shard \(shards[index].group) is halted at entry \(shards[index].haltIndex ?? .zero): "
                + "\(reason). Its keys can't be used; nothing was done.")
    }
}
