import Commands
import Consensus
import DequeModule
import NodeProtocol
import Primitives
import PubSub
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Lets a busy proxy, or a busy node without a replica, spread a numbered database's reads over its replicas (docs/internals/consensus.md).
/// Reads of spread keys go to a ``ReadPool`` instead.
struct ReadDelegation: ~Copyable {
    struct Follower {
        let group: GroupID
        let node: NodeID
        /// Stale reads don't wait for a distant leader, so they may work where others time out.
        let isForStaleReads: Bool
        /// Until a probe succeeds, no client waits for it.
        var isOpen = false
        var nextProbeAt = Instant.zero
        var backoffMilliseconds = 0
    }

    struct Batch {
        let group: GroupID
        let node: NodeID
        let isStale: Bool
        let sentAt: Instant
        /// `nil` for a probe.
        let input: DelegatedInput?
        let byteCount: Int
    }

    static let requestByteLimit = 32 << 10
    private static let timeoutMilliseconds = 20
    private static let backoffLimitMilliseconds = 2000
    /// How long delegation outlasts the load.
    private static let holdMilliseconds = 100

    private let addressOnly = OwnedAddressOnly()
    var pool = ReadPool()
    private var followers: [Follower] = []
    /// By number; `nil` once it has ended.
    private var batches = Deque<Batch?>()
    private var firstNumber: UInt64 = 0
    /// The count of forwarded requests from which this tick is a busy one.
    private var busyForwardCount = Int.max
    /// A bit for each client, modulo 64, that has sent input since then.
    private var busyClients: UInt64 = 0
    private var busyUntil = Instant.zero
    /// All input of a turn goes to the same replica, and so shares a frame.
    private var rotation = (turn: UInt64(0), count: 0)

    /// Below this count of forwarded requests, ``delegate(_:of:now:_:_:_:)`` would do nothing.
    private(set) var leastForwardCount = Int.max

    /// Starts the next measurement of the load, and gives up overdue batches.
    mutating func tick(now: Moment, _ services: inout LoopServices) {
        guard let load = services.settings.delegationLoad else { return }
        (busyForwardCount, busyClients) = (services.statistics.forwards + load.requestsPerTick, 0)
        leastForwardCount = now.boot < busyUntil ? 0 : busyForwardCount
        giveUp(now: now, &services) {
            now.boot.milliseconds(since: $0.sentAt) >= Self.timeoutMilliseconds
        }
        pool.giveUp(now: now, &services)
    }

    mutating func linkLost(to node: NodeID, now: Moment, _ services: inout LoopServices) {
        giveUp(now: now, &services) { $0.node == node }
        followers.removeAll { $0.node == node }
        pool.giveUp(lost: node, now: now, &services)
    }

    // MARK: Sending

    /// Sends a session's whole unused input to a follower and suspends the session, if it is a follower's turn and the input only reads.
    @inline(never)
    mutating func delegate(
        _ input: Span<UInt8>, of index: SessionIndex, now: Moment, _ replicas: inout Replicas,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) -> Bool {
        if services.cluster.spreads(services.connections[index].database) {
            guard isBusy(with: index, now: now.boot, services),
                Self.mayDelegate(index, subscribers, services),
                let first = FollowerReads.slot(ofFirstRead: input, of: index, services)
            else { return false }
            if first.slot != SpreadRules.homeSlot {
                guard first.byteCount < input.count || replicas.shard(of: first.slot) == nil,
                    !Self.skips(index, &services)
                else { return false }
                if pool.add(input, of: index, now: now, &replicas, &services) { return true }
                services.connections[index].skippedFollowerReadCount = FollowerReads.skipCount
                return false
            }
        }
        guard let slot = services.connections[index].database.slot, replicas.shard(of: slot) == nil,
            isBusy(with: index, now: now.boot, services),
            Self.mayDelegate(index, subscribers, services),
            let group = services.cluster.directory.shard(of: slot),
            let follower = follower(of: group, turn: replicas.views.turn, services),
            followers[follower].isOpen || now.boot >= followers[follower].nextProbeAt,
            FollowerReads.slot(ofFirstRead: input, of: index, services)?.slot == slot,
            !Self.skips(index, &services)
        else { return false }
        return send(input, at: slot, to: follower, nil, of: index, now: now, replicas, &services)
    }

    /// The same at any load for a client that allows staleness, if this zone has a follower and not the leader.
    @inline(never)
    mutating func delegate(
        _ input: Span<UInt8>, at slot: SlotID, allowing staleness: ReadBatch.Staleness,
        of index: SessionIndex, now: Moment,
        _ replicas: borrowing Replicas, _ subscribers: borrowing Subscribers,
        _ services: inout LoopServices
    ) -> Bool {
        guard slot == services.connections[index].database.slot,
            Self.mayDelegate(index, subscribers, services),
            let group = services.cluster.directory.shard(of: slot),
            !services.cluster.isReplicatedHere(group),
            let leader = services.cluster.leaders[group]?.lastLeader,
            case let nearby = Self.replicasInOwnZone(of: group, services), !nearby.contains(leader),
            let node = nearby.first(where: { services.outbox.bulkLinks[$0] != nil }),
            case let follower = position(of: group, on: node, isForStaleReads: true),
            followers[follower].isOpen || now.boot >= followers[follower].nextProbeAt,
            !Self.skips(index, &services)
        else { return false }
        return send(
            input, at: slot, to: follower, staleness, of: index, now: now, replicas, &services)
    }

