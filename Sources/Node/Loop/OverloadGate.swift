import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// Keeps an event loop useful while its clients time out and retry.
///
/// A library that times out closes its connection. Once many do, requests that are served in their order are answered too late, and
/// the retries multiply the load. The gate then drops the waiting requests of such clients, and passes new ones through
/// ``AdmissionLane``s. It refuses nothing, and acts on the client's own node, so it covers every way in which a request is served.
///
/// Invariant: a session waits for ``WaitReason/admission`` only while the gate is active and one of its lanes lists the session.
struct OverloadGate {
    /// So many timeouts within a second are an overload.
    private static var leastTimeoutCount: Int { 16 }
    /// A client that closes within one or two such periods after its request has not waited for a reply.
    private static var ticksPerPeriod: Int { 5 }
    private static var longestTimeoutMilliseconds: Int { 30_000 }
    private static var longestTargetMilliseconds: Int { 500 }
    private static var warningMilliseconds: Int { 60_000 }

    private(set) var isActive = false
    private var lanes: [AdmissionLane] = []
    /// Counted in ticks, so that a stall of the process doesn't make every client look old.
    private var tickCount = 0
    private var periodStart = Instant.zero
    private var previousPeriodStart = Instant.zero
    private var timeoutCount = 0
    private var countedSince = Instant.zero
    private var lastTimeoutAt = Instant.zero
    /// Moving estimates of how long the clients wait before they leave.
    private var usualTimeout = 0
    private var longestTimeout = 0
    private var warnedAt: Instant?

    mutating func tick(now: Instant, _ services: inout LoopServices) {
        services.connections.tickedAt = now
        tickCount += 1
        guard tickCount % Self.ticksPerPeriod == 0 else { return }
        (previousPeriodStart, periodStart) = (periodStart, now)
        services.connections.watchQueuedClients(into: &services.outbox)
        services.connections.reorderHeldReads(now: now)
    }

    // MARK: Timeouts

    /// Takes note of a client that closes its connection.
    ///
    /// - Returns: Whether it has timed out during an overload, so that its waiting requests are to be dropped.
    mutating func noteDeparture(
        of index: SessionIndex, now: Instant, _ services: inout LoopServices
    )
        -> Bool
    {
        guard let activeAt = services.connections[index].client?.lastActiveAt,
            max(activeAt, services.connections[index].resumedAt) < previousPeriodStart,
            !services.connections.mayBePaused, Self.awaitsService(services.connections[index])
        else { return false }
        noteTimeout(
            after: min(now.milliseconds(since: activeAt), Self.longestTimeoutMilliseconds), now: now
        )
        guard isActive else { return false }
        if warnedAt.map({ now.milliseconds(since: $0) >= Self.warningMilliseconds }) ?? true {
            warnedAt = now
            services.outbox.log(
                .warning,
                "overload: clients such as \(services.connections.address(of: index)) time out after about "
                    + "\(usualTimeout) ms. Their waiting requests are dropped, and new requests are served first"
            )
        }
        services.statistics.abandonedClients += 1
        return true
    }

    /// Whether a client expects a reply that only the load delays.
    private static func awaitsService(_ session: borrowing Session) -> Bool {
        guard session.takesRequests, !session.hasInputEnded, !session.isPaused,
            session.muting.isIdle,
            session.blocking.request.isEmpty, !session.waitsToBeServed, session.waitNumber == nil
        else { return false }
        if session.isCongested { return true }
        return !session.hasNoPendingReplies
            && (session.waitReason == nil || session.waitReason == .replies)
    }

    private mutating func noteTimeout(after milliseconds: Int, now: Instant) {
        if !isActive, timeoutCount == 0 || now.milliseconds(since: countedSince) > 1000 {
            (timeoutCount, countedSince) = (0, now)
            (usualTimeout, longestTimeout) = (milliseconds, milliseconds)
        }
        timeoutCount += 1
        lastTimeoutAt = now
        usualTimeout += (milliseconds - usualTimeout) / 8
        longestTimeout = max(milliseconds, longestTimeout - longestTimeout / 64)
        if timeoutCount >= Self.leastTimeoutCount { isActive = true }
    }

