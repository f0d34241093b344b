import Commands
import NodeProtocol
import Primitives
import Topology

/// The changes of parameters and users that this node's clients wait for. A change is submitted repeatedly until the
/// metadata shows it, and is confirmed once the other nodes have it too.
///
/// Invariants: changes are ordered by their marks, and only the first pending one is in flight. So the node's last mark in
/// the metadata tells which of them are applied. Each change gets exactly one reply.
struct MetadataChangeQueue: Sendable {
    private struct Change: Sendable {
        let loop: Int
        let ticket: UInt64
        let mark: ParameterChangeMark
        let request: MetadataRequest
        let since: Instant
        /// The command, and the epoch that it was built from.
        var command: (epoch: UInt64, MetadataCommand)?
        var sentAt: Instant?
        /// The reply, if not `OK`.
        var count: Int?

        var isOfMemory: Bool {
            guard case .parameters(let values) = request else { return false }
            return values.contains { $0.name.hasPrefix("maxmemory") }
        }

        var isOfUsers: Bool { if case .users = request { true } else { false } }
    }

    /// How long a change waits for a node that doesn't say that it has it.
    private static let spreadMilliseconds = 1000
    /// For so long, a leader may still admit writes by the free memory that its followers reported under the old limit.
    private static let memoryReportMilliseconds = 4 * noticeMilliseconds

    private let node: NodeID
    private let capacity: Int
    private let timeoutMilliseconds: Int
    private let retryMilliseconds: Int
    private var lastMark: ParameterChangeMark
    private var pending: [Change] = []
    /// Applied here, but not yet known to be on the other nodes.
    private var propagating: [(change: Change, since: Instant, everywhereAt: Instant?)] = []
    /// The last change of this node that each peer has acknowledged.
    private var acknowledged = SortedMap<NodeID, ParameterChangeMark>()

    init(node: NodeID, process: UInt64, settings: ControlPlaneSettings) {
        self.node = node
        capacity = settings.maxParameterChangeCount
        timeoutMilliseconds = settings.parameterMilliseconds
        retryMilliseconds = settings.retryMilliseconds
        lastMark = ParameterChangeMark(process: process, number: 0)
    }

    /// Queues a change and returns true, or refuses it.
    mutating func add(
        _ request: MetadataRequest, ticket: UInt64, loop: Int, in metadata: ClusterMetadata,
        now: Instant,
        into effects: inout [ControlPlaneEffect]
    ) -> Bool {
        lastMark.number += 1
        var change = Change(
            loop: loop, ticket: ticket, mark: lastMark, request: request, since: now)
        // A change of users is prepared later, because it depends on those before it.
        var error = change.isOfUsers ? nil : prepare(&change, in: metadata)?.text
        if error == nil, pending.count >= capacity {
            error = "TRYAGAIN too many CONFIG SET are under way, or changes of users"
        }
        if let error { refuse(change, error, into: &effects) } else { pending.append(change) }
        return error == nil
    }

    /// Ends the pending changes that are applied, invalid or overdue.
    ///
    /// - Returns: The command of the first remaining change, if it is due to be submitted.
    mutating func advance(
        in metadata: ClusterMetadata, now: Instant, into effects: inout [ControlPlaneEffect]
    ) -> MetadataCommand? {
        assert(pending.dropFirst().allSatisfy { $0.sentAt == nil }, "several changes are in flight")
        while var first = pending.first {
            let isMade = metadata.parameterChanges[node]?.covers(first.mark) == true
            var error: CommandError?
            if !isMade, now.milliseconds(since: first.since) >= timeoutMilliseconds {
                error = CommandError(
                    first.sentAt == nil
                        ? "CLUSTERDOWN no leader of the directory is known"
                        : "UNCERTAIN the \(first.isOfUsers ? "users" : "parameters") may or may not have been set"
                            + (first.isOfUsers
                                ? ": no majority has answered in time. Send it again" : "")
                )
            } else if !isMade, first.isOfUsers, first.command?.epoch != metadata.epoch {
                error = prepare(&first, in: metadata)
            }
            if let error {
                refuse(first, error.text, into: &effects)
            } else if isMade,
                first.isOfUsers ? first.count != 0 : metadata.areAllChangesAcknowledged
            {
                propagating.append((first, now, nil))
            } else if isMade {
                confirm(first, at: metadata.epoch, into: &effects)
            } else {
                pending[0] = first
                let isDue = first.sentAt.map { now.milliseconds(since: $0) >= retryMilliseconds }
                return isDue == false ? nil : first.command?.1
            }
            pending.removeFirst()
        }
        return nil
    }

