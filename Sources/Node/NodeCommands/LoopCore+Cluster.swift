import Commands
import Primitives
import RESP
import Sessions
import ShardState

extension LoopCore {
    /// `CLUSTER` and its subcommands (Redis Cluster specification; redis.io command pages).
    ///
    /// Topology replies cover every slot and name each range's leader, or the last one while there is
    /// none. Followers are not listed: one process leads some shards and follows others.
    mutating func cluster(_ request: borrowing Request, for index: SessionIndex, now: Moment)
        throws(CommandError)
    {
        let own = ownID(for: index)
        switch (text(request[1]).uppercased(), request.count) {
        case ("SLOTS", 2): writeSlots()
        case ("SHARDS", 2): writeShards()
        case ("NODES", 2): services.connections.writer.verbatim(nodeLines(as: own, now: now))
        case ("INFO", 2): services.connections.writer.verbatim(clusterInfo())
        case ("MYID", 2): services.connections.writer.bulk(own.clusterName)
        case ("MYSHARDID", 2):
            services.connections.writer.bulk(own.clusterName)
        case ("LINKS", 2): writeLinks()
        case ("REPLICAS", 3), ("SLAVES", 3): try writeReplicas(text(request[2]))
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

    private var primaries: [Primary] {
        services.cluster.directory.nodes.keys.flatMap { services.cluster.primaries(on: $0) }
    }

    /// Every node shows as a master, as it leads some shards, and followers are not listed.
    private mutating func writeReplicas(_ name: String) throws(CommandError) {
        guard primaries.contains(where: { $0.id.clusterName == name })
        else {
            throw CommandError("ERR Unknown node \(name)")
        }
        services.connections.writer.array(0)
    }

    /// A range of slots, and where clients are sent for it.
    private struct ServedRange {
        var slots: ClosedRange<UInt16>
        var group: GroupID
        var primary: Primary
    }

    private var servedRanges: [ServedRange] {
        var ranges: [ServedRange] = []
        for (group, record) in services.cluster.directory.shards {
            let leader =
                services.cluster.leaders[group]?.leader
                ?? services.cluster.leaders[group]?.lastLeader
            guard
                let primary = services.cluster.primary(
                    of: group, on: leader ?? record.preferredLeader)
            else { continue }
            for slots in services.cluster.directory.slots(of: group) {
                ranges.append(ServedRange(slots: slots, group: group, primary: primary))
            }
        }
        return ranges.sorted { $0.slots.lowerBound < $1.slots.lowerBound }
    }

    private mutating func writeSlots() {
        let ranges = servedRanges
        services.connections.writer.array(ranges.count)
        for range in ranges {
            services.connections.writer.array(3)
            services.connections.writer.integer(Int(range.slots.lowerBound))
            services.connections.writer.integer(Int(range.slots.upperBound))
            services.connections.writer.array(4)
            services.connections.writer.bulk(range.primary.address.host)
            services.connections.writer.integer(Int(range.primary.address.port))
            services.connections.writer.bulk(range.primary.id.clusterName)
            services.connections.writer.map(0)
        }
    }

    private mutating func writeShards() {
        let ranges = servedRanges
        let groups = services.cluster.directory.shards.keys
        services.connections.writer.array(groups.count)
        for group in groups {
            let own = ranges.filter { $0.group == group }
            services.connections.writer.map(2)
            services.connections.writer.bulk("slots")
            services.connections.writer.array(own.count * 2)
            for range in own {
                services.connections.writer.integer(Int(range.slots.lowerBound))
                services.connections.writer.integer(Int(range.slots.upperBound))
            }
            services.connections.writer.bulk("nodes")
            services.connections.writer.array(own.isEmpty ? 0 : 1)
            if let primary = own.first?.primary { writeShardNode(primary) }
        }
    }

    private mutating func writeShardNode(_ primary: Primary) {
        services.connections.writer.map(7)
        services.connections.writer.bulk("id")
        services.connections.writer.bulk(primary.id.clusterName)
        services.connections.writer.bulk("port")
        services.connections.writer.integer(Int(primary.address.port))
        services.connections.writer.bulk("ip")
        services.connections.writer.bulk(primary.address.host)
        services.connections.writer.bulk("endpoint")
        services.connections.writer.bulk(primary.address.host)
        services.connections.writer.bulk("role")
        services.connections.writer.bulk("master")
        services.connections.writer.bulk("replication-offset")
        services.connections.writer.integer(0)
        services.connections.writer.bulk("health")
        services.connections.writer.bulk(isAbsent(primary.node.id) ? "fail" : "online")
    }

    private func isAbsent(_ node: NodeID) -> Bool { services.cluster.absentNodes.contains(node) }

    private func nodeLines(as own: NodeID, now: Moment) -> String {
        let ranges = servedRanges
        var lines = ""
        for primary in primaries {
            let (id, isSelf) = (primary.id, primary.id == own)
            let isAbsent = isAbsent(primary.node.id)
            let flags = isSelf ? "myself,master" : isAbsent ? "master,fail" : "master"
            let heardAt = isSelf || isAbsent ? 0 : now.wallMilliseconds
            var line =
                "\(id.clusterName) \(primary.address.host):\(primary.address.port)@\(primary.node.peer.port) \(flags) - 0 "
                + "\(heardAt) \(services.cluster.directory.epoch) "
                + (isAbsent ? "disconnected" : "connected")
            for range in ranges where range.primary.id == id {
                let slots = range.slots
                line +=
                    slots.count == 1
                    ? " \(slots.lowerBound)" : " \(slots.lowerBound)-\(slots.upperBound)"
            }
            lines += line + "\n"
        }
        // The cluster port has the keys of all loops. As a replica, tools don't count them twice.
        if let first = services.cluster.primaries(on: own).first, first.id != own {
            lines +=
                "\(own.clusterName) \(first.node.cluster.host):\(first.node.cluster.port)@\(first.node.peer.port) "
                + "myself,slave \(first.id.clusterName) 0 0 \(services.cluster.directory.epoch) connected\n"
        }
        return lines
    }

    private func clusterInfo() -> String {
        let ledCount = services.cluster.directory.shards.keys.count {
            services.cluster.leaders[$0]?.leader != nil
        }
        let hasAllLeaders =
            services.cluster.directory.isFormed
            && ledCount == services.cluster.directory.shards.count
        let served = servedRanges.reduce(0) { $0 + $1.slots.count }
        let okay = servedRanges.reduce(0) {
            $0 + (services.cluster.leaders[$1.group]?.leader == nil ? 0 : $1.slots.count)
        }
        var leading: [NodeID] = []
        for range in servedRanges where !leading.contains(range.primary.id) {
            leading.append(range.primary.id)
        }
        let lines = [
            "cluster_state:\(hasAllLeaders ? "ok" : "fail")", "cluster_slots_assigned:\(served)",
            "cluster_slots_ok:\(okay)", "cluster_slots_pfail:0",
            "cluster_slots_fail:\(served - okay)",
            "cluster_known_nodes:\(primaries.count)",
            "cluster_size:\(leading.count)",
            "cluster_current_epoch:\(services.cluster.directory.epoch)",
            "cluster_my_epoch:\(services.cluster.directory.epoch)",
            "cluster_stats_messages_sent:0", "cluster_stats_messages_received:0",
            "total_cluster_links_buffer_limit_exceeded:0",
        ]
        return lines.joined(separator: "\r\n") + "\r\n"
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
