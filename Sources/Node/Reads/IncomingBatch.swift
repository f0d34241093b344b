import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// A ``ReadBatch`` on the event loop that serves it. It is answered at most once. The sender forwards the reads that get no reply.
struct IncomingBatch {
    /// A follower whose state is current enough, and its leader's clock.
    typealias Follower = (shard: ShardIndex, clock: Int64)

    let batch: ReadBatch
    let sender: FlowAddress
    /// Stands for the client in the slow log, if the batch has only one.
    let session: SessionReference?
    let ticket: ReadTicket
    /// The shards whose leadership the sender has confirmed.
    let votedGroups: [GroupID]

    /// Requests the rounds that this event loop's leaders need for it, and returns whether they need none.
    func confirm(now: Moment, _ replicas: inout Replicas) -> Bool {
        replicas.confirmAwakeShards(ticket, except: votedGroups, now: now)
    }

    /// Answers what `follower` can serve, or else what this event loop's confirmed leaderships and custody allow at once.
    @inline(never)
    func serve(
        on follower: Follower?, _ accesses: inout KeyAccesses, now: Moment,
        _ replicas: inout Replicas, _ services: inout LoopServices
    ) {
        services.connections.writer.begin(version: batch.options.version)
        // The slow log can't name the clients of a shared batch.
        let mayServe =
            (session != nil || !services.executor.calls.timesEach)
            && (follower != nil || Self.leadersMayServe(replicas, services))
        let ends = mayServe ? run(on: follower, &accesses, now: now, &replicas, &services) : []
        let reply = batch.encodeReply(
            services.connections.writer.buffer.span, ends: ends,
            loopCount: services.settings.loopCount)
        services.connections.writer.buffer.removeAll()
        send(reply, &services)
    }

    /// Serves nothing. With `isAvailable`, the sender keeps using this follower.
    func refuse(isAvailable: Bool = false, _ services: inout LoopServices) {
        let loopCount = isAvailable ? services.settings.loopCount : 0
        send(batch.encodeReply(Span(), ends: [], loopCount: loopCount), &services)
    }

    private func send(_ reply: [UInt8], _ services: inout LoopServices) {
        guard services.isLinked(to: sender.origin.node) else { return }
        services.outbox.send(.batchReply, reply, to: sender)
    }

