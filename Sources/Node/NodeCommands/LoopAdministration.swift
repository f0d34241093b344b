import Primitives
import ScatterGather
import ShardState

/// What a loop keeps for the commands that operate a node.
struct LoopAdministration: Sendable {
    var parameters = LoopParameters()
    /// As the shell uses them.
    var tls = TLSSettings()
    /// The last reply of `TIME`, in microseconds.
    var lastTime: Int64 = 0
    var peerCounters = PeerCounters()
    var keySamplePolls = KeySamplePolls()
    var inventoryPolls = InventoryPolls()
    var fsyncBarrier = FsyncBarrier()
    var lastIdleCheckAt = Instant.zero
    var rdbSaves: RDBSaves
    var lastSaveWarningAt: Instant?
    var lastBrowserWarningAt: Instant?
    var isOwnZoneEmpty = false
    /// See ``LoopCore/noteClientLimit()``.
    var clientLimit = 0
}
