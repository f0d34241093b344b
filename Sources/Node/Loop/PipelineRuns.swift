import Commands
import Forwarding
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// Fast paths for consecutive simple requests of one client. They decide once for a run what routing decides for each request, with the
/// same results.
enum PipelineRuns {
    /// Forwards the simple requests that follow a forwarded one in a standalone client's pipeline, a run for one shard at a time.
    ///
    /// - Returns: How many of `bytes` it has used. They begin with the request that `ahead` has next.
    @inline(never)
    static func forward(
        _ ahead: inout RequestsAhead<RequestHints>, in bytes: Span<UInt8>, of index: SessionIndex,
        now: Moment, _ replicas: inout Replicas, _ forwarding: inout Forwarding,
        _ services: inout LoopServices
    ) -> Int {
        let database = services.connections[index].database
        guard services.connections[index].hasSocket, services.connections[index].isStandaloneClient,
            RequestAdmission.allowsRun(index, &services), !services.isTurnSpent
        else { return 0 }
        let sizeLimit = min(
            services.settings.limits.writeByteCount, services.settings.partByteCount,
            replicas.memory.obtainable)
        let hasRules = services.cluster.routesByRules(database)
        let fixedSlot = hasRules ? nil : database.slot
        var used = 0
        while let first = ahead.peek()?.note, first.path.isSimple,
            services.connections.replyWaitReason(of: index) == nil,
            let firstSlot = fixedSlot ?? first.slot,
            !hasRules || services.connections[index].beginRequest(on: SpreadRoute(firstSlot)),
            let group = services.cluster.metadata.shard(of: firstSlot)
        {
            let countLimit =
                services.settings.pendingReplyCount - services.connections[index].pendingReplyCount
            let byteLimit =
                services.settings.forwardedByteCount
                - services.connections[index].forwardedByteCount
            var row = first.row
            var run = RequestRun(
                database: database, isWrite: services.executor.table.rows[Int(row)].kind.isWrite)
            while run.count < countLimit, run.byteCount <= byteLimit,
                let (parsed, hints) = ahead.peek(after: run.count), hints.path.isSimple,
                parsed.byteCount < sizeLimit,
                hints.row == row
                    || services.executor.table.rows[Int(hints.row)].kind.isWrite == run.isWrite,
                let slot = fixedSlot ?? hints.slot,
                slot == firstSlot
                    || services.cluster.metadata.shard(of: slot) == group
                        && (!hasRules || SpreadRoute(slot) == SpreadRoute(firstSlot))
            {
                run.append(slot: slot, byteCount: Int(parsed.byteCount))
                row = hints.row
            }
            guard run.count > 0,
                let target = replicas.target(
                    of: group, hostedAs: replicas.shard(of: firstSlot), now: now, services)
            else { break }
            if case .here = target { break }
            guard
                forwarding.send(
                    run, bytes.extracting(used..<used + run.byteCount), of: index, to: group,
                    at: target, now: now, using: &services)
            else { break }
            ahead.skip(run.count)
            used += run.byteCount
            services.statistics.commands += run.count
            services.connections[index].noteCommand(Int(row))
            if run.isWrite { services.connections.possibleWriteCount &+= 1 }
        }
        return used
    }

