/// The source servers that one cutover has made refuse writes. It ends with either ``keep()`` or ``undo()``.
struct WriteFence {
    private struct Closed {
        var server: SourceServer
        var undo: [String]
        var persists: Bool
    }

    private static let rewrite = "CONFIG REWRITE"

    private let tell: (Follower.Event) -> Void
    /// Includes a server whose reply was lost.
    private var closed: [Closed] = []

    init(tell: @escaping (Follower.Event) -> Void) { self.tell = tell }

    /// - Parameters:
    ///   - server: A primary, or a replica, on which the setting takes effect with its promotion.
    ///   - isReplica: Which of those it is.
    ///   - persists: Whether ``keep()`` saves the setting in the server's configuration file.
    /// - Throws: ``BackupFailure/refused(_:)`` if the server denies `CONFIG`.
    mutating func close(_ server: SourceServer, isReplica: Bool, persists: Bool)
        throws(BackupFailure)
    {
        let (commands, undo) = try server.commandsToRefuseWrites()
        let address = server.access.address
        tell(
            .stopping(address, isReplica: isReplica, undo: undo + (persists ? [Self.rewrite] : [])))
        closed.append(Closed(server: server, undo: undo, persists: persists))
        try server.run(commands)
    }

    func keep() {
        for entry in closed where entry.persists {
            do throws(BackupFailure) {
                try entry.server.run([Self.rewrite])
                tell(.persisted(entry.server.access.address))
            } catch {
                tell(
                    .trouble(
                        "warning: \(entry.server.access.address) accepts writes again if it restarts, so stop the sentinels first: \(error)"
                    ))
            }
        }
    }

    /// Also rewrites the configuration files: an earlier cutover, or Sentinel during a failover, may have saved the fence.
    func undo() {
        for entry in closed {
            let address = entry.server.access.address
            guard (try? entry.server.run(entry.undo)) != nil else {
                let commands = entry.undo + (entry.persists ? [Self.rewrite] : [])
                tell(
                    .trouble(
                        "\(address) may still refuse writes: send it \(commands.joined(separator: ", and "))"
                    ))
                continue
            }
            do throws(BackupFailure) {
                if entry.persists { try entry.server.run([Self.rewrite]) }
            } catch {
                tell(
                    .trouble(
                        "warning: \(address) may refuse writes again if it restarts, so check min-replicas-to-write in its configuration file: \(error)"
                    ))
            }
        }
    }
}
