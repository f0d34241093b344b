import Commands
import DequeModule
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// Sends clients' reads in a few ``ReadBatch``es per turn (docs/internals/consensus.md): those of spread keys to their leaders, and those of a
/// whole database to its followers. Forwarding would need a stream for each client and shard, on both sides.
///
/// Invariants: a pipeline is answered once all its batches have ended, up to its first read without a reply. Its reads of one shard
/// are sent in their order, to one place.
struct ReadBatcher: ~Copyable {
    struct Destination: Equatable {
        let node: NodeID
        let loop: Int
        let options: ReadBatch.Options
    }

    struct Batch {
        let destination: Destination
        /// Names one of its shards, by which the node finds the event loop.
        let key: FlowKey
        let follower: RemoteFollowers.Follower?
        var bytes: [UInt8]
        /// 0 for a probe.
        var count = 0
        var pipelines: [Int] = []
        var hasEnded = false
        var reply: ReadBatch.Reply?

        /// A slow follower has an alternative, and a slow leader has none.
        var timeoutMilliseconds: Int { follower == nil ? 200 : 20 }
    }

    struct Pipeline {
        let input: BatchedInput
        let reads: Range<Int>
        var batchCount: Int
    }

    /// The reads of one turn.
    struct Round {
        var sentAt = Instant.zero
        var batches: [Batch] = []
        var pipelines: [Pipeline] = []
        var reads: [(batch: Int, position: Int, byteCount: Int)] = []

        /// Replies mostly come in order, so the search starts at the end.
        var hasEnded: Bool { batches.indices.reversed().allSatisfy { batches[$0].hasEnded } }
    }

    private static var inputByteLimit: Int { 32 << 10 }
    /// Bounds the replies that one client gets from a follower at once, to about 1 MiB.
    private static var followerReadLimit: Int { 4 * ReadBatch.countLimit }
    /// A batch's number is its round's, followed by so many bits for its position.
    private static var positionBitCount: UInt64 { 20 }

    private let addressOnly = OwnedAddressOnly()
    private var load = ForwardingLoad()
    private var followers = RemoteFollowers()
    private var open = Round()
    /// The batches of ``open`` that take more reads.
    private var filling: [Int] = []
    private var sent = Deque<Round>()
    private var firstRound: UInt64 = 0
    /// As the nodes' replies have told. A wrong count only leaves reads unserved.
    private var loopCounts = SortedMap<NodeID, Int>()
    /// Reused buffers.
    private var reads: [(node: NodeID, group: GroupID, byteCount: Int)] = []
    private var replies: [UInt8] = []

    var hasUnsent: Bool { !open.batches.isEmpty }
    /// Below this count of forwarded requests, only stale reads are batched.
    var leastForwardCount: Int { load.leastForwardCount }

    mutating func tick(now: Moment, _ services: inout LoopServices) {
        load.tick(now: now.boot, services)
        giveUp(now: now, &services) { now.boot.milliseconds(since: $1) >= $0.timeoutMilliseconds }
    }

    mutating func linkLost(to node: NodeID, now: Moment, _ services: inout LoopServices) {
        giveUp(now: now, &services) { batch, _ in batch.destination.node == node }
        followers.forget(node)
        loopCounts[node] = nil
    }

    // MARK: Sending

