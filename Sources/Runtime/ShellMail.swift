import ControlPlane
import EventLoop
import NodeProtocol
import Primitives
import Sessions
import Telemetry
import Topology

/// What the threads of a node tell a loop's shell.
enum ShellMail: Sendable {
    case core(CoreMessage, from: CoreID, to: CoreID)
    case relayed(RelayedWork, from: Int)
    /// A socket that loop 0 has accepted for this loop.
    case client(descriptor: Int32, ListenerKind, ConnectionPlaces.Place)
    case peer(descriptor: Int32, ConnectionPlaces.Place)
    /// A connection that another loop has served until now.
    indirect case migratedClient(DetachedConnection, MigratingClient, ConnectionPlaces.Place)
    indirect case migratedLink(DetachedConnection, LinkHandshake, LinkAgreement)
    /// To loop 0: a frame for the control plane, which came over another loop's link.
    case controlPlaneFrame(from: NodeID, [UInt8])
    /// Keep links to exactly these nodes, and show them these starts of this node's process.
    case links([PeerLink], StartHistory)
    /// To loop 0: may another node's link, which the loop numbered so, carry frames?
    case linkProven(LinkIdentity, link: Int, loop: Int)
    /// The answer.
    case linkDecided(NodeID, ProcessStart, link: Int, Admission)
    /// To loop 0: a link that was admitted has ended.
    case linkEnded(NodeID, ProcessStart)
    /// To loop 0: the node refuses this one, as if on an old copy of its data directory.
    case refused(by: NodeID)
    /// To loop 0: the node's forced recovery has abandoned this one.
    case abandoned(by: NodeID)
    /// To loop 0: the node runs a release that is too old for the cluster: it knows nothing above this feature version.
    case outdated(NodeID, featureVersion: UInt16)
    /// Close what the node has connected to this loop.
    case disconnect(NodeID)
    case proxyLink(ProxyRouter.Mail, ProxyRoute)
    case proxyCounts(@Sendable (ProxyCounts?) -> Void)
    /// To a proxy's loop.
    case proxyStatus(@Sendable (ProxyStatus) -> Void)
    /// To loop 0: hand over what this node leads, then end cleanly.
    case drain
    /// To loop 0: leave the cluster for good, if that is possible, then end cleanly.
    case leave
    /// Answer what clients have sent, then disconnect them.
    case disconnectClients
    /// To loop 0: the sending loop has disconnected its clients.
    case clientsDisconnected
    /// End cleanly.
    case stop
    /// End at once.
    case abandon
    /// To loop 0: call this with the state of the cluster.
    case status(@Sendable (ClusterStatus) -> Void)
    /// To loop 0: call this with what the nodes did lately, and with the time.
    case history(@Sendable (ActivityHistory, Instant) -> Void)
    /// To loop 0: the data directory was measured.
    case directory(DirectoryMeasures)
    /// Call this with what the loop counts.
    case metrics(@Sendable (LoopReport) -> Void)
    /// To loop 0: call this with the answers to the observer's earlier polls.
    indirect case keySamples(
        observer: UInt64, KeySampleAnswers.Poll, @Sendable (KeySampleAnswers) -> Void)
    /// To loop 0: send the polls, and call this with the answers if they are complete.
    indirect case inventory([InventoryPoll], @Sendable (InventoryPoll.Answers?) -> Void)
    /// To loop 0: send the request on. Call this with the reason if it is refused, else with `nil`.
    case request(AdminRequest, @Sendable (String?) -> Void)
    /// To loop 0: call this with the verdict on a login to the admin port.
    indirect case adminLogin(AdminLogin, address: String, @Sendable (AdminAccess.Verdict) -> Void)
    case credentials(NodeCredentials)
    /// The answer to a ``LoopEffect/changeTLS(ticket:_:)`` whose first parameter has this name.
    case tlsChanged(ticket: UInt64, String, failure: String?)
    /// From the first event loop's ``RDBSave``.
    case rdbSaveStarted
    case rdbSaveEnded(RDBSaveOutcome)
    case jobFinished(WorkerJob)
    /// Take another turn.
    case wake
}
