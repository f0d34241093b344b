import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState

/// A request that came over a flow.
package struct ForwardedRequest: Sendable {
    package var number: UInt32
    package var target: KeyLocation
    package var version: RESPVersion
    package var occasion: ForwardOccasion
    /// See ``Session/touchesKeys``.
    package var touchesKeys: Bool
    package var tracking: AttemptTracking?
    package var ticket = ReadTicket.unissued
    /// Only while it is kept.
    package var bytes: [UInt8] = []

    package init(
        number: UInt32, target: KeyLocation, version: RESPVersion, occasion: ForwardOccasion,
        touchesKeys: Bool, tracking: AttemptTracking?
    ) {
        self.number = number
        self.target = target
        self.version = version
        self.occasion = occasion
        self.touchesKeys = touchesKeys
        self.tracking = tracking
    }

    package init(_ item: ForwardFrame.OrdinaryRequest, _ ticket: ReadTicket, bytes: [UInt8] = []) {
        self.init(
            number: item.number.number, target: item.location, version: item.version,
            occasion: item.isSubrequest ? .subrequest : .first, touchesKeys: item.touchesKeys,
            tracking: item.unanswered.map { AttemptTracking(unanswered: $0) })
        (self.ticket, self.bytes) = (ticket, bytes)
    }
}

