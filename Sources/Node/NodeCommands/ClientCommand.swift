import Commands
import Primitives
import PubSub
import RESP
import Sessions
import ShardState

/// `CLIENT` and its subcommands. Listing, closing and pausing clients concerns the whole node: every loop
/// does its part. On the standalone port, some also concern other nodes (``PeerQuery``).
enum ClientCommand {
    /// Runs any subcommand but `TRACKING`.
    static func run(
        _ request: borrowing Request, from index: SessionIndex, now: Moment,
        _ access: AccessControl, _ subscribers: inout Subscribers, _ services: inout LoopServices
    ) throws(CommandError) -> ServerAction {
        let isStandaloneClient = services.connections[index].isStandaloneClient
        switch request.text(1).uppercased() {
        case "NO-TOUCH" where !services.connections[index].hasNoPendingReplies:
            return .done(.wait(.replies))
        case "LIST": return .query(.clientList(try listFilter(request, index, now: now, services)))
        case "KILL": return .query(try killQuery(request, index, now: now, access, services))
        case "UNBLOCK": return .query(try unblockQuery(request))
        case "PAUSE":
            let (kind, milliseconds) = try pauseArguments(request)
            if isStandaloneClient { return .pauseCluster(kind, milliseconds: milliseconds) }
            return .query(.pause(kind, until: now.boot.advanced(milliseconds: milliseconds)))
        case "UNPAUSE" where isStandaloneClient || services.connections.clusterPause.isActive:
            let version = ClusterPause.version(
                after: services.connections.clusterPause.version, now: now)
            return .query(.clusterPause(.unpause(version: version)))
        case "UNPAUSE": return .query(.unpause)
        default:
            return .done(
                services.answer(Requester(index)) { services throws(CommandError) in
                    try answer(request, index, now: now, &subscribers, &services)
                })
        }
    }

    /// Runs a subcommand that concerns the connection itself.
    static func answer(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment,
        _ subscribers: inout Subscribers, _ services: inout LoopServices
    ) throws(CommandError) {
        switch request.text(1).uppercased() {
        case "ID": services.connections.writer.integer(Int64(services.clientID(of: index)))
        case "GETNAME":
            let name = services.connections[index].client?.name ?? []
            if name.isEmpty {
                services.connections.writer.null()
            } else {
                services.connections.writer.bulk(name)
            }
        case "SETNAME":
            let name = try clientName(request[2])
            services.connections[index].changeClient { $0.name = name }
            services.connections.writer.ok()
        case "SETINFO": try setInfo(request, index, &services)
        case "INFO":
            services.connections.writer.verbatim(
                ClientList.describe(index, now: now, subscribers, services) + "\n")
        case "REPLY": try setReplyMode(request, index, &services)
        case "NO-EVICT":
            let isExempt = try isOn(request.text(2))
            services.connections[index].changeClient { $0.isEvictionExempt = isExempt }
            services.connections.writer.ok()
        case "NO-TOUCH":
            let touchesKeys = try !isOn(request.text(2))
            services.connections[index].touchesKeys = touchesKeys
            services.connections.writer.ok()
        case "MAX-STALENESS": try allowStaleness(request, index, &services)
        case "GETREDIR":
            services.connections.writer.integer(ClientList.redirection(of: index, subscribers))
        case "TRACKINGINFO":
            writeTrackingInfo(of: index, subscribers, into: &services.connections.writer)
        case "CACHING": try turnCaching(request.text(2), of: index, &subscribers, &services)
        default: throw UnknownCommand.subcommandError(for: request, container: "client")
        }
    }

    private static func allowStaleness(
        _ request: borrowing Request, _ index: SessionIndex, _ services: inout LoopServices
    ) throws(CommandError) {
        let limit = StalenessRules.millisecondLimit
        guard let bound = request.integer(2).map({ Int($0) }), 0...limit ~= bound else {
            throw CommandError("ERR the bound must be 0 to \(limit) milliseconds")
        }
        guard services.connections[index].isStandaloneClient else {
            throw CommandError(
                "ERR stale reads are served on the standalone port (listen.plain, usually 6379)")
        }
        services.connections[index].changeClient { $0.stalenessMilliseconds = bound }
        services.connections.mayReadStale = true
        services.connections.writer.ok()
    }

    private static func isOn(_ word: String) throws(CommandError) -> Bool {
        switch word.uppercased() {
        case "ON": true
        case "OFF": false
        default: throw .syntax
        }
    }

