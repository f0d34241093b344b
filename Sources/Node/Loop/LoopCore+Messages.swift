import Forwarding
package import NodeProtocol
package import Primitives
import RESP
import Replication
package import Sessions
import ShardState
import Topology

/// What comes from other nodes, and from the other cores of this node.
extension LoopCore {
    // MARK: Other nodes

    /// A frame has come from another node.
    ///
    /// - Parameters:
    ///   - node: Who sent it, as its link's handshake proved.
    ///   - frame: Anything but a ``FrameType/controlPlane`` frame.
    ///   - now: The time.
    package mutating func frameReceived(from node: NodeID, _ frame: PeerFrame, now: Moment) {
        receive(frame, from: node, isRelayed: false, now: now)
    }

    /// `isRelayed` says that another loop of this node has handed the frame on.
    private mutating func receive(
        _ frame: PeerFrame, from node: NodeID, isRelayed: Bool, now: Moment
    ) {
        guard replicas.wal.isOpen, !replicas.runState.isWALEnded else { return }
        services.executor.present = now
        do throws(DecodingFailure) {
            switch frame.type {
            case .consensus, .sizedConsensus, .datagram, .snapshotChunk, .stateReport, .memory,
                .sharedHeartbeat:
                if frame.type != .datagram { services.outbox.datagrams.heard(node, now: now.boot) }
                try replicas.receive(frame, from: node, now: now, using: &services)
                if replicas.hasEvents { takeReplicaEvents(now: now) }
            case .forward:
                try receiveRequests(frame, from: node, isRelayed: isRelayed, now: now)
            case .forwarded: try receiveReplies(frame, from: node, now: now)
            case .query: try receiveQuery(frame, from: node, now: now)
            case .controlPlane: break
            }
        } catch {
            // A malformed frame is dropped, like a lost one.
        }
    }

    /// Another loop or node has requests of standalone clients for the shards of this node.
    private mutating func receiveRequests(
        _ frame: PeerFrame, from node: NodeID, isRelayed: Bool, now: Moment
    ) throws(DecodingFailure) {
        var reader = try ForwardReader(frame.body)
        var relay = LoopRelay(for: reader, isRelayed: isRelayed)
        services.executor.calls.pause()
        defer {
            replicas.endCancelledWaits(now: now, using: &services)
            services.executor.calls.pause()
            relay.send(from: node, &services)
            if !votedGroups.isEmpty { votedGroups.removeAll(keepingCapacity: true) }
        }
        let origin = ForwardOrigin.Key(node: node, loop: reader.loop)
        let incarnation = reader.incarnation
        func address(of key: FlowKey) -> FlowAddress {
            FlowAddress(key: key, origin: origin, incarnation: incarnation, attempt: 0)
        }
        incoming.hear(from: origin, incarnation: incarnation, using: &services)
        while true {
            if services.settings.takesFastPath,
                let first = ForwardFrame.OrdinaryRequest(at: reader.offset, of: frame.body.span)
            {
                try reader.skip(
                    to: receiveRuns(
                        first, at: reader.offset, of: frame.body.span, from: origin, now: now))
            }
            guard let item = try reader.next() else { break }
            if relay.diverts(item, of: frame.body, services) { continue }
            switch item {
            case .request(
                let key, let number, let target, let version, let occasion, let touchesKeys,
                let tracking, let range):
                var request = ForwardedRequest(
                    number: number.number, target: target, version: version,
                    occasion: occasion, touchesKeys: touchesKeys, tracking: tracking)
                request.ticket = ticket(ofForwardedTo: key.group)
                let session = incoming.session(
                    key, attempt: number.attempt, of: origin, now: now, using: &services)
                receive(
                    request, frame.body.span.extracting(range), attempt: number.attempt,
                    in: session, now: now)
            case .part(let key, let range):
                let part = frame.body.span.extracting(range)
                incoming.receive(part: part, of: key, from: origin, now: now, using: &services)
            case .credit(let key, let count):
                let session = incoming.session(
                    key, attempt: 0, of: origin, now: now, using: &services)
                services.connections[session].requeueCredit.noteTaken(count, now: now.boot)
            case .closed(let connection): incoming.close(connection, of: origin, using: &services)
            case .unblock(let key, let ending):
                guard let ending = WaitEnding(rawValue: ending) else { continue }
                guard let session = incoming.session(key, of: origin) else { continue }
                if ending == .gone {
                    incoming.cancelWait(of: session, now: now, using: &services)
                } else {
                    endWait(of: session, ending, now: now)
                }
            case .keepalive(let isNewLink):
                if isNewLink, services.settings.fault != .waiterOutlivesSettle {
                    incoming.cancelWaits(of: origin, now: now, using: &services)
                    forwarding.doubtWaits(at: node, now: now)
                    settler.republish()
                }
            case .hold(let isHeld):
                services.outbox.replyHolds.receive(isHeld: isHeld, from: origin, now: now.boot)
                services.connections.probesReplies = true
            case .vote(let vote):
                if replicas.isConfirmed(by: vote, of: node) { votedGroups.append(vote.group) }
            case .present(let group, let round):
                incoming.rollCall.noteAnswer(to: round, of: group, from: origin)
            case .interests(let place):
                receive(
                    place.chunk(in: frame.body),
                    from: Audience.Address(origin: origin, incarnation: incarnation), now: now)
            case .settle(let key, let range):
                receive(
                    try SettleQuery(decoding: frame.body, in: range), from: address(of: key),
                    now: now)
            case .batch(let key, let range):
                try receiveBatch(frame.body, in: range, from: address(of: key), now: now)
            case .batchReply, .reply, .refusal, .detour, .waits, .sharded, .news, .busy, .verdict,
                .receipt, .position, .rollCall:
                break
            }
        }
    }