/// What standalone clients of other loops and nodes ask of the shards that this loop leads.
///
/// All requests of an attempt are done in one term of the shard's leader: so if some are lost, they are
/// always the last ones. A request is done or refused here, never forwarded again. Each flow has a
/// session, which carries its requests.
package struct IncomingFlows: ~Copyable {
    struct Flow {
        var address: FlowAddress
        /// The number of the next request that may come.
        var next: UInt32 = 0
        /// Requests from this number on are refused.
        var refusedFrom: UInt32?
        /// The term in which the attempt's requests are done; `nil` until the first.
        var term: Term?
        var lastUsedAt: Instant
        /// Requests not yet used.
        var requests: [ForwardedRequest] = []
        /// Whether the client has closed its connection: what it had sent before is still done.
        var isAbandoned = false
        /// The parts of the next one that have come, if it is long.
        var nextParts = RequestInParts()

        @inline(__always)
        private func isNext(_ number: ForwardNumber) -> Bool {
            number.attempt == address.attempt && number.number == next && refusedFrom == nil
                && requests.isEmpty && !isAbandoned
        }

        /// Mutating, so that the flow isn't copied for the call.
        mutating func term(ifNext number: ForwardNumber) -> Term? { isNext(number) ? term : nil }

        mutating func takeAtOnce(_ number: ForwardNumber, now: Instant) -> Bool {
            guard isNext(number) else { return false }
            (next, lastUsedAt) = (next + 1, now)
            return true
        }

        mutating func take(_ count: UInt32, now: Instant) {
            (next, lastUsedAt) = (next + count, now)
        }

        /// See ``IncomingFlows/mayDo(_:in:term:)``.
        mutating func mayDo(in group: GroupID, term present: Term) -> Bool {
            guard address.key.group == group else { return false }
            term = term ?? present
            return term == present
        }

        mutating func takeRequests() -> [ForwardedRequest] {
            var taken: [ForwardedRequest] = []
            swap(&taken, &requests)
            return taken
        }
    }

    private let addressOnly = AddressOnly()
    /// By session; `nil` for a session that is no flow.
    private var flows = TypedArray<SessionIndex, Flow?>()
    /// Who forwards requests to this loop.
    private var origins = SortedMap<ForwardOrigin.Key, ForwardOrigin>()
    private var lastSweepAt = Instant.zero
    private var lastTickAt = Instant.zero
    private var lastBusyReportAt = Instant.zero
    package var rollCall = RollCall()

    package init() {}

    // MARK: Requests

    /// Takes note of a frame from a loop, and drops the flows of an earlier process of its node.
    package mutating func hear(
        from origin: ForwardOrigin.Key, incarnation: UInt64, using services: inout LoopServices
    ) {
        if let position = origins.index(of: origin) {
            origins[valueAt: position].noteHeard()
            guard origins[valueAt: position].incarnation != incarnation else { return }
            services.outbox.dropReplies(to: origin)
            for session in origins[valueAt: position].allSessions {
                close(session, using: &services)
            }
        }
        origins[origin] = ForwardOrigin(incarnation: incarnation)
    }

    /// False once another process has taken the sender's place. A reply would then reach that one, or spoil its frame.
    package func isCurrent(_ address: FlowAddress) -> Bool {
        origins.index(of: address.origin).map { origins[valueAt: $0].incarnation }
            == address.incarnation
    }

    /// Takes a part of a flow's next request.
    package mutating func receive(
        part: Span<UInt8>, of key: FlowKey, from origin: ForwardOrigin.Key, now: Moment,
        using services: inout LoopServices
    ) {
        let session = session(key, attempt: 0, of: origin, now: now, using: &services)
        flows[session]?.lastUsedAt = now.boot
        flows[session]?.nextParts.take(part)
    }

    /// Takes note of a request that needn't be kept, since it is the next one of a flow that has nothing else to do.
    ///
    /// - Returns: `false`, and nothing is noted, for any other.
    package mutating func takeAtOnce(_ number: ForwardNumber, in session: SessionIndex, now: Moment)
        -> Bool
    {
        flows[session]?.takeAtOnce(number, now: now.boot) ?? false
    }

    /// Records that the flow's next `count` requests were executed.
    package mutating func take(_ count: UInt32, in session: SessionIndex, now: Moment) {
        flows[session]?.take(count, now: now.boot)
    }

    /// The term that the flow's attempt is bound to, if ``takeAtOnce(_:in:now:)`` would take the request.
    package mutating func term(ifNext number: ForwardNumber, in session: SessionIndex) -> Term? {
        flows[session]?.term(ifNext: number)
    }

    /// Takes a request into its flow's queue, or refuses it. One without bytes has come in parts.
    ///
    /// - Returns: `false` for one of an attempt that is over.
    package mutating func receive(
        _ request: ForwardedRequest, attempt: UInt32, in session: SessionIndex, now: Moment,
        using services: inout LoopServices
    ) -> Bool {
        guard let present = flows[session]?.address.attempt, attempt >= present,
            var flow = flows[session].take()
        else { return false }
        flow.lastUsedAt = now.boot
        if attempt > flow.address.attempt {
            // Requests of the attempt before that were not begun are dropped, and one that waits to be served: they
            // were given up or refused.
            if services.settings.fault != .waiterOutlivesSettle {
                services.connections.cancelWait(
                    of: session, before: ForwardNumber(attempt: attempt, number: 0).sequence)
            }
            flow.requests = []
            flow.next = 0
            flow.refusedFrom = nil
            flow.term = nil
            flow.address.attempt = attempt
            services.connections[session].begin(attempt)
        }
        let number = request.number
        var request = request
        if request.bytes.isEmpty { request.bytes = flow.nextParts.takeWhole() }
        if flow.refusedFrom == nil, number == flow.next, !request.bytes.isEmpty {
            flow.next += 1
            flow.requests.append(request)
            flows[session] = flow
        } else {
            flows[session] = flow
            if number < flow.refusedFrom ?? .max {
                refuse(
                    session,
                    from: ForwardNumber(attempt: attempt, number: min(number, flow.next)),
                    using: &services)
            }
        }
        return true
    }

    /// Queues a shadow read behind the requests so far. It has no number of its own.
    ///
    /// - Returns: `false` if its original was not accepted.
    package mutating func receive(
        shadow: ForwardedRequest, attempt: UInt32, in session: SessionIndex
    )
        -> Bool
    {
        guard flows[session]?.address.attempt == attempt, flows[session]?.refusedFrom == nil,
            shadow.number < flows[session]?.next ?? 0
        else { return false }
        flows[session]?.requests.append(shadow)
        return true
    }

    /// Begins a pinned attempt.
    ///
    /// - Returns: `false` if it may have been settled already.
    package mutating func begin(
        _ pin: AttemptPin, in session: SessionIndex, using services: inout LoopServices
    ) -> Bool {
        guard let origin = flows[session]?.address.origin,
            pin.attempt > origins[origin]?.lastSettled ?? .max
        else { return false }
        if services.settings.fault != .attemptNotPinned { flows[session]?.term = pin.term }
        services.connections[session].pinnedAttempt = pin.attempt
        return true
    }

    /// Lets no more requests of an attempt reach the log.
    package mutating func fence(
        _ attempt: UInt64, of key: FlowKey, from origin: ForwardOrigin.Key, now: Moment,
        using services: inout LoopServices
    ) {
        guard let position = origins.index(of: origin), services.settings.fault != .attemptNotFenced
        else { return }
        origins[valueAt: position].lastSettled = max(
            origins[valueAt: position].lastSettled, attempt)
        guard let session = session(key, of: origin),
            services.connections[session].pinnedAttempt == attempt
        else { return }
        flows[session]?.refusedFrom = 0
        flows[session]?.requests = []
        if services.settings.fault != .waiterOutlivesSettle {
            cancelWait(of: session, now: now, using: &services)
        }
    }

    /// The loops of other nodes that can be told something about a shard now.
    package func linkedOrigins(for group: GroupID, _ services: borrowing LoopServices)
        -> [FlowAddress]
    {
        let key = FlowKey(connection: ConnectionID(index: 0, generation: 0), group: group)
        var addresses: [FlowAddress] = []
        for (origin, state) in origins
        where services.outbox.bulkLinks[origin.node] != nil
            && services.cluster.knows(FeatureVersion.failover, origin.node)
        {
            addresses.append(
                FlowAddress(key: key, origin: origin, incarnation: state.incarnation, attempt: 0)
            )
        }
        return addresses
    }

    /// The session of a flow, made when it has none.
    package mutating func session(
        _ key: FlowKey, attempt: UInt32, of origin: ForwardOrigin.Key, now: Moment,
        using services: inout LoopServices
    ) -> SessionIndex {
        if let known = session(key, of: origin) { return known }
        for session in origins[origin]?.sessions(of: key.connection) ?? [] {
            guard let known = flows[session]?.address.key else { continue }
            if known.connection != key.connection { abandon(session, using: &services) }
        }
        let address = FlowAddress(
            key: key, origin: origin, incarnation: origins[origin]?.incarnation ?? 0,
            attempt: attempt)
        let session = services.connections.open(.flow(address), now: now)
        flows.extend(through: session, with: nil)
        flows[session] = Flow(address: address, lastUsedAt: now.boot)
        if let position = origins.index(of: origin) {
            origins[valueAt: position].add(session, of: key.connection, to: key.group)
        }
        return session
    }

    /// Hands out the requests of a flow that are not done; those that must wait are given back by
    /// ``putBack(_:to:)``.
    package mutating func takeRequests(of session: SessionIndex) -> [ForwardedRequest] {
        flows[session]?.takeRequests() ?? []
    }

    package mutating func putBack(
        _ requests: [ForwardedRequest], to session: SessionIndex, using services: inout LoopServices
    ) {
        flows[session]?.requests = requests
        if flows[session]?.isAbandoned ?? false { abandon(session, using: &services) }
    }

    /// The number of a request that is to be done now; `nil` when it has been refused meanwhile.
    package func number(ofRequest number: UInt32, _ session: SessionIndex) -> ForwardNumber? {
        guard let attempt = flows[session]?.address.attempt,
            number < flows[session]?.refusedFrom ?? .max
        else { return nil }
        return ForwardNumber(attempt: attempt, number: number)
    }

    /// The reply number behind those of all requests that the flow has received; `nil` for any other session.
    package func endSequence(of session: SessionIndex) -> UInt64? {
        guard session < flows.endIndex, let attempt = flows[session]?.address.attempt,
            let next = flows[session]?.next
        else { return nil }
        return ForwardNumber(attempt: attempt, number: next).sequence
    }

    /// Whether a request of the flow may be done by the leader of `group` in `term`.
    package mutating func mayDo(_ session: SessionIndex, in group: GroupID, term: Term) -> Bool {
        flows[session]?.mayDo(in: group, term: term) ?? false
    }

    /// Refuses all of the flow's present attempt from `number` on.
    package mutating func refuse(
        _ session: SessionIndex, from number: ForwardNumber, isDetour: Bool = false,
        using services: inout LoopServices
    ) {
        guard let flow = flows[session], number.attempt == flow.address.attempt,
            number.number < flow.refusedFrom ?? .max
        else { return }
        services.statistics.flowRefusals += 1
        flows[session]?.refusedFrom = number.number
        flows[session]?.requests.removeAll { $0.number >= number.number }
        services.outbox.sendRefusal(from: number, isDetour: isDetour, to: flow.address)
    }

    /// The session of a flow.
    package func session(_ key: FlowKey, of origin: ForwardOrigin.Key) -> SessionIndex? {
        guard let position = origins.index(of: origin) else { return nil }
        return origins.values[position].session(of: key.connection, to: key.group)
    }

    /// Keeps the clients' nodes from giving up on shards that are busy with long commands. Called with each tick.
    package mutating func report(
        busy groups: [GroupID], now: Moment, using services: inout LoopServices
    ) {
        guard !groups.isEmpty,
            now.boot.milliseconds(since: lastBusyReportAt) >= busyReportMilliseconds
        else { return }
        lastBusyReportAt = now.boot
        var told: [FlowAddress] = []
        for session in flows.indices {
            guard let address = flows[session]?.address, groups.contains(address.key.group)
            else { continue }
            flows[session]?.lastUsedAt = now.boot
            guard address.origin.node != services.settings.nodeID,
                services.cluster.knows(FeatureVersion.longCommands, address.origin.node),
                !told.contains(where: {
                    $0.origin == address.origin && $0.key.group == address.key.group
                })
            else { continue }
            told.append(address)
            services.outbox.sendBusy(to: address)
        }
    }

    // MARK: Ends

    /// Cancels a blocking request that the flow has received. Unless it is served first, the client's node gets a refusal.
    package mutating func cancelWait(
        of session: SessionIndex, now: Moment, using services: inout LoopServices
    ) {
        // The flow must outlive the wait, to carry the refusal.
        if services.connections[session].waitingPlace != nil {
            flows[session]?.lastUsedAt = now.boot
        }
        guard let end = endSequence(of: session) else { return }
        services.connections.cancelWait(of: session, before: end)
    }

    /// The same for all clients of a loop, oldest wait first: they block again in that order.
    package mutating func cancelWaits(
        of origin: ForwardOrigin.Key, now: Moment, using services: inout LoopServices
    ) {
        let waits = (origins[origin]?.allSessions ?? []).map { session in
            (number: services.connections[session].waitingPlace?.number ?? .max, session: session)
        }
        for wait in waits.sorted(by: { $0.number < $1.number }) {
            cancelWait(of: wait.session, now: now, using: &services)
        }
    }

    /// The link to a node is lost, so an element given to one of its clients might never arrive.
    package mutating func linkLost(to node: NodeID, now: Moment, using services: inout LoopServices)
    {
        for origin in origins.keys where origin.node == node {
            cancelWaits(of: origin, now: now, using: &services)
        }
    }

    /// Cancels the waits of nodes that send no keepalives or answer no roll call: they hang or are cut off. Called with each tick.
    package mutating func cancelWaitsOfSilentNodes(now: Moment, using services: inout LoopServices)
    {
        // A stall of this loop is not the others' silence.
        let elapsed = min(now.boot.milliseconds(since: lastTickAt), longestTickMilliseconds)
        lastTickAt = now.boot
        let limit = max(services.settings.raft.electionMilliseconds, shortestSilenceMilliseconds)
        if !rollCall.isEmpty {
            for origin in rollCall.tick(milliseconds: elapsed, limit: limit, services) {
                cancelWaits(of: origin, now: now, using: &services)
            }
        }
        for (position, origin) in origins.keys.enumerated() {
            guard origins[valueAt: position].addSilence(milliseconds: elapsed, limit: limit),
                origin.node != services.settings.nodeID,
                services.cluster.knows(FeatureVersion.keepalives, origin.node),
                services.settings.fault != .hungNodeServed
            else { continue }
            cancelWaits(of: origin, now: now, using: &services)
        }
    }

    /// The client's connection is gone.
    package mutating func close(
        _ connection: ConnectionID, of origin: ForwardOrigin.Key, using services: inout LoopServices
    ) {
        for session in origins[origin]?.sessions(of: connection) ?? []
        where flows[session]?.address.key.connection == connection {
            abandon(session, using: &services)
        }
    }

    /// Closes a flow whose client is gone, once its requests are done. One that waits to be served never will be, and
    /// neither will those that a pause holds: the client may have been killed.
    private mutating func abandon(_ session: SessionIndex, using services: inout LoopServices) {
        if flows[session]?.requests.isEmpty ?? true
            || services.connections[session].waitingPlace != nil
            || services.connections.clusterPause.isActive
            || services.connections[session].isReplyHeld
                && onlyReads(session, services)
            || isQueuedInVain(session, services)
        {
            close(session, using: &services)
        } else {
            flows[session]?.isAbandoned = true
            services.connections.cancelWait(of: session, before: .max)
        }
    }

    /// Whether the requests of a closed flow wait behind those of other clients, and its node no longer needs them to run.
    private func isQueuedInVain(_ session: SessionIndex, _ services: borrowing LoopServices) -> Bool
    {
        guard let flow = flows[session] else { return false }
        return services.connections[session].isCongested
            && services.cluster.knows(FeatureVersion.abandonedRequests, flow.address.origin.node)
            && flow.requests.allSatisfy { $0.occasion == .first || $0.occasion == .shadow }
    }

    private func onlyReads(_ session: SessionIndex, _ services: borrowing LoopServices) -> Bool {
        var frame = RequestFrame()
        for request in flows[session]?.requests ?? [] {
            guard let row = services.executor.parseKept(request.bytes.span, into: &frame),
                case .read = services.executor.table.rows[row].kind(onOneShard: true)
            else { return false }
        }
        return true
    }

    private mutating func close(_ session: SessionIndex, using services: inout LoopServices) {
        guard let address = flows[session]?.address else { return }
        services.outbox.dropLongReplies(to: address)
        if let position = origins.index(of: address.origin) {
            origins[valueAt: position].remove(session, of: address.key.connection)
        }
        flows[session] = nil
        services.connections.remove(session)
    }

    /// Closes the flows of a departed proxy.
    package mutating func forget(_ proxy: NodeID, using services: inout LoopServices) {
        for (key, origin) in origins where key.node == proxy {
            for session in origin.allSessions { close(session, using: &services) }
            origins[key] = nil
        }
    }

    /// Closes flows that were not used for a while: none of their requests is open any more. If a client
    /// goes on with one later, its next request is refused, and sent again in a new attempt.
    package mutating func closeIdle(now: Moment, using services: inout LoopServices) {
        guard now.boot.milliseconds(since: lastSweepAt) >= idleMilliseconds / 4 else { return }
        lastSweepAt = now.boot
        for session in flows.indices {
            if flows[session]?.isAbandoned ?? false { abandon(session, using: &services) }
            guard let flow = flows[session], flow.requests.isEmpty,
                services.connections[session].waitingPlace == nil,
                now.boot.milliseconds(since: flow.lastUsedAt) >= idleMilliseconds
            else { continue }
            close(session, using: &services)
        }
    }
}

/// How long a flow stays without being used; much longer than a request may take.
private let idleMilliseconds = 60_000
/// Five keepalives: one retransmission by TCP must not cost a client its place in the queue.
private let shortestSilenceMilliseconds = 500
private let longestTickMilliseconds = 100
private let busyReportMilliseconds = 200
