import Commands
import DequeModule
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Sends all clients' reads of spread keys in one batch per turn and leading event loop (docs/internals/spread.md). Forwarding
/// would need a channel for each client and shard, on both sides.
///
/// Invariants: a pipeline is answered once all its batches have ended, up to its first read without a reply. Its reads of one shard
/// are sent in their order, to one place.
struct ReadPool: ~Copyable {
    struct Destination: Equatable {
        let node: NodeID
        let loop: Int
        let flags: UInt8
    }

    struct Batch {
        let destination: Destination
        /// One of its shards, by which the node finds the event loop.
        let group: GroupID
        var bytes: [UInt8]
        var count = 0
        /// The pipelines that wait for it; empty once it has ended.
        var pipelines: [Int] = []
        var reply: PooledReads.Reply?
    }

    struct Pipeline {
        let input: DelegatedInput
        let reads: Range<Int>
        var batchCount: Int
    }

    /// The reads of one turn.
    struct Round {
        var sentAt = Instant.zero
        var batches: [Batch] = []
        var pipelines: [Pipeline] = []
        var reads: [(batch: Int, position: Int, byteCount: Int)] = []
        var waitingCount = 0
    }

    private static var timeoutMilliseconds: Int { 200 }
    /// A batch's number is its round's, followed by so many bits for its position.
    private static var positionBitCount: UInt64 { 20 }

    private let addressOnly = OwnedAddressOnly()
    private var open = Round()
    private var sent = Deque<Round>()
    private var firstRound: UInt64 = 0
    /// As the nodes' replies have told. A wrong count only leaves reads unserved.
    private var loopCounts = SortedMap<NodeID, Int>()
    /// Reused buffers.
    private var routes: [(node: NodeID, group: GroupID, byteCount: Int)] = []
    private var replies: [UInt8] = []

    var hasUnsent: Bool { open.waitingCount > 0 }

    // MARK: Sending

    /// Suspends a session and pools its input, if that has only permitted brief reads of spread keys, and some are led elsewhere.
    mutating func add(
        _ input: Span<UInt8>, of index: SessionIndex, now: Moment, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) -> Bool {
        guard let lastRow = route(input, of: index, now: now, &replicas, &services),
            (open.batches.count + routes.count) >> Self.positionBitCount == 0
        else { return false }
        let flags = PooledReads.flags(of: services.connections[index])
        let (pipeline, firstRead) = (open.pipelines.count, open.reads.count)
        var (used, batchCount) = (0, 0)
        for (node, group, byteCount) in routes {
            let loopCount =
                node == services.settings.nodeID
                ? services.settings.loopCount : loopCounts[node] ?? 1
            let batch = batch(
                to: Destination(node: node, loop: group.loop(of: loopCount), flags: flags), group)
            open.reads.append((batch, open.batches[batch].count, byteCount))
            open.batches[batch].bytes.append(copying: input.extracting(used..<used + byteCount))
            open.batches[batch].count += 1
            if open.batches[batch].pipelines.last != pipeline {
                open.batches[batch].pipelines.append(pipeline)
                batchCount += 1
            }
            used += byteCount
        }
        let input = DelegatedInput(suspending: index, before: input, lastRow: lastRow, &services)
        open.pipelines.append(
            Pipeline(input: input, reads: firstRead..<open.reads.count, batchCount: batchCount))
        open.waitingCount += 1
        return true
    }

    /// Fills ``routes``, and returns the last read's command.
    private mutating func route(
        _ input: Span<UInt8>, of index: SessionIndex, now: Moment, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) -> Int? {
        let bytes = input.extracting(first: ReadDelegation.requestByteLimit)
        let rights = services.connections[index].rights
        var ahead = RequestsAhead(blank: RequestHints())
        var (used, row, isLocal) = (0, 0, true)
        routes.removeAll(keepingCapacity: true)
        while used < bytes.count {
            let rest = bytes.extracting(droppingFirst: used)
            if ahead.isUsedUp {
                ahead.removeAll()
                _ = replicas.prefetchKeys(
                    of: rest, by: services.connections.parser(for: index),
                    database: SpreadRules.database, into: &ahead, using: services)
            }
            guard let (parsed, hints) = ahead.next() else { break }
            row = Int(hints.row)
            guard hints.path == .read, parsed.byteCount <= arrivalByteLimit,
                services.executor.table.rows[row].isBrief,
                services.executor.table.rows[row].level <= services.cluster.directory.level,
                let slot = hints.slot, slot != SpreadRules.homeSlot,
                let group = services.cluster.directory.shard(of: slot),
                let target = replicas.target(
                    of: group, hostedAs: replicas.shard(of: slot), now: now, services)
            else { return nil }
            let request = ahead.request(parsed, in: rest)
            guard rights?.denial(of: request, row: row, work: &services.executor.workInTurn) == nil
            else { return nil }
            var node = services.settings.nodeID
            switch target {
            case .here: break
            case .loop: isLocal = false
            case .node(let leader): (node, isLocal) = (leader, false)
            }
            routes.append((node, group, request.bytes.count))
            used += request.bytes.count
        }
        return isLocal ? nil : row
    }

