import Primitives
import Sessions
import ShardState

/// Carries a client's ``RequeueCredit`` from the shard that has handed out a job to the one that gets it back.
extension Forwarding {
    /// Records jobs for which the leader of `group` has credited the client already.
    @inline(never)
    package mutating func noteTakenJobs(
        _ count: Int, from group: GroupID, by session: SessionIndex, now: Instant,
        using services: inout LoopServices
    ) {
        services.connections[session].requeueCredit.noteTaken(count, now: now)
        guard let flow = clients[session].flow(to: group) else { return }
        clients[session].flows[flow].creditedCount &+= UInt32(truncatingIfNeeded: count)
    }

    /// Mutating, so that the flow isn't copied for the call.
    @inline(always)
    mutating func owesCredit(
        _ flow: Int, of session: SessionIndex, _ services: borrowing LoopServices
    ) -> Bool {
        clients[session].flows[flow].creditedCount
            != services.connections[session].requeueCredit.takenCount
    }

    @inline(never)
    mutating func passCredit(_ flow: Int, of session: SessionIndex, _ services: inout LoopServices)
    {
        let credit = services.connections[session].requeueCredit
        let known = exchange(&clients[session].flows[flow].creditedCount, with: credit.takenCount)
        let (count, target) = (
            credit.unknownCount(after: known), clients[session].flows[flow].target
        )
        if case .node(let node) = target,
            !services.cluster.knows(FeatureVersion.namelessReserve, node)
        {
            return
        }
        guard count > 0 else { return }
        let key = FlowKey(
            connection: services.connections.id(of: session),
            group: clients[session].flows[flow].group)
        services.outbox.forward(.credit(key, count: count), Span<UInt8>(), to: target)
    }
}
