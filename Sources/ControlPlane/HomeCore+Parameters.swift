import NodeProtocol
import Primitives
import Topology

/// `CONFIG SET` and `ACL SETUSER` for the whole cluster.
extension HomeCore {
    mutating func change(
        _ wish: DirectoryWish, ticket: UInt64, for core: CoreID, now: Instant,
        into effects: inout [HomeEffect]
    ) {
        guard case .loop(let loop) = core else { return }
        guard changes.add(wish, ticket: ticket, loop: loop, in: directory, now: now, into: &effects)
        else { return }
        continueParameterChanges(now: now, into: &effects)
    }

    mutating func continueParameterChanges(now: Instant, into effects: inout [HomeEffect]) {
        if let command = changes.advance(in: directory, now: now, into: &effects),
            submit(command, into: &effects)
        {
            changes.noteSubmitted(now: now)
        }
        changes.confirmPropagated(in: directory, now: now, into: &effects) {
            gossip.member($0)?.status == .alive
        }
    }

    /// Tells the nodes whose changes have come with this directory.
    func acknowledgeChanges(
        since former: borrowing DirectoryState, into effects: inout [HomeEffect]
    ) {
        guard
            directory.areAllChangesAcknowledged || !directory.users.isEmpty || !former.users.isEmpty
        else {
            return
        }
        for (node, mark) in directory.parameterChanges
        where node != nodeID && mark != former.parameterChanges[node] {
            peers.send(.hasChange(mark), to: node, into: &effects)
        }
    }

    /// Lets the loops go by their users without doubt, once the directory has caught up.
    mutating func announceCurrentUsers(into effects: inout [HomeEffect]) {
        guard !areUsersCurrent, directory.isCreated, progress.hasCaughtUpDirectory else {
            return
        }
        areUsersCurrent = true
        post(toEachLoop: .usersAreCurrent(directory), into: &effects)
    }
}
