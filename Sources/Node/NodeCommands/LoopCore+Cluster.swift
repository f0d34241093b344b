import Commands
package import Primitives
import RESP
import Sessions
import ShardState

extension LoopCore {
    /// `CLUSTER` and its subcommands (Redis Cluster specification; redis.io command pages).
    mutating func cluster(_ request: borrowing Request, for index: SessionIndex, now: Moment)
        throws(CommandError)
    {
        let own = ownID(for: index)
        switch (text(request[1]).uppercased(), request.count) {
        case ("SLOTS", 2): topology(for: index).writeSlots(into: &services.connections.writer)
        case ("SHARDS", 2): topology(for: index).writeShards(into: &services.connections.writer)
        case ("NODES", 2):
            services.connections.writer.verbatim(topology(for: index).nodeLines(as: own, now: now))
        case ("INFO", 2): services.connections.writer.verbatim(topology(for: index).info)
        case ("MYID", 2): services.connections.writer.bulk(own.clusterName)
        case ("MYSHARDID", 2):
            services.connections.writer.bulk(
                (topology(for: index).master(of: own) ?? own).clusterName)
        case ("LINKS", 2): writeLinks()
        case ("REPLICAS", 3), ("SLAVES", 3):
            try topology(for: index).writeReplicas(
                of: text(request[2]), as: own, now: now, into: &services.connections.writer)
        case ("HELP", 2):
            CommandReplies.help(
                request, from: CommandTable.standard, into: &services.connections.writer)
        case ("KEYSLOT", 3):
            services.connections.writer.integer(Int(SlotID(key: request[2]).rawValue))
        default:
            throw UnknownCommand.subcommandError(for: request, container: "cluster")
        }
    }

    // MARK: Keys of a slot

    func isAboutKeysInSlot(_ request: borrowing Request) -> Bool {
        ["COUNTKEYSINSLOT", "GETKEYSINSLOT"].contains(text(request[1]).uppercased())
    }

    /// What this node's replica of the slot's shard holds; nothing where it has none.
    mutating func keysInSlot(
        _ request: borrowing Request, from index: SessionIndex, now: Moment
    ) -> Disposition {
        guard let number = integer(request[2]) else {
            return services.refuse(Requester(index), .notInteger)
        }
        let slot = UInt16(exactly: number).flatMap { $0 < SlotID.count ? SlotID($0) : nil }
        guard request.count == 4 else {
            guard let slot else {
                return services.refuse(Requester(index), CommandError("ERR Invalid slot"))
            }
            return run(.keyCountInSlot(slot), for: index, now: now)
        }
        guard let count = integer(request[3]) else {
            return services.refuse(Requester(index), .notInteger)
        }
        guard let slot, count >= 0 else {
            return services.refuse(
                Requester(index), CommandError("ERR Invalid slot or number of keys"))
        }
        return run(.keysInSlot(slot, count: Int(count)), for: index, now: now)
    }

    // MARK: Links

    /// The links that this loop has made to other nodes, those for consensus before the others.
    private mutating func writeLinks() {
        let links = Array(services.outbox.consensusLinks) + Array(services.outbox.bulkLinks)
        services.connections.writer.array(links.count)
        for (node, since) in links {
            services.connections.writer.map(6)
            services.connections.writer.bulk("direction")
            services.connections.writer.bulk("to")
            services.connections.writer.bulk("node")
            services.connections.writer.bulk(node.clusterName)
            services.connections.writer.bulk("create-time")
            services.connections.writer.integer(since.wallMilliseconds)
            services.connections.writer.bulk("events")
            services.connections.writer.bulk("rw")
            services.connections.writer.bulk("send-buffer-allocated")
            services.connections.writer.integer(0)
            services.connections.writer.bulk("send-buffer-used")
            services.connections.writer.integer(0)
        }
    }

    // MARK: Topology

