import Primitives

/// A machine: its clock and disks, and the process on it if there is one.
struct SimulatedNode {
    let index: Int
    let address: Address
    let clientAddress: Address
    var clock: VirtualClock
    /// The WALs' directories, one for each loop, and at the end the directory of the identity file.
    var disks: [VirtualDisk]
    /// Copies of the disks: one that is five to ten seconds old, and a newer one.
    var oldDisks: [VirtualDisk] = []
    var newerDisks: [VirtualDisk] = []
    var copiedAt: UInt64 = 0
    /// The highest that the release on the machine knows.
    var featureVersion = FeatureVersion.newest
    var process: SimulatedProcess?
    /// The identity under which a process last ran here.
    var lastID: NodeID?
    /// The hash of the metadata that the node went by last.
    var followedMetadata: UInt64 = 0
    /// Raised when a process starts or ends; events of an earlier life are stale.
    var life: UInt32 = 0
    var isPaused = false
    /// Until when it is busy with its last turn.
    var busyUntil: UInt64 = 0
    /// Since when the whole machine stands still, its clocks with it.
    var stoppedAt: UInt64?
    /// By machine, until when no datagram of this one gets there.
    var datagramsLostUntil = SortedMap<Int, UInt64>()
    /// By machine, until when a ``Firewall`` refuses this one's connections to it.
    var refusedUntil = SortedMap<Int, UInt64>()
    /// What came while the process was paused, oldest first.
    var deferred: [WorldEvent] = []
    /// Until then, it loses its power as soon as it commits an entry that it has not begun to write.
    var losesPowerAheadOfLogUntil: UInt64 = 0
    /// Whether a start is scheduled.
    var isStarting = false
    /// Whether nothing starts it any more, or not yet.
    var isGone = false
    /// Set while the node has lost power in periodic mode and not caught up since: the latest time up to
    /// which everything that it wrote was certainly on disk.
    var forgotSince: UInt64?
    /// Whether it has dropped an invalid write at a start, and not caught up since.
    var hasDroppedWrite = false

    static let identityFile = "identity"
    var identityDisk: Int { disks.count - 1 }
}

/// A process of a node, as events name it.
struct NodeLife: Equatable, Sendable {
    var node: Int
    var life: UInt32
}