    private static func writeTrackingInfo(
        of index: SessionIndex, _ subscribers: borrowing Subscribers, into writer: inout ReplyWriter
    ) {
        let tracker = subscribers.client(index)?.tracker
        let (flags, prefixes) = (tracker?.flags ?? ["off"], tracker?.options.prefixes ?? [])
        writer.map(3)
        writer.bulk("flags")
        writer.set(flags.count)
        for flag in flags { writer.bulk(flag) }
        writer.pair("redirect", ClientList.redirection(of: index, subscribers))
        writer.bulk("prefixes")
        writer.array(prefixes.count)
        for prefix in prefixes.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            writer.bulk(prefix)
        }
    }

    private static func turnCaching(
        _ word: String, of index: SessionIndex, _ subscribers: inout Subscribers,
        _ services: inout LoopServices
    ) throws(CommandError) {
        guard let options = subscribers.client(index)?.tracker?.options else {
            throw CommandError(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
            )
        }
        let answer = word.uppercased()
        guard answer == "YES" || answer == "NO" else { throw .syntax }
        guard answer == "YES" ? options.optsIn : options.optsOut else {
            throw CommandError(
                "ERR CLIENT CACHING \(answer) is only valid when tracking is enabled in "
                    + "\(answer == "YES" ? "OPTIN" : "OPTOUT") mode.")
        }
        subscribers.clients[index].tracker?.isCachingTurned = true
        services.connections.writer.ok()
    }

    private static func setReplyMode(
        _ request: borrowing Request, _ index: SessionIndex, _ services: inout LoopServices
    ) throws(CommandError) {
        let next = services.connections[index].replies.next
        switch request.text(2).uppercased() {
        case "ON":
            services.connections[index].muting.turnOn(next: next)
            services.connections.writer.ok()
        case "OFF": services.connections[index].muting.turnOff(next: next)
        case "SKIP": services.connections[index].muting.skipNext()
        default: throw .syntax
        }
    }

    static func clientName(_ bytes: Span<UInt8>) throws(CommandError) -> [UInt8] {
        try printable(
            bytes,
            "ERR Client names cannot contain spaces, newlines or special characters.")
    }

    private static func printable(_ bytes: Span<UInt8>, _ refusal: String) throws(CommandError)
        -> [UInt8]
    {
        for position in 0..<bytes.count where !(0x21...0x7E ~= bytes[position]) {
            throw CommandError(refusal)
        }
        return [UInt8](copying: bytes)
    }

    private static func setInfo(
        _ request: borrowing Request, _ index: SessionIndex, _ services: inout LoopServices
    ) throws(CommandError) {
        let attribute = request.text(2).lowercased()
        guard attribute == "lib-name" || attribute == "lib-ver" else {
            throw CommandError("ERR Unrecognized option '\(request.text(2))'")
        }
        let value = try printable(
            request[3],
            "ERR \(attribute) cannot contain spaces, newlines or special characters.")
        if attribute == "lib-name" {
            services.connections[index].changeClient { $0.libraryName = value }
            PromotedReplicaClients.admit(index, &services)
        } else {
            services.connections[index].changeClient { $0.libraryVersion = value }
        }
        services.connections.writer.ok()
    }

    private static func listFilter(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment,
        _ services: borrowing LoopServices
    ) throws(CommandError) -> ClientFilter {
        var filter = ClientFilter(askedAt: now)
        filter.isStandaloneOnly = services.connections[index].isStandaloneClient
        guard request.count > 2 else { return filter }
        switch (request.text(2).uppercased(), request.count) {
        case ("TYPE", 4): filter.kind = try kind(named: request.text(3))
        case ("ID", 4...):
            var ids: [UInt64] = []
            for position in 3..<request.count {
                guard let id = request.integer(position), id > 0 else {
                    throw CommandError("ERR Invalid client ID")
                }
                ids.append(UInt64(id))
            }
            filter.ids = ids
            filter.isStandaloneOnly = false
        default: throw .syntax
        }
        return filter
    }

    private static func kind(named type: String) throws(CommandError) -> ClientFilter.Kind {
        let name = type.lowercased()
        guard ["normal", "master", "replica", "slave", "pubsub"].contains(name) else {
            throw CommandError("ERR Unknown client type '\(type)'")
        }
        return name == "normal" ? .normal : name == "pubsub" ? .subscriber : .replication
    }

    private static func killQuery(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment, _ access: AccessControl,
        _ services: borrowing LoopServices
    ) throws(CommandError) -> NodeQuery {
        var filter = ClientFilter(askedAt: now)
        filter.asker = services.key(of: index)
        if request.count == 3 {
            filter.address = request.text(2)
            return .killClients(filter, isOldForm: true)
        }
        guard request.count % 2 == 0 else { throw .syntax }
        filter.except = services.key(of: index)
        for position in stride(from: 2, to: request.count, by: 2) {
            let value = request.text(position + 1)
            switch request.text(position).uppercased() {
            case "ID":
                guard let id = request.integer(position + 1), id > 0 else {
                    throw CommandError("ERR client-id should be greater than 0")
                }
                filter.ids = [UInt64(id)]
            case "TYPE": filter.kind = try kind(named: request.text(position + 1))
            case "ADDR": filter.address = value
            case "LADDR": filter.localAddress = value
            case "USER":
                filter.user = UserName(request.copy(position + 1))
                guard filter.user.flatMap({ access.users.entries[$0] }) != nil else {
                    throw CommandError("ERR No such user '\(value)'")
                }
            case "SKIPME":
                switch value.lowercased() {
                case "yes": filter.except = services.key(of: index)
                case "no": filter.except = nil
                default: throw .syntax
                }
            case "MAXAGE":
                guard let age = request.integer(position + 1) else {
                    throw CommandError("ERR maxage is not an integer or out of range")
                }
                guard age > 0 else { throw CommandError("ERR maxage should be greater than 0") }
                filter.age = Int(age)
            default: throw .syntax
            }
        }
        return .killClients(filter, isOldForm: false)
    }

    private static func unblockQuery(_ request: borrowing Request) throws(CommandError) -> NodeQuery
    {
        var isError = false
        if request.count == 4 {
            switch request.text(3).uppercased() {
            case "TIMEOUT": break
            case "ERROR": isError = true
            default: throw CommandError("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
            }
        } else if request.count > 4 {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "client")
        }
        guard let id = request.integer(2) else { throw .notInteger }
        return .unblock(id: UInt64(clamping: id), isError: isError)
    }

    private static func pauseArguments(_ request: borrowing Request) throws(CommandError) -> (
        PauseKind, milliseconds: Int
    ) {
        var kind = PauseKind.all
        guard request.count <= 4 else {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "client")
        }
        if request.count == 4 {
            switch request.text(3).uppercased() {
            case "WRITE": kind = .writes
            case "ALL": break
            default: throw CommandError("ERR CLIENT PAUSE mode must be WRITE or ALL")
            }
        }
        let milliseconds = try request.timeout(2)
        return (kind, min(Int(milliseconds), PauseNotice.millisecondLimit))
    }
}
