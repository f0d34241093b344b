import Commands
import Primitives
import PubSub
import Sessions
import ShardState

/// Selects and describes an event loop's clients.
enum ClientList {
    static func clients(
        _ filter: ClientFilter, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> [SessionIndex] {
        services.connections.indices.filter { index in
            guard services.connections[index].isOpen,
                let client = services.connections[index].client, !client.isInternal,
                filter.kind.map({ $0 == (subscribers.isSubscribed(index) ? .subscriber : .normal) })
                    ?? true,
                !filter.isStandaloneOnly || services.connections[index].isStandaloneClient,
                filter.except.map({ services.key(of: index) != $0 }) ?? true,
                filter.ids.map({ $0.contains(services.clientID(of: index)) }) ?? true,
                filter.user.map({ $0 == client.login.user }) ?? true,
                filter.address.map({ services.connections.address(of: index) == $0 }) ?? true,
                filter.localAddress.map({ localAddress(of: index, services) == $0 }) ?? true
            else { return false }
            let age = filter.askedAt.boot.milliseconds(since: client.connectedAt) / 1000
            return filter.age.map { age >= $0 } ?? true
        }
    }

    static func lines(
        _ filter: ClientFilter, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> [ClientLine] {
        clients(filter, subscribers, services).map {
            ClientLine(
                id: services.clientID(of: $0),
                text: describe($0, now: filter.askedAt, subscribers, services))
        }
    }

    /// The id of the client that gets the invalidations; 0: itself; -1 unless it is tracked.
    static func redirection(of index: SessionIndex, _ subscribers: borrowing Subscribers) -> Int64 {
        subscribers.client(index)?.tracker.map { Int64(clamping: $0.options.redirect ?? 0) } ?? -1
    }

    /// One client as `CLIENT LIST` shows it.
    static func describe(
        _ index: SessionIndex, nameByteLimit: Int = .max, now: Moment,
        _ subscribers: borrowing Subscribers, _ services: borrowing LoopServices
    ) -> String {
        describe(
            services.connections[index], at: index, nameByteLimit, now: now, subscribers, services)
    }

    private static func describe(
        _ session: borrowing Session, at index: SessionIndex, _ nameByteLimit: Int, now: Moment,
        _ subscribers: borrowing Subscribers, _ services: borrowing LoopServices
    ) -> String {
        func shown(_ name: [UInt8]) -> String {
            String(decoding: name.prefix(nameByteLimit), as: UTF8.self)
        }
        guard let client = session.client else { return "" }
        let listener = subscribers.client(index)
        let fields: [(String, String)] = [
            ("id", "\(services.clientID(of: index))"),
            ("addr", services.connections.address(of: index)),
            ("laddr", localAddress(of: index, services)), ("fd", "\(index.rawValue)"),
            ("name", shown(client.name)),
            ("age", "\(now.boot.milliseconds(since: client.connectedAt) / 1000)"),
            ("idle", "\(now.boot.milliseconds(since: client.lastActiveAt) / 1000)"),
            ("flags", flags(of: index, subscribers, services)),
            ("db", "\(session.database.number ?? 0)"),
            ("sub", "\(listener?.count(of: .channel) ?? 0)"),
            ("psub", "\(listener?.count(of: .pattern) ?? 0)"),
            ("ssub", "\(listener?.count(of: .shardChannel) ?? 0)"),
            (
                "multi",
                session.transaction.isOpen ? "\(session.transaction.commandCount)" : "-1"
            ), ("watch", "\(session.transaction.watchedCount)"), ("qbuf", "\(session.input.count)"),
            ("qbuf-free", "0"),
            ("argv-mem", "0"), ("multi-mem", "\(session.transaction.byteCount)"), ("rbs", "0"),
            ("rbp", "0"), ("obl", "0"),
            ("oll", "0"), ("omem", "\(session.unsentByteCount + session.replies.readyByteCount)"),
            ("tot-mem", "\(session.bufferByteCount)"), ("events", "r"),
            (
                "cmd",
                client.lastCommand < 0
                    ? "NULL" : services.executor.table.commands[client.lastCommand].fullName
            ), ("user", "\(client.login.user)"),
            ("redir", "\(redirection(of: index, subscribers))"),
            ("resp", "\(session.version.rawValue)"),
            ("lib-name", shown(client.libraryName)),
            ("lib-ver", shown(client.libraryVersion)),
        ]
        return fields.map { "\($0.0)=\($0.1)" }.joined(separator: " ")
            + (client.speaksTLS ? " tls=1" : "")
    }

    private static func localAddress(of index: SessionIndex, _ services: borrowing LoopServices)
        -> String
    {
        guard let node = services.cluster.metadata.nodes[services.settings.nodeID],
            case .client(let listener, _) = services.connections[index].origin
        else { return services.settings.proxyListener?.description ?? "?:0" }
        let own = services.cluster.primaries(on: node.id).dropFirst(services.settings.loopIndex)
            .first
        return switch listener {
        case .plain: node.addresses.plain.description
        case .replica:
            services.cluster.metadata.sentinels.replicaPorts[node.id]?.description ?? "?:0"
        case .cluster: node.addresses.cluster.description
        case .loop: own?.address.description ?? "?:0"
        }
    }

    private static func flags(
        of index: SessionIndex, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> String {
        var flags = ""
        let listener = subscribers.client(index)
        if listener?.isMonitor == true { flags += "O" }
        if listener?.isSubscribed == true { flags += "P" }
        if services.connections[index].transaction.isOpen { flags += "x" }
        if services.isBlocked(index) { flags += "b" }
        if let tracker = listener?.tracker {
            flags +=
                "t" + (tracker.isRedirectBroken ? "R" : "")
                + (tracker.options.isBroadcast ? "B" : "")
        }
        if let client = services.connections[index].client {
            if client.isReadOnly { flags += "r" }
            if client.isEvictionExempt { flags += "e" }
        }
        if !services.connections[index].touchesKeys { flags += "T" }
        if services.connections[index].isClosing { flags += "c" }
        return flags.isEmpty ? "N" : flags
    }
}