    /// For a request of the frame that is being read.
    @inline(always)
    private func ticket(ofForwardedTo group: GroupID) -> ReadTicket {
        !votedGroups.isEmpty && votedGroups.contains(group)
            || services.settings.fault == .forwardedReadUnconfirmed
            ? .confirmed : replicas.readTicket
    }

    @inline(never)
    private mutating func receiveBatch(
        _ frame: [UInt8], in range: Range<Int>, from sender: FlowAddress, now: Moment
    ) throws(DecodingFailure) {
        if let refusal = ReadBatch.refusal(ofOldFormat: frame.span.extracting(range)) {
            guard services.isLinked(to: sender.origin.node) else { return }
            return services.outbox.send(.batchReply, refusal, to: sender)
        }
        let batch = try ReadBatch(decoding: frame, in: range)
        var session: SessionReference?
        if batch.options.isOfOneClient {
            let index = incoming.session(
                sender.key, attempt: 0, of: sender.origin, now: now, using: &services)
            // That keeps the session from being closed as idle.
            incoming.take(0, in: index, now: now)
            session = services.connections.reference(to: index)
        }
        let reads = IncomingBatch(
            batch: batch, sender: sender, session: session, ticket: replicas.readTicket,
            votedGroups: batch.options.database == nil ? votedGroups : [])
        guard let database = batch.options.database else {
            guard heldBatches.isEmpty, reads.confirm(now: now, &replicas) else {
                return heldBatches.add(reads, now: now.boot)
            }
            return reads.serve(on: nil, &followerReads.accesses, now: now, &replicas, &services)
        }
        guard services.settings.raft.servesFollowerReads,
            let shard = followerReads.follower(of: database, replicas)
        else { return reads.refuse(&services) }
        guard let staleness = batch.options.staleness else {
            return followerReads.add(reads, to: shard, now: now, &services)
        }
        staleReads.serve(
            reads, staleness, on: shard, &followerReads.accesses, now: now, &replicas, &services)
    }

