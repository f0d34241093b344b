import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// `CLIENT` and its subcommands. Listing, closing and pausing clients concerns the whole node: every loop
/// does its part. On the standalone port, some also concern other nodes (``PeerQuery``).
extension LoopCore {
    mutating func client(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition {
        if request[1].equalsIgnoringCase(text: "tracking") {
            return track(request, row: row, from: index, now: now)
        }
        if request[1].equalsIgnoringCase(text: "no-touch"),
            !services.connections[index].hasNoPendingReplies
        {
            return .wait(.replies)
        }
        let query: NodeQuery?
        do throws(CommandError) {
            if request[1].equalsIgnoringCase(text: "pause"),
                services.connections[index].isStandaloneClient
            {
                let (kind, milliseconds) = try pauseArguments(request)
                return pauseCluster(kind, milliseconds: milliseconds, for: index, now: now)
            }
            query = try clientQuery(request, index, now: now)
        } catch {
            return services.refuse(Requester(index), error)
        }
        if let query {
            let disposition = run(query, for: index, now: now)
            return services.connections[index].isClosing ? .close : disposition
        }
        let reply = services.connections.beginReply(to: Requester(index))
        do throws(CommandError) {
            try answer(.client, request, index, now: now)
        } catch {
            services.connections.writer.error(error.text)
        }
        services.endReply(reply)
        return .executed
    }

    /// The query for a subcommand that concerns the clients of all loops; `nil` for another one.
    private func clientQuery(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) -> NodeQuery? {
        switch text(request[1]).uppercased() {
        case "LIST": .clientList(try listFilter(request, index, now: now))
        case "KILL": try killQuery(request, index, now: now)
        case "UNBLOCK": try unblockQuery(request)
        case "PAUSE": try pauseQuery(request, now: now)
        case "UNPAUSE"
        where services.connections[index].isStandaloneClient
            || services.connections.clusterPause.isActive:
            .clusterPause(
                .unpause(
                    version: ClusterPause.version(
                        after: services.connections.clusterPause.version, now: now)))
        case "UNPAUSE": .unpause
        default: nil
        }
    }

    /// Runs a subcommand that concerns the connection itself.
    mutating func ownClient(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) {
        switch text(request[1]).uppercased() {
        case "ID": services.connections.writer.integer(Int64(clientID(of: index)))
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
        case "SETINFO": try setInfo(request, index)
        case "INFO": services.connections.writer.verbatim(describe(index, now: now) + "\n")
        case "REPLY": try setReplyMode(request, index)
        case "NO-EVICT":
            let isExempt = try isOn(request[2])
            services.connections[index].changeClient { $0.isEvictionExempt = isExempt }
            services.connections.writer.ok()
        case "NO-TOUCH":
            let touchesKeys = try !isOn(request[2])
            services.connections[index].touchesKeys = touchesKeys
            services.connections.writer.ok()
        case "GETREDIR": services.connections.writer.integer(redirection(of: index))
        case "TRACKINGINFO": writeTrackingInfo(of: index)
        case "CACHING": try turnCaching(request[2], of: index)
        default: throw UnknownCommand.subcommandError(for: request, container: "client")
        }
    }

    private func isOn(_ word: Span<UInt8>) throws(CommandError) -> Bool {
        switch text(word).uppercased() {
        case "ON": true
        case "OFF": false
        default: throw .syntax
        }
    }

    /// The id of the client that gets the invalidations; 0: itself; -1 unless it is tracked.
    private func redirection(of index: SessionIndex) -> Int64 {
        subscribers.client(index)?.tracker.map { Int64(clamping: $0.options.redirect ?? 0) } ?? -1
    }

    private mutating func writeTrackingInfo(of index: SessionIndex) {
        let tracker = subscribers.client(index)?.tracker
        let (flags, prefixes) = (tracker?.flags ?? ["off"], tracker?.options.prefixes ?? [])
        services.connections.writer.map(3)
        services.connections.writer.bulk("flags")
        services.connections.writer.set(flags.count)
        for flag in flags { services.connections.writer.bulk(flag) }
        services.connections.writer.bulk("redirect")
        services.connections.writer.integer(redirection(of: index))
        services.connections.writer.bulk("prefixes")
        services.connections.writer.array(prefixes.count)
        for prefix in prefixes.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            services.connections.writer.bulk(prefix)
        }
    }

