import DequeModule
import Journal
import Primitives
import Sessions

/// Detects that an event loop's disk is full or stalled, logs each change, and paces the reactions.
///
/// Invariants: each period of a full or stalled disk is logged once at its start and once at its end. At most ``sampleCount``
/// sync durations are kept.
package struct DiskWatch: Sendable {
    /// A disk that writes more slowly than this counts as stalled: 32 MiB a second.
    private static let slowBytesPerMillisecond = 32 << 10
    /// A stall is recognized later by this multiple of the usual sync duration.
    private static let busyFactor = 16
    private static let sampleCount = 64
    private static let leastSampleCount = 8
    /// How long until a leadership that no other node has taken is offered again.
    private static let handoverMilliseconds = 500
    /// How long until another snapshot is written or received after one didn't fit.
    private static let snapshotRetryMilliseconds = 1000

    /// Whether the process has no file descriptor left. A slow request may then be waiting for one.
    package var isOutOfDescriptors = false
    /// The WAL operation that failed for lack of disk space or file descriptors.
    private(set) var refusal: DiskError?
    /// Whether the last snapshot didn't fit.
    private(set) var isSnapshotRefused = false
    /// When the disk last completed a request, or was idle.
    private var lastProgress: Instant
    private var lastTick: Instant
    private var fullSince: Instant?
    private var stalledSince: Instant?
    private var nextHandoverAt = Instant.zero
    private var snapshotRetryAt = Instant.zero
    private var syncs: Deque<(at: Instant, milliseconds: Int)> = []

    init(now: Instant) { (lastProgress, lastTick) = (now, now) }

    // MARK: Stalls

    var isStalled: Bool { stalledSince != nil }

    /// `syncNanoseconds` is the request's duration, if it was a sync.
    mutating func noteCompletion(syncNanoseconds: UInt64?, now: Instant) {
        lastProgress = now
        guard let syncNanoseconds else { return }
        assert(syncs.count <= Self.sampleCount, "\(syncs.count) samples")
        if syncs.count == Self.sampleCount { syncs.removeFirst() }
        syncs.append((now, Int(syncNanoseconds / 1_000_000)))
    }

    /// The p75 of the last ten seconds' syncs, and at least 1; 0 if there were too few.
    func usualMilliseconds(now: Instant) -> Int {
        let recent = syncs.filter { now.milliseconds(since: $0.at) <= 10_000 }.map(\.milliseconds)
        guard recent.count >= Self.leastSampleCount else { return 0 }
        let usual = recent.upperQuartile
        // A slow disk has no time for all the samples.
        let isKnown = recent.count == Self.sampleCount || recent.count * usual >= 2_500
        return isKnown ? max(1, usual) : 0
    }

    /// Checks the oldest request in flight. It may take an election timeout, plus the time in which a slow disk writes its bytes.
    mutating func checkStall(
        of oldest: DiskRequest?, isWriteRefused: Bool, now: Instant,
        using services: inout LoopServices
    ) {
        let timeout = services.settings.raft.electionMilliseconds
        // A process that was paused has yet to see what the disk completed meanwhile.
        let isLate = now.milliseconds(since: lastTick) > timeout / 2
        lastTick = now
        if isLate || oldest == nil || isWriteRefused { lastProgress = now }
        let quiet = now.milliseconds(since: lastProgress)
        var limit = timeout + (oldest?.byteCount ?? 0) / Self.slowBytesPerMillisecond
        // A busy or shared disk is slow now and then, and another leader would gain nothing.
        if quiet >= limit { limit += min(Self.busyFactor * usualMilliseconds(now: now), timeout) }
        if quiet >= limit, stalledSince == nil {
            stalledSince = lastProgress
            if !isOutOfDescriptors { services.statistics.hungDisks += 1 }
            let cause =
                isOutOfDescriptors
                ? "the WAL is waiting for a file descriptor" : "the disk is stalled"
            services.outbox.log(
                .warning,
                "\(cause): \(oldest?.summary ?? "") has taken \(quiet) ms so far; transferring leadership"
            )
        } else if quiet < limit, let since = stalledSince {
            stalledSince = nil
            let time = now.milliseconds(since: since)
            services.outbox.log(.info, "the disk recovered after \(time) ms")
        }
    }

    // MARK: Disk space

    /// Whether the disk has refused an operation, and the WAL is using up the space that it has.
    var isNearlyFull: Bool { refusal != nil && fullSince == nil }

    mutating func note(_ refusal: DiskError) { self.refusal = refusal }

    /// The rest of the current segment may last until an older one is free. The disk counts as full only if it doesn't.
    mutating func checkSpace(
        isFull: Bool, lacksRoom: Bool, now: Instant, using services: inout LoopServices
    ) {
        if !isFull { refusal = nil }
        if let since = fullSince, !lacksRoom {
            fullSince = nil
            let time = now.milliseconds(since: since)
            services.outbox.log(.info, "the WAL is writable again after \(time) ms")
        } else if let refusal, fullSince == nil, lacksRoom {
            fullSince = now
            if !refusal.isOutOfDescriptors { services.statistics.fullDisks += 1 }
            let cause =
                refusal.isOutOfDescriptors
                ? "the WAL is waiting for a file descriptor" : "the disk is full"
            services.outbox.log(
                .warning,
                "\(cause): \(refusal); leadership moves to nodes with free space, and writes are refused if there "
                    + "are none")
        }
    }

    mutating func noteSnapshotRefused(_ refusal: DiskError, using services: inout LoopServices) {
        guard !exchange(&isSnapshotRefused, with: true) else { return }
        services.outbox.log(.warning, "no disk space for a snapshot: \(refusal)")
    }

    mutating func noteSnapshotStored() { isSnapshotRefused = false }

    // MARK: Pacing

    func allowsSnapshot(now: Instant) -> Bool { now >= snapshotRetryAt }

    mutating func postponeSnapshots(now: Instant) {
        snapshotRetryAt = now.advanced(milliseconds: Self.snapshotRetryMilliseconds)
    }

    func isHandoverDue(now: Instant) -> Bool { now >= nextHandoverAt }

    mutating func requestHandover(now: Instant) { nextHandoverAt = now }

    mutating func noteHandover(now: Instant) {
        assert(isHandoverDue(now: now), "leaderships are offered too often")
        nextHandoverAt = now.advanced(milliseconds: Self.handoverMilliseconds)
    }
}
