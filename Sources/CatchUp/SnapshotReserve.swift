import Primitives

/// The disk space that is reserved for snapshots, so that a log can be compacted when the disk is full.
package struct SnapshotReserve: Sendable {
    private static let checkMilliseconds = 1000
    private static let drawMilliseconds = 50
    private static let shortageMilliseconds = 10_000
    private static let stepByteCount = 1 << 20
    /// Less than this is neither drawn nor returned: each change costs the file system a transaction.
    private static let toleratedByteCount = 16 << 20

    package private(set) var wantedByteCount = 0
    /// `nil` when unknown: snapshots on a full disk use some of it.
    package private(set) var byteCount: Int?
    private var requestedByteCount: Int?
    private var nextCheckAt = Instant.zero
    private var nextDrawAt = Instant.zero
    /// Until then, it competes with the WAL for the space of a replaced snapshot.
    private var restoresUntil = Instant.zero

    package init() {}

    package func isDue(isWriting: Bool, now: Instant) -> Bool {
        requestedByteCount == nil
            && now >= (isWriting || now < restoresUntil ? nextDrawAt : nextCheckAt)
    }

    /// - Parameters:
    ///   - needed: What the next snapshots take beside the present ones.
    ///   - written: How much of that is on disk already, and so needs no reserve; `nil` while no snapshot is written.
    ///   - now: The time.
    ///   - effects: Receives the request.
    package mutating func keep(
        _ needed: Int, written: Int?, now: Instant, into effects: inout [SnapshotEffect]
    ) {
        nextDrawAt = now.advanced(milliseconds: Self.drawMilliseconds)
        if let written, written < Self.toleratedByteCount, now >= restoresUntil { return }
        // After a draw, this also leaves time to remove the replaced file.
        nextCheckAt = now.advanced(milliseconds: Self.checkMilliseconds)
        // A margin, so that the size doesn't change every time.
        let margin = min(needed / 4, max(needed / 16, Self.toleratedByteCount))
        if needed > wantedByteCount
            || wantedByteCount - needed
                > min(3 * needed, margin + max(margin, Self.toleratedByteCount))
        {
            wantedByteCount =
                (needed + margin + Self.stepByteCount - 1) / Self.stepByteCount * Self.stepByteCount
        }
        let target = max(
            0, wantedByteCount - (written ?? 0) / Self.toleratedByteCount * Self.toleratedByteCount)
        guard target != byteCount else { return }
        requestedByteCount = target
        effects.append(.file(.reserve(byteCount: target), .reserve))
    }

    /// Frees enough for a WAL segment, with which the log can record snapshots and then release older segments.
    package mutating func give(byteCount: Int, into effects: inout [SnapshotEffect]) {
        guard self.byteCount != 0, requestedByteCount == nil else { return }
        requestedByteCount = wantedByteCount
        effects.append(.file(.giveReserve(byteCount: byteCount), .reserve))
    }

    /// - Returns: Whether the disk lacks space for the reserve.
    package mutating func changed(to byteCount: Int, now: Instant) -> Bool {
        let isShort = byteCount < requestedByteCount ?? 0
        (self.byteCount, requestedByteCount) = (byteCount, nil)
        nextCheckAt = now.advanced(
            milliseconds: isShort ? Self.shortageMilliseconds : Self.checkMilliseconds)
        if isShort, now >= restoresUntil { nextDrawAt = nextCheckAt }
        return isShort
    }

    /// A replaced snapshot is removed. Its blocks become free shortly.
    package mutating func restore(now: Instant) {
        guard wantedByteCount >= Self.toleratedByteCount else { return }
        (nextDrawAt, restoresUntil) = (now, now.advanced(milliseconds: Self.checkMilliseconds))
    }

    package mutating func forgetSize() { byteCount = nil }
}
