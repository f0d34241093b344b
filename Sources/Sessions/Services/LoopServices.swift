import Commands
import NodeProtocol
import Primitives
import RESP
import ShardState
import Telemetry

/// What every component of a loop uses. It is lent for the length of a call; none of its parts knows another, nor
/// the components above it (docs/internals/architecture.md).
package struct LoopServices: ~Copyable {
    private let addressOnly = AddressOnly()
    /// Constant on a node; a proxy takes over ``InheritedSettings``.
    package var settings: LoopSettings
    package var connections: Connections
    package var executor: CommandExecutor
    package var outbox: Outbox
    package var cluster: ClusterView
    /// For elections and the seeds of entries.
    package var generator: SeededGenerator
    package var statistics = LoopStatistics()
    package var loadProfiler = LoadProfiler()
    package var stalls = StallDetector()
    package var channelOwners = ChannelOwners()
    package var countMirror = CountMirror()
    /// Whether a push may soon need a ``RequeueCredit``. Until then, only blocking pops earn one.
    package var creditsTakenJobs = false
    /// What a client or another node has sent, while a long request in it is being executed: whoever keeps the request can
    /// share this. See ``array(of:)``.
    package var longInput: [UInt8] = []
    var waiting = WaitingRequests()

    /// From a request's suspension until its shard's state is lent, within one call.
    package var suspended: SuspendedRequest?
    package var probation: Probation
    /// The last flushes that this loop has logged, for the console.
    package private(set) var recentFlushes: [FlushNotice] = []
    private static let recentFlushLimit = 20

    package init(_ settings: LoopSettings, seed: UInt64) {
        self.settings = settings
        probation = Probation(
            settings.startDoubt, electionMilliseconds: settings.raft.electionMilliseconds)
        generator = SeededGenerator(seed: seed)
        connections = Connections(settings)
        executor = CommandExecutor(settings, seed: seed)
        outbox = Outbox(settings, incarnation: generator.next())
        cluster = ClusterView(settings)
    }

    /// The array that holds the request and nothing else, to be shared; empty if there is none.
    package func array(of request: borrowing Request) -> [UInt8] {
        longInput.span.isIdentical(to: request.bytes) ? longInput : []
    }

    /// The largest transaction or write. Libraries expect Redis's 512 MiB, which applies where memory allows it,
    /// unless an operator has lowered `limits.max-write-size`.
    package var largeWriteByteLimit: Int {
        let limit = settings.limits.writeByteCount
        guard limit >= NodeLimits.standardWriteByteCount,
            cluster.metadata.featureVersion >= FeatureVersion.longCommands
        else { return limit }
        return max(limit, min(8 * limit, executor.scriptTerms.memoryLimit / 2))
    }

    /// How long a session's request waits for a leader. Unlike cluster clients, standalone clients don't retry `-CLUSTERDOWN`.
    package func leaderPatience(of session: SessionIndex) -> Int {
        connections[session].isStandaloneClient
            ? settings.standaloneParkMilliseconds : settings.parkMilliseconds
    }

    /// Whether a read of the session must wait if its reply is large.
    @inline(never)
    package func holdsLargeReplies(to session: SessionIndex) -> Bool {
        if case .flow(let address) = connections[session].origin {
            return outbox.holdsReplies(to: address.origin)
        }
        return connections.budget.holdsReplies
            && connections[session].client?.isEvictionExempt == false
    }

    /// Why a request is too large, if it is; `row` is its command's. `isQueued`: it will travel inside a transaction.
    @inline(__always)
    package func sizeError(_ request: borrowing Request, row: Int, isQueued: Bool = false)
        -> CommandError?
    {
        guard request.bytes.count > settings.limits.writeByteCount else { return nil }
        return sizeError(
            ofLarge: request.bytes.count, wordCount: request.count, row: row, isQueued: isQueued)
    }

    @inline(never)
    private func sizeError(ofLarge byteCount: Int, wordCount: Int, row: Int, isQueued: Bool)
        -> CommandError?
    {
        // Its messages or values are committed already.
        if executor.table.heard[row].message == .relay || executor.table.rows[row].loanStep != nil
            || executor.table.deliversEvents(row)
        {
            return nil
        }
        // Only these are sent and logged in parts. All words are still parsed in one turn.
        let isInParts =
            isQueued
            || executor.table.rows[row].kind.isWrite && !executor.table.rows[row].isBlocking
                && executor.table.heard[row].message == nil
        let limit =
            executor.table.isTransaction(row) || isInParts && wordCount <= largeCommandLimit
            ? largeWriteByteLimit : settings.limits.writeByteCount
        return byteCount > limit ? .writeTooLarge(limit) : nil
    }

    // MARK: Hot path

    /// What ``workInTurn`` was at the end of the last turn.
    package private(set) var workOfLastTurn = 0

    /// How much work this turn has done, in bytes: those of replies, and what commands count themselves
    /// (``CommandReport/work``).
    package var workInTurn: Int { executor.workInTurn &+ connections.replyByteCountInTurn }

    /// Whether this turn has done as much work as it may. Further requests wait for the next one, so that a
    /// client that asks for much doesn't delay all others.
    package var isTurnSpent: Bool { workInTurn >= settings.turnWorkByteCount }

    package mutating func endTurn() {
        if !executor.lua.messages.isEmpty { logForScripts() }
        workOfLastTurn = workInTurn
        executor.workInTurn = 0
        connections.replyByteCountInTurn = 0
    }

    /// In quotes, so that a script can't make up lines of the log.
    private mutating func logForScripts() {
        for (isWarning, text) in executor.lua.messages {
            let quoted = String(decoding: text, as: UTF8.self).debugDescription
            outbox.log(isWarning ? .warning : .info, "a script says: \(quoted)")
        }
        executor.lua.messages.removeAll()
    }

    /// Logs a flush on the node that its client is connected to. `database` defaults to the selected one.
    @inline(never)
    package mutating func logFlush(
        _ command: SessionCommand, in database: DatabaseID? = nil, by session: SessionIndex,
        now: Moment
    ) {
        guard connections[session].hasSocket else { return }
        log(FlushNotice(command, in: database ?? connections[session].database, now: now), session)
    }

    /// Logs the flush of the script that has just ended.
    @inline(never)
    package mutating func logScriptFlush(by session: SessionIndex?) {
        if let notice = executor.scriptFlush.take() { log(notice, session) }
    }

    private mutating func log(_ notice: FlushNotice, _ session: SessionIndex?) {
        var notice = notice
        if let session, case .flow(let flow) = connections[session].origin {
            notice.address = "a client of node \(flow.origin.node)"
        } else if let session, let user = connections[session].client?.login.user {
            (notice.user, notice.address) = (user, connections.address(of: session))
        }
        outbox.log(.info, notice.text)
        if recentFlushes.count == Self.recentFlushLimit { recentFlushes.removeFirst() }
        recentFlushes.append(notice)
    }

    /// Ends a reply that was written into the connections' writer.
    package mutating func endReply(_ reply: consuming OpenReply) {
        connections.endReply(reply, into: &outbox)
    }

    /// Answers a request with an error, without executing it.
    @inline(never)
    package mutating func refuse(_ requester: Requester, _ error: CommandError) -> Disposition {
        if cluster.hasHadRules { executor.spreadMeter.note(error: error.text) }
        let reply = connections.beginReply(to: requester)
        connections.writer.error(error.text)
        endReply(reply)
        connections.closeIfFailover(error.text, requester.session)
        return .refused
    }

    /// Answers a reserved reply with an error.
    @inline(never)
    package mutating func fail(_ ticket: ReplyTicket, _ text: String) {
        if cluster.hasHadRules { executor.spreadMeter.note(error: text) }
        var ticket = ticket
        ticket.version = .two
        let reply = connections.beginReply(ticket)
        connections.writer.error(text)
        endReply(reply)
    }

    /// Concludes a client's cancelled blocking request that nothing has served.
    package mutating func withdraw(_ ticket: ReplyTicket) {
        guard let index = connections.session(ticket.session) else { return }
        guard let denial = connections[index].blocking.denial else {
            return connections[index].blocking.noteWithdrawn()
        }
        fail(ticket, denial)
    }

    package func wrongArgumentCount(of row: Int) -> CommandError {
        let name = executor.table.commands[row].fullName
        guard case .session(.exec) = executor.table.rows[row].kind else {
            return .wrongArgumentCount(name)
        }
        return .discardedTransaction(
            because: CommandError("wrong number of arguments for '\(name)' command"))
    }

    @inline(never)
    package func authenticationError(for row: Int) -> CommandError {
        guard case .session(.exec) = executor.table.rows[row].kind else { return .noAuth }
        return .discardedTransaction(because: .noAuth)
    }

    /// Counts the keys that a read has looked up; its reply is written.
    package mutating func countLookups(_ context: borrowing ExecutionContext) {
        statistics.keyspaceHits += context.report.hits
        statistics.keyspaceMisses += context.report.misses
        if connections.writer.isTooLong { connections.replaceTooLongReply() }
    }

    /// Whether a request of the session counts as a use of its keys. One without a session does.
    @inline(__always)
    package func touchesKeys(_ session: SessionIndex?) -> Bool {
        guard let session else { return true }
        return connections[session].touchesKeys
    }

    /// Writes the reply that a worker has made, and counts the call.
    package mutating func relay(
        _ outcome: inout WorkerJob.Outcome, of suspended: SuspendedRequest,
        _ request: borrowing Request
    ) -> OpenReply {
        let reply = connections.beginReply(suspended.ticket, byteCount: outcome.reply.count)
        guard suspended.ticket != nil, case let session = reply.recipient else { return reply }
        logScriptFlush(by: session)
        let (row, hasFailed) = (suspended.row, outcome.reply.first == UInt8(ascii: "-"))
        if hasFailed {
            connections.writer.relay(outcome.reply.span)
        } else {
            connections.writer.raw(taking: &outcome.reply)
        }
        if suspended.isRead || executor.table.isTransaction(row) { countLookups(suspended.context) }
        if executor.table.isTransaction(row) { return reply }
        if executor.table.rows[row].mayRunScript, let before = suspended.continuation.grownBefore {
            executor.scriptForecast.record(
                suspended.context.grownByteCount - before, of: request[1],
                now: executor.present.boot)
        }
        if let session, connections[session].carriesSubrequests {
            connections[session].noteSubrequest(nanoseconds: outcome.nanoseconds)
        } else {
            executor.calls.executed(row, failed: hasFailed, inSubrequests: outcome.nanoseconds)
        }
        noteSlow(row, request.bytes, outcome.nanoseconds, session)
        return reply
    }

    // MARK: Counting and timing calls

    /// Counts a command that was just executed for a client. Of a transaction each command is counted, and not the
    /// request that has them all.
    ///
    /// - Parameters:
    ///   - row: Its row in the ``DispatchTable``.
    ///   - request: Its bytes.
    ///   - session: Who asked; `nil` when the connection is gone.
    ///   - hasFailed: Whether it was answered with an error.
    ///   - isFollowed: Whether another one follows at once, and may be timed together with it.
    package mutating func countCall(
        _ row: Int, _ request: Span<UInt8>, of session: SessionIndex?, hasFailed: Bool,
        isFollowed: Bool
    ) {
        if executor.table.isTransaction(row) { return }
        let sharesReading = isFollowed && executor.sharesReading(row, byteCount: request.count)
        countCall(row, request, of: session, hasFailed: hasFailed, sharesReading: sharesReading)
    }

    /// The same for one that is no transaction; `sharesReading` says whether it is timed together with the next one.
    @inline(__always)
    package mutating func countCall(
        _ row: Int, _ request: Span<UInt8>, of session: SessionIndex?, hasFailed: Bool,
        sharesReading: Bool
    ) {
        let duration: UInt64
        if let session, connections[session].carriesSubrequests {
            // A subrequest only adds its time to that of the client's command.
            duration = executor.calls.executedSubrequest()
            connections[session].noteSubrequest(nanoseconds: duration)
        } else {
            duration = executor.calls.executed(row, failed: hasFailed, endsRun: !sharesReading)
        }
        if duration >= min(executor.calls.slowNanoseconds, executor.calls.eventNanoseconds) {
            noteSlow(row, request, duration, session)
        }
    }

    @inline(never)
    private mutating func noteSlow(
        _ row: Int, _ bytes: Span<UInt8>, _ nanoseconds: UInt64, _ session: SessionIndex?
    ) {
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame)
        else { return }
        var origin: SlowEntry.Origin?
        if let session, case .flow(let flow) = connections[session].origin {
            origin = SlowEntry.Origin(
                incarnation: flow.incarnation, connection: flow.key.connection)
        }
        executor.noteSlow(
            row, Request(bytes: bytes, frame: frame), nanoseconds: nanoseconds,
            address: session.map { connections.address(of: $0) } ?? "?:0",
            name: session.flatMap { connections[$0].client?.name } ?? [], origin: origin)
    }
}

/// What became of a request.
package enum Disposition {
    /// It was executed and answered.
    case executed
    /// It was answered with an error, and not executed.
    case refused
    /// It is answered later, and counted then.
    case accepted
    /// As ``executed`` and ``accepted``; the connection's next request waits for the reply to this one.
    case executedThenWait
    case acceptedThenWait
    /// It was not used and must be tried again.
    case wait(WaitReason)
    /// The connection takes no more requests.
    case close
}
