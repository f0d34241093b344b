import NodeProtocol
import Sessions
import Topology

/// What the event loop must do to complete a server command. A command that throws instead is refused.
enum ServerAction {
    case done(Disposition)
    case query(NodeQuery)
    case changeMetadata(MetadataRequest)
    case changeTLS([ParameterValue])
    case pauseCluster(PauseKind, milliseconds: Int)
}
