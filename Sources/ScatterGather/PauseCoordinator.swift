import Primitives
import Sessions

/// The cluster-wide `CLIENT PAUSE` commands that an event loop's clients are waiting for.
///
/// A command sends rounds of ``PauseNotice/hold(id:_:)`` until every shard has a paused leader without writes in flight. Only then
/// does its timeout start. Leaders enforce the pause, so a node that leads no shard need not answer.
///
/// Invariants:
/// - A command has at most one round in flight, and ends with exactly one ``Step/finish(_:_:failure:)``.
/// - A shard counts as drained only while its leader's hold is certain to last.
package struct PauseCoordinator {
    package enum Step {
        /// Send the notice to all event loops and peers, and pass their reports to ``receive(_:of:)``.
        case ask(PauseNotice, ReplyTicket)
        /// Send the notice likewise, and answer the client.
        case finish(PauseNotice, ReplyTicket, failure: String?)
    }

    private struct Pending {
        let ticket: ReplyTicket
        let kind: PauseKind
        let milliseconds: Int
        let deadline: Instant
        var isAsking = false
        var askedAt = Instant.zero
        var version: UInt64 = 0
        /// When the round began in which each shard was last reported.
        var drainedAt = SortedMap<GroupID, Instant>()
    }

    /// Leaves a third of the hold for the final notice to arrive.
    private static let reportMilliseconds = ClusterPause.holdMilliseconds * 2 / 3
    private static let announcementMilliseconds = 250

    private var commands = SortedMap<UInt64, Pending>()
    private var announcedAt = Instant.zero

    package init() {}

    package var isIdle: Bool { commands.isEmpty }

    /// Adds a command. `id` must be unique in the cluster, and not 0.
    package mutating func begin(
        _ kind: PauseKind, milliseconds: Int, id: UInt64, for ticket: ReplyTicket, deadline: Instant
    ) {
        assert(id != 0 && commands[id] == nil, "hold \(id) is in use")
        commands[id] = Pending(
            ticket: ticket, kind: kind, milliseconds: milliseconds, deadline: deadline)
    }

    /// Completes a round.
    package mutating func receive(_ report: PauseReport, of id: UInt64) {
        guard var command = commands[id] else { return }
        assert(command.isAsking, "hold \(id) has no round in flight")
        command.isAsking = false
        command.version = max(command.version, report.version)
        for shard in report.drainedShards { command.drainedAt[shard] = command.askedAt }
        commands[id] = command
    }

    /// The next step of each command without a round in flight. `shards` is empty before bootstrap.
    package mutating func advance(shards: [GroupID], now: Moment) -> [Step] {
        var steps: [Step] = []
        for (id, command) in commands where !command.isAsking {
            let missing = shards.first { shard in
                guard let drainedAt = command.drainedAt[shard] else { return true }
                return now.boot.milliseconds(since: drainedAt) >= Self.reportMilliseconds
            }
            let isDrained = missing == nil && !shards.isEmpty
            guard isDrained || now.boot >= command.deadline else {
                commands[id]?.isAsking = true
                commands[id]?.askedAt = now.boot
                steps.append(.ask(.hold(id: id, command.kind), command.ticket))
                continue
            }
            commands[id] = nil
            let notice = PauseNotice.begin(
                hold: id, version: ClusterPause.version(after: command.version, now: now),
                command.kind, milliseconds: isDrained ? command.milliseconds : 0)
            let cause =
                missing.map { "shard \($0.rawValue) has no reachable leader, or is still writing" }
                ?? "the cluster has no shards yet"
            steps.append(
                .finish(
                    notice, command.ticket,
                    failure: isDrained ? nil : "TRYAGAIN clients were not paused: \(cause)"))
        }
        return steps
    }

    /// Whether to announce the present pause again. Returns `true` once per interval.
    package mutating func takeAnnouncementTurn(now: Instant) -> Bool {
        guard now.milliseconds(since: announcedAt) >= Self.announcementMilliseconds else {
            return false
        }
        announcedAt = now
        return true
    }
}