    /// A read may run again when it is forwarded, so it must have no visible effect.
    private static func leadersMayServe(
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> Bool {
        services.cluster.standing == .serves && services.cluster.hasSpreadKeys
            && !services.executor.keySampler.isActive && !replicas.eventClasses.contains(.miss)
    }

    /// - Returns: Where each reply ends in the reply writer.
    private func run(
        on follower: Follower?, _ accesses: inout KeyAccesses, now: Moment,
        _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> [UInt32] {
        let bytes = batch.frame.span.extracting(batch.requests)
        let database = batch.options.database ?? SpreadRules.database
        let fixedSlot = batch.options.database?.slot
        let client = session.flatMap { services.connections.session($0) }
        var ends: [UInt32] = []
        ends.reserveCapacity(ReadBatch.countLimit)
        let parser = RequestParser(limits: .unlimited)
        var ahead = RequestsAhead(blank: RequestHints())
        var reader = PlainReader(for: client, touchesKeys: batch.options.touchesKeys, services)
        var (used, selectedSlot, machine) = (0, SlotID?.none, StateMachine?.none)
        services.executor.calls.pause()
        services.executor.calls.begin()
        defer { services.executor.calls.pause() }
        while used < bytes.count, ends.count < ReadBatch.countLimit, !services.isTurnSpent {
            let rest = bytes.extracting(droppingFirst: used)
            guard
                let (parsed, hints) = ahead.next(
                    in: rest, by: parser, database, replicas, services), parsed.isKept,
                let slot = fixedSlot ?? hints.slot
            else { break }
            let request = ahead.request(parsed, in: rest)
            guard PlainReader.accepts(request, hints, services) else { break }
            let command = PlainReader.Command(Int(hints.row), services)
            let location = KeyLocation(slot: slot, database: database)
            used += request.bytes.count
            if exchange(&selectedSlot, with: slot) != slot {
                machine = select(location, on: follower, for: &reader, now: now, &replicas)
                if machine?.slots.serves(slot) == false { machine = nil }
            }
            if let machine, reader.run(request, command, at: location, on: machine, &services) {
                guard services.connections.writer.buffer.count <= ReadBatch.replyByteLimit else {
                    services.connections.writer.dropReply()
                    // One client's long value must not end the batch for the others.
                    let count = services.connections.writer.buffer.count
                    if batch.options.isOfOneClient || count > ReadBatch.replyByteLimit / 2 { break }
                    ends.append(UInt32(count))
                    continue
                }
                if follower == nil {
                    services.statistics.leaseReads += 1
                } else {
                    services.statistics.followerReads += 1
                    accesses.add(
                        keysOf: request, command.row, at: location, reader, machine, services)
                }
                reader.finish(request, command, isFollowed: used < bytes.count, &services)
            } else if batch.options.isOfOneClient {
                // Its later replies would be discarded.
                break
            } else {
                reader = PlainReader(for: nil, touchesKeys: batch.options.touchesKeys, services)
                selectedSlot = nil
            }
            ends.append(UInt32(services.connections.writer.buffer.count))
        }
        return ends
    }

    @inline(always)
    private func select(
        _ location: KeyLocation, on follower: Follower?, for reader: inout PlainReader, now: Moment,
        _ replicas: inout Replicas
    ) -> StateMachine? {
        if let follower {
            return reader.select(
                follower.shard, in: location.database, present: follower.clock, replicas)
        }
        guard let shard = replicas.shard(of: location.slot),
            replicas.servesAtOnce(
                shard, votedGroups.contains(replicas.shards[shard].group) ? .confirmed : ticket,
                now: now),
            let machine = reader.select(
                shard, in: location.database, present: replicas.shards[shard].view.present, replicas
            ),
            machine.checksOwnership
        else { return nil }
        return machine
    }
}

extension RequestsAhead<RequestHints> {
    /// Appends the session's kept request, with which `input` begins. Under spread rules, a run needs its slot.
    @inline(always)
    mutating func append(
        firstOf input: Span<UInt8>, of index: SessionIndex, _ services: inout LoopServices
    ) {
        if services.cluster.routesByRules(services.connections[index].database),
            case let first = services.connections[index].firstRequest,
            first.hints.path.isSimple, first.hints.slot == nil
        {
            let slot = services.cluster.slot(byRules: first.request(in: input)[1])
            services.connections[index].firstRequest.setSlot(slot)
        }
        append(services.connections[index].firstRequest)
    }

    /// Appends all kept requests with which `input` begins.
    @inline(never)
    mutating func append(
        keptOf input: Span<UInt8>, of index: SessionIndex, _ services: inout LoopServices
    ) {
        var end = 0
        if services.connections[index].firstRequest.isKept {
            end = services.connections[index].firstRequest.byteCount
            guard end <= input.count else { return }
            append(firstOf: input, of: index, &services)
        }
        services.appendParsed(of: index, byteCount: input.count - end, to: &self)
    }

    /// The request at the start of `bytes`. Once all parsed requests are used, it parses more and prefetches their keys.
    @inline(always)
    mutating func next(
        in bytes: Span<UInt8>, by parser: RequestParser, _ database: DatabaseID,
        _ replicas: borrowing Replicas, _ services: borrowing LoopServices
    ) -> (parsed: ParsedRequest, note: RequestHints)? {
        if isUsedUp {
            removeAll()
            _ = replicas.prefetchKeys(
                of: bytes, by: parser, database: database, into: &self, using: services)
        }
        return next()
    }
}
