import Commands
import Primitives
import Sessions
import ShardState
import Topology

/// Holds the reply to `CONFIG SET durability-databases` until every shard has logged the change. That entry is synced, so all
/// earlier writes to a database that has become `sync` are durable, and no leader with older metadata treats it as periodic.
///
/// Invariant: a wait has at most one unanswered request for each shard.
struct DurabilityBarrier {
    private struct Wait {
        let ticket: ReplyTicket
        let startedAt: Instant
        /// The encoded ``ShardDurability`` of metadata that has the change.
        var durability: [UInt8] = []
        let periodic: DatabaseMask
        var asked = SortedMap<GroupID, Answer>()
    }

    private enum Answer: Equatable {
        case pending
        case confirmed
        /// The shard has kept a setting of a higher epoch: a later change, or one that a forced recovery took from the metadata.
        case kept(DatabaseMask)
    }

    private static let timeoutMilliseconds = 5000

    private var courier = ShardCourier<(wait: UInt64, group: GroupID)>()
    private var waits = SortedMap<UInt64, Wait>()

    var isIdle: Bool { waits.isEmpty }

    func owns(_ carrier: SessionIndex) -> Bool { courier.owns(carrier) }

    mutating func begin(
        _ number: UInt64, for ticket: ReplyTicket, now: Instant, _ cluster: borrowing ClusterView
    ) {
        assert(waits[number] == nil, "change \(number) waits twice")
        var wait = Wait(ticket: ticket, startedAt: now, periodic: cluster.periodicDatabases)
        ShardDurability(periodic: cluster.periodicDatabases, epoch: cluster.metadata.epoch)
            .encode(into: &wait.durability)
        waits[number] = wait
    }

    /// Asks the shards that haven't confirmed the change, and answers the clients whose wait is over.
    mutating func advance(now: Instant, _ services: inout LoopServices) -> CourierWork {
        for (number, wait) in waits {
            let current = Answer.kept(services.cluster.periodicDatabases)
            let missing = services.cluster.metadata.shards.keys.filter {
                wait.asked[$0] != .confirmed && wait.asked[$0] != current
            }
            guard let first = missing.first else {
                waits[number] = nil
                let reply = services.connections.beginReply(wait.ticket)
                services.connections.writer.ok()
                services.endReply(reply)
                continue
            }
            guard now.milliseconds(since: wait.startedAt) < Self.timeoutMilliseconds else {
                waits[number] = nil
                services.fail(
                    wait.ticket,
                    "UNCERTAIN \(DurabilityRules.parameterName) is set, but shard \(first) has not confirmed it. "
                        + "It will adopt the change once it is available")
                continue
            }
            for group in missing where wait.asked[group] == nil {
                guard let slot = services.cluster.metadata.slots(of: group).first?.lowerBound else {
                    waits[number]?.asked[group] = .confirmed
                    continue
                }
                waits[number]?.asked[group] = .pending
                courier.send(
                    [DurabilityRequest.words(wait.durability)],
                    to: KeyLocation(slot: SlotID(slot), database: .sharded),
                    (number, group), &services)
            }
        }
        return courier.takeWork()
    }

    mutating func receiveReplies(of carrier: SessionIndex, _ services: inout LoopServices)
        -> CourierWork
    {
        if let (call, answers) = courier.takeAnswers(of: carrier, &services) {
            let periodic = (answers.first?.bytes).flatMap { DatabaseMask(decoding: $0.span) }
            let accepted = [waits[call.wait]?.periodic, services.cluster.periodicDatabases]
            waits[call.wait]?.asked[call.group] = periodic.map {
                accepted.contains($0) ? .confirmed : .kept($0)
            }
        }
        return courier.takeWork()
    }
}