    /// Logs an ordinary client's ``FastPath/write`` requests on shards that this event loop leads. Consecutive writes to one shard share
    /// its checks, and one copy for resending.
    ///
    /// - Returns: How many of `bytes` it has used. They begin with the request that `ahead` has next.
    @inline(never)
    static func write(
        _ ahead: inout RequestsAhead<RequestHints>, in bytes: Span<UInt8>, of index: SessionIndex,
        rollCall: borrowing RollCall, now: Moment, _ replicas: inout Replicas,
        _ forwarding: inout Forwarding, _ gate: inout KeyGate, _ services: inout LoopServices
    ) -> Int {
        guard RequestAdmission.allowsRun(index, &services),
            services.connections[index].roundReadCount == 0,
            services.connections[index].forwardedByteCount <= services.settings.forwardedByteCount
        else { return 0 }
        let database = services.connections[index].database
        let mayForward = services.connections[index].forwardsToPeers
        let limit =
            services.settings.pendingReplyCount - services.connections[index].pendingReplyCount
        let hasRules = services.cluster.routesByRules(database)
        let fixedSlot = hasRules ? nil : database.slot
        var operation = PendingOperation(ticket: nextTicket(of: index, services), location: .none)
        var run = RequestRun(database: database, isWrite: true)
        var (count, used, shard) = (0, 0, ShardIndex(-1))
        while count < limit, let (parsed, hints) = ahead.peek(after: count), hints.path == .write,
            let slot = fixedSlot ?? hints.slot
        {
            if count == 0 || slot != operation.location.slot {
                guard let next = replicas.shard(of: slot),
                    next == shard
                        || replicas.servesAnyKey(next, now: now)
                            && (!services.cluster.hasHadRules
                                || gate.isOpen(
                                    in: database, to: index, on: next, replicas, services)),
                    !hasRules || services.connections[index].beginRequest(on: SpreadRoute(slot))
                else { break }
                if run.count > 0, next != shard {
                    forwarding.noteRunHere(
                        run, ending: bytes.extracting(first: used), at: operation.ticket,
                        of: replicas.shards[shard].group, using: services)
                    run.removeAll()
                }
                (shard, operation.location) = (next, KeyLocation(slot: slot, database: database))
            }
            let request = bytes.extracting(used..<used &+ Int(parsed.byteCount))
            guard replicas.hasCertainRoom(shard, for: request.count, services) else { break }
            if !rollCall.isEmpty,
                rollCall.awaitedKeys(on: replicas.shards[shard].ownedMachine, in: database)
                    .contains(ahead.request(parsed, in: request)[1])
            {
                break
            }
            if mayForward {
                guard request.count < replicas.memory.obtainable,
                    run.count > 0
                        || forwarding.beginRequest(
                            of: Requester(index), to: replicas.shards[shard].group,
                            at: .here(replicas.shards[shard].view.term), using: services)
                else { break }
                run.append(slot: slot, byteCount: request.count)
            }
            operation.ticket.sequence = services.connections[index].replies.append()
            operation.row = hints.row
            replicas.take(request, as: operation, on: shard, using: &services)
            (count, used) = (count &+ 1, used &+ request.count)
        }
        if run.count > 0 {
            forwarding.noteRunHere(
                run, ending: bytes.extracting(first: used), at: operation.ticket,
                of: replicas.shards[shard].group, using: services)
        }
        ahead.skip(count)
        services.statistics.commands += count
        services.connections.possibleWriteCount &+= count
        if count > 0 { services.connections[index].noteCommand(Int(operation.row)) }
        return used
    }

    @inline(always)
    private static func nextTicket(of index: SessionIndex, _ services: borrowing LoopServices)
        -> ReplyTicket
    {
        ReplyTicket(
            session: services.connections.reference(to: index),
            sequence: services.connections[index].replies.next,
            version: services.connections[index].version)
    }

    /// Logs or forwards the `PUBLISH` requests that follow an accepted one, whose command is `row`, in a standalone client's pipeline.
    ///
    /// - Returns: How many of `bytes` it has used. They begin with the request that `ahead` has next.
    @inline(never)
    static func publish(
        _ ahead: inout RequestsAhead<RequestHints>, row: Int16, in bytes: Span<UInt8>,
        of index: SessionIndex, now: Moment, _ replicas: inout Replicas,
        _ forwarding: inout Forwarding, _ services: inout LoopServices
    ) -> Int {
        let location = KeyLocation(sharded: ChannelOwners.hubSlot)
        let shard = replicas.shard(of: location.slot)
        guard services.settings.takesFastPath, row >= 0,
            services.executor.table.heard[Int(row)].message == .publish,
            services.channelOwners.usesHub, services.connections[index].isOrdinary,
            services.connections[index].publishedEnd == services.connections[index].replies.next,
            services.connections[index].isStandaloneClient,
            services.connections[index].permissions?.lacksOnlyDisabled != false,
            services.connections[index].muting.isIdle,
            services.connections.replyWaitReason(of: index) == nil,
            let group = services.cluster.channelHub,
            let target = replicas.target(of: group, hostedAs: shard, now: now, services)
        else { return 0 }
        let limit =
            services.settings.pendingReplyCount - services.connections[index].pendingReplyCount
        let byteLimit = min(
            services.settings.limits.writeByteCount, services.settings.partByteCount)
        var run = RequestRun(database: location.database, isWrite: true)
        while run.count < limit, let (parsed, hints) = ahead.peek(after: run.count),
            hints.row == row, hints.path == .message,
            run.byteCount + Int(parsed.byteCount) < byteLimit
        {
            run.append(slot: location.slot, byteCount: Int(parsed.byteCount))
        }
        guard run.count > 0 else { return 0 }
        let requests = bytes.extracting(first: run.byteCount)
        if case .here = target, let shard {
            guard replicas.hasCertainRoom(shard, for: run.byteCount, services) else { return 0 }
            var operation = PendingOperation(
                ticket: nextTicket(of: index, services), location: location, row: row)
            var end = 0
            for item in 0..<run.count {
                let start = exchange(&end, with: end + run[item].byteCount)
                operation.ticket.sequence = services.connections[index].replies.append()
                replicas.take(
                    requests.extracting(start..<end), as: operation, on: shard, using: &services)
            }
            forwarding.noteRunHere(
                run, ending: requests, at: operation.ticket, of: group, using: services)
        } else if !forwarding.send(
            run, requests, of: index, to: group, at: target, now: now, using: &services)
        {
            return 0
        }
        ahead.skip(run.count)
        services.statistics.commands += run.count
        services.connections[index].publishedEnd = services.connections[index].replies.next
        return run.byteCount
    }

