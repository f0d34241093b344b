import Primitives

/// The disk space that is reserved for snapshots, so that a log can be cut when the disk is full.
struct SnapshotReserve: Sendable {
    /// What was last asked for.
    var wantedByteCount = 0
    /// How much is reserved; -1 when that is not known: snapshots on a full disk use some of it.
    var byteCount = -1
    var isBeingChanged = false
    /// When to ask again for what there was no room for, or what snapshots may have used.
    var nextCheckAt = Instant.zero
}

extension Replicas {
    /// Keeps as much room as the next snapshot of every replica may take, one after the other: the
    /// file of the one before is gone when the next is begun.
    mutating func keepSnapshotReserve(now: Moment, using services: inout LoopServices) {
        guard journal.isOpen, !isStopping, !reserve.isBeingChanged, taking == nil,
            transfers.incoming.isEmpty, now.boot >= reserve.nextCheckAt
        else { return }
        reserve.nextCheckAt = now.boot.advanced(milliseconds: checkMilliseconds)
        let needed = neededReserveByteCount + journal.settings.reserveByteCount
        if needed > reserve.wantedByteCount || needed < reserve.wantedByteCount / 4 {
            // A quarter more than is needed, so that it is not changed every time.
            let wanted = needed + needed / 4
            reserve.wantedByteCount = (wanted + reserveStep - 1) / reserveStep * reserveStep
        }
        guard reserve.byteCount != reserve.wantedByteCount else { return }
        reserve.isBeingChanged = true
        request(.reserve(byteCount: reserve.wantedByteCount), .reserve, using: &services)
    }

    private var neededReserveByteCount: Int {
        var largest = 0
        var growth = 0
        for index in shards.indices where !shards[index].isRetired {
            let stored = shards[index].storedSnapshot?.byteCount ?? 0
            largest = max(largest, stored)
            guard shards[index].isReady else { continue }
            growth += max(0, shards[index].summary.keyspaceByteCount + framingByteCount - stored)
        }
        return largest + growth
    }

    mutating func reserveKept(_ byteCount: Int, now: Moment) {
        reserve.isBeingChanged = false
        reserve.byteCount = byteCount
        let isShort = byteCount < reserve.wantedByteCount
        if isShort { journal.giveBackSpares(into: &diskRequests) }
        reserve.nextCheckAt = now.boot.advanced(
            milliseconds: isShort ? shortageMilliseconds : checkMilliseconds)
    }

    /// Frees so much of the reserve that a file of the log has room. With that file the log can record
    /// snapshots, and then drop older files.
    mutating func giveReserve(byteCount: Int, using services: inout LoopServices) {
        guard reserve.byteCount != 0, !reserve.isBeingChanged else { return }
        reserve.isBeingChanged = true
        request(.giveReserve(byteCount: byteCount), .reserve, using: &services)
    }

    /// A snapshot has been written, and may have used some of the reserve: its size is not known any more.
    mutating func forgetReserveSize() { reserve.byteCount = -1 }
}

private let checkMilliseconds = 1000
private let shortageMilliseconds = 10_000
private let reserveStep = 1 << 20
/// The size of a snapshot without its keys and values; for the directory, of the whole snapshot.
private let framingByteCount = 16 << 10
