import Commands
package import NodeProtocol
package import Primitives
import RESP
import Sessions
import ShardState
package import Telemetry

/// Who a connection is, what it may do, and `ACL`. Rights are checked once, on the client's node (docs/decisions/0055).
extension LoopCore {
    // MARK: Admission

    /// Does a request while clients are paused, or some listen, or some users may not do everything. Otherwise none of this costs anything.
    @inline(never)
    mutating func screen(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        let (index, found) = (requester.session, row)
        if services.connections[index].hasSocket, awaitsUsers(now: now) {
            return .wait(.leader(.directory))
        }
        if let rights = services.connections[index].rights,
            !services.connections[index].transaction.isExecuting,
            let error = refusal(of: request, row: found, by: rights, index, now: now)
        {
            return services.refuse(requester, error)
        }
        if services.connections.mayActAsReplica,
            let disposition = ReplicaPort.refuseWrite(row: found, for: requester, &services)
                ?? StrandedClients.sendAway(
                    request, row: found, kind, for: requester, now: now.boot, replicas, &services)
        {
            return disposition
        }
        if services.connections.mayBePaused,
            !services.connections[index].transaction.isExecuting,
            let pause = pause(holding: request, row: found, kind, from: index, now: now)
        {
            return .wait(.pause(pause))
        }
        if services.executor.table.rows[found].mayRunScript,
            services.connections[index].isOnReplicaPort,
            let bytes = ReplicaPort.readOnlyForm(of: request)
        {
            var frame = RequestFrame()
            guard var readRow = services.executor.parseKept(bytes.span, into: &frame) else {
                preconditionFailure("the read-only form of a script call can't be read")
            }
            return dispatchAmongListeners(
                Request(bytes: bytes.span, frame: frame),
                services.executor.table.rows[readRow].kind, for: requester, slot: hint,
                row: &readRow, now: now)
        }
        return dispatchAmongListeners(
            request, kind, for: requester, slot: hint, row: &row, now: now)
    }

    // MARK: Logging in

    /// Makes a connection `default`, which is let in if that needs no password.
    mutating func logOut(_ index: SessionIndex) {
        let login = administration.users.login(as: .standard, password: nil)
        services.connections[index].changeClient { $0.login = login ?? .initial }
        services.connections[index].isAuthenticated = login != nil
    }

