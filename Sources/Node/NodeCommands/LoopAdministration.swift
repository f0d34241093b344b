import NodeProtocol
import Primitives
import Replication
import ScatterGather
import Sessions
import ShardState
import Telemetry
import Topology

/// What a loop keeps for the commands that operate a node.
struct LoopAdministration: Sendable {
    var parameters = LoopParameters()
    var users: UserTable
    var userKnowledge = UserKnowledge.none
    /// The users by all that the directory's log held at the start, until the directory has caught up.
    var formerUsers: (epoch: UInt64, users: SortedMap<UserName, UserRecord>)?
    /// As the shell uses them.
    var tls = TLSSettings()
    var lastTicket: UInt64 = 0
    /// The last reply of `TIME`, in microseconds.
    var lastTime: Int64 = 0
    /// `CONFIG SET` and changes of users on their way, by ticket.
    var changes = SortedMap<UInt64, ParameterChangeWait>()
    /// The queries of peers whose ``TLSPolicy`` the shell is applying, by ticket.
    var policyQueries = SortedMap<UInt64, UInt64>()
    /// The counts of `INFO` at the last `CONFIG RESETSTAT`.
    var baseline = LoopStatistics()
    var errorBaseline = 0
    var resetCount: UInt64 = 0
    var peerCounters = PeerCounters()
    /// On a proxy: what `INFO memory` last showed, and shows again if no node answers.
    var fullestNode: NodeMemory?
    var rates = ServiceRates()
    /// What the home core has been told of.
    var reportedLatency = LatencyHistogram()
    /// What the process uses of its machine, as of the last ``LoopCore/processMeasured(_:)``.
    var processUsage: ProcessUsage?
    /// The most memory that this loop has seen the node use.
    var peakByteCount = 0
    var fsyncBarrier = FsyncBarrier()
    var lastIdleCheckAt = Instant.zero
    var lastBrowserWarningAt: Instant?
    /// See ``LoopCore/noteClientLimit()``.
    var clientLimit = 0
    /// See ``LoopCore/clientID(of:)``.
    var nodeNumber: UInt64 = 0

    /// A client that waits for its change.
    struct ParameterChangeWait: Sendable {
        var ticket: ReplyTicket
        /// The directory's epoch from which on it has the change; `nil` until the home core has answered.
        var epoch: UInt64?
        /// The reply; `nil`: `OK`.
        var count: Int?
        /// What the peers get once this process has accepted it.
        var policy: TLSPolicy?
    }
}