    // MARK: Admission

    /// Decides on the next input of a client, while the gate is active. Unless it may start, the session is suspended.
    @inline(never)
    mutating func admits(
        _ bytes: Span<UInt8>, of index: SessionIndex, now: Moment, _ services: inout LoopServices
    ) -> Bool {
        guard services.connections[index].isOrdinary, services.connections[index].isAnswered,
            !services.connections[index].hasInputEnded,
            services.connections[index].client?.isExporting == false,
            let name = Self.lane(for: bytes, of: index, services)
        else { return true }
        let position = lanes.firstIndex { $0.name == name } ?? lanes.count
        if position == lanes.count { lanes.append(AdmissionLane(name)) }
        if lanes[position].admits(services.connections.reference(to: index), now: now.boot) {
            return true
        }
        services.connections.suspend(index, until: .admission, now: now)
        return false
    }

    /// Resumes waiting clients, and opens the gate once none has timed out for a while.
    ///
    /// - Returns: Whether a client was resumed, which needs another turn.
    @inline(never)
    mutating func endTurn(now: Moment, _ connections: inout Connections) -> Bool {
        let isOver = now.boot.milliseconds(since: lastTimeoutAt) > max(2000, 2 * longestTimeout)
        let longest = isOver ? 0 : longestTimeout + longestTimeout / 4
        let target = min(usualTimeout / 3, Self.longestTargetMilliseconds)
        var hasResumed = false
        for position in lanes.indices {
            // Brief requests share the delay that the others cause, which must not close their lane.
            lanes[position].noteEnded(
                targetMilliseconds: lanes[position].name.isBrief ? 2 * target : target,
                longestMilliseconds: longest, now: now.boot, connections)
            if lanes[position].resume(longestMilliseconds: longest, now: now, &connections) {
                hasResumed = true
            }
        }
        if isOver { (isActive, lanes, timeoutCount) = (false, [], 0) }
        return hasResumed
    }

    /// The lane of the first request for a shard. Blocking requests, handshakes and administration have none.
    private static func lane(
        for bytes: Span<UInt8>, of index: SessionIndex, _ services: borrowing LoopServices
    ) -> AdmissionLane.Name? {
        let database = services.connections[index].database
        var offset = 0
        var frame = RequestFrame()
        // A few requests may precede it, such as `SELECT` and `MULTI`.
        for _ in 0..<8 {
            guard offset < bytes.count,
                let progress = try? services.connections.parser(for: index).parse(
                    bytes.extracting(offset...), into: &frame)
            else { return nil }
            if case .incomplete = progress { break }
            guard case .complete(let byteCount) = progress else { return nil }
            let request = Request(
                bytes: bytes.extracting(offset..<offset + byteCount), frame: frame)
            offset += byteCount
            guard let found = services.executor.table.names.find(request[0]) else { return nil }
            let row = services.executor.table.rows[found]
            guard row.kind.concernsShard else { continue }
            if row.isBlocking, services.executor.table.mayWait(request, found) { return nil }
            var slot = database.slot
            if case let key = row.keys.likelyIndex(among: request.count), key > 0,
                key < request.count
            {
                slot =
                    services.cluster.spreads(database)
                    ? services.cluster.slot(byRules: request[key])
                    : slot ?? SlotID(key: request[key])
            }
            return AdmissionLane.Name(
                group: slot.flatMap { services.cluster.metadata.shard(of: $0) },
                isBrief: !row.isMetered && byteCount == bytes.count)
        }
        return AdmissionLane.Name(
            group: database.slot.flatMap { services.cluster.metadata.shard(of: $0) },
            isBrief: false)
    }
}
