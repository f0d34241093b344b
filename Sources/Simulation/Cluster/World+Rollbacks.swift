import ControlPlane
import Node
import NodeProtocol
import Primitives
import Topology

/// Nodes that forget what they have acknowledged: disks return to a snapshot, or the last write of a WAL rots.
extension World {
    func identity(on disks: [VirtualDisk]) -> NodeIdentity? {
        disks.last?.read(SimulatedNode.identityFile).flatMap {
            try? NodeIdentity(decoding: $0, clusterName: nil)
        }
    }

    func liveness(on disks: [VirtualDisk]) -> LivenessRecord {
        LivenessRecord(file: disks.last?.read(LivenessRecord.fileName) ?? [])
    }

    /// Earlier releases have no defence.
    private var hasOnlyGuardedNodes: Bool {
        nodes.allSatisfy { $0.featureVersion >= FeatureVersion.livenessReports }
    }

    /// Takes a snapshot of a running machine's disks now and then.
    func copyDisks(_ node: Int) {
        guard now - nodes[node].copiedAt >= .seconds(5), plan.kinds.contains(.oldCopy) else {
            return
        }
        nodes[node].copiedAt = now
        nodes[node].oldDisks = nodes[node].newerDisks
        nodes[node].newerDisks = nodes[node].disks
        for disk in nodes[node].disks.indices {
            nodes[node].newerDisks[disk].crashProcess(now: now)
        }
    }

    /// Begins what makes forgetting dangerous: one of the three nodes of a shard misses some writes. Then the machine forgets them,
    /// while the third node, which alone has them, is cut off.
    func prepareRollback(remaining: Int) {
        guard mayLose, hasOnlyGuardedNodes else {
            if remaining > 0 {
                schedule(.step(.rollback(remaining: remaining - 1)), after: .milliseconds(200))
            }
            return
        }
        let node = someNode()
        guard plan.durability == .sync, let id = replaceableNode(on: node) else { return }
        let shards = metadata.shards.values.filter { $0.replica(on: id) != nil }
        guard !shards.isEmpty else { return }
        let members = random.choice(of: shards).replicas.map(\.node)
        let others = nodes.indices.filter { index in
            index != node && nodes[index].lastID.map { members.contains($0) } == true
        }
        guard others.count >= 2, nodes[others[0]].process != nil, !areDisksStalled else { return }
        isolate(others[0], for: .milliseconds(1_500))
        beginBurst(for: .milliseconds(1_500))
        rollbackAt = now + .milliseconds(1_400)
        schedule(
            .step(.restoreCopy(node, id, cutOff: others[1])), after: .milliseconds(1_400))
    }

    /// - Returns: Whether the disks were rolled back.
    func restoreCopy(_ node: Int, _ id: NodeID, cutOff other: Int) -> Bool {
        // The metadata group's membership may have changed meanwhile.
        guard mayLose, hasOnlyGuardedNodes, replaceableNode(on: node) == id,
            identity(on: nodes[node].oldDisks)?.node == id, !isCopyOfLastContact(of: node, id)
        else { return false }
        cutPower(node)
        for disk in nodes[node].disks.indices {
            nodes[node].disks[disk].restore(nodes[node].oldDisks[disk])
        }
        marks[.oldCopies] += 1
        trace.record(.fault, at: now, host: node, text: "node \(id) got an old copy of its disks")
        restartForgetful(node, id, cutOff: other)
        return true
    }

    func corruptTails(_ node: Int, cutOff other: Int) {
        guard mayLose, hasOnlyGuardedNodes, let id = replaceableNode(on: node),
            let corrupt = corruptible(node, besides: [])
        else { return }
        crash(node)
        for disk in 0..<plan.loopCount {
            guard let place = nodes[node].disks[disk].rotLastWrite() else { continue }
            marks[.corruptTails] += 1
            trace.record(
                .fault, at: now, host: node,
                text: "disk \(disk): a bit at \(place.offset) of \(place.name) flips")
        }
        // A later, unfinished write may prove the corruption, and replicas are then quarantined.
        loss = .corruption([corrupt])
        restartForgetful(node, id, cutOff: other)
    }

    private func restartForgetful(_ node: Int, _ id: NodeID, cutOff other: Int) {
        promises.allowForgetting(by: id)
        // No other replica is lost before this node has caught up.
        nodes[node].forgotSince = now
        scheduleStart(node, after: .milliseconds(100))
        isolate(other, for: .seconds(4))
    }

    /// Whether a peer last heard the node at about the time of the copy. Nothing can tell that from a crash at that time.
    private func isCopyOfLastContact(of node: Int, _ id: NodeID) -> Bool {
        let own = liveness(on: nodes[node].oldDisks).own
        return nodes.contains { peer in
            guard peer.index != node, !peer.isGone else { return false }
            guard let stored = liveness(on: peer.disks).peers[id] else { return own == nil }
            // The peer may remember a beat or two that it has not written yet.
            return (0...2).contains { (extra: UInt64) in
                let mark = LivenessMark(era: stored.era, count: stored.count + extra)
                return RollbackGuard.Verdict(on: own, remembered: mark) == .vouches
            }
        }
    }

    /// Whether a node stops because it was rolled back to a copy from before the bootstrap, which it can recognize by itself.
    func isStoppedByOldCopy(_ node: Int, reason: String) -> Bool {
        nodes[node].forgotSince != nil && reason.contains("the data directory has no record of it")
    }

    /// The operator does what that node's log says: the machine starts again without its old data.
    func giveUpCopy(_ node: Int) {
        guard let id = nodes[node].lastID else { return }
        loss = .node(id, machine: node)
        cutPower(node)
        emptyDisks(node, id)
    }

    /// A child's replica can be lost with its parent's, and ``loss`` ends when the parent's is rebuilt.
    private var isRepairing: Bool {
        loss != nil || metadata.shards.values.contains { $0.id.isChild && $0.isMoving }
    }

    /// Whether a torn write counts as one that never began, so that it isn't a second loss.
    func hidesTornWrite(of node: Int) -> Bool {
        isRepairing && nodes[node].forgotSince == nil && !plan.forcesRecoveries
    }

    /// Whether no node depends on a single peer to vouch for it.
    var areAllWitnessed: Bool {
        let members = nodes.filter {
            !$0.isGone && $0.featureVersion >= FeatureVersion.livenessReports
        }
        return members.allSatisfy { node in
            guard let process = node.process, !process.controlPlane.core.isOnProbation else {
                return false
            }
            let own = liveness(on: node.disks).own
            let witnessCount = members.count { peer in
                let mark = liveness(on: peer.disks).peers[process.nodeID]
                return peer.index != node.index
                    && RollbackGuard.Verdict(on: own, remembered: mark) == .vouches
            }
            return witnessCount >= min(2, members.count - 1)
        }
    }

    /// A node on probation needs all other replicas for an election. If one of them is lost, the operator follows the status.
    func overrideProbation() {
        let isBlocked =
            (isRepairing || !metadata.splits.isEmpty) && plan.lossOfMajority == nil
            && nodes.indices.contains { node in
                nodes[node].process?.controlPlane.core.isWaitingOnProbation(now: moment(node).boot)
                    == true
            }
        blockedSince = isBlocked ? blockedSince ?? now : nil
        guard let since = blockedSince, now - since >= .seconds(isHealed ? 2 : 10) else { return }
        isRecoveryForced = true
        mixed?.allowCaptureGap()
        request(.recover(without: lostNodes.keys))
    }
}