    private static func replicasInOwnZone(of group: GroupID, _ services: borrowing LoopServices)
        -> [NodeID]
    {
        let (zone, nodes) = (services.settings.zone, services.cluster.directory.nodes)
        guard !zone.isEmpty, let members = services.cluster.directory.shards[group]?.replicas else {
            return []
        }
        return members.map(\.node).filter { nodes[$0]?.labels.zone == zone }
    }

    /// Sends the reads, or a probe if the follower is closed.
    private mutating func send(
        _ input: Span<UInt8>, at slot: SlotID, to follower: Int, _ staleness: ReadBatch.Staleness?,
        of index: SessionIndex,
        now: Moment, _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) -> Bool {
        let group = followers[follower].group
        guard let reads = Self.reads(in: input, at: slot, of: index, replicas, &services) else {
            services.connections[index].skippedFollowerReadCount = FollowerReads.skipCount
            return false
        }
        let (node, isOpen) = (followers[follower].node, followers[follower].isOpen)
        let requests = input.extracting(first: isOpen ? reads.byteCount : 0)
        let batch = ReadBatch.encode(
            requests, number: firstNumber + UInt64(batches.count), staleness: staleness,
            of: services.connections[index])
        services.outbox.send(
            batch: batch,
            of: ChannelKey(connection: services.connections.id(of: index), group: group), to: node)
        batches.append(
            Batch(
                group: group, node: node, isStale: staleness != nil, sentAt: now.boot,
                input: isOpen
                    ? DelegatedInput(
                        suspending: index, before: input, lastRow: reads.lastRow, &services) : nil,
                byteCount: requests.count))
        guard isOpen else {
            followers[follower].nextProbeAt = now.boot.advanced(
                milliseconds: Self.backoffLimitMilliseconds)
            return false
        }
        return true
    }

    private static func skips(_ index: SessionIndex, _ services: inout LoopServices) -> Bool {
        guard services.connections[index].skippedFollowerReadCount > 0 else { return false }
        services.connections[index].skippedFollowerReadCount -= 1
        return true
    }

    private mutating func isBusy(
        with index: SessionIndex, now: Instant, _ services: borrowing LoopServices
    ) -> Bool {
        if services.statistics.forwards >= busyForwardCount, services.connections[index].hasSocket {
            busyClients |= 1 &<< UInt64(truncatingIfNeeded: index.rawValue)
            if busyClients.nonzeroBitCount >= services.settings.delegationLoad?.clientCount ?? .max
            {
                busyUntil = now.advanced(milliseconds: Self.holdMilliseconds)
            }
        }
        return now < busyUntil
    }

    /// Whether routing would do nothing with the session's permitted reads but forward them.
    private static func mayDelegate(
        _ index: SessionIndex, _ subscribers: borrowing Subscribers,
        _ services: borrowing LoopServices
    ) -> Bool {
        FollowerReads.mayWait(index, services) && services.connections[index].muting.isIdle
            && services.connections[index].partial.isEmpty && !services.isTurnSpent
            && services.cluster.directory.level >= ApplyLevel.spreadRules
            && services.cluster.standing == .serves
            && !services.connections.mayBePaused && !services.isCutOff
            && !subscribers.listens(index)
            && !(services.connections.hasSpareClients
                && services.connections[index].client?.isSpare == true)
            && !subscribers.monitors.areThere && !services.executor.keySampler.isActive
    }

    /// The position in ``followers`` of the replica whose turn it is; `nil` if the leader is to be asked.
    private mutating func follower(
        of group: GroupID, turn: UInt64, _ services: borrowing LoopServices
    ) -> Int? {
        guard var members = services.cluster.directory.shards[group]?.replicas, !members.isEmpty,
            !members.contains(where: { [own = services.settings.nodeID] in $0.node == own }),
            let leader = services.cluster.leaders[group]?.leader
        else { return nil }
        if services.settings.proxyListener != nil,
            case let nearby = Self.replicasInOwnZone(of: group, services), !nearby.isEmpty
        {
            members.removeAll { !nearby.contains($0.node) }
        }
        if rotation.turn != turn {
            rotation = (turn, rotation.count + 1)
            // The leader also answers read indexes and counts the followers' accesses, so it sits out every third lap.
            let (lap, place) = rotation.count.quotientAndRemainder(dividingBy: members.count)
            if members[place].node == leader, lap % 3 == 0 { rotation.count += 1 }
        }
        let node = members[rotation.count % members.count].node
        guard node != leader, services.outbox.bulkLinks[node] != nil else { return nil }
        return position(of: group, on: node, isForStaleReads: false)
    }

