import Commands
import Keyspace
import Primitives
import RESP
import Replication
import ScatterGather
import Sessions
import ShardState
import Topology

/// Serves `MGET` and its like from this event loop's replicas, if it has one of every shard with a key (docs/internals/spread.md).
/// That replaces the two rounds of a ``ValidatedRead`` by the read indexes and heartbeat rounds that all clients share.
///
/// Invariant: a key is read only where its leader's state is at hand, and only if it is unchanged since the request arrived. All values
/// were therefore current at that arrival.
struct SpreadReads {
    /// A request that must start again as a ``ValidatedRead``.
    struct Failure {
        let ticket: ReplyTicket
        let row: Int
        let request: [UInt8]
    }

    /// Not private: Swift 6.3 would fail to link its metadata into the targets that own a ``LoopCore``.
    struct Read {
        fileprivate var ticket: ReplyTicket?
        fileprivate let row: Int
        fileprivate let request: [UInt8]
        fileprivate let rulesVersion: UInt64
        fileprivate var keys: [(position: Int, slot: SlotID, shard: ShardIndex, mark: KeyMark)] = []
        /// The shards whose keys are not read yet.
        fileprivate var shards: [ShardIndex] = []
        /// By key.
        fileprivate var replies: [[UInt8]] = []
    }

    private static var keyLimit: Int { 4096 }
    /// The values are kept outside the clients' budget.
    private static var valueByteLimit: Int { 256 << 10 }
    private static var patienceMilliseconds: Int { 100 }

    private var reads = SortedMap<UInt64, Read>()
    private var lastNumber: UInt64 = 0
    private var atLeaders:
        [(number: UInt64, shard: ShardIndex, ticket: ReadTicket, since: Instant)] = []
    private var failures: [Failure] = []

    /// Whether ``serveLeaders(now:_:_:)`` and ``takeFailures()`` have nothing to do.
    var isIdle: Bool { atLeaders.isEmpty && failures.isEmpty }

    /// Takes the request of a client without pending replies.
    ///
    /// - Returns: `false`, and no reply is reserved, if the keys can't all be read here.
    mutating func begin(
        _ request: borrowing Request, row: Int, of session: SessionIndex, now: Moment,
        _ followerReads: inout FollowerReads, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) -> Bool {
        guard var read = Self.plan(request, row: row, replicas, services) else { return false }
        lastNumber += 1
        var (isAdmitted, led) = (true, [ShardIndex]())
        for shard in read.shards {
            if replicas.shards[shard].isLeader {
                led.append(shard)
            } else if !followerReads.add(spreadRead: lastNumber, to: shard, now: now, services) {
                // The other followers must still begin to probe their leaders.
                isAdmitted = false
            }
        }
        guard isAdmitted else { return false }
        read.ticket = services.connections.reserveReply(for: Requester(session))
        reads[lastNumber] = read
        let ticket = replicas.readTicket
        for shard in led
        where !serve(lastNumber, onLeader: shard, ticket, now: now, &replicas, &services) {
            atLeaders.append((lastNumber, shard, ticket, now.boot))
        }
        return true
    }

    private static func plan(
        _ request: borrowing Request, row: Int, _ replicas: borrowing Replicas,
        _ services: borrowing LoopServices
    ) -> Read? {
        let (command, rules) = (services.executor.table.rows[row], services.cluster.spreadRules)
        guard command.isPlainRead, request.count <= keyLimit, !rules.isChanging,
            !replicas.shardIndexes.isEmpty, services.settings.raft.servesFollowerReads,
            services.cluster.standing == .serves, !services.connections.budget.holdsReplies,
            // A read that starts again would publish its misses twice.
            !replicas.eventClasses.contains(.miss),
            let positions = command.keys.indices(in: request)
        else { return nil }
        var read = Read(
            row: row, request: [UInt8](copying: request.bytes), rulesVersion: rules.version)
        read.keys.reserveCapacity(positions.count)
        var valueByteCount = 0
        for position in positions {
            let slot = rules.slot(of: request[position])
            guard let shard = replicas.shard(of: slot), !PartitionKey.isOne(request[position]),
                read.shards.contains(shard) || mayRead(shard, by: rules.version, replicas)
            else { return nil }
            if !read.shards.contains(shard) { read.shards.append(shard) }
            let found = look(at: request[position], on: shard, replicas)
            read.keys.append((position, slot, shard, found.mark))
            if command.splitting == .values { valueByteCount += found.byteCount }
        }
        read.replies = Array(repeating: [], count: positions.count)
        return valueByteCount <= valueByteLimit ? read : nil
    }

    private static func mayRead(
        _ shard: ShardIndex, by rulesVersion: UInt64, _ replicas: borrowing Replicas
    ) -> Bool {
        guard replicas.isBetweenEntries(shard) else { return false }
        let machine = replicas.shards[shard].ownedMachine
        return machine.spreadRules.version == rulesVersion && !machine.hasShardedStreams
            && machine.featureVersion >= FeatureVersion.removedKeys
    }

