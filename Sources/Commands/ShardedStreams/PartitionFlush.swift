import Keyspace
import Primitives
import RESP

/// The flush of a numbered database on several shards, which may have sharded streams.
///
/// Invariant: a complete stream's name outlives its partitions, or nodes with a cached layout would append to a stream that is gone.
/// A stream can be created between the flushes of two shards, so these keep the names. The streams are then deleted as by `DEL`.
package enum PartitionFlush {
    /// How many streams are deleted in one round.
    private static let batchLimit = 32

    /// Flushes a database without spread rules, given a slot of each shard.
    package static func begin(home: SlotID, after others: [SlotID]) -> PartitionStep {
        let words = [Array("FLUSHDB".utf8)]
        return .ask(others.map { PartitionRequest(slot: $0, words: words) }) { replies, _ in
            if let error = PartitionMerge.error(in: replies, ofWrite: true) {
                return .answer(error)
            }
            return .ask([PartitionRequest(slot: home, words: words)]) { last, _ in
                if let error = PartitionMerge.error(in: replies + last, ofWrite: true) {
                    return .answer(error)
                }
                return ask([listing(at: home)]) { deleteStreams(in: $0) }
            }
        }
    }

    /// Asks a slot's shard for its stream names. The key only routes the request: spread rules don't apply to a partition's.
    package static func listing(at slot: SlotID) -> PartitionRequest {
        let key = StreamSharding(incarnation: 0, partitionCount: 1, field: []).key(
            of: 0, home: slot)
        return PartitionRequest(slot: slot, words: [Array("SHARDING-LIST".utf8), key])
    }

    /// Completes a flush, given the replies to ``listing(at:)`` from after all shards were flushed.
    package static func deleteStreams(in listings: [Reply]) -> PartitionStep {
        var streams: [ShardedStream] = []
        for pair in listings.flatMap({ $0.elements ?? [] }) {
            guard case .bulk(let key)? = pair.elements?.first,
                case .bulk(let layout)? = pair.elements?.last,
                let sharding = StreamSharding(layout.span)
            else { return .answer(.error(CommandError.partlyDone.text)) }
            streams.append(ShardedStream(key.span, sharding))
        }
        return delete(streams[...])
    }

    private static func delete(_ streams: ArraySlice<ShardedStream>) -> PartitionStep {
        guard !streams.isEmpty else { return .answer(.simple("OK")) }
        let batch = streams.prefix(batchLimit)
        return ask(batch.flatMap { $0.requestsToDelete() }) { _ in
            ask(batch.map { $0.request("SHARDING-END", $0.incarnation) }) { _ in
                ask(batch.flatMap { $0.requestsAfterEnd() }) { _ in
                    delete(streams.dropFirst(batchLimit))
                }
            }
        }
    }

    private static func ask(
        _ requests: [PartitionRequest], then: @escaping @Sendable ([Reply]) -> PartitionStep
    ) -> PartitionStep {
        .ask(requests) { replies, _ in
            PartitionMerge.error(in: replies, ofWrite: false) == nil
                ? then(replies) : .answer(.error(CommandError.partlyDone.text))
        }
    }

    // MARK: On a shard

    /// `SHARDING-LIST`: pairs of a name and a layout.
    static let list: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let names = keyspace.shardedStreamNames(now: context.now)
        reply.array(names.count)
        for name in names {
            let place = keyspace.locate(name.span, now: context.now)
            reply.array(2)
            reply.bulk(name)
            reply.bulk([UInt8](copying: keyspace.bytes(at: place)))
        }
    }

    /// Removes all keys but the names of sharded streams and of their dead letters.
    static func removeAllButNames(from keyspace: inout Keyspace, now: Int64) {
        let names = keyspace.shardedStreamNames(now: now)
        var kept: [(key: [UInt8], layout: [UInt8], deadline: Int64)] = []
        for key in names + names.compactMap({ Keyspace.deadLetterKey(of: $0.span) }) {
            let place = keyspace.locate(key.span, now: now)
            guard place.type == .sharding else { continue }
            kept.append((key, [UInt8](copying: keyspace.bytes(at: place)), place.deadline))
        }
        keyspace.removeAll()
        let areHeard = exchange(&keyspace.changes.areHeard, with: false)
        for (key, layout, deadline) in kept {
            var place = keyspace.locate(key.span, now: now)
            keyspace.setBytes(layout.span, .sharding, of: key.span, at: &place, deadline: deadline)
        }
        keyspace.changes.areHeard = areHeard
    }
}