    /// The part of ``ReadRoute``'s decision for input that no follower of this event loop serves.
    @inline(never)
    mutating func route(
        of first: FirstRead, isPipelined: Bool, _ staleness: ReadBatch.Staleness?,
        from index: SessionIndex, now: Instant, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> ReadRoute {
        let isHosted = replicas.shard(of: first.slot) != nil
        let isWorthBatching = isPipelined || !isHosted && services.settings.batchesSingleReads
        guard first.slot == services.connections[index].database.slot else {
            let isBusy = load.isHigh(with: index, now: now, services)
            return isBusy && isWorthBatching ? .batchToLeaders : .leaders
        }
        guard !isHosted, services.cluster.metadata.featureVersion >= FeatureVersion.followerBatches,
            let group = services.cluster.metadata.shard(of: first.slot)
        else { return .leaders }
        if let staleness, let follower = followers.nearby(of: group, now: now, services) {
            return .batchToFollower(follower, staleness)
        }
        guard load.isHigh(with: index, now: now, services), isWorthBatching,
            let follower = followers.next(of: group, turn: replicas.views.turn, now: now, services)
        else { return .leaders }
        return .batchToFollower(follower, nil)
    }

    /// Suspends a session and batches its input, if that has only permitted reads which `follower`, or else the leaders, can serve.
    @inline(never)
    mutating func add(
        _ input: Span<UInt8>, of index: SessionIndex, to follower: RemoteFollowers.Follower?,
        _ staleness: ReadBatch.Staleness?, now: Moment, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) -> Bool {
        guard
            let (lastRow, areBrief) = parse(
                input, of: index, for: follower, now: now, &replicas, &services),
            (open.batches.count + reads.count) >> Self.positionBitCount == 0
        else {
            services.connections[index].skippedFollowerReadCount = FollowerReads.skipCount
            return false
        }
        var options = ReadBatch.Options(
            version: services.connections[index].version,
            touchesKeys: services.connections[index].touchesKeys)
        if follower != nil {
            (options.database, options.staleness) = (
                services.connections[index].database, staleness
            )
            options.isOfOneClient =
                !areBrief || staleness != nil || services.executor.calls.timesEach
        }
        let connection =
            options.isOfOneClient
            ? services.connections.id(of: index) : ConnectionID(index: 0, generation: 0)
        if let follower, !followers.opens(follower, now: now.boot) {
            begin(
                to: Destination(node: follower.node, loop: 0, options: options),
                FlowKey(connection: connection, group: follower.group), follower)
            return false
        }
        let (pipeline, firstRead) = (open.pipelines.count, open.reads.count)
        var (next, used, batchCount) = (0, 0, 0)
        while next < reads.count {
            let (node, group, _) = reads[next]
            let loopCount =
                node == services.settings.nodeID
                ? services.settings.loopCount : loopCounts[node] ?? 1
            let batch = batch(
                to: Destination(node: node, loop: group.loop(of: loopCount), options: options),
                FlowKey(connection: connection, group: group), follower)
            // Consecutive reads of one shard are copied together.
            var (position, end) = (open.batches[batch].count, used)
            repeat {
                open.reads.append((batch, position, reads[next].byteCount))
                (end, position, next) = (end + reads[next].byteCount, position + 1, next + 1)
            } while next < reads.count && reads[next].group == group
                && position < ReadBatch.countLimit
            open.batches[batch].bytes.append(copying: input.extracting(used..<end))
            open.batches[batch].count = position
            if open.batches[batch].pipelines.last != pipeline {
                open.batches[batch].pipelines.append(pipeline)
                batchCount += 1
            }
            used = end
        }
        if options.isOfOneClient { filling.removeLast() }
        let input = BatchedInput(suspending: index, before: input, lastRow: lastRow, &services)
        open.pipelines.append(
            Pipeline(input: input, reads: firstRead..<open.reads.count, batchCount: batchCount))
        return true
    }

    /// Fills ``reads`` with the whole requests at the start of `input`.
    ///
    /// - Returns: `nil` if one can't be batched, or all are led by this event loop.
    private mutating func parse(
        _ input: Span<UInt8>, of index: SessionIndex, for follower: RemoteFollowers.Follower?,
        now: Moment, _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> (lastRow: Int, areBrief: Bool)? {
        let bytes = input.extracting(
            first: min(Self.inputByteLimit, services.settings.limits.writeByteCount))
        let (database, permissions) = (
            services.connections[index].database, services.connections[index].permissions
        )
        let hasRules = services.cluster.routesByRules(database)
        let parser = services.connections.parser(for: index)
        var ahead = RequestsAhead(blank: RequestHints())
        ahead.append(keptOf: bytes, of: index, &services)
        var (used, row, areBrief, isLocal) = (0, 0, true, true)
        reads.removeAll(keepingCapacity: true)
        while used < bytes.count, follower == nil || reads.count < Self.followerReadLimit {
            let rest = bytes.extracting(droppingFirst: used)
            guard
                let (parsed, hints) = ahead.next(in: rest, by: parser, database, replicas, services)
            else { break }
            guard parsed.isKept else { return nil }
            let request = ahead.request(parsed, in: rest)
            (used, row) = (used + request.bytes.count, Int(hints.row))
            guard PlainReader.accepts(request, hints, services),
                services.executor.table.rows[row].featureVersion
                    <= services.cluster.metadata.featureVersion,
                permissions?.denial(of: request, row: row, work: &services.executor.workInTurn)
                    == nil
            else { return nil }
            areBrief =
                areBrief && hints.path == .read && request.bytes.count <= arrivalByteLimit
                && services.executor.table.rows[row].isBrief
            let slot =
                hasRules
                ? hints.slot ?? services.cluster.slot(byRules: request[1]) : SpreadRules.homeSlot
            if let follower {
                guard slot == SpreadRules.homeSlot else { return nil }
                reads.append((follower.node, follower.group, request.bytes.count))
                continue
            }
            guard areBrief, slot != SpreadRules.homeSlot,
                let group = services.cluster.metadata.shard(of: slot),
                let target = replicas.target(
                    of: group, hostedAs: replicas.shard(of: slot), now: now, services)
            else { return nil }
            var node = services.settings.nodeID
            switch target {
            case .here: break
            case .loop: isLocal = false
            case .node(let leader): (node, isLocal) = (leader, false)
            }
            reads.append((node, group, request.bytes.count))
        }
        return reads.isEmpty || isLocal && follower == nil ? nil : (row, areBrief)
    }

    /// The batch for the next read. One client's own batch is the last in ``filling``.
    private mutating func batch(
        to destination: Destination, _ key: FlowKey, _ follower: RemoteFollowers.Follower?
    ) -> Int {
        if let place = filling.lastIndex(where: { open.batches[$0].destination == destination }) {
            if open.batches[filling[place]].count < ReadBatch.countLimit { return filling[place] }
            filling.remove(at: place)
        }
        filling.append(open.batches.count)
        begin(to: destination, key, follower)
        return open.batches.count - 1
    }

    private mutating func begin(
        to destination: Destination, _ key: FlowKey, _ follower: RemoteFollowers.Follower?
    ) {
        let round = firstRound + UInt64(sent.count)
        let header = destination.options.header(
            number: round << Self.positionBitCount | UInt64(open.batches.count))
        open.batches.append(
            Batch(destination: destination, key: key, follower: follower, bytes: header))
    }

    /// Called at the end of the turn.
    @inline(never)
    mutating func send(now: Moment, _ services: inout LoopServices) {
        for position in open.batches.indices {
            let bytes = exchange(&open.batches[position].bytes, with: [])
            let (to, key) = (open.batches[position].destination, open.batches[position].key)
            if to.node == services.settings.nodeID {
                services.outbox.send(batch: bytes, of: key, toLoop: to.loop)
            } else if services.isLinked(to: to.node) {
                services.outbox.send(batch: bytes, of: key, to: to.node)
            }
        }
        open.sentAt = now.boot
        sent.append(exchange(&open, with: Round()))
        filling.removeAll(keepingCapacity: true)
    }

    // MARK: Replies

    /// Delivers the ``ReadBatch/Reply`` in a range of a frame, unless its batch was given up.
    @inline(never)
    mutating func receive(
        _ frame: [UInt8], in range: Range<Int>, now: Moment, _ services: inout LoopServices
    ) {
        guard let reply = try? ReadBatch.Reply(decoding: frame, in: range) else { return }
        let round = reply.number >> Self.positionBitCount &- firstRound
        let position = Int(reply.number & (1 << Self.positionBitCount - 1))
        guard round < sent.count, case let round = Int(round),
            position < sent[round].batches.count, !sent[round].batches[position].hasEnded
        else { return }
        let isProbe = sent[round].batches[position].count == 0
        if reply.loopCount > 0 {
            loopCounts[sent[round].batches[position].destination.node] = reply.loopCount
        }
        if let follower = sent[round].batches[position].follower {
            if reply.loopCount > 0 {
                followers.noteReply(of: follower, isProbe: isProbe)
            } else {
                followers.noteFailure(
                    of: follower, isProbe: isProbe, pauseMilliseconds: 1, now: now.boot)
            }
        }
        sent[round].batches[position].reply = reply
        Self.end(position, of: &sent[round], &replies, now: now, &services)
        // An earlier round with a slow leader must not keep these replies in memory.
        if sent[round].hasEnded { sent[round].batches = [] }
        removeEnded()
    }

    /// Has the reads of lost batches forwarded. `isLost` also gets the time when the batch was sent.
    private mutating func giveUp(
        now: Moment, _ services: inout LoopServices, where isLost: (Batch, Instant) -> Bool
    ) {
        for round in sent.indices {
            for position in sent[round].batches.indices {
                guard !sent[round].batches[position].hasEnded,
                    isLost(sent[round].batches[position], sent[round].sentAt)
                else { continue }
                if let follower = sent[round].batches[position].follower {
                    followers.noteFailure(
                        of: follower, isProbe: sent[round].batches[position].count == 0,
                        pauseMilliseconds: 100, now: now.boot)
                }
                Self.end(position, of: &sent[round], &replies, now: now, &services)
            }
        }
        removeEnded()
    }

    private static func end(
        _ batch: Int, of round: inout Round, _ replies: inout [UInt8], now: Moment,
        _ services: inout LoopServices
    ) {
        assert(!round.batches[batch].hasEnded, "a batch ends twice")
        round.batches[batch].hasEnded = true
        let options = round.batches[batch].destination.options
        for number in exchange(&round.batches[batch].pipelines, with: []) {
            round.pipelines[number].batchCount -= 1
            let pipeline = round.pipelines[number]
            guard pipeline.batchCount == 0, pipeline.input.isWaiting(services) else { continue }
            let (count, byteCount) = collect(pipeline.reads, of: round, into: &replies)
            pipeline.input.answer(count, byteCount: byteCount, with: replies.span, &services)
            replies.removeAll(keepingCapacity: replies.count <= ReadBatch.replyByteLimit)
            if options.database == nil {
                services.statistics.pooledReads += count
            } else {
                services.statistics.delegatedReads += count
            }
            // A stale follower soon catches up.
            let skipCount = options.staleness == nil ? FollowerReads.skipCount : 1
            pipeline.input.resume(
                skipCount: count < pipeline.reads.count ? skipCount : 0, now: now, &services)
        }
    }

    /// Appends the replies to a pipeline's reads, up to the first that has none.
    ///
    /// - Returns: How many reads are answered, and their length.
    private static func collect(
        _ reads: Range<Int>, of round: borrowing Round, into replies: inout [UInt8]
    ) -> (count: Int, byteCount: Int) {
        var (next, byteCount) = (reads.lowerBound, 0)
        while next < reads.upperBound, case let batch = round.reads[next].batch,
            let reply = round.batches[batch].reply,
            var run = reply.range(at: round.reads[next].position)
        {
            (next, byteCount) = (next + 1, byteCount + round.reads[next].byteCount)
            // A pipeline's reads are adjacent in their batch.
            while next < reads.upperBound, round.reads[next].batch == batch,
                let range = reply.range(at: round.reads[next].position)
            {
                run = run.lowerBound..<range.upperBound
                (next, byteCount) = (next + 1, byteCount + round.reads[next].byteCount)
            }
            replies.append(copying: reply.frame.span.extracting(run))
        }
        return (next - reads.lowerBound, byteCount)
    }

    private mutating func removeEnded() {
        while !sent.isEmpty, sent[0].hasEnded {
            sent.removeFirst()
            firstRound += 1
        }
    }
}
