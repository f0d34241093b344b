import Keyspace
import Primitives
import RESP

/// The flush of a database on several shards, which may have sharded streams.
///
/// Invariant: a complete stream's name outlives its partitions, or nodes with a cached layout would append to a stream that is gone.
/// A stream can be created between the flushes of two shards, so these keep the names. The streams are then deleted as by `DEL`.
package enum PartitionFlush {
    /// How many streams are deleted in one round.
    private static let batchLimit = 32

    /// A shard's part of a standalone client's flush of the sharded keyspace. The reply is 1 if ``finish(on:flushed:)`` must follow.
    package static var requestKeepingNames: [[UInt8]] {
        ["FLUSHDB", "KEEPNAMES"].map { Array($0.utf8) }
    }

    /// Completes a flush of the sharded keyspace: deletes the streams with a partition in the `flushed` slots.
    ///
    /// `shards` has a slot of each shard, because a stream's name may be on one that was not flushed.
    package static func finish(on shards: [SlotID], flushed: [ClosedRange<UInt16>])
        -> PartitionStep
    {
        ask(shards.map { listing(at: $0) }) { listings in
            deleteStreams(in: listings) { stream in
                stream.requestsToDelete().contains { partition in
                    flushed.contains { $0.contains(partition.slot.rawValue) }
                }
            }
        }
    }

    /// Flushes a numbered database without spread rules, given a slot of each shard.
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
    package static func deleteStreams(
        in listings: [Reply], where isFlushed: (ShardedStream) -> Bool = { _ in true }
    ) -> PartitionStep {
        var streams: [ShardedStream] = []
        for pair in listings.flatMap({ $0.elements ?? [] }) {
            guard case .bulk(let key)? = pair.elements?.first,
                case .bulk(let layout)? = pair.elements?.last,
                let sharding = StreamSharding(layout.span)
            else { return .answer(.error(CommandError.partlyDone.text)) }
            streams.append(ShardedStream(key.span, sharding))
        }
        return delete(streams.filter(isFlushed)[...])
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
    package static let list: ReadBody = { keyspace, request, context, reply throws(CommandError) in
        let names = keyspace.shardedStreamNames(now: context.now)
        reply.array(names.count)
        for name in names {
            let place = keyspace.locate(name.span, now: context.now)
            reply.array(2)
            reply.bulk(name)
            reply.bulk([UInt8](copying: keyspace.bytes(at: place)))
        }
    }

    /// Whether a `FLUSHDB` is ``requestKeepingNames``. Clients reach a shard with theirs only in scripts and transactions.
    static func keepsNames(_ request: borrowing Request, _ context: borrowing ExecutionContext)
        -> Bool
    {
        guard context.database.isSharded, context.mayWait, !context.isInScript, request.count == 2
        else { return false }
        return request.copy(1) == requestKeepingNames[1]
    }

    /// Removes all keys but the names of sharded streams and of their dead letters.
    ///
    /// - Returns: Whether there was a name or a partition.
    @discardableResult
    package static func removeAllButNames(from keyspace: inout Keyspace, now: Int64) -> Bool {
        let hadPartitions = keyspace.partitionCount > 0
        let names = keyspace.shardedStreamNames(now: now)
        var kept: [(key: [UInt8], layout: [UInt8], deadline: Int64)] = []
        for key in names + names.compactMap({ Keyspace.deadLetterKey(of: $0.span) }) {
            let place = keyspace.locate(key.span, now: now)
            guard place.type == .sharding else { continue }
            kept.append((key, [UInt8](copying: keyspace.bytes(at: place)), place.deadline))
        }
        keyspace.removeAll()
        keyspace.flushedAt = now
        let areHeard = exchange(&keyspace.changes.areHeard, with: false)
        for (key, layout, deadline) in kept {
            var place = keyspace.locate(key.span, now: now)
            keyspace.setBytes(layout.span, .sharding, of: key.span, at: &place, deadline: deadline)
        }
        keyspace.changes.areHeard = areHeard
        return hadPartitions || !kept.isEmpty
    }
}