    /// The fast path for a frame's requests: each is parsed once, keys are prefetched together, and a flow is looked up once for a run.
    ///
    /// - Returns: The offset of the first item that needs the general path.
    @inline(never)
    private mutating func receiveRuns(
        _ first: ForwardFrame.OrdinaryRequest, at offset: Int, of frame: Span<UInt8>,
        from origin: ForwardOrigin.Key, now: Moment
    ) -> Int {
        var ahead = RequestsAhead(blank: ForwardedAhead(first))
        var offset = offset
        var last: (flow: FlowKey, session: SessionIndex)?
        while offset < frame.count {
            if ahead.isUsedUp {
                replicas.prefetchKeys(ofFrame: frame, from: offset, into: &ahead, using: services)
            }
            guard let (parsed, note) = ahead.peek() else { break }
            let item = note.item
            let index: SessionIndex
            if let last, last.flow == item.flow {
                index = last.session
            } else {
                index = incoming.session(
                    item.flow, attempt: item.number.attempt, of: origin, now: now, using: &services)
                services.connections[index].readTicket = ticket(ofForwardedTo: item.flow.group)
            }
            last = nil
            if note.path == .read, ahead.peek(after: 1)?.note.path == .read,
                ahead.peek(after: 1)?.note.item.flow == item.flow,
                let end = PipelineRuns.read(
                    &ahead, in: frame, of: index, now: now, &replicas, &incoming, &keyGate,
                    &services)
            {
                (offset, last) = (end, (item.flow, index))
                continue
            }
            ahead.skip(1)
            var hints = RequestHints()
            (hints.row, hints.path, offset) = (note.simpleRow, note.path, item.bytes.upperBound)
            let bytes = frame.extracting(item.bytes)
            guard hints.row >= 0, bytes.count <= services.settings.partByteCount,
                services.connections[index].waitReason == nil,
                !services.isTurnSpent, !services.outbox.hasLongItems,
                !services.connections.hasCancelledWaits,
                let term = incoming.term(ifNext: item.number, in: index),
                replicas.leads(item.location.slot, in: item.flow.group, term: term, now: now),
                incoming.takeAtOnce(item.number, in: index, now: now)
            else {
                receive(
                    ForwardedRequest(item, services.connections[index].readTicket), bytes,
                    attempt: item.number.attempt, in: index, now: now
                )
                continue
            }
            services.connections[index].beginAdmission(
                of: item, isWrite: services.executor.table.rows[Int(hints.row)].kind.isWrite)
            services.connections.areKeysPrefetched = true
            let disposition = executeInPlace(
                ahead.request(parsed, in: bytes),
                for: Requester(index, sequence: item.number.sequence), hints,
                isFollowed: ahead.peek()?.note.item.flow == item.flow, now: now)
            services.connections.areKeysPrefetched = false
            services.connections[index].unloggedReplies.endAdmission()
            if case .wait(let reason) = disposition {
                services.connections.suspend(index, until: reason, now: now)
                incoming.putBack(
                    [
                        ForwardedRequest(
                            item, services.connections[index].readTicket,
                            bytes: [UInt8](copying: bytes))
                    ], to: index,
                    using: &services)
            } else {
                last = (item.flow, index)
            }
        }
        return offset
    }

    @inline(never)
    private mutating func receive(_ query: SettleQuery, from address: FlowAddress, now: Moment) {
        incoming.fence(
            query.pin.attempt, of: address.key, from: address.origin, now: now, using: &services)
        settler.receive(query, from: address, now: now.boot)
        if let shard = replicas.shardIndexes[address.key.group],
            replicas.wasRecentlyOffloaded(shard, now: now, services)
        {
            services.outbox.sendBusy(to: address)
        }
    }

    /// Executes a request that has come over a flow, or keeps it behind those that wait.
    private mutating func receive(
        _ request: ForwardedRequest, _ bytes: Span<UInt8>, attempt: UInt32,
        in session: SessionIndex, now: Moment
    ) {
        var request = request
        if case .shadow = request.occasion {
            request.bytes = [UInt8](copying: bytes)
            if incoming.receive(shadow: request, attempt: attempt, in: session),
                services.connections[session].waitReason == nil
            {
                useForwarded(of: session, now: now)
            }
            return
        }
        services.connections[session].carry(subrequests: request.occasion == .subrequest)
        if !bytes.isEmpty, bytes.count <= services.settings.partByteCount,
            services.connections[session].waitReason == nil,
            incoming.takeAtOnce(
                ForwardNumber(attempt: attempt, number: request.number), in: session, now: now)
        {
            guard case .waits = use(request, bytes, of: session, now: now) else { return }
            request.bytes = [UInt8](copying: bytes)
            return incoming.putBack([request], to: session, using: &services)
        }
        request.bytes = [UInt8](copying: bytes)
        if incoming.receive(request, attempt: attempt, in: session, now: now, using: &services),
            services.connections[session].waitReason == nil
        {
            useForwarded(of: session, now: now)
        }
    }

    /// Executes what a flow has asked for, up to a request that has to wait or is refused.
    mutating func useForwarded(of index: SessionIndex, now: Moment) {
        let requests = incoming.takeRequests(of: index)
        guard !requests.isEmpty else { return }
        services.executor.calls.pause()
        for (position, request) in requests.enumerated() {
            if request.bytes.count > services.settings.partByteCount {
                services.longInput = request.bytes
            }
            let outcome = use(request, request.bytes.span, of: index, now: now)
            services.longInput = []
            switch outcome {
            case .used: continue
            case .refused: return
            case .waits:
                return incoming.putBack(Array(requests[position...]), to: index, using: &services)
            }
        }
        incoming.putBack([], to: index, using: &services)
    }

