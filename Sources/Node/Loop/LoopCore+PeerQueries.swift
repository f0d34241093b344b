import Commands
import NodeProtocol
package import Primitives
import ScatterGather
import Sessions
import ShardState
import Topology

/// Connects ``PeerQueries`` and ``FsyncWaits`` to the gathers.
extension LoopCore {
    /// Adds the parts of other nodes and proxies to a standalone client's query.
    mutating func askPeers(_ query: NodeQuery, _ number: UInt64, now: Moment) {
        if case .killClients(let filter, _) = query, filter.ids == nil, !filter.isTypeOnly {
            if !replicas.wal.isOpen || !services.cluster.metadata.isFormed {
                gathers.setFailure(incompleteKill("this node is still starting"), of: number)
            } else if let node = PeerQueries.skippedNode(services) {
                let cause = "node \(node) is unreachable or runs a release before 0.3.0"
                gathers.setFailure(incompleteKill(cause), of: number)
            }
        }
        guard replicas.wal.isOpen else { return }
        if case .monitor = query { pollForMonitors(for: number, now: now) }
        for part in PeerQuery.parts(of: query, isProxy: services.settings.proxyListener != nil) {
            if let id = part.targetClientID, services.isLocal(clientID: id) { continue }
            if case .invalidate = part,
                services.cluster.metadata.featureVersion < FeatureVersion.remoteRedirects
            {
                continue
            }
            let count = peerQueries.scatter(part, for: number, now: now.boot, using: &services)
            gathers.addParts(count, to: number)
        }
    }

    /// Asks all peers for their clients' recent commands. `MONITOR` waits for the first poll, so that it misses none after its reply.
    mutating func pollForMonitors(for number: UInt64, now: Moment) {
        let poller = services.settings.nodeID.rawValue &+ UInt64(services.settings.loopIndex)
        let count = peerQueries.scatter(
            .monitorLines(poller: poller), for: number, now: now.boot, using: &services)
        gathers.addParts(count, to: number)
    }

    private func incompleteKill(_ cause: String) -> String {
        "ERR matching clients may remain, because \(cause). Those of the other nodes were closed: repeat the command later"
    }

    @inline(never)
    mutating func receiveQuery(_ frame: PeerFrame, from peer: NodeID, now: Moment)
        throws(DecodingFailure)
    {
        switch try peerQueries.receive(frame, from: peer, now: now, using: &services) {
        case .asked(let query, let asker):
            if case .pause(let notice) = query,
                let correction = services.connections.clusterPause.correction(of: notice)
            {
                _ = peerQueries.ask(
                    .pause(correction), of: peer, for: 0, now: now.boot, using: &services)
            }
            let number = gathers.begin(
                query.nodeQuery, for: .peer(asker), asksOtherLoops: true, using: &services)
            let count = peerQueries.relay(
                query, of: asker, for: number, now: now.boot, using: &services)
            gathers.addParts(count, to: number)
            askAllLoops(query.nodeQuery, number, now: now)
        case .answered(let outcome):
            conclude(outcome)
            fsyncWaits.resume(
                outcome.gather, through: &peerQueries, now: now.boot, using: &services)
        case nil: break
        }
    }

    mutating func requestBaselines(now: Instant) {
        guard services.settings.loopIndex == 0, replicas.wal.isOpen else { return }
        administration.peerCounters.requestBaselines(
            through: &peerQueries, now: now, using: &services)
    }

    /// Tells a proxy's event loop which nodes have failed; see ``ClusterView/isolatedNodes``.
    package mutating func nodesFailed(absent: [NodeID], isolated: [NodeID], now: Moment) {
        services.cluster.absentNodes = absent
        services.cluster.isolatedNodes = isolated
        requestBaselines(now: now.boot)
    }

    mutating func tickQueries(now: Instant) {
        requestBaselines(now: now)
        reporter.note(usedByteCount: replicas.memory.node.used)
        if peerQueries.isIdle, fsyncWaits.isEmpty { return }
        for outcome in peerQueries.takeExpired(now: now, services) { conclude(outcome) }
        for number in fsyncWaits.timedOut(now: now) { endFsyncWait(number) }
        fsyncWaits.poll(through: &peerQueries, now: now, using: &services)
    }

    private mutating func conclude(_ outcome: PeerQueries.Outcome) {
        if case .logSyncs = outcome.query {
            if fsyncWaits.receive(outcome) { endFsyncWait(outcome.gather) }
        } else if case .loans = outcome.query {
            if fsyncWaits.receive(outcome) { endFsyncWait(outcome.gather) }
        } else if case .keySamples = outcome.query {
            administration.keySamplePolls.receive(outcome)
        } else if case .inventory = outcome.query, outcome.role == .direct {
            administration.inventoryPolls.receive(outcome)
        } else if outcome.query.isAboutCounters {
            guard let counts = administration.peerCounters.receive(outcome) else { return }
            finishPart(outcome.gather, counts)
        } else if case .nodeMemory(var memory)? = outcome.result {
            memory.node = outcome.peer
            finishPart(outcome.gather, .nodeMemory(memory))
        } else if case .monitorLines = outcome.query, outcome.role != .relayed {
            if case .encoded(let lines)? = outcome.result {
                subscribers.show(ofPeer: lines, using: &services)
            }
            finishPart(outcome.gather)
        } else if case .invalidate(let notice) = outcome.query {
            guard outcome.gather == 0 else {
                return finishPart(outcome.gather, outcome.result ?? .done)
            }
            guard case .count(let count)? = outcome.result else { return }
            subscribers.noteAnswer(
                to: notice, from: outcome.peer, isFound: count > 0, using: &services)
        } else if outcome.result == nil, let id = outcome.query.targetClientID {
            fail(
                outcome.gather,
                CommandError("ERR client \(id) was not found, but a node or proxy did not answer"))
        } else if outcome.result == nil, case .killClients = outcome.query {
            finishPart(outcome.gather, failure: incompleteKill("a node or proxy did not answer"))
        } else if case .tlsPolicy = outcome.query {
            finishPart(outcome.gather, outcome.result ?? .count(1))
        } else {
            if outcome.role == .fallback { gathers.addParts(1, to: outcome.gather) }
            finishPart(outcome.gather, outcome.result ?? .done)
        }
    }

    /// Runs `WAITAOF` or a polling `WAIT` for a client without pending replies.
    mutating func waitForFsyncs(
        _ options: FsyncOptions, of groups: [GroupID], for index: SessionIndex, now: Moment
    )
        -> Disposition
    {
        let ticket = services.connections.reserveReply(for: Requester(index))
        let number = gathers.begin(
            .fsyncs(options), for: .client(ticket), asksOtherLoops: false, using: &services)
        if options.count <= options.certainCount {
            finishPart(number, .count(options.certainCount))
        } else {
            services.connections[index].waitNumber = number
            let mayBorrow =
                services.cluster.hasSpreadKeys && services.connections[index].isStandaloneClient
            let home = mayBorrow ? services.cluster.metadata.shard(of: SpreadRules.homeSlot) : nil
            fsyncWaits.begin(
                options, number: number, groups: groups, afterLoansOf: home, now: now.boot)
            fsyncWaits.poll(through: &peerQueries, now: now.boot, using: &services)
        }
        return dispositionOfQuery(of: index)
    }

    /// Answers the polling wait of this number, if there is one, with what it has confirmed so far.
    mutating func endFsyncWait(_ number: UInt64?) {
        guard let number, let count = fsyncWaits.end(number) else { return }
        finishPart(number, .count(count))
    }
}