    /// What a client takes the other end of its connection for: this node, or this loop.
    func ownID(for index: SessionIndex) -> NodeID {
        let node = services.settings.nodeID
        guard services.connections[index].seesOneLoop else { return node }
        return Primary.id(ofLoop: services.settings.loopIndex, of: node)
    }

    /// Whether a request for the slot map waits for an election. Clients retry without a pause, and would soon give up.
    mutating func holdsSlotMap(_ request: borrowing Request, for index: SessionIndex, now: Moment)
        -> Bool
    {
        ["SLOTS", "SHARDS", "NODES"].contains(text(request[1]).uppercased())
            && failoverRouting.holds(
                index, for: services.cluster.directory.shards.keys, as: .leader(.directory),
                now: now, services)
    }

    private func topology(for index: SessionIndex) -> TopologyReplies {
        TopologyReplies(
            ReplicaListing(for: index, subscribers, services), failoverRouting, services)
    }
}

/// `BACKUP.…`, which backup tools send to the cluster port.
extension LoopCore {
    /// Answers what holds for the whole cluster and is in no shard.
    mutating func describeForBackup() {
        let directory = services.cluster.directory
        services.connections.writer.array(4)
        services.connections.writer.bulk(directory.name)
        services.connections.writer.bulk("\(directory.clusterID)")
        services.connections.writer.integer(services.settings.limits.writeByteCount)
        let texts = directory.backupParameters
        services.connections.writer.array(texts.count)
        for text in texts { services.connections.writer.bulk(text) }
    }

    /// Does what a client asks of one shard to back it up or to restore it.
    mutating func backUp(
        _ command: SessionCommand, _ request: borrowing Request, row: Int, for requester: Requester,
        now: Moment
    ) -> Disposition {
        let isExporting = services.connections[requester.session].client?.isExporting == true
        guard isExporting || !services.connections[requester.session].isStandaloneClient else {
            return services.refuse(
                requester, CommandError("ERR backups go through the cluster listener"))
        }
        let location: KeyLocation
        do throws(CommandError) {
            location = try backupLocation(command, request)
        } catch {
            return services.refuse(requester, error)
        }
        if isExporting,
            replicas.shard(of: location.slot).map({ replicas.view(of: $0, now: now).isLeader })
                != true
        {
            return send(request, row, isWrite: false, at: location, for: requester, now: now)
        }
        guard let shard = replicas.shard(of: location.slot) else {
            return sendElsewhere(
                request, row, isWrite: command == .backupWrite, at: location,
                isForLeader: command != .backupRead, for: requester, now: now)
        }
        if command == .backupRead {
            guard let index = integer(request[2]).flatMap(UInt64.init(exactly:)),
                let offset = integer(request[3]).flatMap(Int.init(exactly:)), offset >= 0
            else { return services.refuse(requester, .notInteger) }
            return replicas.readSnapshot(
                of: shard, LogIndex(index), offset: offset, for: requester, now: now,
                using: &services)
        }
        let group = replicas.shards[shard].group
        let view = replicas.view(of: shard, now: now)
        guard view.isLeader else {
            return redirect(slot: location.slot, group: group, for: requester, now: now)
        }
        if view.isHalted {
            return services.refuse(requester, replicas.haltError(of: shard, using: services))
        }
        if command == .backupWrite {
            return replicas.write(
                request, row, at: location, on: shard, for: requester, now: now, using: &services)
                ?? waitForLeader(group, for: requester, now: now)
        }
        // A leader that doesn't know yet of the next one may lack what that one has acknowledged.
        let arrival = services.connections.arrival(
            requester.session, waitingFor: .leader(group), now: now)
        guard replicas.isReadable(shard, since: arrival, now: now, using: &services) else {
            return waitForLeader(group, for: requester, now: now)
        }
        let reply = services.connections.beginReply(to: requester)
        services.connections.writer.array(5)
        services.connections.writer.integer(Int(group.rawValue))
        services.connections.writer.integer(
            Int(clamping: replicas.lastSeenIndex(of: shard).rawValue))
        services.connections.writer.integer(
            Int(max(replicas.shards[shard].appliedStamp, view.present)))
        services.connections.writer.integer(replicas.shards[shard].ownedMachine.shownKeyCount)
        let ranges = replicas.shards[shard].slots.ranges.map(\.slots)
        services.connections.writer.array(ranges.count * 2)
        for range in ranges {
            services.connections.writer.integer(Int(range.lowerBound))
            services.connections.writer.integer(Int(range.upperBound))
        }
        services.endReply(reply)
        return .executed
    }

