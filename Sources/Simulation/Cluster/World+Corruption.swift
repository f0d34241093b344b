import Journal
import Primitives

/// A replica on a node.
struct HostedReplica: Equatable, Sendable {
    var group: GroupID
    var replica: ReplicaID
    var node: NodeID
}

/// A node whose disks have lost something that they had confirmed.
struct CorruptNode: Equatable, Sendable {
    var machine: Int
    /// The machine's life when the corruption was done: only a later process has read what is corrupt.
    var life: UInt32
    /// All replicas that may be affected: any record of a loop's WAL may be one of any group.
    var replicas: [HostedReplica]
}

/// Disks that lose what they have confirmed.
///
/// A node may have to give up every replica that it has. So corruption counts as the loss of all of them until
/// each was found to be sound or was copied again; then a majority of each group still has what it
/// acknowledged. Nothing reads a segment while its process runs, so corruption that is done when a process ends
/// is like corruption done before. The newest write of a WAL is left to ``corruptTails(_:cutOff:)``: its complete loss can't be
/// told from a write that never was.
extension World {
    /// Corrupts what some nodes have on their disks, as soon as nothing else is lost: as many as each group can bear.
    func corruptDisks(_ kind: FaultKind, remaining: Int = 30) {
        let node = someNode()
        guard mayLose, corruptible(node, besides: []) != nil else {
            guard remaining > 0 else { return }
            return schedule(
                .step(.corruption(kind, remaining: remaining - 1)), after: .milliseconds(200))
        }
        beginBurst(for: .milliseconds(1_200))
        if kind == .bitRot, random.chance(percent: 50), makeFollowerLag() != nil {
            rotsNextSnapshot = true
            return
        }
        var corrupt: [CorruptNode] = []
        for machine in [node] + random.shuffle(Array(nodes.indices)) {
            guard let next = corruptible(machine, besides: corrupt) else { continue }
            if random.chance(percent: 50) { crash(machine) } else { cutPower(machine) }
            if let what = corruptDisk(machine, kind) {
                corrupt.append(next)
                trace.record(.fault, at: now, host: machine, text: what)
            }
            scheduleStart(machine, after: restartDelay())
        }
        if !corrupt.isEmpty { loss = .corruption(corrupt) }
        if corrupt.count > 1 { marks[.severalCorrupt] += 1 }
    }

    /// What corruption to a running node may cost; `nil` if some group can't bear that.
    func corruptible(_ machine: Int, besides others: [CorruptNode]) -> CorruptNode? {
        guard let process = nodes[machine].process, !nodes[machine].isPaused,
            metadata.nodes[process.nodeID] != nil
        else { return nil }
        let hosted = replicas(on: process.nodeID)
        let lost = others.flatMap(\.replicas)
        let isBearable = hosted.allSatisfy { replica in
            lost.count { $0.group == replica.group } < spareCount(of: replica.group)
        }
        return isBearable
            ? CorruptNode(machine: machine, life: nodes[machine].life, replicas: hosted) : nil
    }

    private func replicas(on node: NodeID) -> [HostedReplica] {
        var replicas: [HostedReplica] = []
        if let record = metadata.nodes[node] {
            replicas.append(
                HostedReplica(group: .metadata, replica: record.metadataReplica, node: node))
        }
        for (group, shard) in metadata.shards {
            guard let replica = shard.replica(on: node) else { continue }
            replicas.append(HostedReplica(group: group, replica: replica, node: node))
        }
        return replicas
    }

    /// - Returns: What was done, if anything was.
    private func corruptDisk(_ node: Int, _ kind: FaultKind) -> String? {
        let disk = random.below(plan.loopCount)
        let files = nodes[node].disks[disk].fileNames
        if kind == .bitRot {
            return rot(files.filter { Self.belongsToWAL($0) }, node, disk)
        }
        let isMisdirected = kind == .misdirectedWrite
        let names = files.filter { isMisdirected ? Self.isSegment($0) : Self.belongsToWAL($0) }
        guard let lost = nodes[node].disks[disk].loseWrite(in: names) else { return nil }
        let what =
            "disk \(disk): the write of \(lost.bytes.count) bytes at \(lost.offset) of "
            + "\(lost.name) is lost"
        guard isMisdirected else {
            marks[.lostWrites] += 1
            return what
        }
        marks[.misdirectedWrites] += 1
        let drawn = random.below(plan.loopCount)
        // At the beginning of another WAL's segment, a header looks as if somebody had mixed up the files: the node
        // then refuses to start.
        let other = lost.offset == 0 ? disk : drawn
        let victims = nodes[node].disks[other].fileNames.filter { Self.isSegment($0) }
        guard let place = nodes[node].disks[other].misplace(lost.bytes, in: victims) else {
            return what
        }
        return what + ", and lands at \(place.offset) of \(place.name) on disk \(other)"
    }

