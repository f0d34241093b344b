import Commands
import Primitives
import RESP
import Replication
import Sessions
import ShardState

/// The follower's half of ``ReadDelegation``. `index` is the session of the client's channel.
extension ReadBatch {
    /// Longer replies come from the leader, which paces them.
    static var replyByteLimit: Int { 256 << 10 }

    /// Answers the requests up to the first that needs the leader. The replica must be at a read index, and `clock` is the leader's.
    func serve(
        for index: SessionIndex, on shard: ShardIndex, clock: Int64, _ accesses: inout KeyAccesses,
        _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) {
        services.connections[index].touchesKeys = touchesKeys
        var reader = PlainReader(for: index, services)
        guard let machine = reader.select(shard, present: clock, replicas),
            machine.slots.serves(location.slot)
        else { return refuse(for: index, &services) }
        var reply = Reply(number: number)
        reply.hadReadIndex = true
        var ahead = RequestsAhead(blank: RequestHints())
        let bytes = frame.span.extracting(requests)
        services.connections.writer.begin(version: version)
        services.executor.calls.pause()
        services.executor.calls.begin()
        while reply.requestByteCount < bytes.count, !services.isTurnSpent {
            let rest = bytes.extracting(droppingFirst: reply.requestByteCount)
            if ahead.isUsedUp {
                ahead.removeAll()
                _ = replicas.prefetchKeys(
                    of: rest, by: RequestParser(limits: .unlimited), database: location.database,
                    into: &ahead, using: services)
            }
            guard let (parsed, hints) = ahead.next(), parsed.isKept else { break }
            let request = ahead.request(parsed, in: rest)
            guard PlainReader.accepts(request, hints, services),
                case let command = PlainReader.Command(Int(hints.row), services),
                reader.run(request, command, at: location, on: machine, &services)
            else { break }
            guard services.connections.writer.buffer.count <= Self.replyByteLimit else {
                services.connections.writer.dropReply()
                break
            }
            reply.count += 1
            reply.requestByteCount += request.bytes.count
            accesses.add(keysOf: request, command.row, at: location, reader, machine, services)
            reader.finish(request, command, isFollowed: request.bytes.count < rest.count, &services)
        }
        services.executor.calls.pause()
        services.statistics.followerReads += reply.count
        var replies = exchange(&services.connections.writer.buffer, with: ByteBuffer())
        send(reply.encode(replies.span), to: index, &services)
        replies.removeAll()
        services.connections.writer.buffer = replies
    }

    /// With `isAvailable`, the sender keeps delegating to this follower.
    func refuse(for index: SessionIndex, isAvailable: Bool = false, _ services: inout LoopServices)
    {
        var reply = Reply(number: number)
        reply.hadReadIndex = isAvailable
        send(reply.encode(Span()), to: index, &services)
    }

    private func send(_ reply: [UInt8], to index: SessionIndex, _ services: inout LoopServices) {
        guard case .channel(let address) = services.connections[index].origin,
            services.outbox.bulkLinks[address.origin.node] != nil
        else { return }
        services.outbox.send(.batchReply, reply, to: address)
    }
}