    private mutating func batch(to destination: Destination, _ group: GroupID) -> Int {
        if let last = open.batches.lastIndex(where: { $0.destination == destination }),
            open.batches[last].count < PooledReads.countLimit
        {
            return last
        }
        let round = firstRound + UInt64(sent.count)
        let header = PooledReads.header(
            number: round << Self.positionBitCount | UInt64(open.batches.count),
            flags: destination.flags)
        open.batches.append(Batch(destination: destination, group: group, bytes: header))
        return open.batches.count - 1
    }

    /// Called at the end of the turn.
    @inline(never)
    mutating func send(now: Moment, _ services: inout LoopServices) {
        for position in open.batches.indices {
            let (bytes, to) = (
                exchange(&open.batches[position].bytes, with: []),
                open.batches[position].destination
            )
            let key = ChannelKey(
                connection: ConnectionID(index: 0, generation: 0),
                group: open.batches[position].group)
            if to.node == services.settings.nodeID {
                services.outbox.send(batch: bytes, of: key, toLoop: to.loop)
            } else if services.isLinked(to: to.node) {
                services.outbox.send(batch: bytes, of: key, to: to.node)
            }
        }
        open.sentAt = now.boot
        sent.append(exchange(&open, with: Round()))
    }

    // MARK: Replies

    mutating func receive(_ reply: PooledReads.Reply, now: Moment, _ services: inout LoopServices) {
        let round = reply.number >> Self.positionBitCount &- firstRound
        let batch = Int(reply.number & (1 << Self.positionBitCount - 1))
        guard round < sent.count, case let round = Int(round), batch < sent[round].batches.count
        else { return }
        loopCounts[sent[round].batches[batch].destination.node] = reply.loopCount
        sent[round].batches[batch].reply = reply
        Self.end(batch, of: &sent[round], &replies, now: now, &services)
        // An earlier round with a slow leader must not keep these replies in memory.
        if sent[round].waitingCount == 0 { sent[round].batches = [] }
        removeEnded()
    }

    /// Has the reads of overdue batches forwarded, and those for a node whose link is `lost`.
    mutating func giveUp(lost: NodeID? = nil, now: Moment, _ services: inout LoopServices) {
        if let lost { loopCounts[lost] = nil }
        for round in sent.indices {
            let isLate =
                now.boot.milliseconds(since: sent[round].sentAt) >= Self.timeoutMilliseconds
            guard isLate || lost != nil else { break }
            for batch in sent[round].batches.indices
            where isLate || sent[round].batches[batch].destination.node == lost {
                Self.end(batch, of: &sent[round], &replies, now: now, &services)
            }
        }
        removeEnded()
    }

    private static func end(
        _ batch: Int, of round: inout Round, _ replies: inout [UInt8], now: Moment,
        _ services: inout LoopServices
    ) {
        for number in exchange(&round.batches[batch].pipelines, with: []) {
            assert(round.pipelines[number].batchCount > 0, "a pipeline is answered twice")
            round.pipelines[number].batchCount -= 1
            let pipeline = round.pipelines[number]
            guard pipeline.batchCount == 0 else { continue }
            round.waitingCount -= 1
            guard pipeline.input.isWaiting(services) else { continue }
            var (count, byteCount) = (0, 0)
            for read in round.reads[pipeline.reads] {
                guard let reply = round.batches[read.batch].reply,
                    let range = reply.range(at: read.position)
                else { break }
                replies.append(copying: reply.frame.span.extracting(range))
                (count, byteCount) = (count + 1, byteCount + read.byteCount)
            }
            pipeline.input.answer(count, byteCount: byteCount, with: replies.span, &services)
            replies.removeAll(keepingCapacity: replies.count <= ReadBatch.replyByteLimit)
            services.statistics.pooledReads += count
            pipeline.input.resume(
                skipCount: count < pipeline.reads.count ? FollowerReads.skipCount : 0, now: now,
                &services)
        }
    }

    private mutating func removeEnded() {
        while !sent.isEmpty, sent[0].waitingCount == 0 {
            sent.removeFirst()
            firstRound += 1
        }
    }
}
