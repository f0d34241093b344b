import NodeProtocol
package import Primitives
import Topology

/// Connects the ``RollbackGuard`` to the peers, the disk and the event loops' probation.
extension ControlPlaneCore {
    /// Probation normally ends sooner.
    private static let probationWarningMilliseconds = 3_000

    /// Whether an event loop's replicas may still have forgotten something.
    package var isOnProbation: Bool { probationLoopCount > 0 }

    /// The write of a ``ControlPlaneEffect/persistLiveness(offset:_:)`` has ended.
    package mutating func livenessPersisted(
        isDurable: Bool, now: Moment, into effects: inout [ControlPlaneEffect]
    ) {
        if rollbackGuard?.written(isDurable: isDurable) == true {
            for node in peers.probed { reportLiveness(to: node, now: now.boot, into: &effects) }
        }
        continueProbation(now: now.boot, into: &effects)
    }

    mutating func watchLiveness(now: Moment, into effects: inout [ControlPlaneEffect]) {
        if rollbackGuard?.beat(now: now) == true, isOnProbation {
            for link in peers.links { reportLiveness(to: link.node, now: now.boot, into: &effects) }
        }
        continueProbation(now: now.boot, into: &effects)
    }

    /// A peer has admitted a link of this node.
    mutating func greetWitness(
        _ node: NodeID, now: Instant, into effects: inout [ControlPlaneEffect]
    ) {
        if peers.featureVersion(of: node) < FeatureVersion.livenessReports {
            // An earlier release has only checked the start history.
            rollbackGuard?.note(.vouches, of: node, now: now)
        }
        reportLiveness(to: node, now: now, into: &effects)
    }

    mutating func receive(
        _ report: LivenessReport, from node: NodeID, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard rollbackGuard?.receive(report, from: node, now: now) != false else {
            let text =
                "node \(label(node)) has seen a later state of this node, so this machine was restored from a snapshot. "
                + "Start the node again, and it catches up"
            return effects.append(.stop(.diskFailure(text)))
        }
        laggingNodes.note(node, isUnconfirmed: report.isWaiting, now: now)
        if report.isAsking { reportLiveness(to: node, isAnswer: true, now: now, into: &effects) }
        continueProbation(now: now, into: &effects)
    }

    mutating func noteProbationEnded(now: Moment, into effects: inout [ControlPlaneEffect]) {
        probationLoopCount -= 1
        assert(probationLoopCount >= 0, "an event loop ends its probation twice")
        guard !isOnProbation else { return }
        rollbackGuard?.noteCaughtUp(now: now)
        continueProbation(now: now.boot, into: &effects)
    }

    private mutating func continueProbation(now: Instant, into effects: inout [ControlPlaneEffect])
    {
        let answerCount = rollbackGuard?.answerCount ?? 0
        if settings.startDoubt == .restart, rollbackGuard?.acceptVoucher(now: now) == true {
            post(toEachLoop: .vouched(hasSeveralPeers: answerCount > 1), into: &effects)
        }
        if let write = rollbackGuard?.takeWrite() {
            effects.append(.persistLiveness(offset: write.offset, write.bytes))
        }
    }

    private func reportLiveness(
        to node: NodeID, isAnswer: Bool = false, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard peers.featureVersion(of: node) >= FeatureVersion.livenessReports,
            var report = rollbackGuard?.report(for: node)
        else { return }
        if isAnswer { report.isAsking = false }
        report.isWaiting = isWaitingOnProbation(now: now)
        report.wallMilliseconds = max(0, majorityClock.wallMilliseconds(at: now))
        peers.send(.liveness(report), to: node, into: &effects)
    }

    // MARK: What operators see

    /// Whether the probation may be why a group has no leader. A copy has its own warning.
    package func isWaitingOnProbation(now: Instant) -> Bool {
        isOnProbation && settings.startDoubt == .restart
            && now.milliseconds(since: startedAt) >= Self.probationWarningMilliseconds
            && !admission.connectedNodes.isEmpty
            && groups.own.values.contains { $0.status.leader == nil }
    }

    func probationWarnings(now: Instant) -> [ClusterWarning] {
        let waiting = (isWaitingOnProbation(now: now) ? [nodeID] : []) + laggingNodes.unconfirmed
        guard !waiting.isEmpty else { return [] }
        let absent = knownMetadata.nodes.keys.filter { $0 != nodeID && !admission.isConnected($0) }
        let names = absent.map { shownName($0) }.joined(separator: ", ")
        let remedy =
            absent.isEmpty
            ? "Check that every node has its data volume mounted. Only if a replica is quarantined or lost"
            : "Start \(names). Only if permanently lost"
        return waiting.map { node in
            ClusterWarning(
                .unconfirmedDataDirectory,
                "node \(shownName(node)) may lack acknowledged writes: no running peer saw it stop, or its last "
                    + "WAL write is invalid. Until it has caught up, its votes count only if all replicas of a shard "
                    + "agree. \(remedy): martlet cluster recover")
        }
    }
}
