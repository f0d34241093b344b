package import Primitives

/// How one WAL keeps its records.
package struct WALSettings: Equatable, Sendable {
    /// The size of a segment file; one that needs more room gets a size of its own.
    package var segmentByteCount: Int
    package var durability: Durability
    /// Up to this many bytes of each group's newest entries are kept in memory, to be copied forward.
    package var heldByteCount: Int
    /// At most this many bytes are copied forward at the start of one segment.
    package var carriedByteCount: Int
    /// Whether the host archives the segments that it is asked to remove. They are then recycled only on a full disk.
    package var isArchived = false
    package var fault: WALFault?

    /// - Parameters:
    ///   - segmentByteCount: At least 4096, and a multiple of 8.
    ///   - durability: When a batch counts as durable.
    ///   - heldByteCount: A sixty-fourth of a segment when `nil`.
    ///   - carriedByteCount: A sixteenth of a segment when `nil`.
    ///   - fault: The bug that a test plants.
    package init(
        segmentByteCount: Int = NodeSettings.standard.segmentByteCount,
        durability: Durability = NodeSettings.standard.durability,
        heldByteCount: Int? = nil, carriedByteCount: Int? = nil, fault: WALFault? = nil
    ) {
        precondition(
            segmentByteCount >= 4096 && segmentByteCount % 8 == 0,
            "a segment of \(segmentByteCount) bytes")
        self.segmentByteCount = segmentByteCount
        self.durability = durability
        self.heldByteCount = heldByteCount ?? segmentByteCount / 64
        self.carriedByteCount = carriedByteCount ?? segmentByteCount / 16
        self.fault = fault
    }
}

extension WALSettings {
    /// What is left of a segment to votes, terms and truncations when there is no next one: about as much
    /// as a makeshift segment takes.
    package var reserveByteCount: Int { segmentByteCount / WALLimits.reserveShare }

    /// The size of a ``LogPage``, unless one batch is larger.
    var pageByteCount: Int { min(1 << 20, segmentByteCount / 4) }
}

/// The numbers that bound what a WAL does.
enum WALLimits {
    /// See ``WriteAheadLog/mayQueueEntries``.
    static let queuedByteCount = 8 << 20
    /// Segments that may exist on top of what live entries need before old ones are cleared.
    static let slackSegmentCount = 4
    /// A segment that gets free is kept for later when there are fewer files than this: to make one anew is to write it twice.
    static let keptSegmentCount = slackSegmentCount + 2
    /// Bytes on disk for each live byte before snapshots are taken to clear old segments.
    static let liveFactor = 2
    /// How often unsynced writes are synced in periodic mode.
    static let syncIntervalMilliseconds = 1000
    /// So many of them are synced earlier. Writes wait behind a sync, and a disk's cache takes about 1 ms to write each MiB.
    static let unsyncedByteCount = 4 << 20
    /// How long after a start a spare segment is made.
    static let spareDelayMilliseconds = 10_000
    /// What is read of a segment at first, to see what it is.
    static let surveyedByteCount = 64 << 10
    /// The longest explanation of a quarantine.
    static let quarantineTextByteCount = 512
    /// This part of a segment is left to votes, terms and truncations when there is no next one.
    static let reserveShare = 4
    /// A makeshift segment has this part of a whole one left for votes, terms and truncations.
    static let makeshiftShare = 16
    /// How often a makeshift segment is asked for with half the rest, down to 4 KiB of 64 MiB.
    static let halvingCount = 10
    /// How long until the disk is asked again for what it had no room for.
    static let retryMilliseconds = 200
    /// The largest record, payload included, that the format can hold.
    static let recordByteCount = Int(UInt32.max >> 1)
}

/// A bug that a test plants, to show that the checkers find it. Never set outside tests.
package enum WALFault: UInt8, Sendable {
    /// A checkpoint leaves out the votes, so that one is lost once its segment is recycled.
    case voteLostOnRecycle = 1
    /// Recovery takes a rotten record for an interrupted write, and cuts what was durable.
    case rottenTakenForTorn = 2
    /// A checkpoint says that a log is as long as it was before it was truncated.
    case checkpointForgetsTruncation = 3
    /// Recovery keeps the copy of an overlapping batch although the write before it is torn.
    case batchKeptBehindTornOne = 4
    /// Recovery ignores the overlap slots.
    case overlapSlotsIgnored = 5
}