    mutating func authenticate(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment
    ) throws(CommandError) {
        guard request.count <= 3 else { throw .syntax }
        guard request.count == 3 || administration.users.standard.user.needsPassword else {
            throw CommandError(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        let name = request.count == 3 ? request.copy(1) : UserName.standard.bytes
        enter(
            try login(as: name, password: request.copy(request.count - 1), index, now: now), index)
        services.connections.writer.ok()
    }

    mutating func login(
        as name: [UInt8], password: [UInt8], _ index: SessionIndex, now: Moment
    ) throws(CommandError) -> Login {
        if let login = administration.users.login(as: UserName(name), password: password) {
            return login
        }
        if administration.userKnowledge == .none, name != UserName.standard.bytes {
            throw .loadingUsers
        }
        let user = UserName(Array(name.prefix(UserName.byteLimit)))
        noteDenial(
            AccessLog.Event(
                reason: .auth, context: .toplevel, object: Array("AUTH".utf8), user: user),
            of: index, now: now)
        throw CommandError("WRONGPASS invalid username-password pair or user is disabled.")
    }

    mutating func enter(_ login: Login, _ index: SessionIndex) {
        services.connections[index].changeClient { $0.login = login }
        services.connections[index].isAuthenticated = true
    }

    /// The users, for the Sentinel port; `nil` while a starting node may still know revoked passwords.
    package var knownUsers: UserTable? {
        [.current, .old].contains(administration.userKnowledge) ? administration.users : nil
    }

    /// Adds a denial on the Sentinel port to `ACL LOG`.
    package mutating func noteDenial(_ event: AccessLog.Event, ofSentinelClient address: Address) {
        services.executor.deny(event, client: "addr=\(address)")
    }

    // MARK: Rights

    /// Whether a client's request must wait until the node knows the newest users.
    mutating func awaitsUsers(now: Moment) -> Bool {
        guard case .awaited(let end) = administration.userKnowledge else { return false }
        // The request is tried again, since its client may have been logged out.
        if now.boot >= end { goByUsers(.old) }
        return true
    }

    /// Why a client may not send a request; the denial is logged.
    mutating func refusal(
        of request: borrowing Request, row: Int, by rights: Rights, _ index: SessionIndex,
        now: Moment
    ) -> CommandError? {
        guard let denial = deny(request, row: row, by: rights, index, now: now) else { return nil }
        let error = denial.error(for: request, row: row)
        guard case .session(.exec) = services.executor.table.rows[row].kind else { return error }
        return CommandError("EXECABORT Transaction discarded because of: \(error.text)")
    }

    mutating func deny(
        _ request: borrowing Request, row: Int, by rights: Rights, _ index: SessionIndex,
        now: Moment
    ) -> Denial? {
        guard let denial = rights.denial(of: request, row: row, work: &services.executor.workInTurn)
        else { return nil }
        if services.connections[index].client?.isExporting == true { return nil }
        noteDenial(
            AccessLog.Event(
                reason: AccessLog.Reason(denial),
                context: services.connections[index].transaction.isOpen ? .multi : .toplevel,
                object: denial.object(in: request, row: row), user: rights.user), of: index,
            now: now)
        return denial
    }

    private mutating func noteDenial(_ event: AccessLog.Event, of index: SessionIndex, now: Moment)
    {
        services.executor.deny(event, client: describe(index, nameByteLimit: 256, now: now))
        services.executor.workInTurn += workOfDenial
    }

    /// Goes on with a request that is allowed. A script takes its user's rights along; a queued one at `EXEC`.
    mutating func dispatchAllowed(
        _ request: borrowing Request, _ kind: DispatchTable.Kind, for requester: Requester,
        slot hint: SlotID?, row: inout Int, now: Moment
    ) -> Disposition {
        guard services.executor.table.rows[row].mayRunScript,
            !services.connections[requester.session].transaction.isOpen,
            let rights = services.connections[requester.session].rights
        else { return dispatch(request, kind, for: requester, slot: hint, row: &row, now: now) }
        let bytes = ScriptRights.adding(rights, to: request)
        var frame = RequestFrame()
        guard services.executor.parseKept(bytes.span, into: &frame) == row else {
            preconditionFailure("a script with rights can't be read")
        }
        return dispatch(
            Request(bytes: bytes.span, frame: frame), kind, for: requester, slot: hint, row: &row,
            now: now)
    }

    /// The request of an `EXEC` by the rights of this moment: an error takes the place of a command that they don't allow any
    /// more, and scripts have them.
    ///
    /// - Throws: Why nothing of it may be done.
    mutating func reviewed(
        _ transaction: borrowing Request, by rights: Rights, _ index: SessionIndex, now: Moment
    ) throws(CommandError) -> [UInt8] {
        let queued = TransactionRequest.queued(in: transaction) ?? 0..<0
        let limit = services.largeWriteByteLimit
        var made: [UInt8] = []
        var frame = RequestFrame()
        made.append(header: "*", Int64(transaction.count))
        for position in 0..<transaction.count {
            let word = transaction[position]
            guard queued.contains(position), let kind = TransactionRequest.Queued(word),
                kind != .reply,
                let row = services.executor.parseKept(word.extracting(1...), into: &frame)
            else {
                made.append(bulk: word)
                continue
            }
            let request = Request(bytes: word.extracting(1...), frame: frame)
            if let error = deny(request, row: row, by: rights, index, now: now)?.lateError(
                for: request)
            {
                // The others must not run without their guard.
                guard kind == .command else {
                    throw CommandError("EXECABORT Transaction discarded because of: \(error.text)")
                }
                let reply = Array("-\(error.text)\r\n".utf8)
                if services.cluster.directory.level < ApplyLevel.onceWithoutRights {
                    made.append(.reply, reply.span)
                } else {
                    made.append(denied: word, reply: reply)
                }
            } else if services.executor.table.rows[row].mayRunScript {
                made.append(.command, ScriptRights.adding(rights, to: request).span)
            } else {
                made.append(bulk: word)
            }
            guard made.count <= limit else { throw .writeTooLarge(limit) }
        }
        return made
    }

    // MARK: Changes

    /// Goes by the directory's users. What was committed before a restart isn't known without a leader: so the whole log counts.
    mutating func adoptUsers(now: Moment) {
        let (directory, former) = (services.cluster.directory, administration.formerUsers)
        let newer = former.flatMap { $0.epoch > directory.epoch ? $0.users : nil }
        if administration.users.follow(newer ?? directory.users) {
            noteRestrictions()
            for index in socketSessions { adoptUser(of: index, now: now) }
        }
        guard administration.userKnowledge == .none, directory.isCreated || former != nil else {
            return
        }
        let patience = services.settings.userPatienceMilliseconds
        guard patience > 0 else { return goByUsers(.old) }
        administration.userKnowledge = .awaited(until: now.boot.advanced(milliseconds: patience))
        noteRestrictions()
    }

    /// Serves clients by the users that are known now. Who has logged in until now has done so by older ones.
    mutating func goByUsers(_ knowledge: UserKnowledge) {
        administration.userKnowledge = knowledge
        noteRestrictions()
        for index in socketSessions where services.connections[index].isAuthenticated {
            guard let login = services.connections[index].client?.login,
                administration.users.login(as: login.user, proofs: login.proofs) == nil
            else { continue }
            if subscribers.listens(index) {
                services.connections.doom(index)
            } else {
                logOut(index)
            }
        }
    }

    private var socketSessions: [SessionIndex] {
        services.connections.indices.filter {
            services.connections[$0].takesRequests && services.connections[$0].hasSocket
        }
    }

    private mutating func noteRestrictions() {
        var isWaiting = false
        if case .awaited = administration.userKnowledge { isWaiting = true }
        services.connections.hasRestrictions = isWaiting || administration.users.hasRestrictions
    }

    mutating func adoptUser(of index: SessionIndex, now: Moment) {
        guard services.connections[index].isAuthenticated,
            let login = services.connections[index].client?.login
        else { return logOut(index) }
        guard let entry = administration.users.entries[login.user],
            entry.createdEpoch == login.createdEpoch
        else {
            cancelBlockingRequest(of: index, now: now)
            // Who has removed its own user is answered first.
            let isAsking = administration.changes.values.contains {
                $0.ticket.session.index == index
            }
            return isAsking
                ? services.connections.close(index, into: &services.outbox)
                : services.connections.doom(index)
        }
        guard entry.rights !== login.rights else { return }
        services.connections[index].changeClient { $0.login.rights = entry.rights }
        guard let rights = entry.rights else { return }
        let isMonitor = subscribers.listens(index) && subscribers.clients[index].isMonitor
        if !subscribers.mayGoOn(index, by: rights)
            || isMonitor && refusal(ofKept: monitorRequest, by: rights, index, now: now) != nil
        {
            cancelBlockingRequest(of: index, now: now)
            services.connections.doom(index)
        } else if services.connections[index].blocking.isStarted,
            let error = refusal(
                ofKept: services.connections[index].blocking.request, by: rights, index, now: now)
        {
            cancelBlockingRequest(of: index, denial: error.text, now: now)
            // A leader of an earlier release doesn't confirm the cancellation.
            if services.cluster.directory.level < ApplyLevel.keepalives {
                services.connections.doom(index)
            }
        }
    }

    /// Why a request that is still in progress is no longer allowed.
    private mutating func refusal(
        ofKept bytes: [UInt8], by rights: Rights, _ index: SessionIndex, now: Moment
    ) -> CommandError? {
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes.span, into: &frame) else {
            preconditionFailure("a request that was kept can't be read")
        }
        return refusal(
            of: Request(bytes: bytes.span, frame: frame), row: row, by: rights, index, now: now)
    }

    mutating func change(
        _ kind: UserWish.Kind, for index: SessionIndex
    ) -> Disposition {
        ask(.users(UserWish(kind: kind, setting: administration.users.setting)), for: index)
    }

    // MARK: ACL

    mutating func acl(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment
    ) -> Disposition {
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        let name = services.executor.table.commands[row].name
        do throws(CommandError) {
            if ["cat", "genpass", "log"].contains(name), request.count > 3 {
                throw UnknownCommand.subcommandSyntaxError(for: request, container: "acl")
            }
            let words =
                ["setuser", "deluser"].contains(name)
                ? (2..<request.count).map { request.copy($0) } : []
            switch name {
            case "setuser":
                return change(
                    .set(try UserReplies.newName(words[0]), rules: Array(words.dropFirst())),
                    for: index)
            case "deluser": return change(.remove(try removed(words)), for: index)
            case "log": return run(try logQuery(request, index, now: now), for: index, now: now)
            default: break
            }
        } catch {
            return services.refuse(Requester(index), error)
        }
        let reply = services.connections.beginReply(to: Requester(index))
        do throws(CommandError) {
            try answer(acl: name, request, index)
        } catch {
            services.connections.writer.error(error.text)
        }
        services.endReply(reply)
        return .executed
    }

    private func removed(_ words: [[UInt8]]) throws(CommandError) -> [UserName] {
        guard !words.contains(UserName.standard.bytes) else {
            throw CommandError("ERR The 'default' user cannot be removed")
        }
        guard words.count <= removedLimit else {
            throw CommandError("ERR \(removedLimit) users can be removed at a time")
        }
        return words.filter { $0.count <= UserName.byteLimit }.map(UserName.init)
    }

    private func logQuery(_ request: borrowing Request, _ index: SessionIndex, now: Moment)
        throws(CommandError)
        -> NodeQuery
    {
        let isClusterWide =
            services.connections[index].isStandaloneClient
            && services.cluster.allKnow(ApplyLevel.clusterWideControls)
        if request.count > 2, request[2].equalsIgnoringCase(text: "reset") {
            return isClusterWide ? .resetClusterAccessLog : .resetAccessLog
        }
        guard let wanted = request.count > 2 ? integer(request[2]) : 10 else { throw .notInteger }
        let count = Int(max(0, wanted))
        return isClusterWide
            ? .clusterAccessLog(count: count, at: now.boot) : .accessLog(count: count, at: now.boot)
    }

    private mutating func answer(
        acl subcommand: String, _ request: borrowing Request, _ index: SessionIndex
    ) throws(CommandError) {
        let users = administration.users.entries
        let named = request.count > 2 ? users[UserName(request.copy(2))] : nil
        switch subcommand {
        case "cat": try UserReplies.categories(request, into: &services.connections.writer)
        case "dryrun":
            guard let named else { throw CommandError("ERR User '\(text(request[2]))' not found") }
            try UserReplies.dryRun(request, named.rights, into: &services.connections.writer)
        case "genpass":
            guard let draw = services.settings.drawSecret else {
                throw CommandError("ERR this node has no source of secrets")
            }
            try UserReplies.makePassword(request, drawing: draw, into: &services.connections.writer)
        case "getuser":
            guard let named else { return services.connections.writer.null() }
            UserReplies.describe(named.user, into: &services.connections.writer)
        case "list", "users":
            services.connections.writer.array(users.count)
            for (name, entry) in users {
                services.connections.writer.bulk(
                    subcommand == "users"
                        ? name.bytes : UserReplies.line(of: entry.user, named: name))
            }
        case "load":
            throw CommandError(
                "ERR This Redis instance is not configured to use an ACL file. The cluster keeps its users: send "
                    + "each line of the file as ACL SETUSER")
        case "save": services.connections.writer.ok()
        case "whoami":
            services.connections.writer.bulk(
                services.connections[index].client?.login.user.bytes ?? [])
        default: throw UnknownCommand.subcommandError(for: request, container: "acl")
        }
    }
}

/// What it takes to describe a client for `ACL LOG`; see ``CommandReport/work``.
private let workOfDenial = 16 << 10
private let removedLimit = 1000
private let monitorRequest = Array("*1\r\n$7\r\nMONITOR\r\n".utf8)
