import Client
import Keyspace
import Primitives
import RESP

/// How far a shard is.
struct ShardFacts {
    var group: GroupID
    var index: Int64
    var time: Int64
    var keyCount: Int
    var slots: [ClosedRange<Int>]
    /// `nil` if the shard has never had spread rules.
    var token: LoanToken?
    var correction = ClockCorrection.none

    /// Reads a reply to `BACKUP.SHARD`.
    init(_ reply: Reply, of slot: SlotID) throws(BackupFailure) {
        var elements = reply.elements
        if case .bulk(let bytes)? = elements?.last {
            var reader = ByteReader(bytes)
            if let found = try? ClockCorrection(reading: &reader) {
                correction = found
                elements?.removeLast()
            }
        }
        guard let parts = elements, [5, 7].contains(parts.count),
            let group = parts[0].number.flatMap(UInt32.init(exactly:)),
            let index = parts[1].number, let time = parts[2].number, let keys = parts[3].number,
            let bounds = parts[4].elements?.compactMap(\.number), bounds.count.isMultiple(of: 2),
            case let rest = parts[5...].compactMap(\.number), rest.count == parts.count - 5
        else { throw ClusterCaller.unexpected(reply, to: "BACKUP.SHARD") }
        (self.group, self.index, self.time, keyCount) = (GroupID(group), index, time, Int(keys))
        slots = stride(from: 0, to: bounds.count, by: 2).map { position in
            Int(bounds[position])...Int(max(bounds[position], bounds[position + 1]))
        }
        if !rest.isEmpty { token = LoanToken(rulesVersion: rest[0], takenCount: rest[1]) }
        guard slots.contains(where: { $0.contains(Int(slot.rawValue)) }) else {
            throw .unavailable("slot \(slot) has no shard")
        }
    }
}

/// While the home shard's token is that of a hold, no key has changed shards since.
struct LoanToken: Equatable {
    let rulesVersion: Int64
    let takenCount: Int64
}

typealias ShardRequest = (words: [[UInt8]], slot: SlotID)

/// A way to send requests to the leaders of a cluster's shards.
protocol ShardSource {
    /// Waits for the reply of the node that leads a slot; an error is a reply too.
    func ask(_ words: [[UInt8]], slot: SlotID) throws(BackupFailure) -> Reply
    /// Like ``ask(_:slot:)`` for each request, concurrently if possible.
    func askAll(_ requests: [ShardRequest]) throws(BackupFailure) -> [Reply]
    /// Asks the current leader. If possible, the slot's other requests still go to the node that has taken a snapshot.
    func shardFactsKeepingRoute(of slot: SlotID) throws(BackupFailure) -> ShardFacts
    /// Waits until so many bytes more are within the rate limit.
    func pace(_ byteCount: Int)
}

extension ShardSource {
    func shardFacts(of slot: SlotID) throws(BackupFailure) -> ShardFacts {
        try ShardFacts(ask(words("BACKUP.SHARD \(slot)"), slot: slot), of: slot)
    }

    /// Calls `body` for each shard, with a slot of it, until all slots have been covered.
    func forEachShard(
        _ body: (SlotID) throws(BackupFailure) -> ShardFacts
    ) throws(BackupFailure) {
        var isCovered = [Bool](repeating: false, count: SlotID.count)
        while let slot = isCovered.firstIndex(of: false) {
            for range in try body(SlotID(UInt16(slot))).slots {
                for slot in range.clamped(to: 0...SlotID.count - 1) { isCovered[slot] = true }
            }
        }
    }
}
