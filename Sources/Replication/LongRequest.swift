import Commands
import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// A write that reaches the log in several entries. A single entry of that size would delay heartbeats and other
/// clients' writes, on the links and on the disks.
///
/// The leader keeps the request until its last part is in the log. Then an entry has the replicas run it.
package struct LongRequest: Sendable {
    package let bytes: [UInt8]
    let operation: PendingOperation
    package let tag: RequestTag
    /// See ``Batch/growth``.
    package let growth: Int
    /// The memory that was left when it came.
    let memory: ScriptTerms.Memory
    /// See ``WriteTerms/lacksReplicas``.
    let ownerLacksReplicas: Bool
    /// The term in which its parts were sent: the first entry of another one removes them.
    package var term = Term.zero
    var sentByteCount = 0
}

extension Shard {
    /// Whether a long request is on its way into the log, and the log advances.
    func isCommittingParts(now: Instant) -> Bool {
        guard longRequest != nil, let oldest = oldestProposed else { return false }
        return now.milliseconds(since: oldest.proposedAt) < raft.settings.electionMilliseconds
    }
}

extension Replicas {
    /// Whether a request of so many bytes reaches the log in parts: each replica must be able to put them together.
    @inline(__always)
    package func isSentInParts(
        _ byteCount: Int, to shard: ShardIndex, using services: borrowing LoopServices
    ) -> Bool {
        byteCount > 2 * services.settings.partByteCount
            && shards[shard].featureVersion >= FeatureVersion.parts
    }

    /// Whether a request must wait until the shard's long request is in the log: it is long itself, or comes from the
    /// same client. Not inlined: the hot path would copy the request's record to look at it.
    @inline(never)
    package func mustWaitForLongRequest(
        _ session: SessionIndex, isLong: Bool, on shard: ShardIndex
    ) -> Bool {
        guard let first = shards[shard].longRequest?.operation.ticket.session else { return false }
        return isLong || first.index == session
    }

    mutating func begin(_ request: LongRequest, on shard: ShardIndex, fault: NodeFault?) {
        shards[shard].longRequest = request
        if fault != .staleViewKept { shards[shard].viewTurn = 0 }
    }

    /// Adds the next part of the shard's long request to the open batch, unless enough of them are on their way.
    package mutating func addPart(
        to shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        guard !shards[shard].open.hasPart, !shards[shard].raft.isTransferring,
            hasRoomForPart(shard, now: now.boot, services),
            var request = shards[shard].longRequest.take()
        else { return }
        if request.term != shards[shard].raft.term {
            request.term = shards[shard].raft.term
            request.sentByteCount = 0
        }
        let end = min(request.sentByteCount + services.settings.partByteCount, request.bytes.count)
        if request.sentByteCount < end {
            appendPart(
                request.sentByteCount..<end, of: request.bytes.span, to: shard, using: &services)
            request.sentByteCount = end
        }
        if end == request.bytes.count,
            hasRoom(shard, for: request.growth, limit: services.settings.proposalByteCount)
        {
            finish(request, on: shard, using: &services)
        } else {
            shards[shard].longRequest = request
        }
    }

    /// All parts are in the log, or before it in this batch.
    private mutating func finish(
        _ request: LongRequest, on shard: ShardIndex, using services: inout LoopServices
    ) {
        let operation = request.operation
        appendScriptTerms(
            memory: request.memory, ownerLacksReplicas: request.ownerLacksReplicas, to: shard,
            using: &services)
        if request.tag.isSet {
            if shards[shard].payload.isEmpty { beginPayload(of: shard, using: &services) }
            shards[shard].append(Span(), at: operation.location, kind: .joined, tag: request.tag)
        } else {
            appendCommand(
                Span<UInt8>(), at: operation.location, kind: .joined, to: shard, using: &services)
        }
        shards[shard].open.hasPart = true
        let number = shards[shard].append(operation)
        if let session = services.connections.session(operation.ticket.session) {
            services.connections[session].noteWrite(number, to: shard)
        }
        shards[shard].open.growth += request.growth
        memory.awaitedGrowth += request.growth
        shards[shard].viewTurn = 0
    }

    private mutating func appendPart(
        _ part: Range<Int>, of request: Span<UInt8>, to shard: ShardIndex,
        using services: inout LoopServices
    ) {
        if shards[shard].payload.isEmpty { beginPayload(of: shard, using: &services) }
        EntryPayload.append(part: part, of: request, to: &shards[shard].payload)
        if KeyLoanRequest.carriesValues(request) { shards[shard].open.loanByteCount += part.count }
        shards[shard].open.commandCount += 1
        shards[shard].open.hasPart = true
    }

    /// Over a long round trip the window grows as TCP's does. It closes while parts queue up, because they delay heartbeats.
    private func hasRoomForPart(
        _ shard: ShardIndex, now: Instant, _ services: borrowing LoopServices
    ) -> Bool {
        let count = partCountUnderWay(of: shard)
        if count < partLimit { return true }
        let roundTrip = services.cluster.proximity.commitTime(
            among: shards[shard].raft.configuration.voters)
        let sentCount =
            (shards[shard].longRequest?.sentByteCount ?? 0) / services.settings.partByteCount
        guard let oldest = shards[shard].oldestProposed?.proposedAt else { return false }
        // One part per millisecond of the round trip is a gigabit per second.
        return count < min(roundTrip, firstPartCount + sentCount - count)
            && now.milliseconds(since: oldest) < 2 * roundTrip
    }

    private func partCountUnderWay(of shard: ShardIndex) -> Int {
        shards[shard].proposed[shards[shard].firstProposed...].count { $0.batch.hasPart }
    }

    /// The shard's long request was certainly not done: this replica doesn't lead any more.
    mutating func failLongRequest(
        of shard: ShardIndex, now: Moment, using services: inout LoopServices
    ) {
        guard let request = shards[shard].longRequest.take() else { return }
        shards[shard].viewTurn = 0
        failRequest(
            request.operation.ticket, slot: request.operation.location.slot, of: shard, now: now,
            using: &services)
    }

    /// Refuses the shard's long request while the disks have no room for it.
    mutating func refuseLongRequest(of shard: ShardIndex, using services: inout LoopServices) {
        guard let request = shards[shard].longRequest.take() else { return }
        shards[shard].viewTurn = 0
        services.statistics.diskRefusals += 1
        services.fail(request.operation.ticket, noRoomError)
    }

    /// Has the replicas forget the parts of a request that was given up.
    mutating func dropUnusedParts(now: Moment, using services: inout LoopServices) {
        for shard in roster.due
        where shards[shard].machine?.requestInParts.isEmpty == false && shards[shard].isLeader {
            guard shards[shard].longRequest == nil, !shards[shard].open.hasPart,
                partCountUnderWay(of: shard) == 0, !isPartlyApplied(shard),
                shards[shard].raft.hasCommittedOwnTerm, !shards[shard].raft.lacksRoom(now: now)
            else { continue }
            appendPart(0..<0, of: Span<UInt8>(), to: shard, using: &services)
        }
    }
}

/// How many parts of a request may be proposed and not applied: one is written while the one before is acknowledged.
private let partLimit = 2
/// The same over a long round trip, before any part is acknowledged.
private let firstPartCount = 8
