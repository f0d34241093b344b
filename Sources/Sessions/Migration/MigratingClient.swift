import Primitives
import RESP

/// The session state that a standalone client takes to another event loop.
package struct MigratingClient: Sendable {
    package let origin: SessionOrigin
    /// The shards that it has written, for `WAIT`.
    package let writtenGroups: [GroupID]
    /// Received and not yet executed.
    private let input: [UInt8]
    private let clientID: UInt64
    private let state: ClientState?
    private let isAuthenticated: Bool
    private let version: RESPVersion
    private let touchesKeys: Bool
    private let database: DatabaseID

    package init(_ session: borrowing Session, writtenGroups: [GroupID]) {
        self.writtenGroups = writtenGroups
        origin = session.origin
        input = session.input
        clientID = session.clientID
        state = session.client
        isAuthenticated = session.isAuthenticated
        version = session.version
        touchesKeys = session.touchesKeys
        database = session.database
    }

    /// Restores the client's identity, options and input in a new session.
    package func restore(into session: inout Session) {
        session.input = input
        session.clientID = clientID
        session.changeClient { $0 = state ?? $0 }
        session.isAuthenticated = isAuthenticated
        session.version = version
        session.touchesKeys = touchesKeys
        session.database = database
    }
}
