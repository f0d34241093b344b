import NodeProtocol
import Primitives
import Topology

/// `CONFIG SET` and `ACL SETUSER` for the whole cluster.
extension ControlPlaneCore {
    mutating func change(
        _ request: MetadataRequest, ticket: UInt64, for core: CoreID, now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) {
        guard case .loop(let loop) = core else { return }
        guard
            changes.add(request, ticket: ticket, loop: loop, in: metadata, now: now, into: &effects)
        else { return }
        continueParameterChanges(now: now, into: &effects)
    }

    mutating func continueParameterChanges(now: Instant, into effects: inout [ControlPlaneEffect]) {
        if let command = changes.advance(in: metadata, now: now, into: &effects),
            submit(command, into: &effects)
        {
            changes.noteSubmitted(now: now)
        }
        changes.confirmPropagated(in: metadata, now: now, into: &effects) {
            gossip.member($0)?.status == .alive
        }
    }

    /// Tells the nodes whose changes have come with this metadata.
    func acknowledgeChanges(
        since former: borrowing ClusterMetadata, into effects: inout [ControlPlaneEffect]
    ) {
        guard
            metadata.areAllChangesAcknowledged || !metadata.users.isEmpty || !former.users.isEmpty
        else {
            return
        }
        for (node, mark) in metadata.parameterChanges
        where node != nodeID && mark != former.parameterChanges[node] {
            peers.send(.hasChange(mark), to: node, into: &effects)
        }
    }

    /// Lets the loops go by their users without doubt, once the metadata has caught up.
    mutating func announceCurrentUsers(into effects: inout [ControlPlaneEffect]) {
        guard !areUsersCurrent, metadata.isCreated, progress.hasCaughtUpMetadata else {
            return
        }
        areUsersCurrent = true
        post(toEachLoop: .usersAreCurrent(metadata), into: &effects)
    }
}
