import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// The leaders' half of ``ReadPool``.
extension PooledReads {
    /// Answers the requests that a lease and custody allow at once. The others get an empty reply, and their sender forwards them.
    @inline(never)
    func serve(
        _ frame: Span<UInt8>, to address: ChannelAddress, now: Moment, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) {
        guard services.isLinked(to: address.origin.node) else { return }
        services.connections.writer.begin(version: version)
        let ends =
            Self.mayServe(replicas, services)
            ? run(frame.extracting(requests), now: now, &replicas, &services) : []
        let reply = encodeReply(
            services.connections.writer.buffer.span, ends: ends,
            loopCount: services.settings.loopCount)
        services.connections.writer.buffer.removeAll()
        services.outbox.send(.batchReply, reply, to: address)
    }

    /// A pooled read has no client to name in the slow log, and may run twice.
    private static func mayServe(_ replicas: borrowing Replicas, _ services: borrowing LoopServices)
        -> Bool
    {
        services.cluster.standing == .serves && services.cluster.hasSpreadKeys
            && !services.executor.calls.timesEach && !services.executor.keySampler.isActive
            && !replicas.eventClasses.contains(.miss)
    }

    /// - Returns: Where each reply ends in the reply writer.
    private func run(
        _ bytes: Span<UInt8>, now: Moment, _ replicas: inout Replicas,
        _ services: inout LoopServices
    ) -> [UInt32] {
        var ends: [UInt32] = []
        ends.reserveCapacity(Self.countLimit)
        var ahead = RequestsAhead(blank: RequestHints())
        var reader = PlainReader(touchesKeys: touchesKeys, services)
        var used = 0
        services.executor.calls.pause()
        services.executor.calls.begin()
        defer { services.executor.calls.pause() }
        while used < bytes.count, ends.count < Self.countLimit, !services.isTurnSpent {
            let rest = bytes.extracting(droppingFirst: used)
            if ahead.isUsedUp {
                ahead.removeAll()
                _ = replicas.prefetchKeys(
                    of: rest, by: RequestParser(limits: .unlimited), database: SpreadRules.database,
                    into: &ahead, using: services)
            }
            guard let (parsed, hints) = ahead.next(), hints.path == .read, let slot = hints.slot
            else { break }
            let request = ahead.request(parsed, in: rest)
            let command = PlainReader.Command(Int(hints.row), services)
            let location = KeyLocation(slot: slot, database: SpreadRules.database)
            used += request.bytes.count
            if let shard = replicas.shard(of: slot), replicas.servesByLease(shard, now: now),
                let machine = reader.select(
                    shard, present: replicas.shards[shard].view.present, replicas),
                machine.checksOwnership, machine.slots.serves(slot),
                reader.run(request, command, at: location, on: machine, &services)
            {
                guard services.connections.writer.buffer.count <= ReadBatch.replyByteLimit else {
                    services.connections.writer.dropReply()
                    break
                }
                reader.finish(request, command, isFollowed: used < bytes.count, &services)
                services.statistics.leaseReads += 1
            } else {
                reader = PlainReader(touchesKeys: touchesKeys, services)
            }
            ends.append(UInt32(services.connections.writer.buffer.count))
        }
        return ends
    }
}