    private mutating func position(of group: GroupID, on node: NodeID, isForStaleReads: Bool) -> Int
    {
        let known = followers.firstIndex {
            $0.group == group && $0.node == node && $0.isForStaleReads == isForStaleReads
        }
        if let known { return known }
        followers.append(Follower(group: group, node: node, isForStaleReads: isForStaleReads))
        return followers.count - 1
    }

    /// The whole requests at the start of `input`; `nil` unless all are permitted reads of `slot`.
    private static func reads(
        in input: Span<UInt8>, at slot: SlotID, of index: SessionIndex,
        _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) -> (byteCount: Int, lastRow: Int)? {
        let bytes = input.extracting(
            first: min(requestByteLimit, services.settings.limits.writeByteCount))
        let (database, rights) = (
            services.connections[index].database, services.connections[index].rights
        )
        var ahead = RequestsAhead(blank: RequestHints())
        var (used, row) = (0, 0)
        while used < bytes.count {
            let rest = bytes.extracting(droppingFirst: used)
            if ahead.isUsedUp {
                ahead.removeAll()
                _ = replicas.prefetchKeys(
                    of: rest, by: services.connections.parser(for: index), database: database,
                    into: &ahead, using: services)
            }
            guard let (parsed, hints) = ahead.next() else { break }
            guard parsed.isKept, hints.slot ?? slot == slot else { return nil }
            let request = ahead.request(parsed, in: rest)
            (used, row) = (used + request.bytes.count, Int(hints.row))
            guard PlainReader.accepts(request, hints, services),
                services.executor.table.rows[row].level <= services.cluster.directory.level,
                rights?.denial(of: request, row: row, work: &services.executor.workInTurn) == nil
            else { return nil }
        }
        return used > 0 ? (used, row) : nil
    }

    // MARK: Replies

    /// Delivers the ``ReadBatch/Reply`` in a range of a frame, unless its batch was given up.
    @inline(never)
    mutating func receive(
        _ frame: [UInt8], in range: Range<Int>, now: Moment, _ services: inout LoopServices
    ) {
        if PooledReads.isOne(frame.span.extracting(range)) {
            guard let reply = try? PooledReads.Reply(decoding: frame, in: range) else {
                return services.statistics.badFrames += 1
            }
            return pool.receive(reply, now: now, &services)
        }
        var reader = ByteReader(frame, in: range)
        guard let reply = try? ReadBatch.Reply(reading: &reader) else {
            return services.statistics.badFrames += 1
        }
        guard case let position = reply.number &- firstNumber, position < batches.count,
            let batch = batches[Int(position)].take()
        else { return }
        removeEnded()
        guard reply.hadReadIndex, reply.requestByteCount <= batch.byteCount else {
            return fail(batch, pauseMilliseconds: 1, now: now, &services)
        }
        if let follower = follower(of: batch) {
            if batch.input == nil {
                followers[follower].isOpen = true
            } else if followers[follower].backoffMilliseconds > 0 {
                followers[follower].backoffMilliseconds -= 1
            }
        }
        guard let input = batch.input, input.isWaiting(services) else { return }
        input.answer(
            reply.count, byteCount: reply.requestByteCount,
            with: frame.span.extracting(reader.offset..<range.upperBound), &services)
        services.statistics.delegatedReads += reply.count
        let skipCount = batch.isStale ? 1 : FollowerReads.skipCount
        input.resume(
            skipCount: reply.requestByteCount < batch.byteCount ? skipCount : 0, now: now, &services
        )
    }

    private mutating func giveUp(
        now: Moment, _ services: inout LoopServices, where isLost: (Batch) -> Bool
    ) {
        for position in batches.indices {
            guard let batch = batches[position], isLost(batch) else { continue }
            batches[position] = nil
            fail(batch, pauseMilliseconds: 5 * Self.timeoutMilliseconds, now: now, &services)
        }
        removeEnded()
    }

    /// Closes the batch's follower for at least the given time, and has its input forwarded.
    private mutating func fail(
        _ batch: Batch, pauseMilliseconds: Int, now: Moment, _ services: inout LoopServices
    ) {
        if let follower = follower(of: batch), followers[follower].isOpen || batch.input == nil {
            let backoff = min(
                max(pauseMilliseconds, 2 * followers[follower].backoffMilliseconds),
                Self.backoffLimitMilliseconds)
            followers[follower] = Follower(
                group: batch.group, node: batch.node, isForStaleReads: batch.isStale,
                nextProbeAt: now.boot.advanced(milliseconds: backoff), backoffMilliseconds: backoff)
        }
        guard let input = batch.input, input.isWaiting(services) else { return }
        input.resume(skipCount: 1, now: now, &services)
    }

    private func follower(of batch: Batch) -> Int? {
        followers.firstIndex {
            $0.group == batch.group && $0.node == batch.node && $0.isForStaleReads == batch.isStale
        }
    }

    private mutating func removeEnded() {
        while !batches.isEmpty, batches[0] == nil {
            batches.removeFirst()
            firstNumber += 1
        }
    }
}
