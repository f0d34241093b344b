import Commands
import Primitives
import Sessions
import ShardState

/// The connections beyond `maxclients`, through which an operator can find and close the others.
///
/// Invariant: there are at most ``DescriptorPlan/spareClientCount``, all on the event loop that accepts connections.
struct SpareClients {
    static let refusal = CommandError("ERR max number of clients reached")
    private static var idleMilliseconds: Int { 2000 }

    /// Oldest first.
    private var sessions: [SessionReference] = []

    var isEmpty: Bool { sessions.isEmpty }

    /// Whether such a connection may run the command.
    static func allows(_ kind: DispatchTable.Kind) -> Bool {
        guard case .session(let command) = kind else { return false }
        return [.auth, .hello, .info, .client, .config, .acl, .command, .quit].contains(command)
    }

    /// Takes a new connection. It displaces the oldest one that has run no `INFO`, `CONFIG` or the like, or else the oldest.
    mutating func add(_ index: SessionIndex, _ services: inout LoopServices) {
        removeEnded(&services)
        if sessions.count == DescriptorPlan.spareClientCount {
            let position = sessions.firstIndex { !Self.isAdministering($0.index, services) } ?? 0
            Self.turnAway(sessions.remove(at: position).index, &services)
        }
        services.connections[index].changeClient { $0.isSpare = true }
        sessions.append(services.connections.reference(to: index))
        assert(sessions.count <= DescriptorPlan.spareClientCount, "\(sessions.count) spare clients")
        services.connections.hasSpareClients = true
    }

    /// Closes the idle ones.
    mutating func tick(now: Instant, _ services: inout LoopServices) {
        removeEnded(&services)
        for session in sessions where services.connections[session.index].isAnswered {
            let activeAt = services.connections[session.index].client?.lastActiveAt ?? now
            if now.milliseconds(since: activeAt) >= Self.idleMilliseconds {
                Self.turnAway(session.index, &services)
            }
        }
    }

    /// Answers with the usual error at `maxclients`, and closes the connection.
    static func turnAway(_ index: SessionIndex, _ services: inout LoopServices) {
        services.statistics.refusedConnections += 1
        _ = services.refuse(Requester(index), refusal)
        services.connections.close(index, into: &services.outbox)
    }

    private mutating func removeEnded(_ services: inout LoopServices) {
        sessions.removeAll {
            services.connections.session($0) == nil || services.connections[$0.index].isClosing
        }
        services.connections.hasSpareClients = !sessions.isEmpty
    }

    /// Libraries send `AUTH`, `HELLO` and `CLIENT SETINFO` on every connection.
    private static func isAdministering(_ index: SessionIndex, _ services: borrowing LoopServices)
        -> Bool
    {
        guard services.connections[index].isAuthenticated,
            let row = services.connections[index].client?.lastCommand, row >= 0
        else { return false }
        let command = services.executor.table.commands[row]
        return command.flags.contains(.admin) || command.sessionCommand == .info
    }
}