    /// Changes some bytes. If one of them is in the WAL's head, no others are changed: what only the
    /// head proves would be lost without a trace.
    private func rot(_ names: [String], _ node: Int, _ disk: Int) -> String? {
        let others = names.filter { $0 != WALFile.head.name }
        var places: [String] = []
        for _ in 0..<random.number(in: 1...3) {
            let choices = places.isEmpty ? names : others
            guard let place = nodes[node].disks[disk].rot(in: choices) else { break }
            marks[.rottenBytes] += 1
            places.append("\(place.offset) of \(place.name)")
            if place.name == WALFile.head.name { break }
        }
        return places.isEmpty ? nil : "disk \(disk): bytes at \(places) rot"
    }

    private static func isSegment(_ name: String) -> Bool {
        if case .segment? = WALFile(name: name) { true } else { false }
    }

    /// Whether the file is one that was made durable before anything rested on it.
    private static func belongsToWAL(_ name: String) -> Bool {
        switch WALFile(name: name) {
        case .segment, .snapshot, .head: true
        case .partialSnapshot, .suspect, nil: false
        }
    }

    /// Makes a follower lag until it needs a snapshot, and returns its machine.
    func makeFollowerLag() -> Int? {
        guard let group = someGroup(), let leader = leaders[group],
            let follower = otherMember(of: group, than: leader.node)
        else { return nil }
        let lag = random.time(in: .seconds(1)...(.seconds(4)))
        isolate(follower, for: lag)
        beginBurst(for: lag)
        return follower
    }

    /// Changes a byte of a snapshot before a part of it is read for a follower, if ``rotsNextSnapshot``
    /// says so. The node is restarted later, if it isn't sooner, so that the corruption is found in any case.
    func rotWhatIsRead(_ name: String, on life: NodeLife, _ disk: Int) {
        guard rotsNextSnapshot, mayLose, let corrupt = corruptible(life.node, besides: []),
            let place = nodes[life.node].disks[disk].rot(in: [name])
        else { return }
        rotsNextSnapshot = false
        marks[.rottenBytes] += 1
        loss = .corruption([corrupt])
        trace.record(
            .fault, at: now, host: life.node,
            text: "disk \(disk): the byte at \(place.offset) of \(place.name) rots, in use")
        schedule(
            .step(.crash(node: life.node)), after: random.time(in: .seconds(2)...(.seconds(6))))
    }

    /// Ends a process that has not read yet what was corrupt, so that the next one does.
    func uncoverCorruption() {
        guard case .corruption(let corrupt)? = loss else { return }
        for node in corrupt where nodes[node.machine].life == node.life { crash(node.machine) }
    }

    /// Whether all that may have been corrupt is sound or was copied again.
    func isMended(_ corrupt: CorruptNode) -> Bool {
        // A removed node never runs again.
        if nodes[corrupt.machine].isGone { return true }
        guard nodes[corrupt.machine].life > corrupt.life,
            let process = nodes[corrupt.machine].process,
            process.loops.allSatisfy({ $0.core.isWALOpen })
        else { return false }
        let gone = corrupt.replicas.filter { isGone($0.replica, from: $0.group, on: $0.node) }
        let isWhole = corrupt.replicas.allSatisfy {
            gone.contains($0) || isBack($0.replica, of: $0.group, on: $0.node)
        }
        if isWhole { marks[.rebuilds] += gone.count }
        return isWhole
    }

    // MARK: Checks

    /// Checks that a process has given up only replicas on corrupt disks when it started.
    func checkQuarantines(
        of nodeID: NodeID, on node: Int, _ groups: [RecoveredGroup], _ host: LoopHost
    ) {
        let hosted = host.core.inspect().map(\.group)
        for found in groups where found.quarantine != nil || !hosted.contains(found.group) {
            if found.quarantine == .movedAway || found.quarantine == .lost { continue }
            let replica = HostedReplica(
                group: found.group, replica: found.replica, node: nodeID)
            guard !quarantined.contains(replica) else { continue }
            quarantined.append(replica)
            marks[.quarantines] += 1
            if case .corruption(let corrupt)? = loss,
                corrupt.contains(where: { $0.machine == node })
            {
                continue
            }
            if hasLostParent(replica) { continue }
            // In periodic mode a majority may have lost what this one had committed.
            if spoiltGroups.contains(found.group) || !allowedLosses.isEmpty { continue }
            violate(
                "node \(node + 1) gives up replica \(found.replica) of group \(found.group), and its "
                    + "disks are sound: "
                    + (found.quarantine.map { "\($0)" } ?? "its snapshot can't be read"))
        }
    }
}