    private func backupLocation(
        _ command: SessionCommand, _ request: borrowing Request
    ) throws(CommandError) -> KeyLocation {
        if command == .backupWrite {
            let database = try BackupCommands.database(request[1])
            return KeyLocation(
                slot: database.slot ?? SlotID(key: request[2]), database: database)
        }
        guard let number = integer(request[1]).flatMap(UInt16.init(exactly:)),
            number < SlotID.count
        else { throw CommandError("ERR Invalid slot") }
        return KeyLocation(sharded: SlotID(number))
    }
}

/// Redirections of cluster clients.
extension LoopCore {
    /// Handles a cluster client's request for a shard that this node doesn't lead.
    @inline(never)
    mutating func readOrRedirect(
        _ request: borrowing Request, _ row: Int, isWrite: Bool, at location: KeyLocation,
        of group: GroupID, for requester: Requester, now: Moment
    ) -> Disposition {
        let index = requester.session
        guard !isWrite, requester.sequence == nil, !services.connections[index].forwardsToPeers,
            services.executor.table.rows[row].kind.concernsShard,
            ReplicaReads.accepts(
                group, from: index, now: now.boot, subscribers, services)
        else {
            return redirect(
                slot: location.slot, group: group, isRead: !isWrite, for: requester, now: now)
        }
        guard services.connections[index].hasNoPendingReplies else { return .wait(.replies) }
        ReplicaReads.begin(group, for: index, now: now.boot, replicas, &forwarding, &services)
        return forward(request, row, isWrite: false, at: location, for: requester, now: now)
    }

    /// Sends the client to the node that leads the slot's shard, once one is known.
    mutating func redirect(
        slot: SlotID, group: GroupID, isRead: Bool = false, for requester: Requester, now: Moment
    ) -> Disposition {
        if refuseForwarded(requester) { return .accepted }
        guard
            let node = failoverRouting.destination(
                for: group, leader: replicas.otherLeader(of: group, by: services.cluster), services),
            let text = services.cluster.movedError(slot, to: node)
        else { return waitForLeader(group, for: requester, now: now) }
        if failoverRouting.holds(
            requester.session, for: [group], as: .leader(group), now: now, services)
        {
            return .wait(.leader(group))
        }
        if !isRead {
            services.connections[requester.session].changeClient { $0.writeRedirectedAt = now.boot }
        }
        services.statistics.redirections += 1
        return services.refuse(requester, CommandError(text))
    }

    /// On the cluster listener: sends the client to another node if that leads the shard of `slot`.
    ///
    /// - Returns: `nil` when this node does, or the client is one of the plain listener.
    mutating func redirectIfElsewhere(
        _ slot: SlotID, for requester: Requester, now: Moment
    ) -> Disposition? {
        if services.connections[requester.session].isStandaloneClient { return nil }
        guard let group = services.cluster.directory.shard(of: slot) else {
            return waitForLeader(.directory, for: requester, now: now)
        }
        switch target(of: group, slot, now: now) {
        case .here, .loop: return nil
        case .node, nil: return redirect(slot: slot, group: group, for: requester, now: now)
        }
    }

    /// A node has refused a connection, so cluster clients should avoid it.
    package mutating func noteStop(of node: NodeID, now: Moment) {
        guard services.cluster.directory.nodes[node] != nil, !failoverRouting.isStopped(node) else {
            return
        }
        failoverRouting.note(node, isStopped: true)
        reloadPrompts.noteStop(of: node, now: now.boot)
    }
}