    private static func look(
        at key: Span<UInt8>, on shard: ShardIndex, _ replicas: borrowing Replicas
    )
        -> (mark: KeyMark, byteCount: Int)
    {
        replicas.shards[shard].ownedMachine.mark(
            ofSpread: key, now: replicas.shards[shard].readPoint(in: SpreadRules.database).stamp)
    }

    // MARK: Serving

    /// Reads the keys of the shards that are led here, once their rounds are answered.
    @inline(never)
    mutating func serveLeaders(
        now: Moment, _ replicas: inout Replicas, _ services: inout LoopServices
    ) {
        for part in exchange(&atLeaders, with: [])
        where !serve(part.number, onLeader: part.shard, part.ticket, now: now, &replicas, &services)
        {
            if now.boot.milliseconds(since: part.since) < Self.patienceMilliseconds {
                atLeaders.append(part)
            } else {
                fail(part.number)
            }
        }
    }

    /// - Returns: `false` if the read must wait for a round, which is then requested.
    private mutating func serve(
        _ number: UInt64, onLeader shard: ShardIndex, _ ticket: ReadTicket, now: Moment,
        _ replicas: inout Replicas, _ services: inout LoopServices
    ) -> Bool {
        guard reads.index(of: number) != nil else { return true }
        if replicas.servesAtOnce(shard, ticket, now: now) {
            var unused = KeyAccesses()
            let clock = replicas.shards[shard].view.present
            serve(number, on: shard, clock: clock, &unused, replicas, &services)
        } else if replicas.requestRound(on: shard, for: ticket) {
            return false
        } else {
            fail(number)
        }
        return true
    }

    /// Reads a request's keys on a replica that has its leader's state. `clock` is the leader's.
    @inline(never)
    mutating func serve(
        _ number: UInt64, on shard: ShardIndex, clock: Int64, _ accesses: inout KeyAccesses,
        _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) {
        guard let index = reads.index(of: number) else { return }
        guard
            Self.read(
                &reads[valueAt: index], on: shard, clock: clock, &accesses, replicas, &services)
        else { return fail(number) }
        reads[valueAt: index].shards.removeAll { $0 == shard }
        guard reads[valueAt: index].shards.isEmpty else { return }
        let read = reads[valueAt: index]
        guard let ticket = read.ticket,
            let splitting = services.executor.table.rows[read.row].splitting,
            let reply = SplitCommand.merged(read.replies, by: splitting)
        else { return fail(number) }
        reads[number] = nil
        services.executor.calls.pause()
        services.executor.calls.begin()
        FanOut(ticket, row: read.row).answer(using: &services) { $0.raw(reply) }
        Self.meter(read, &services)
    }

    private static func read(
        _ read: inout Read, on shard: ShardIndex, clock: Int64, _ accesses: inout KeyAccesses,
        _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) -> Bool {
        guard let ticket = read.ticket, let session = services.connections.session(ticket.session),
            mayRead(shard, by: read.rulesVersion, replicas)
        else { return false }
        var reader = PlainReader(for: session, services)
        guard
            let machine = reader.select(shard, in: SpreadRules.database, present: clock, replicas),
            !machine.mayBeInFlush(at: clock)
        else { return false }
        let (bytes, command) = (read.request, PlainReader.Command(read.row, services))
        var whole = RequestFrame()
        var single = RequestFrame()
        _ = services.executor.parseKept(bytes.span, into: &whole)
        let request = Request(bytes: bytes.span, frame: whole)
        let sharedStart = read.keys[read.keys.count - 1].position + 1
        for index in read.keys.indices where read.keys[index].shard == shard {
            let key = read.keys[index]
            guard
                look(at: request[key.position], on: shard, replicas).mark == key.mark
                    || services.settings.fault == .readNotValidated
            else { return false }
            let share = SplitCommand.share(
                of: request, keys: [key.position], wordCount: 1, sharedStart: sharedStart)
            _ = services.executor.parseKept(share.span, into: &single)
            let location = KeyLocation(slot: key.slot, database: SpreadRules.database)
            services.connections.writer.begin(version: ticket.version, countsErrors: false)
            guard machine.custody(of: request[key.position]) == .own,
                reader.run(
                    Request(bytes: share.span, frame: single), command, at: location, on: machine,
                    &services)
            else { return false }
            read.replies[index] = services.connections.writer.takeReply()
            accesses.add(reader.usedKeyHash, in: SpreadRules.database, on: shard)
        }
        return true
    }

    private static func meter(_ read: Read, _ services: inout LoopServices) {
        guard read.keys.contains(where: { $0.shard != read.keys[0].shard }) else { return }
        var frame = RequestFrame()
        var names = NameList()
        let bytes = read.request
        _ = services.executor.parseKept(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        for key in read.keys { names.append(request[key.position]) }
        let rules = services.cluster.spreadRules
        services.executor.spreadMeter.noteRequest(shipping: [names], by: rules)
    }

    mutating func fail(_ number: UInt64) {
        guard let read = reads[number].take(), let ticket = read.ticket else { return }
        failures.append(Failure(ticket: ticket, row: read.row, request: read.request))
    }

    mutating func takeFailures() -> [Failure] { exchange(&failures, with: []) }
}