    /// The command that ``advance(in:now:into:)`` returned is on its way to the leader.
    mutating func noteSubmitted(now: Instant) { pending[0].sentAt = now }

    mutating func acknowledge(_ mark: ParameterChangeMark, by peer: NodeID) {
        acknowledged[peer] = mark
    }

    /// After the reply, a client may log in on any node, and any leader executes its next command with the new parameters.
    mutating func confirmPropagated(
        in metadata: ClusterMetadata, now: Instant, into effects: inout [ControlPlaneEffect],
        isAlive: (NodeID) -> Bool
    ) {
        while let first = propagating.first {
            let isEverywhere = metadata.nodes.keys.allSatisfy { peer in
                peer == node || !isAlive(peer)
                    || acknowledged[peer]?.covers(first.change.mark) == true
            }
            let everywhereAt = first.everywhereAt ?? now
            if isEverywhere { propagating[0].everywhereAt = everywhereAt }
            let delay =
                first.change.isOfMemory && metadata.nodes.count > 1
                ? Self.memoryReportMilliseconds : 0
            guard
                isEverywhere && now.milliseconds(since: everywhereAt) >= delay
                    || now.milliseconds(since: first.since) >= Self.spreadMilliseconds
            else { return }
            propagating.removeFirst()
            confirm(first.change, at: metadata.epoch, into: &effects)
        }
    }

    /// Builds the command of a change from the current metadata.
    ///
    /// - Returns: The error for the client, if the change is invalid.
    private func prepare(_ change: inout Change, in metadata: ClusterMetadata) -> CommandError? {
        let (command, subject): (MetadataCommand, String)
        switch change.request {
        case .parameters(let values):
            command = .setParameters(
                ParameterChange(node: node, mark: change.mark, values: values))
            subject = "parameters can't be set"
        case .users(let request):
            do throws(CommandError) {
                let edits = try request.edits(of: metadata)
                command = .changeUsers(UserChange(node: node, mark: change.mark, edits: edits))
                change.count = request.count(of: edits)
            } catch {
                return error
            }
            subject = "users can't be changed"
        }
        var copy = metadata
        if case .refused(let reason) = copy.apply(command) {
            let doubt = metadata.isCreated ? "" : "this node is still starting, or "
            return CommandError("ERR the \(subject): \(doubt)\(reason)")
        }
        // Another node's change has come first: there is no need to wait for this one.
        if change.command?.1 != command, change.sentAt != nil { change.sentAt = .zero }
        change.command = (metadata.epoch, command)
        return nil
    }

    private func confirm(
        _ change: Change, at epoch: UInt64, into effects: inout [ControlPlaneEffect]
    ) {
        let reply = CoreMessage.parametersChanged(
            ticket: change.ticket, epoch: epoch, count: change.count)
        effects.append(.post(reply, to: .loop(change.loop)))
    }

    private func refuse(_ change: Change, _ text: String, into effects: inout [ControlPlaneEffect])
    {
        effects.append(
            .post(.parametersRefused(ticket: change.ticket, text), to: .loop(change.loop)))
    }
}

extension ClusterMetadata {
    /// Older releases acknowledge changes only if there are users.
    var areAllChangesAcknowledged: Bool { featureVersion >= FeatureVersion.failover }
}
