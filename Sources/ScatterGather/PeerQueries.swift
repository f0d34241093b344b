import NodeProtocol
import Primitives
import Sessions

/// Sends ``PeerQuery``s and matches their answers. They need no leader or quorum, and each ends with an answer or a timeout.
///
/// A ``FrameType/query`` frame is `UInt8` kind · `UInt16` asking loop · `UInt64` its incarnation · `UInt64` number, followed by
/// the query or its result.
package struct PeerQueries: Sendable {
    /// Where the answer to a peer's query goes.
    package struct Asker: Sendable {
        fileprivate let node: NodeID
        fileprivate let header: Header

        package func answer(_ result: QueryResult, using services: inout LoopServices) {
            var body = header.bytes(of: .answer)
            PeerQuery.encode(result, into: &body)
            PeerQueries.send(body, to: node, using: &services)
        }
    }

    /// How a peer takes part in a query.
    package enum Role {
        case direct
        /// A node that a proxy asks to include the other proxies.
        case relaying
        /// One of those proxies. It gets half the time, so that the node still answers within its own.
        case relayed
        /// A follower that is not waited for. It stands in for a hung leader where the asker has no replica.
        case fallback
    }

    package struct Outcome {
        package let gather: UInt64
        package let query: PeerQuery
        package let peer: NodeID
        package let role: Role
        /// `nil` after a timeout or a lost link.
        package var result: QueryResult?
    }

    package enum Event {
        case asked(PeerQuery, by: Asker)
        case answered(Outcome)
    }

    fileprivate enum Kind: UInt8 {
        case query = 1
        /// From a proxy, which has no links to other proxies: the node also asks those.
        case queryToRelay = 2
        case answer = 3
    }

    fileprivate struct Header: Sendable {
        let loop: UInt16
        let incarnation: UInt64
        let number: UInt64
        let isToRelay: Bool

        func bytes(of kind: Kind) -> [UInt8] {
            var bytes = [kind.rawValue]
            bytes.append(littleEndian: loop)
            bytes.append(littleEndian: incarnation)
            bytes.append(littleEndian: number)
            return bytes
        }
    }

    private struct Pending {
        let outcome: Outcome
        let deadline: Instant
    }

    private var pending = SortedMap<UInt64, Pending>()
    private var lastNumber: UInt64 = 0
    private var lastTickAt = Instant.zero

    package init() {}

    package var isIdle: Bool { pending.isEmpty }

    /// Asks all peers that may contribute to a client's query, and returns how many answers to wait for.
    package mutating func scatter(
        _ query: PeerQuery, for gather: UInt64, now: Instant, using services: inout LoopServices
    ) -> Int {
        let peers =
            if case .keyspace = query {
                Self.keyspaceSources(services)
            } else if query.isAboutStatistics {
                Self.statisticsSources(services)
            } else {
                Self.clientSources(relayCount: query.relayCount, services)
            }
        var count = 0
        for (peer, role) in peers where peer != services.settings.nodeID {
            let isAsked = ask(query, of: peer, as: role, for: gather, now: now, using: &services)
            if isAsked, role != .fallback { count += 1 }
        }
        return count
    }

    /// A node that ``scatter(_:for:now:using:)`` skips, because it is unreachable or of an older release.
    package static func skippedNode(_ services: borrowing LoopServices) -> NodeID? {
        services.cluster.metadata.nodes.keys.first { !canAsk($0, services) }
    }

    /// Sends invalidations, whose answers belong to no client's query.
    package mutating func send(
        _ notice: RedirectNotice, by route: NodeID?, now: Instant,
        using services: inout LoopServices
    ) {
        guard let route else {
            _ = scatter(.invalidate(notice), for: 0, now: now, using: &services)
            return
        }
        let role: Role = services.settings.proxyListener == nil ? .direct : .relaying
        _ = ask(.invalidate(notice), of: route, as: role, for: 0, now: now, using: &services)
    }

    /// Passes a proxy's query on to the other proxies if it says so, and returns their number.
    package mutating func relay(
        _ query: PeerQuery, of asker: Asker, for gather: UInt64, now: Instant,
        using services: inout LoopServices
    ) -> Int {
        guard asker.header.isToRelay, !query.isAboutStatistics else { return 0 }
        var count = 0
        for peer in services.outbox.bulkLinks.keys
        where peer != asker.node && services.cluster.metadata.nodes[peer] == nil {
            if ask(query, of: peer, as: .relayed, for: gather, now: now, using: &services) {
                count += 1
            }
        }
        return count
    }

    /// Asks one peer, or this node itself. Returns `false` if the peer is unreachable or of an older release.
    package mutating func ask(
        _ query: PeerQuery, of peer: NodeID, as role: Role = .direct,
        for gather: UInt64, now: Instant, using services: inout LoopServices
    ) -> Bool {
        guard Self.canAsk(peer, services), services.cluster.knows(query.featureVersion, peer) else {
            return false
        }
        lastNumber += 1
        let header = Header(
            loop: UInt16(services.settings.loopIndex),
            incarnation: services.outbox.ownAddress.incarnation, number: lastNumber,
            isToRelay: role == .relaying)
        var body = header.bytes(of: header.isToRelay ? .queryToRelay : .query)
        query.encode(into: &body)
        guard body.count < QueryResult.byteLimit else { return false }
        pending[lastNumber] = Pending(
            outcome: Outcome(gather: gather, query: query, peer: peer, role: role),
            deadline: now.advanced(
                milliseconds: query.timeoutMilliseconds / (role == .relayed ? 2 : 1)))
        Self.send(body, to: peer, using: &services)
        return true
    }

    /// Decodes a frame. Returns `nil` for a late answer, and for one that it has passed to the asking loop.
    package mutating func receive(
        _ frame: PeerFrame, from peer: NodeID, now: Moment, using services: inout LoopServices
    ) throws(DecodingFailure) -> Event? {
        var reader = ByteReader(frame.body)
        guard let kind = Kind(rawValue: try reader.read(UInt8.self, "kind")) else {
            throw DecodingFailure(what: "kind of a query frame", offset: 0)
        }
        let header = Header(
            loop: try reader.read(UInt16.self, "loop"),
            incarnation: try reader.read(UInt64.self, "incarnation"),
            number: try reader.read(UInt64.self, "number"), isToRelay: kind == .queryToRelay)
        guard kind == .answer else {
            let query = try PeerQuery(reading: &reader, now: now)
            return .asked(query, by: Asker(node: peer, header: header))
        }
        let loop = Int(header.loop)
        guard loop == services.settings.loopIndex else {
            if loop < services.settings.loopCount {
                services.outbox.post(.frame(from: peer, frame), to: loop)
            }
            return nil
        }
        guard services.outbox.isOwn(header.incarnation),
            var outcome = pending[header.number]?.outcome, outcome.peer == peer
        else { return nil }
        outcome.result = try outcome.query.result(reading: &reader, now: now.boot)
        pending[header.number] = nil
        return .answered(outcome)
    }

    /// Removes the queries that will get no answer. Timeouts lag by one tick, so that a stalled loop first reads its links.
    package mutating func takeExpired(now: Instant, _ services: borrowing LoopServices) -> [Outcome]
    {
        var expired: [Outcome] = []
        for (number, entry) in pending {
            if Self.canAsk(entry.outcome.peer, services), lastTickAt < entry.deadline { continue }
            expired.append(entry.outcome)
            pending[number] = nil
        }
        lastTickAt = now
        return expired
    }

    private static func canAsk(_ peer: NodeID, _ services: borrowing LoopServices) -> Bool {
        if peer == services.settings.nodeID { return true }
        guard services.outbox.bulkLinks[peer] != nil, !services.cluster.absentNodes.contains(peer)
        else { return false }
        return services.cluster.knows(FeatureVersion.peerQueries, peer)
    }

    /// Each shard's leader, or all its replicas if the leader can't be asked.
    private static func keyspaceSources(_ services: borrowing LoopServices) -> SortedMap<
        NodeID, Role
    > {
        var sources = SortedMap<NodeID, Role>()
        for (group, shard) in services.cluster.metadata.shards {
            guard let leader = services.cluster.leaders[group]?.leader, canAsk(leader, services)
            else {
                for member in shard.replicas { sources[member.node] = .direct }
                continue
            }
            sources[leader] = .direct
            if services.cluster.isReplicatedHere(group) { continue }
            for member in shard.replicas where sources[member.node] == nil {
                sources[member.node] = .fallback
            }
        }
        return sources
    }

    /// All nodes, since any of them may have led a shard.
    private static func statisticsSources(_ services: borrowing LoopServices) -> SortedMap<
        NodeID, Role
    > {
        var sources = SortedMap<NodeID, Role>()
        for node in services.cluster.metadata.nodes.keys
        where services.cluster.knows(FeatureVersion.statisticsQueries, node) {
            sources[node] = .direct
        }
        return sources
    }

    private static func clientSources(relayCount: Int, _ services: borrowing LoopServices)
        -> SortedMap<NodeID, Role>
    {
        let relays = services.settings.proxyListener == nil ? 0 : relayCount
        var sources = SortedMap<NodeID, Role>()
        for peer in services.outbox.bulkLinks.keys where canAsk(peer, services) {
            let role: Role = sources.count < relays ? .relaying : .direct
            sources[peer] = role
        }
        return sources
    }

    private static func send(_ body: [UInt8], to peer: NodeID, using services: inout LoopServices) {
        let frame = PeerFrame(type: .query, body: body)
        if peer == services.settings.nodeID {
            services.outbox.post(.frame(from: peer, frame), to: services.settings.loopIndex)
        } else {
            services.outbox.send(frame, to: peer, over: .bulk)
        }
    }
}
