import Client
import Commands
import Keyspace
import Primitives
import ShardState
import Topology

/// Relates the shard clocks of a backup to those of the cluster that restores it. All times are in milliseconds.
///
/// Fencing tokens and the times inside values come from a shard's own clock, which stays off for long after the nodes' clocks were set.
/// Invariant: once ``checkOrder()`` and, in another cluster, ``raiseTokens()`` have succeeded, new tokens exceed those of the backup.
struct RestoreClocks {
    /// One shard of the backup.
    struct Source: Equatable, Sendable {
        let time: Int64
        let wallTime: Int64
        let lastToken: UInt64

        fileprivate var lag: Int64 { wallTime - time }
    }

    /// A shard's clock can trail by a few seconds after an election, which is worth waiting for.
    private static let waitMilliseconds: Int64 = 10_000
    /// No correction is smaller.
    private static let toleranceMilliseconds: Int64 = 2_000

    private let caller: ClusterCaller
    private let sources: [Source]
    /// How far the tokens of a periodic database may be ahead.
    private let lead: Int64
    /// The times are those of the earliest shard.
    private(set) var target: (keyCount: Int, time: Int64, wallTime: Int64)

    /// Waits for a cluster that is only a little behind.
    init(of backup: BackupSummary, _ caller: ClusterCaller) throws(BackupFailure) {
        (self.caller, sources) = (caller, backup.clocks)
        let mayLead = backup.header.parameters.value(named: DurabilityRules.parameterName) != nil
        lead = mayLead ? Int64(ShardDurability.tokenLeadMilliseconds) : 0
        target = try caller.totals()
        guard deficit > 0, deficit <= Self.waitMilliseconds + lead else { return }
        ClusterCaller.sleep(.milliseconds(deficit + 100))
        target = try caller.totals()
    }

    /// How far the cluster is behind the backup, both by its own clocks and by wall time.
    private var deficit: Int64 {
        let time = sources.map(\.time).max() ?? 0
        let wallTime = sources.map(\.wallTime).max() ?? 0
        return min(time - target.time, wallTime - target.wallTime) + lead
    }

    /// Fails if the nodes' clocks are behind the backup, so that stream IDs would repeat.
    func checkOrder() throws(BackupFailure) {
        guard deficit > 0 else { return }
        throw .refused(
            "the cluster's clock is \(deficit / 1000 + 1) s behind the time of the backup: "
                + "correct the nodes' clocks first")
    }

    /// The option of `BACKUP.WRITE` that ends a value of another cluster.
    func lastWords() throws(BackupFailure) -> [[UInt8]] {
        // The greatest shift of any pair of shards, so that no lease ends early.
        let lag = try caller.clockCorrection().wallTime(of: target.time) - target.time
        let shift = (sources.map(\.lag).max() ?? 0) - lag
        if try caller.accepts("FOREIGN 0 NX 0") { return words("FOREIGN \(shift)") }
        guard abs(shift) < Self.toleranceMilliseconds else { throw Self.oldClusterFailure }
        return words("LAST")
    }

    /// Raises the tokens above the backup's, and above those that its cluster may have issued since.
    func raiseTokens() throws(BackupFailure) {
        let times = sources.map { source in
            let reached = max(source.time, Int64(clamping: source.lastToken / 1000))
            return max(source.time + lead, reached + max(0, target.wallTime - source.wallTime))
        }
        guard let time = times.max(), time > target.time else { return }
        guard let error = try caller.errors(ofEmptyWrite: "TOKENS \(time + 1)").first else {
            return
        }
        guard !error.hasPrefix("ERR syntax") else {
            guard time - target.time < Self.toleranceMilliseconds else {
                throw Self.oldClusterFailure
            }
            return ClusterCaller.sleep(.milliseconds(time - target.time))
        }
        throw .unavailable(
            "nothing was restored: the cluster can't raise its fencing tokens: \(error)")
    }

    private static var oldClusterFailure: BackupFailure {
        .needsUpgrade(
            "a backup of a cluster whose clocks were set", to: FeatureVersion.clockCorrections)
    }
}
