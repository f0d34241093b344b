import Primitives
import RESP
import ShardState

/// Fetches a snapshot of a slot's shard that has every write which was acknowledged before.
struct ShardCopier {
    /// How often a shard is begun again when its node is lost or its snapshot is gone.
    private static let attemptLimit = 20
    /// After so long without any progress, more attempts are in vain: no majority of the shard's servers is there.
    static let patience = Duration.seconds(50)
    /// How often it asks for a snapshot that is being taken, every 50 ms: for ten minutes.
    private static let waitLimit = 12_000

    let caller: any ShardSource
    let slot: SlotID
    let cut: ClusterCut

    /// Gives `write` a ``BackupPart/shard(_:)``, and then the snapshot's bytes. Where another such part comes, the copy has
    /// begun again, and all before it is void.
    func run(
        _ write: (BackupPart) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> ShardFacts {
        var attempt = 1
        let pinned = cut.takePin(of: slot)
        while true {
            let begin = ContinuousClock.now
            var hasProgress = false
            do throws(BackupFailure) {
                // A pin outlasts a pause of the client, which ends the first attempt.
                let pin = attempt <= 2 ? pinned : nil
                let shard = if let pin { pin } else { try caller.shardFacts(of: slot) }
                if pin == nil { try cut.checkUnpinned(shard) }
                let isWhole = try copy(shard, isPinned: pin != nil) { part throws(BackupFailure) in
                    if case .snapshot = part { hasProgress = true }
                    try write(part)
                }
                if isWhole { return shard }
            } catch {
                let isInVain = !hasProgress && ContinuousClock.now - begin > Self.patience
                guard case .unavailable = error, attempt < Self.attemptLimit, !isInVain,
                    !cut.isBroken
                else {
                    throw error
                }
            }
            guard attempt < Self.attemptLimit else {
                throw .unavailable("the shard of slot \(slot) repeatedly lost its snapshot")
            }
            attempt += 1
            ClusterCaller.sleep(.milliseconds(200))
        }
    }

    /// - Returns: `false` when the snapshot is gone: its node is lost, or the shard has moved or split.
    private func copy(
        _ shard: ShardFacts, isPinned: Bool, _ write: (BackupPart) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> Bool {
        var index = shard.index
        var offset = 0
        var total = 1
        var waitCount = 0
        var blocks: SnapshotBlocks?
        while offset < total {
            cut.renewPins()
            let reply = try caller.ask(
                [
                    Array("BACKUP.READ".utf8), Array("\(slot)".utf8), Array("\(index)".utf8),
                    Array("\(offset)".utf8),
                ], slot: slot)
            if case .null = reply {
                waitCount += 1
                guard waitCount < Self.waitLimit else { return false }
                ClusterCaller.sleep(.milliseconds(50))
                continue
            }
            if case .error(let error) = reply, error.hasPrefix("NOSNAPSHOT") { return false }
            guard let parts = reply.elements, parts.count == 3, let found = parts[0].number,
                let byteCount = parts[1].number, case .bulk(let bytes) = parts[2], !bytes.isEmpty
            else { throw ClusterCaller.unexpected(reply, to: "BACKUP.READ") }
            if offset == 0 {
                (index, total) = (found, Int(byteCount))
                blocks = SnapshotBlocks(index: LogIndex(UInt64(found)))
                var time = shard.time
                if !isPinned || found != shard.index {
                    // The snapshot may have been taken long after the shard was asked first.
                    let present = try caller.shardFactsKeepingRoute(of: slot)
                    guard present.group == shard.group else { return false }
                    try cut.checkUnpinned(present)
                    time = max(time, present.time)
                }
                try write(
                    .shard(
                        BackupShard(
                            group: shard.group, index: LogIndex(UInt64(found)),
                            time: time, byteCount: total)))
            }
            // Whatever the network did to it is found now, while there is another copy.
            guard found == index, Self.isIntact(bytes, &blocks) else { return false }
            try write(.snapshot(bytes))
            offset += bytes.count
            caller.pace(bytes.count)
        }
        return blocks?.isComplete ?? false
    }

    private static func isIntact(_ bytes: [UInt8], _ blocks: inout SnapshotBlocks?) -> Bool {
        do throws(DecodingFailure) {
            blocks?.append(bytes[...])
            while let block = try blocks?.next(), !block.isEmpty {}
            return true
        } catch {
            return false
        }
    }
}
