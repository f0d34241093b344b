import DequeModule
import Journal
import Primitives
import ShardState

extension PayloadDeferral {
    /// The metadata group's log is small and read at once. Splits tell which replica a child comes from.
    package static let ofShards = PayloadDeferral(
        appliesTo: { $0 != .metadata }, isInspected: { EntryPayload.split(by: $0) != nil })
}

/// Reads the payloads that recovery has left on disk: just ahead of their application, and for followers that lack them.
package struct LogLoader {
    package struct Read {
        package let shard: ShardIndex
        /// `nil` if the entries are to be applied here.
        package let follower: ReplicaID?
        package let payloads: DeferredPayloads.Read
    }

    private struct Log {
        var payloads: DeferredPayloads
        /// Where the last read for application began. The next one waits until that is reached.
        var lastReadFrom = LogIndex.zero
    }

    private var logs = SortedMap<ShardIndex, Log>()
    /// In the order of completion.
    private var reads = Deque<Read>()
    private let cacheByteCount: Int
    package private(set) var isActive = false

    /// What is read ahead takes about half of `cacheByteCount` at most.
    package init(cacheByteCount: Int) { self.cacheByteCount = cacheByteCount }

    package var shards: [ShardIndex] { logs.keys }

    package func unloadedByteCount(of shard: ShardIndex) -> Int {
        logs[shard]?.payloads.byteCount ?? 0
    }

    package mutating func add(_ payloads: DeferredPayloads, of shard: ShardIndex) {
        guard !payloads.indexes.isEmpty else { return }
        (logs[shard], isActive) = (Log(payloads: payloads), true)
    }

    /// Forgets what was loaded, truncated or replaced by a snapshot.
    package mutating func narrow(_ shard: ShardIndex, to unloaded: Range<LogIndex>) {
        guard let position = logs.index(of: shard) else { return }
        if unloaded.isEmpty {
            logs[shard] = nil
        } else {
            logs[valueAt: position].payloads.narrow(to: unloaded)
        }
        isActive = !logs.isEmpty
    }

    package mutating func readAhead(of shard: ShardIndex, applied: LogIndex, committed: LogIndex)
        -> SnapshotRequest?
    {
        guard let position = logs.index(of: shard) else { return nil }
        let first = logs[valueAt: position].payloads.indexes.lowerBound
        guard first <= committed, applied.next >= logs[valueAt: position].lastReadFrom,
            let request = read(shard, from: first, for: nil)
        else { return nil }
        logs[valueAt: position].lastReadFrom = first
        return request
    }

    /// `nil` while another read for the same receiver is in progress.
    package mutating func read(_ shard: ShardIndex, from first: LogIndex, for follower: ReplicaID?)
        -> SnapshotRequest?
    {
        guard !reads.contains(where: { $0.shard == shard && $0.follower == follower }),
            let payloads = logs[shard]?.payloads.read(
                from: first, byteCount: min(1 << 20, cacheByteCount / 4 / logs.count))
        else { return nil }
        reads.append(Read(shard: shard, follower: follower, payloads: payloads))
        return payloads.request
    }

    package mutating func finishRead() -> Read { reads.removeFirst() }
}