    private mutating func turnCaching(_ word: Span<UInt8>, of index: SessionIndex)
        throws(CommandError)
    {
        guard let options = subscribers.client(index)?.tracker?.options else {
            throw CommandError(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
            )
        }
        let answer = text(word).uppercased()
        guard answer == "YES" || answer == "NO" else { throw .syntax }
        guard answer == "YES" ? options.optsIn : options.optsOut else {
            throw CommandError(
                "ERR CLIENT CACHING \(answer) is only valid when tracking is enabled in "
                    + "\(answer == "YES" ? "OPTIN" : "OPTOUT") mode.")
        }
        subscribers.clients[index].tracker?.isCachingTurned = true
        services.connections.writer.ok()
    }

    private mutating func setReplyMode(
        _ request: borrowing Request, _ index: SessionIndex
    ) throws(CommandError) {
        let next = services.connections[index].replies.next
        switch text(request[2]).uppercased() {
        case "ON":
            services.connections[index].muting.turnOn(next: next)
            services.connections.writer.ok()
        case "OFF": services.connections[index].muting.turnOff(next: next)
        case "SKIP": services.connections[index].muting.skipNext()
        default: throw .syntax
        }
    }

    // MARK: Names

    func clientName(_ bytes: Span<UInt8>) throws(CommandError) -> [UInt8] {
        try printable(
            bytes,
            "ERR Client names cannot contain spaces, newlines or special characters.")
    }

    private func printable(
        _ bytes: Span<UInt8>, _ refusal: String
    ) throws(CommandError) -> [UInt8] {
        for position in 0..<bytes.count where !(0x21...0x7E ~= bytes[position]) {
            throw CommandError(refusal)
        }
        return [UInt8](copying: bytes)
    }

    private mutating func setInfo(
        _ request: borrowing Request, _ index: SessionIndex
    ) throws(CommandError) {
        let attribute = text(request[2]).lowercased()
        guard attribute == "lib-name" || attribute == "lib-ver" else {
            throw CommandError("ERR Unrecognized option '\(text(request[2]))'")
        }
        let value = try printable(
            request[3],
            "ERR \(attribute) cannot contain spaces, newlines or special characters.")
        if attribute == "lib-name" {
            services.connections[index].changeClient { $0.libraryName = value }
        } else {
            services.connections[index].changeClient { $0.libraryVersion = value }
        }
        services.connections.writer.ok()
    }

    // MARK: Queries