    /// Serves a client's simple reads from shards that this event loop leads, or from the follower that has their read index. The client must
    /// have no pending replies.
    ///
    /// - Returns: How many of `bytes` it has used. They begin with the request that `ahead` has next.
    @inline(never)
    static func read(
        _ ahead: inout RequestsAhead<RequestHints>, in bytes: Span<UInt8>, of index: SessionIndex,
        now: Moment, _ replicas: inout Replicas, _ followerReads: inout FollowerReads,
        _ forwarding: inout Forwarding, _ gate: inout KeyGate, _ services: inout LoopServices
    ) -> Int {
        let database = services.connections[index].database
        let mayForward = services.connections[index].forwardsToPeers
        guard let first = ahead.peek()?.note, RequestAdmission.allowsRun(index, &services),
            !services.connections.probesReplies
        else { return 0 }
        let hasRules = services.cluster.routesByRules(database)
        let fixedSlot = hasRules ? nil : database.slot
        let room =
            services.settings.limits.outputPauseByteCount
            - services.connections[index].unsentByteCount
        let reply = services.connections.beginReply(to: Requester(index))
        let start = services.connections.writer.buffer.count
        var reader = PlainReader(for: index, services)
        var command = PlainReader.Command(Int(first.row), services)
        var machine: StateMachine?
        var (count, used, row, isFollower) = (0, 0, 0, false)
        services.executor.calls.begin()
        while let (parsed, hints) = ahead.peek(after: count), hints.path == .read,
            let slot = fixedSlot ?? hints.slot, let shard = replicas.shard(of: slot),
            services.connections.writer.buffer.count &- start <= room, !services.isTurnSpent
        {
            if hasRules, !services.connections[index].keepsTicket(on: SpreadRoute(slot)) { break }
            if shard != reader.shard {
                if isFollower { break }
                if hasRules { followerReads.noteRequest(to: shard) }
                if let clock = followerReads.clock(of: shard, in: database, for: index),
                    !database.isSharded
                {
                    machine = reader.select(shard, in: database, present: clock, replicas)
                    isFollower = true
                } else {
                    guard replicas.servesAtOnce(shard, for: index, now: now, services),
                        !services.cluster.hasHadRules
                            || gate.isOpen(in: database, to: index, on: shard, replicas, services),
                        !mayForward
                            || forwarding.beginRequest(
                                of: Requester(index), to: replicas.shards[shard].group,
                                at: .here(replicas.shards[shard].view.term), using: services)
                    else { break }
                    machine = reader.select(
                        shard, in: database, present: replicas.shards[shard].view.present, replicas)
                }
            }
            if hints.row != command.row { command = PlainReader.Command(Int(hints.row), services) }
            let request = ahead.request(parsed, in: bytes.extracting(droppingFirst: used))
            let location = KeyLocation(slot: slot, database: database)
            guard let machine, reader.run(request, command, at: location, on: machine, &services)
            else { break }
            (count, used, row) = (count &+ 1, used &+ request.bytes.count, Int(hints.row))
            if isFollower {
                followerReads.accesses.add(reader.usedKeyHash, in: database, on: shard)
            }
            reader.finish(request, command, isFollowed: used < bytes.count, &services)
        }
        guard count > 0 else {
            services.connections.cancelReply(reply)
            return 0
        }
        services.endReply(reply)
        if hasRules, let slot = ahead.peek(after: count - 1)?.note.slot {
            _ = services.connections[index].beginRequest(on: SpreadRoute(slot))
        }
        ahead.skip(count)
        services.connections[index].noteCommand(row)
        services.statistics.commands += count
        if isFollower {
            services.statistics.followerReads += count
        } else {
            services.statistics.leaseReads += count
        }
        return used
    }

