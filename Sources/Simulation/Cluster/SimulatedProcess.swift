import ControlPlane
import Journal
import Node
import NodeProtocol
import Primitives
import Replication
import Sessions
import Topology

/// A running node: its cores, and what its shell would keep for them.
final class SimulatedProcess {
    let nodeID: NodeID
    let loops: [LoopHost]
    let controlPlane: ControlPlaneHost
    var links: [LinkState] = []
    /// By disk: a read at which the snapshot thread is stalled, and what has completed behind it.
    var stalledReads = SortedMap<Int, (read: DiskOperation, later: [SnapshotOutcome])>()
    /// What the node shows the others of the starts of its process.
    var starts = StartHistory()

    /// The lowest feature version that others must know for a link.
    var clusterFeatureVersion: UInt16 { loops[0].core.clusterFeatureVersion }

    init(nodeID: NodeID, loops: [LoopHost], controlPlane: ControlPlaneHost) {
        self.nodeID = nodeID
        self.loops = loops
        self.controlPlane = controlPlane
    }
}

/// A loop core and its clients' connections.
final class LoopHost {
    var core: LoopCore
    /// By the index of their ids.
    var connections: [ServerConnection?] = []
    var isTurnOpen = false
    var checkCount = 0
    lazy var runner = JobRunner(settings: core.settings)
    /// What the checkers have seen of each group.
    var judged: [GroupProgress?] = []
    /// Empty, with room for a turn's effects.
    var spareEffects: [LoopEffect] = []

    init(_ core: consuming LoopCore) { self.core = core }
}

/// The control plane of a process; in a class so that it can be changed in place.
final class ControlPlaneHost {
    var core: ControlPlaneCore

    init(_ core: consuming ControlPlaneCore) { self.core = core }
}

/// A client's connection at the node's end.
struct ServerConnection {
    var id: ConnectionID
    var stream: StreamID
    /// Whether the core asked not to be given more bytes for now.
    var isPaused = false
    var held: [UInt8] = []
    /// Whether the connection ends once its output is sent.
    var isClosing = false
    /// Whether the client is known to be gone.
    var isGone = false
}

/// A link that a process keeps to another node, for one loop and one kind of frames.
struct LinkState {
    var peer: PeerLink
    /// The index of the node at the peer's address; `nil` when none has it.
    var peerIndex: Int?
    var loop: Int
    var kind: LinkKind
    var stream: StreamID?
    var isUp = false
    /// Raised with each attempt to connect, so that late answers are told apart.
    var attempt: UInt32 = 0
}
