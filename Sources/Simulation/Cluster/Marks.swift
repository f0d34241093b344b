import Telemetry
package import Workloads

/// The faults and rare paths that seeds of every family can reach.
package enum ClusterPath: String, CaseIterable, Sendable {
    case elections
    case crashes
    case powerCuts = "power cuts"
    /// A leader has committed entries that it has not even begun to write, and loses its power at such a moment.
    case commitsAheadOfLog = "commits ahead of the leader's log"
    case powerCutsAheadOfLog = "power cuts ahead of the leader's log"
    case overlappingWrites = "overlapping writes"
    case powerCutsInOverlap = "power cuts with two writes in flight"
    case snapshotsTaken = "snapshots taken"
    case snapshotsInstalled = "snapshots installed"
    case truncations
    case leadershipsLost = "leaderships lost"
    case proposalsLost = "proposals lost"
    case parked
    case redirections
    /// Requests of plain clients that went to another loop or node, and those sent again after a refusal.
    case forwards = "forwarded requests"
    case resentForwards = "forwarded requests sent again"
    case refusals
    case unknownOutcomes = "unknown outcomes"
    case peeks
    case leaseReads = "lease reads"
    case roundReads = "round reads"
    case followerReads = "follower reads"
    case boundReads = "bound reads"
    case tickReads = "tick reads"
    case jointConfigurations = "joint configurations"
    case transfers
    case recycledSegments = "recycled segments"
    case tornTails = "torn tails"
    case amnesiacStarts = "amnesiac starts"
    case clockCorrections = "clock corrections"
    case failedSyncs = "failed syncs"
    case fullDisks = "full disks"
    case hungDisks = "hung disks"
    /// How often a peer's silence woke sleeping shards.
    case missedHeartbeats = "shards woken by silence"
    /// Writes refused because there was no room.
    case diskRefusals = "disk refusals"
    /// Leaderships offered to others because of a disk.
    case handovers
    /// Parts of snapshots written into the room reserved for them.
    case reserveUses = "uses of the snapshot reserve"
    /// Segments made on full disks, in the same reserve.
    case makeshiftSegments = "makeshift segments"
    case allowedLosses = "allowed losses"
    case joinedNodes = "joined nodes"
    /// Replicas that became unusable, and those that were copied again.
    case quarantines
    case rebuilds
    /// Nodes whose places others have taken.
    case replacements
    /// Replicas whose states were spoilt, comparisons in which a majority agreed with a replica, and those
    /// found to differ.
    case spoiltReplicas = "spoilt replicas"
    case stateChecks = "state checks"
    case stateDifferences = "state differences"
    /// Machines that came back with an old copy of their disks.
    case oldCopies = "old copies"
    case corruptTails = "corrupt WAL tails"
    /// Nodes that got another release.
    case upgrades
    /// Votes that were on disk after a restart in the same term.
    case votesKept = "votes kept"
    /// How often a shard clock was found to show the same at the same index.
    case equalStamps = "equal stamps"
    /// Leaders that were elected, and commits, under a joint configuration.
    case jointElections = "joint elections"
    case jointCommits = "joint commits"
    /// Bytes that rotted, writes that landed elsewhere, and writes that were confirmed and never made.
    case rottenBytes = "rotten bytes"
    case misdirectedWrites = "misdirected writes"
    case lostWrites = "lost writes"
    /// Snapshot files that were found corrupt on their way to a follower, and taken again.
    case corruptSnapshots = "damaged snapshots"
    case entriesReadBack = "entries read from the WAL"
    case corruptLogReads = "reads of damaged segments"
    case outdatedLogReads = "reads of recycled segments"
    /// Acknowledged entries that were looked for on disk after a restart.
    case acknowledgementsKept = "acknowledgements kept"
    /// Runs of a cluster of seven nodes.
    case largeClusters = "large clusters"
    /// Lines of clients that waited for entries of a stream, and were served in their order.
    case lines = "lines of waiting clients"
    /// How often the disks of several nodes were corrupt at once.
    case severalCorrupt = "several nodes damaged"
    case writesBesideSilentLinks = "writes beside silent links"
    /// Only seeds with spread keys have them.
    case delegatedReads = "delegated reads"
    case pooledReads = "pooled reads"
}

package typealias Marks = PathMarks<ClusterPath>

extension PathMarks<ClusterPath> {
    /// Name and count of each path. Those that need spread keys or agreeing clocks are listed only if they were reached.
    var all: [(name: String, count: Int)] {
        ClusterPath.allCases.filter {
            self[$0] > 0 || ![.delegatedReads, .pooledReads, .clockCorrections].contains($0)
        }
        .map { ($0.rawValue, self[$0]) }
    }

    mutating func add(_ statistics: LoopStatistics) {
        self[.elections] += statistics.elections
        self[.snapshotsTaken] += statistics.snapshotsTaken
        self[.snapshotsInstalled] += statistics.snapshotsInstalled
        self[.truncations] += statistics.truncations
        self[.leadershipsLost] += statistics.leadershipsLost
        self[.proposalsLost] += statistics.proposalsLost
        self[.parked] += statistics.parked
        self[.redirections] += statistics.redirections
        self[.forwards] += statistics.forwards
        self[.resentForwards] += statistics.forwardRefusals
        self[.refusals] += statistics.refusals
        self[.unknownOutcomes] += statistics.unknownOutcomes
        self[.peeks] += statistics.dryRuns
        self[.leaseReads] += statistics.leaseReads
        self[.roundReads] += statistics.roundReads
        self[.delegatedReads] += statistics.delegatedReads
        self[.pooledReads] += statistics.pooledReads
        self[.followerReads] += statistics.followerReads
        self[.boundReads] += statistics.boundReads
        self[.tickReads] += statistics.tickReads
        self[.fullDisks] += statistics.fullDisks
        self[.overlappingWrites] += statistics.overlappingWrites
        self[.hungDisks] += statistics.hungDisks
        self[.missedHeartbeats] += statistics.missedHeartbeats
        self[.diskRefusals] += statistics.diskRefusals
        self[.handovers] += statistics.handovers
        self[.stateChecks] += statistics.stateChecks
        self[.stateDifferences] += statistics.stateDifferences
        self[.corruptSnapshots] += statistics.corruptSnapshots
        self[.entriesReadBack] += statistics.entriesReadBack
        self[.corruptLogReads] += statistics.corruptLogReads
        self[.outdatedLogReads] += statistics.outdatedLogReads
    }
}