    /// Serves the forwarded simple reads of one flow that `ahead` has next, and encodes their replies in place.
    ///
    /// - Returns: Where the last served one ends in `frame`; `nil` if none was served.
    @inline(never)
    static func read(
        _ ahead: inout RequestsAhead<ForwardedAhead>, in frame: Span<UInt8>, of index: SessionIndex,
        now: Moment, _ replicas: inout Replicas, _ incoming: inout IncomingFlows,
        _ gate: inout KeyGate, _ services: inout LoopServices
    ) -> Int? {
        guard let next = ahead.peek()?.note, next.path == .read, case let first = next.item,
            !first.isSubrequest,
            case .flow(let address) = services.connections[index].origin,
            RequestAdmission.allowsRun(index, &services),
            services.connections[index].waitReason == nil, !services.outbox.hasLongItems,
            !services.connections.hasCancelledWaits,
            let term = incoming.term(ifNext: first.number, in: index),
            replicas.leads(first.location.slot, in: first.flow.group, term: term, now: now),
            let shard = replicas.shard(of: first.location.slot),
            replicas.servesAtOnce(shard, for: index, now: now, services), !services.isTurnSpent,
            !services.cluster.hasHadRules
                || gate.isOpen(
                    in: first.location.database, to: index, on: shard, replicas, services)
        else { return nil }
        services.connections[index].beginAdmission(of: first, isWrite: false)
        var reader = PlainReader(for: index, services)
        let present = replicas.shards[shard].view.present
        guard
            let machine = reader.select(
                shard, in: first.location.database, present: present, replicas)
        else { return nil }
        var command = PlainReader.Command(Int(next.simpleRow), services)
        var (number, count, itemByteCount) = (first.number, 0, 0)
        var longReplyStart: Int?
        var (encoder, head) = (ForwardFrame.ReplyRunEncoder(), first.head)
        services.executor.calls.begin()
        while longReplyStart == nil, let (parsed, note) = ahead.peek(after: count),
            note.path == .read, case let item = note.item, item.number == number,
            !services.isTurnSpent
        {
            if item.head != head {
                guard item.flow == first.flow, item.version == first.version,
                    item.touchesKeys == first.touchesKeys, !item.isSubrequest,
                    item.location.database == first.location.database
                        || !services.cluster.hasHadRules
                            && !services.cluster.hasHadPeriodicDatabases
                else { break }
                head = item.head
            }
            if note.simpleRow != command.row {
                command = PlainReader.Command(Int(note.simpleRow), services)
            }
            let request = ahead.request(parsed, in: frame.extracting(item.bytes))
            encoder.beginReply(to: item, in: &services.connections.writer.buffer)
            services.connections.writer.begin(version: first.version)
            guard reader.run(request, command, at: item.location, on: machine, &services)
            else { break }
            let start = services.connections.writer.replyStart
            if services.connections.writer.replyByteCount > services.settings.partByteCount {
                longReplyStart = start
            } else {
                encoder.endReply(at: start, in: &services.connections.writer.buffer)
                itemByteCount = services.connections.writer.buffer.count
            }
            (count, number.number) = (count &+ 1, number.number &+ 1)
            reader.finish(
                request, command,
                isFollowed: ahead.peek(after: count)?.note.item.flow.connection
                    == first.flow.connection, &services)
        }
        var items = exchange(&services.connections.writer.buffer, with: ByteBuffer())
        services.outbox.send(replies: items.span.extracting(first: itemByteCount), to: address)
        if let longReplyStart {
            items.removeFirst(longReplyStart)
            services.outbox.sendReply(&items, sequence: number.sequence - 1, to: address)
        }
        items.removeAll()
        services.connections.writer.buffer = items
        guard count > 0, let last = ahead.peek(after: count - 1)?.note.item else { return nil }
        services.connections[index].beginAdmission(of: last, isWrite: false)
        incoming.take(UInt32(count), in: index, now: now)
        services.statistics.leaseReads += count
        ahead.skip(count)
        return last.bytes.upperBound
    }
}
