import Commands
import NodeProtocol
import Primitives
import Topology

/// A change of parameters or users that a client of this node waits for.
struct AwaitedChange: Sendable {
    var loop: Int
    var ticket: UInt64
    var mark: ParameterChangeMark
    var wish: DirectoryWish
    var since: Instant
    /// What the wish came to at this epoch.
    var command: (epoch: UInt64, DirectoryCommand)?
    var sentAt: Instant?
    /// The reply, if not `OK`.
    var count: Int?
}

/// A change that is made, until the other nodes have it too.
struct SpreadingChange: Sendable {
    var change: AwaitedChange
    var since: Instant
    var everywhereAt: Instant?
}

/// `CONFIG SET` and `ACL SETUSER` for the whole cluster: a change goes to the leader of group 0, again and again until the
/// directory shows it. Changes of one node are proposed one after the other, so that the mark of the last one
/// in the directory tells which of them are made.
extension HomeCore {
    /// How long a change waits for a node that doesn't say that it has it.
    private static let spreadMilliseconds = 1000
    /// For so long, a leader may still admit writes by the free memory that its followers reported under the old limit.
    private static let memoryReportMilliseconds = 4 * noticeMilliseconds

    mutating func change(
        _ wish: DirectoryWish, ticket: UInt64, for core: CoreID, now: Instant,
        into effects: inout [HomeEffect]
    ) {
        guard case .loop(let loop) = core else { return }
        lastParameterChange.number += 1
        var awaited = AwaitedChange(
            loop: loop, ticket: ticket, mark: lastParameterChange, wish: wish, since: now)
        // What a change of users comes to depends on those before it.
        if case .parameters = wish, let error = workOut(&awaited) {
            return refuse(awaited, error.text, into: &effects)
        }
        guard parameterChanges.count < settings.maxParameterChangeCount else {
            return refuse(
                awaited, "TRYAGAIN too many CONFIG SET are under way, or changes of users",
                into: &effects)
        }
        parameterChanges.append(awaited)
        continueParameterChanges(now: now, into: &effects)
    }

    /// Makes the command of a change, by the present directory.
    ///
    /// - Returns: Why there is none.
    private func workOut(_ awaited: inout AwaitedChange) -> CommandError? {
        let (command, subject): (DirectoryCommand, String)
        switch awaited.wish {
        case .parameters(let values):
            command = .setParameters(
                ParameterChange(node: nodeID, mark: awaited.mark, values: values))
            subject = "parameters can't be set"
        case .users(let wish):
            do throws(CommandError) {
                let edits = try wish.edits(of: directory)
                command = .changeUsers(UserChange(node: nodeID, mark: awaited.mark, edits: edits))
                awaited.count = wish.count(of: edits)
            } catch {
                return error
            }
            subject = "users can't be changed"
        }
        var copy = directory
        if case .refused(let reason) = copy.apply(command) {
            let doubt = directory.isCreated ? "" : "this node is still starting, or "
            return CommandError("ERR the \(subject): \(doubt)\(reason)")
        }
        // Another node's change has come first: there is no need to wait for this one.
        if awaited.command?.1 != command, awaited.sentAt != nil { awaited.sentAt = .zero }
        awaited.command = (directory.epoch, command)
        return nil
    }

    mutating func continueParameterChanges(now: Instant, into effects: inout [HomeEffect]) {
        while var first = parameterChanges.first {
            let isMade = directory.parameterChanges[nodeID]?.covers(first.mark) == true
            var error: CommandError?
            if !isMade, now.milliseconds(since: first.since) >= settings.parameterMilliseconds {
                error = CommandError(
                    first.sentAt == nil
                        ? "CLUSTERDOWN no leader of the directory is known"
                        : "UNCERTAIN the \(first.isOfUsers ? "users" : "parameters") may or may not have been set"
                            + (first.isOfUsers
                                ? ": no majority has answered in time. Send it again" : "")
                )
            } else if !isMade, first.isOfUsers, first.command?.epoch != directory.epoch {
                error = workOut(&first)
            }
            if let error {
                refuse(first, error.text, into: &effects)
            } else if isMade, first.isOfUsers ? first.count != 0 : areAllChangesAcknowledged {
                spreadingChanges.append(SpreadingChange(change: first, since: now))
            } else if isMade {
                confirm(first, into: &effects)
            } else {
                if isDue(first.sentAt, now: now), let command = first.command?.1,
                    submit(command, into: &effects)
                {
                    first.sentAt = now
                }
                parameterChanges[0] = first
                break
            }
            parameterChanges.removeFirst()
        }
        confirmSpreadChanges(now: now, into: &effects)
    }

    /// Older releases acknowledge changes only if there are users.
    private var areAllChangesAcknowledged: Bool { directory.level >= ApplyLevel.failover }

    /// With the reply, a client may log in on any node, and any leader executes its next command with the new parameters.
    private mutating func confirmSpreadChanges(now: Instant, into effects: inout [HomeEffect]) {
        while let first = spreadingChanges.first {
            let isEverywhere = directory.nodes.keys.allSatisfy { node in
                node == nodeID || healthByGossip(of: node) != .alive
                    || spreadMarks[node]?.covers(first.change.mark) == true
            }
            let everywhereAt = first.everywhereAt ?? now
            if isEverywhere { spreadingChanges[0].everywhereAt = everywhereAt }
            let delay =
                first.change.isOfMemory && directory.nodes.count > 1
                ? Self.memoryReportMilliseconds : 0
            guard
                isEverywhere && now.milliseconds(since: everywhereAt) >= delay
                    || now.milliseconds(since: first.since) >= Self.spreadMilliseconds
            else { return }
            confirm(spreadingChanges.removeFirst().change, into: &effects)
        }
    }

    /// Tells the nodes whose changes have come with this directory.
    func acknowledgeChanges(
        since former: borrowing DirectoryState, into effects: inout [HomeEffect]
    ) {
        guard areAllChangesAcknowledged || !directory.users.isEmpty || !former.users.isEmpty else {
            return
        }
        for (node, mark) in directory.parameterChanges
        where node != nodeID && mark != former.parameterChanges[node] {
            send(.hasChange(mark), to: node, into: &effects)
        }
    }

    /// Lets the loops go by their users without doubt, once the directory has caught up.
    mutating func announceCurrentUsers(into effects: inout [HomeEffect]) {
        guard !areUsersCurrent, directory.isCreated, progresses[.directory]?.currentAt != nil else {
            return
        }
        areUsersCurrent = true
        post(toEachLoop: .usersAreCurrent(directory), into: &effects)
    }

    private func confirm(_ change: AwaitedChange, into effects: inout [HomeEffect]) {
        effects.append(
            .post(
                .parametersChanged(
                    ticket: change.ticket, epoch: directory.epoch, count: change.count),
                to: .loop(change.loop)))
    }

    private func refuse(_ change: AwaitedChange, _ text: String, into effects: inout [HomeEffect]) {
        effects.append(
            .post(.parametersRefused(ticket: change.ticket, text), to: .loop(change.loop)))
    }
}

extension AwaitedChange {
    fileprivate var isOfMemory: Bool {
        guard case .parameters(let values) = wish else { return false }
        return values.contains { $0.name.hasPrefix("maxmemory") }
    }

    fileprivate var isOfUsers: Bool {
        if case .users = wish { true } else { false }
    }
}
