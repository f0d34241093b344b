import NodeProtocol
import Primitives

/// A loop of a node that forwards requests of its standalone clients to this one.
package struct ForwardOrigin: Sendable {
    package struct Key: Comparable, Sendable {
        package var node: NodeID
        package var loop: Int

        package init(node: NodeID, loop: Int) {
            self.node = node
            self.loop = loop
        }

        package static func < (left: Self, right: Self) -> Bool {
            left.node == right.node ? left.loop < right.loop : left.node < right.node
        }
    }

    /// Tells one process of the node from the next.
    package let incarnation: UInt64
    /// The sessions of each connection's channels, by the connection's index.
    private var sessions: [[(connection: ConnectionID, group: GroupID, session: SessionIndex)]] = []
    private var silentMilliseconds = 0
    /// The highest attempt that this loop was asked to settle. None up to it may begin any more, though its frames may still arrive.
    package var lastSettled: UInt64 = 0

    package init(incarnation: UInt64) { self.incarnation = incarnation }

    package mutating func noteHeard() { silentMilliseconds = 0 }

    /// - Returns: Whether the silence has reached `limit` with this call.
    package mutating func addSilence(milliseconds: Int, limit: Int) -> Bool {
        guard silentMilliseconds < limit else { return false }
        silentMilliseconds += milliseconds
        return silentMilliseconds >= limit
    }

    package func sessions(of connection: ConnectionID) -> [SessionIndex] {
        let index = Int(connection.index)
        return index < sessions.count ? sessions[index].map(\.session) : []
    }

    package func session(of connection: ConnectionID, to group: GroupID) -> SessionIndex? {
        let index = Int(connection.index)
        guard index < sessions.count else { return nil }
        return sessions[index].first { $0.group == group && $0.connection == connection }?.session
    }

    package mutating func add(
        _ session: SessionIndex, of connection: ConnectionID, to group: GroupID
    ) {
        let index = Int(connection.index)
        while sessions.count <= index { sessions.append([]) }
        sessions[index].append((connection, group, session))
    }

    package mutating func remove(_ session: SessionIndex, of connection: ConnectionID) {
        sessions[Int(connection.index)].removeAll { $0.session == session }
    }

    package var allSessions: [SessionIndex] { sessions.joined().map(\.session) }
}
