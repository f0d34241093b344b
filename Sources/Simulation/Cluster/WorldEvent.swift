import NodeProtocol
import Primitives
import Sessions
import Topology

/// What happens in the world at some time. The large ones are kept elsewhere: events are copied often.
enum WorldEvent: Sendable {
    case tick(NodeLife, loop: Int)
    case controlPlaneTick(NodeLife)
    case endTurn(NodeLife, loop: Int)
    indirect case post(NodeLife, CoreMessage, from: CoreID, to: CoreID)
    indirect case relay(NodeLife, RelayedWork, from: Int, to: Int)
    /// The fsync of a segment ends, which covers what was written before `since`.
    case segmentSynced(NodeLife, loop: Int, segment: UInt64, since: UInt64)
    case diskDone(NodeLife, disk: Int)
    /// The stall of a snapshot thread ends.
    case readResumes(NodeLife, disk: Int)
    case stream(StreamEvent)
    /// A worker thread is done; the job is run at this moment.
    case jobDone(NodeLife, loop: Int, WorkerJob)
    /// A node's link to another one has sent all that it had.
    case linkIsFree(NodeLife, loop: Int, to: NodeID)
    case datagram(from: Int, to: Int, [UInt8])
    /// A process tries to make a link.
    case dial(NodeLife, link: Int)
    /// Its first bytes have come to the other node.
    case handshake(NodeLife, link: Int, attempt: UInt32)
    case accept(client: Int, node: Int, ListenerKind, StreamID)
    case clientConnected(client: Int, StreamID)
    case clientRefused(client: Int, StreamID)
    case writable(NodeLife, loop: Int, ConnectionID)
    case clientWake(client: Int, token: UInt64)
    case start(node: Int)
    case fault(Int)
    indirect case step(FaultStep)
    case errand
    case supervise
}

/// A part of a fault that comes after its beginning.
enum FaultStep: Sendable {
    case restore(paths: [Cut])
    case calm(Weather)
    case resume(node: Int)
    case speed(node: Int, DiskSpeed)
    /// The node's disks have room and do their work again.
    case mendDisks(node: Int)
    /// The machine gets the release that knows this feature version.
    case install(node: Int, featureVersion: UInt16)
    case crash(node: Int)
    case powerCut(node: Int)
    case powerCutOfVoters
    case isolate(node: Int, for: UInt64)
    case deafen(node: Int, for: UInt64)
    case split(for: UInt64)
    /// A virtual machine is paused for a while.
    case stopMachine(for: UInt64)
    case hunt(GroupID, remaining: Int)
    case transfer(remaining: Int)
    case endOfBurst
    /// Disks take up writes and finish none, until every machine loses power.
    case stallDisks(for: UInt64)
    /// Every machine loses power while wall clocks go back.
    case rebootAll
    case loseMajority
    case corruption(FaultKind, remaining: Int)
    /// The machine of the node with this id gets an old copy of its disks or corrupt WAL tails, and another one is cut off.
    case restoreCopy(Int, NodeID, cutOff: Int)
    case rollback(remaining: Int)
    case growth(GrowthPlan.Event)
    /// The operator takes the removal of a node back.
    case keep(NodeID)
    case beginSplit(SplitTrouble)
    /// See ``World/awaitSplit(of:_:count:until:)``.
    case awaitSplit(GroupID, SplitTrouble, count: Int, until: UInt64)
    /// Some replica of the group is quarantined.
    case loseReplica(of: GroupID)
    case changeSpreadRules
    case interruptLoan(atHome: Bool)
}

/// One cut on the path from one host to another.
struct Cut: Equatable, Sendable {
    var from: Int
    var to: Int
}

/// What a stream carries.
enum WorldPayload: Sendable {
    case frame(PeerFrame)
    case bytes([UInt8])
}

/// What a stream is for, and who is at its ends.
enum StreamPurpose: Sendable {
    /// A process's link, which the acceptor has let in as of this start; frames arrive at the accepting node's loop of
    /// this index.
    case link(
        NodeLife, NodeID, ProcessStart, index: Int, acceptor: NodeLife, acceptingLoop: Int)
    case client(Int, acceptor: NodeLife, acceptingLoop: Int, ConnectionID)
    /// A client's connection that no process has accepted yet.
    case dialing(Int)
}