    private enum ForwardOutcome {
        case used
        /// With all that follow it.
        case refused
        /// Its session is suspended.
        case waits
    }

    private mutating func use(
        _ request: ForwardedRequest, _ bytes: Span<UInt8>, of index: SessionIndex, now: Moment
    ) -> ForwardOutcome {
        replicas.endCancelledWaits(now: now, using: &services)
        if services.isTurnSpent || isSendingReply(to: index) {
            services.connections.suspend(
                index, until: services.isTurnSpent ? .turn : .longReply, now: now)
            return .waits
        }
        guard let number = incoming.number(ofRequest: request.number, index) else {
            return .refused
        }
        if let pin = request.tracking?.pin, !incoming.begin(pin, in: index, using: &services) {
            incoming.refuse(index, from: number, using: &services)
            return .refused
        }
        guard let shard = replicas.shard(of: request.target.slot),
            case let view = replicas.view(of: shard, now: now),
            request.occasion == .replica
                || view.isLeader
                    && incoming.mayDo(index, in: replicas.shards[shard].group, term: view.term)
        else {
            // Its original has a fate of its own.
            if case .shadow = request.occasion { return .used }
            incoming.refuse(index, from: number, using: &services)
            return .refused
        }
        services.connections[index].readTicket = request.ticket
        services.connections[index].version = request.version
        services.connections[index].touchesKeys = request.touchesKeys
        services.connections[index].database = request.target.database
        services.connections[index].shardSlot = request.target.slot
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes, into: &frame),
            services.executor.table.rows[row].isDoneByShard
        else {
            incoming.refuse(index, from: number, using: &services)
            return .refused
        }
        if case .shadow = request.occasion {
            guard
                let reason = replicas.log(
                    shadow: bytes, at: request.target, on: shard,
                    for: Requester(index, sequence: number.sequence), using: &services)
            else { return .used }
            services.connections.suspend(index, until: reason, now: now)
            return .waits
        }
        if services.connections[index].blocking.isCancelled(number.sequence),
            services.executor.table.mayWait(Request(bytes: bytes, frame: frame), row)
        {
            incoming.refuse(index, from: number, using: &services)
            return .refused
        }
        var requester = Requester(index, sequence: number.sequence)
        if case .again(let wait) = request.occasion { requester.formerWait = wait }
        if let tracking = request.tracking {
            services.connections[index].unloggedReplies.beginAdmission(
                of: number,
                isWrite: services.executor.table.rows[row].kind(onOneShard: true).isWrite,
                unanswered: tracking.unanswered)
        }
        defer { services.connections[index].unloggedReplies.endAdmission() }
        guard
            case .wait(let reason) = execute(
                Request(bytes: bytes, frame: frame), for: requester, now: now)
        else { return .used }
        services.connections.suspend(index, until: reason, now: now)
        return .waits
    }

    /// A leader has answered requests of a loop's standalone clients.
    private mutating func receiveReplies(
        _ frame: PeerFrame, from node: NodeID, now: Moment
    ) throws(DecodingFailure) {
        let reader = try ForwardReader(frame.body)
        guard reader.loop == services.settings.loopIndex else {
            guard reader.loop < services.settings.loopCount else { return }
            return services.outbox.post(.frame(from: node, frame), to: reader.loop)
        }
        guard services.outbox.isOwn(reader.incarnation) else { return }
        defer {
            while let message = forwarding.cutOffMessages.popLast() { announcements.add(message) }
            while let range = forwarding.batchReplies.popLast() {
                batcher.receive(frame.body, in: range, now: now, &services)
            }
        }
        for chunk in try forwarding.receiveReplies(frame, from: node, now: now, using: &services) {
            subscribers.receive(
                chunk, isOwn: node == services.settings.nodeID, now: now.boot, using: &services)
        }
    }

    /// A link to a node has come up or gone down. Raft need not know of it; requests that were forwarded over
    /// the link may be lost.
    package mutating func linkChanged(
        _ node: NodeID, _ kind: LinkKind, isUp: Bool, featureVersion: UInt16 = FeatureVersion.first,
        now: Moment
    ) {
        if isUp { services.cluster.learn(featureVersion: featureVersion, of: node) }
        if isUp { failoverRouting.note(node, isStopped: false) }
        services.outbox.linkChanged(
            node, kind, isUp: isUp,
            takesSizes: services.cluster.knows(FeatureVersion.negotiated, node), now: now)
        if kind == .bulk, isUp, services.cluster.knows(FeatureVersion.keepalives, node) {
            services.outbox.sendKeepalive(to: node, isNewLink: true)
            settler.republish()
        }
        if kind == .bulk, isUp { announcePause(to: [node], now: now) }
        if kind == .bulk, isUp { requestBaselines(now: now.boot) }
        if kind == .bulk, !isUp {
            forwarding.linkLost(to: node, now: now, using: &services)
            batcher.linkLost(to: node, now: now, &services)
            incoming.linkLost(to: node, now: now, using: &services)
            replicas.endCancelledWaits(now: now, using: &services)
            subscribers.linkLost(to: node, now: now.boot, using: &services)
            replicas.forgetListeners(on: node)
        }
    }

    /// The consensus link to a node broke, and the node has refused a new connection: its process has probably ended.
    package mutating func linkRefused(by node: NodeID, now: Moment) {
        noteStop(of: node, now: now)
        replicas.suspect(node, now: now, using: &services)
    }

    /// The bulk link to a node has taken all frames, as ``LoopEffect/tellWhenSent(_:)`` has asked.
    package mutating func linkIsFree(to node: NodeID, now: Moment) {
        services.outbox.linkIsFree(to: node)
    }

    /// Frees the state of a proxy whose link has been down for a while. Each start of a proxy has a new id.
    package mutating func forgetProxy(_ proxy: NodeID) {
        incoming.forget(proxy, using: &services)
        replicas.forgetListeners(on: proxy)
        services.outbox.forget(proxy)
        services.cluster.forget(proxy)
    }

    // MARK: Cores of this node

    /// Takes a message from another core of this node.
    package mutating func received(_ message: CoreMessage, from sender: CoreID, now: Moment) {
        switch message {
        case _ where replicas.runState.isWALEnded: break
        case .hostMetadata(let replica, let configuration):
            replicas.hostMetadata(
                replica: replica, configuration: configuration, now: now, using: &services)
        case .currentReplica(let group, let replica, let configuration, let leader):
            replicas.learnReplica(
                group, replica, configuration, from: leader, now: now, using: &services)
        case .dropReplica(let group, let replica):
            replicas.drop(group, replica, now: now, using: &services)
        case .proposeMetadata(let command):
            replicas.propose(command, now: now, using: &services)
        case .changeMetadataMembers(let voters, let learners):
            replicas.changeMetadataMembers(
                voters: voters, learners: learners, now: now, using: &services)
        case .transferLeadership(let group, let node):
            replicas.transfer(group, to: node, now: now, using: &services)
        case .goOn(let lost, let unusable, let outdated, let promoted):
            replicas.goOn(
                without: lost, unusable: unusable, outdated: outdated, promoted: promoted, now: now)
        case .raftDatagram(let node, let body):
            receive(PeerFrame(type: .datagram, body: body), from: node, isRelayed: false, now: now)
        case .leaderHints(let hints):
            for hint in hints {
                services.cluster.note(hint)
                if replicas.goesByHints(of: hint.group, services.cluster) {
                    services.cluster.useHint(of: hint.group)
                }
            }
        case .absentNodes(let nodes): services.cluster.absentNodes = nodes
        case .proximity(let proximity):
            services.cluster.proximity = proximity
            replicas.deferElections(in: proximity.deferringGroups)
        case .loopPorts(let ports, let node):
            services.cluster.loopPorts[node] = ports.isEmpty ? nil : ports
        case .cluster(let id): services.cluster.learn(id)
        case .standing(let standing): services.cluster.standing = standing
        case .isolation(let isolation):
            StrandedClients.follow(isolation, replicas, subscribers, &services)
        case .metadata(let state): follow(state, now: now)
        case .formerMetadata(let state):
            access.noteRecovered(state)
            adoptUsers(now: now)
        case .quarantines, .replicaDropped, .changeMetadata, .formerPeers, .contradiction,
            .probationEnded,
            .condition,
            .activity:
            preconditionFailure("\(sender) told a loop what only homes are told")
        case .clockError(let milliseconds):
            replicas.note(
                clockError: services.settings.fault == .leaderClockTrusted ? 0 : milliseconds)
        case .vouched(let hasSeveralPeers):
            replicas.acceptVoucher(awaitsVoters: hasSeveralPeers, now: now, using: &services)
        case .usersAreCurrent(let state):
            if state.epoch > services.cluster.metadata.epoch { follow(state, now: now) }
            replicas.noteMetadataCaughtUp(using: &services)
            access.noteRecovered(nil)
            adoptUsers(now: now)
            access.goByUsers(.current, subscribers, &services)
        case .parametersChanged(let ticket, let epoch, let count):
            changes.commit(ticket: ticket, epoch: epoch, count: count, &services)
        case .parametersRefused(let ticket, let text):
            changes.refuse(ticket: ticket, text, &services)
        case .groupStatus(let reports):
            for report in reports where replicas.shardIndexes[report.group] == nil {
                services.cluster.learnLeader(
                    report.leader?.node, of: report.group, term: report.term)
                // A leader that loses its quorum steps down within its term.
                if report.leader == nil,
                    services.cluster.leaders[report.group]?.leader == services.settings.nodeID
                {
                    services.cluster.forgetLeader(of: report.group, term: report.term)
                }
            }
        case .continueApplying: forwarding.rollCallAnswers.notePoll()
        case .continueInBackground: replicas.continueInBackground(using: &services)
        }
        if replicas.hasEvents { takeReplicaEvents(now: now) }
    }

    /// Acts on a newer state of the metadata.
    private mutating func follow(_ state: ClusterMetadata, now: Moment) {
        let formerZero = services.cluster.plainDatabaseZero
        guard services.cluster.follow(state) else { return }
        promotedClients.follow(isCaughtUp: access.knowledge == .current, now: now.boot, &services)
        if services.settings.fault != .channelsWithoutHub {
            services.channelOwners.follow(featureVersion: state.featureVersion, now: now.boot)
        }
        moveClients(from: formerZero, to: services.cluster.plainDatabaseZero)
        adoptUsers(now: now)
        adoptParameters(now: now)
        if state.isFormed { followShards(now: now) }
    }

    /// Acts on the shards and slots that the metadata has.
    mutating func followShards(now: Moment) {
        replicas.followMetadata(now: now, using: &services)
        subscribers.followSlots(now: now.boot, using: &services)
    }

    /// Takes work from another event loop of this node.
    package mutating func received(relayed work: RelayedWork, from loop: Int, now: Moment) {
        if !replicas.runState.isWALEnded { receive(work, from: loop, now: now) }
        if replicas.hasEvents { takeReplicaEvents(now: now) }
    }

    private mutating func receive(_ work: RelayedWork, from loop: Int, now: Moment) {
        switch work {
        case .frame(let node, let frame):
            if node != services.settings.nodeID { services.statistics.relayedFrames += 1 }
            receive(frame, from: node, isRelayed: true, now: now)
        case .migration(let message):
            migrator.barrier.receive(message, from: loop, into: &services.outbox)
            startReleasedQueries(now: now)
        case .reply(let connection, let sequence, let bytes):
            guard let index = services.connections.session(connection) else { return }
            let reply = services.connections.beginReply(
                ReplyTicket(
                    session: services.connections.reference(to: index), sequence: sequence,
                    version: .two))
            services.connections.writer.raw(bytes)
            services.endReply(reply)
        case .closed(let connection):
            endParts(of: NodeConnection(loop: loop, connection: connection))
        case .unblocked(let connection):
            replicas.endWaits(of: NodeConnection(loop: loop, connection: connection))
            takeReplicaEvents(now: now)
        case .query(let number, let query):
            let own = gathers.begin(
                query, for: .loop(loop, number: number), asksOtherLoops: false, using: &services)
            answerPart(of: own, query, now: now)
        case .answer(let number, let result, let failure, let mayBeDone):
            finishPart(number, result, failure: failure, mayBeDone: mayBeDone)
        case .scan(let walk): `continue`(.scan(walk), now: now)
        case .forwardScan(let walk): forward(walk, now: now)
        case .lostSlots(let ranges): replicas.formerSlots.noteLoss(of: ranges, now: now.boot)
        case .invalidation(let keys, let target, let tracked):
            if !subscribers.receive(keys, for: target, using: &services) {
                services.outbox.post(.redirectBroken(tracked), to: loop)
            }
        case .redirectBroken(let tracked): subscribers.breakRedirect(of: tracked, using: &services)
        case .monitorLine(let line): subscribers.show(line, isRelayed: true, using: &services)
        case .script(let notice): scriptCache.receive(notice)
        case .lastMonitorGone: subscribers.note(monitors: false, of: loop, using: &services)
        case .scriptMemory(let message):
            replicas.scriptAdmission.receive(message, from: loop, using: &services)
        case .memory(let memory):
            replicas.memory.ofOtherLoops[loop] = memory
            replicas.watchMemory(now: now, using: &services)
        }
    }
}