    private func listFilter(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) -> ClientFilter {
        var filter = ClientFilter(askedAt: now)
        filter.isStandaloneOnly = services.connections[index].isStandaloneClient
        guard request.count > 2 else { return filter }
        switch (text(request[2]).uppercased(), request.count) {
        case ("TYPE", 4): filter.kind = try kind(named: request[3])
        case ("ID", 4...):
            var ids: [UInt64] = []
            for position in 3..<request.count {
                guard let id = integer(request[position]), id > 0 else {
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

    private func kind(named type: Span<UInt8>) throws(CommandError) -> ClientFilter.Kind {
        let name = text(type).lowercased()
        guard ["normal", "master", "replica", "slave", "pubsub"].contains(name) else {
            throw CommandError("ERR Unknown client type '\(text(type))'")
        }
        return name == "normal" ? .normal : name == "pubsub" ? .subscriber : .replication
    }

    private func killQuery(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) -> NodeQuery {
        var filter = ClientFilter(askedAt: now)
        filter.asker = key(of: index)
        if request.count == 3 {
            filter.address = text(request[2])
            return .killClients(filter, isOldForm: true)
        }
        guard request.count % 2 == 0 else { throw .syntax }
        filter.except = key(of: index)
        for position in stride(from: 2, to: request.count, by: 2) {
            let value = text(request[position + 1])
            switch text(request[position]).uppercased() {
            case "ID":
                guard let id = integer(request[position + 1]), id > 0 else {
                    throw CommandError("ERR client-id should be greater than 0")
                }
                filter.ids = [UInt64(id)]
            case "TYPE": filter.kind = try kind(named: request[position + 1])
            case "ADDR": filter.address = value
            case "LADDR": filter.localAddress = value
            case "USER":
                filter.user = UserName(request.copy(position + 1))
                guard filter.user.flatMap({ administration.users.entries[$0] }) != nil else {
                    throw CommandError("ERR No such user '\(value)'")
                }
            case "SKIPME":
                switch value.lowercased() {
                case "yes": filter.except = key(of: index)
                case "no": filter.except = nil
                default: throw .syntax
                }
            case "MAXAGE":
                guard let age = integer(request[position + 1]) else {
                    throw CommandError("ERR maxage is not an integer or out of range")
                }
                guard age > 0 else { throw CommandError("ERR maxage should be greater than 0") }
                filter.age = Int(age)
            default: throw .syntax
            }
        }
        return .killClients(filter, isOldForm: false)
    }

    private func unblockQuery(_ request: borrowing Request) throws(CommandError) -> NodeQuery {
        var isError = false
        if request.count == 4 {
            switch text(request[3]).uppercased() {
            case "TIMEOUT": break
            case "ERROR": isError = true
            default:
                throw CommandError("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
            }
        } else if request.count > 4 {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "client")
        }
        guard let id = integer(request[2]) else { throw .notInteger }
        return .unblock(id: UInt64(clamping: id), isError: isError)
    }

    private func pauseQuery(
        _ request: borrowing Request, now: Moment
    ) throws(CommandError) -> NodeQuery {
        let (kind, milliseconds) = try pauseArguments(request)
        return .pause(kind, until: now.boot.advanced(milliseconds: milliseconds))
    }

    private func pauseArguments(
        _ request: borrowing Request
    ) throws(CommandError) -> (PauseKind, milliseconds: Int) {
        var kind = PauseKind.all
        guard request.count <= 4 else {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "client")
        }
        if request.count == 4 {
            switch text(request[3]).uppercased() {
            case "WRITE": kind = .writes
            case "ALL": break
            default: throw CommandError("ERR CLIENT PAUSE mode must be WRITE or ALL")
            }
        }
        guard let milliseconds = integer(request[2]) else {
            throw CommandError("ERR timeout is not an integer or out of range")
        }
        guard milliseconds >= 0 else { throw CommandError("ERR timeout is negative") }
        return (kind, min(Int(milliseconds), PauseNotice.millisecondLimit))
    }
}

/// The clients of this loop, as commands about clients see them.
extension LoopCore {
    /// Redis's client id, which no client of another node has: from bit 36 on it holds the node's number,
    /// which is that of its replica of group 0 when this process learnt it. It is 0 until the directory has
    /// the node.
    func clientID(of index: SessionIndex) -> UInt64 {
        firstClientID + services.connections[index].clientID
    }

    /// A proxy has no number, so its IDs start at a random point above those of nodes.
    /// All stay below 2⁵³, which JavaScript represents exactly.
    var firstClientID: UInt64 {
        let random: UInt64 = services.settings.nodeID.rawValue >> 13
        let isProxy = services.settings.proxyListener != nil
        return isProxy ? 1 << 52 | random : administration.nodeNumber << nodeNumberShift
    }

    /// Learns the node's number, once.
    mutating func adoptNodeNumber() {
        guard administration.nodeNumber == 0 else { return }
        administration.nodeNumber =
            services.cluster.directory.nodes[services.settings.nodeID]?.directoryReplica.rawValue
            ?? 0
    }

    private func clients(_ filter: ClientFilter) -> [SessionIndex] {
        services.connections.indices.filter { index in
            guard services.connections[index].isOpen,
                let client = services.connections[index].client,
                filter.kind.map({ $0 == (subscribers.isSubscribed(index) ? .subscriber : .normal) })
                    ?? true,
                !filter.isStandaloneOnly || services.connections[index].isStandaloneClient,
                filter.except.map({ key(of: index) != $0 }) ?? true,
                filter.ids.map({ $0.contains(clientID(of: index)) }) ?? true,
                filter.user.map({ $0 == client.login.user }) ?? true,
                filter.address.map({ services.connections.address(of: index) == $0 }) ?? true,
                filter.localAddress.map({ localAddress(of: index) == $0 }) ?? true
            else { return false }
            let age = filter.askedAt.boot.milliseconds(since: client.connectedAt) / 1000
            return filter.age.map { age >= $0 } ?? true
        }
    }

    func clientLines(_ filter: ClientFilter) -> [ClientLine] {
        clients(filter).map {
            ClientLine(id: clientID(of: $0), text: describe($0, now: filter.askedAt))
        }
    }

    /// Closes clients; the one that asks for it has its reply first.
    ///
    /// - Returns: How many.
    mutating func kill(_ filter: ClientFilter, now: Moment) -> Int {
        let killed = clients(filter)
        for index in killed {
            if filter.asker == key(of: index) {
                services.connections.close(index, into: &services.outbox)
            } else {
                drop(index, now: now)
            }
        }
        return killed.count
    }

    /// Whether no other node or proxy can have a client with this ID. The client may be on any event loop.
    func isLocal(clientID id: UInt64) -> Bool {
        administration.nodeNumber > 0 && id >> nodeNumberShift == administration.nodeNumber
            || client(withID: id) != nil
    }

    func client(withID id: UInt64) -> SessionIndex? {
        services.connections.indices.first {
            services.connections[$0].isOpen && services.connections[$0].hasSocket
                && clientID(of: $0) == id
        }
    }

    /// Ends a client's `WAIT`, or the wait of its request to be served.
    ///
    /// - Returns: Whether it was one of this loop, and waited.
    mutating func unblock(_ id: UInt64, isError: Bool, now: Moment) -> Bool {
        guard let index = client(withID: id),
            services.connections[index].waitNumber != nil
                || services.connections[index].waitsToBeServed
        else { return false }
        let ending = isError ? WaitEnding.error : .timeOut
        if let number = services.connections[index].waitNumber, isError {
            gathers.setFailure(CommandError.unblockedByClient.text, of: number)
        }
        let key = key(of: index)
        services.outbox.postToOtherLoops(.unblocked(key.connection))
        replicas.endWaits(of: key)
        endFsyncWait(services.connections[index].waitNumber)
        endWait(of: index, ending, now: now)
        if services.connections[index].usesForwarding {
            _ = forwarding.unblock(index, ending, using: &services)
        }
        return true
    }

    /// Ends the wait of a session's request, if it waits on this loop to be served.
    mutating func endWait(of index: SessionIndex, _ ending: WaitEnding, now: Moment) {
        if let place = services.connections[index].waitingPlace {
            replicas.endWait(at: place, ending, now: now, using: &services)
        }
        unblockFanOuts(of: index, ending, now: now)
        takeReplicaEvents(now: now)
    }

    /// Whether a client counts as blocked: in a `WAIT`, by a `CLIENT PAUSE`, or since its request waits to be served.
    func isBlocked(_ index: SessionIndex) -> Bool {
        switch services.connections[index].waitReason {
        case .pause: true
        case .replies:
            services.connections[index].waitNumber != nil
                || services.connections[index].waitsToBeServed
        case .leader, .backlog, .busy, .memory, .longRequest, .longReply, .round, .readIndex,
            .output,
            .pendingReplies,
            .turn, .migration,
            nil:
            false
        }
    }

    /// The narrowest pause that would hold a request back; `nil` when the present one doesn't.
    func pause(
        holding request: borrowing Request, row: Int, _ kind: DispatchTable.Kind,
        from index: SessionIndex, now: Moment
    )
        -> PauseKind?
    {
        guard services.connections[index].hasSocket else { return nil }
        let command = services.executor.table.commands[row]
        // Restarting a node doesn't end a cluster-wide pause, so a mistaken one must be cancellable, after a library's handshake.
        if command.traits.contains(.passesPause) {
            return services.connections.pause.holdsBack(.all, now: now.boot) ? .all : nil
        }
        let least: PauseKind =
            switch kind {
            case .write: pause(holdingWrite: request, row: row, now: now)
            case .session(.flushall), .session(.flushdb), .session(.backupWrite): .writes
            case .session(.scripts) where command.flags.contains(.write): .writes
            case .session(.exec) where services.connections[index].transaction.isHeldByWritePause:
                .writes
            case .read, .session: .all
            }
        return services.connections.isPaused(least, now: now.boot) ? least : nil
    }

    /// Scripts that declare `no-writes` pass a write pause. Every shard has the loaded scripts and functions, but a follower may lag.
    @inline(never)
    func pause(holdingWrite request: borrowing Request, row: Int, now: Moment) -> PauseKind {
        guard services.connections.mayBePaused,
            services.connections.isPaused(.writes, now: now.boot),
            case .run(let form)? = services.executor.table.rows[row].script,
            ScriptCall.mayOnlyRead(form, request)
        else { return .writes }
        for shard in replicas.shardIndexes.values {
            guard let machine = replicas.shards[shard].machine,
                let call = try? ScriptCall(form, request, in: &machine.scripts)
            else { continue }
            return call.flags.contains(.noWrites) ? .all : .writes
        }
        // A proxy knows no script. In a cluster-wide pause the leader decides.
        guard services.connections.pause.holdsBack(.writes, now: now.boot) else { return .all }
        return form == .text ? .writes : .unknownScript
    }

    // MARK: Description

    private func localAddress(of index: SessionIndex) -> String {
        guard let node = services.cluster.directory.nodes[services.settings.nodeID],
            case .client(let listener, _) = services.connections[index].origin
        else { return services.settings.proxyListener?.description ?? "?:0" }
        let own = services.cluster.primaries(on: node.id).dropFirst(services.settings.loopIndex)
            .first
        return switch listener {
        case .plain: node.addresses.plain.description
        case .replica:
            services.cluster.directory.sentinels.replicaPorts[node.id]?.description ?? "?:0"
        case .cluster: node.addresses.cluster.description
        case .loop: own?.address.description ?? "?:0"
        }
    }

    private func flags(of index: SessionIndex) -> String {
        var flags = ""
        let listener = subscribers.client(index)
        if listener?.isMonitor == true { flags += "O" }
        if listener?.isSubscribed == true { flags += "P" }
        if services.connections[index].transaction.isOpen { flags += "x" }
        if isBlocked(index) { flags += "b" }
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

    /// One client as `CLIENT LIST` shows it.
    func describe(_ index: SessionIndex, nameByteLimit: Int = .max, now: Moment) -> String {
        func shown(_ name: [UInt8]) -> String {
            String(decoding: name.prefix(nameByteLimit), as: UTF8.self)
        }
        return describe(services.connections[index], at: index, shown: shown, now: now)
    }

    private func describe(
        _ session: borrowing Session, at index: SessionIndex, shown: ([UInt8]) -> String,
        now: Moment
    ) -> String {
        guard let client = session.client else { return "" }
        let listener = subscribers.client(index)
        let fields: [(String, String)] = [
            ("id", "\(clientID(of: index))"), ("addr", services.connections.address(of: index)),
            ("laddr", localAddress(of: index)), ("fd", "\(index.rawValue)"),
            ("name", shown(client.name)),
            ("age", "\(now.boot.milliseconds(since: client.connectedAt) / 1000)"),
            ("idle", "\(now.boot.milliseconds(since: client.lastActiveAt) / 1000)"),
            ("flags", flags(of: index)), ("db", "\(session.database.number ?? 0)"),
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
            (
                "tot-mem",
                "\(session.input.count + session.output.count + session.replies.heldByteCount + session.transaction.byteCount)"
            ), ("events", "r"),
            (
                "cmd",
                client.lastCommand < 0
                    ? "NULL" : services.executor.table.commands[client.lastCommand].fullName
            ), ("user", "\(client.login.user)"), ("redir", "\(redirection(of: index))"),
            ("resp", "\(session.version.rawValue)"),
            ("lib-name", shown(client.libraryName)),
            ("lib-ver", shown(client.libraryVersion)),
        ]
        return fields.map { "\($0.0)=\($0.1)" }.joined(separator: " ")
            + (client.speaksTLS ? " tls=1" : "")
    }
}

/// A client ID has its node's number above so many bits.
private let nodeNumberShift: UInt64 = 36
