import DequeModule

/// The hub's view of one event loop: how far its ``CountMirror`` has come, and which of its subscription changes await all mirrors.
///
/// A subscription is confirmed only once every mirror has it, so any script that starts afterwards counts it.
struct MirrorProgress {
    /// A mirror that is silent for so many ``FeedTimes/beat``s no longer delays confirmations.
    private static let patientBeatCount = 3

    var isMirroring = false
    private var sentVersion: UInt64 = 0
    private var seenVersion: UInt64 = 0
    private var silentBeatCount = 0
    private var held = Deque<(number: UInt64, version: UInt64)>()

    /// The version of the counts up to which this loop delays nobody.
    var acknowledgedVersion: UInt64 {
        isMirroring && silentBeatCount < Self.patientBeatCount ? seenVersion : .max
    }

    mutating func acknowledge(_ version: UInt64) { (seenVersion, silentBeatCount) = (version, 0) }

    mutating func beat() {
        if seenVersion < sentVersion { silentBeatCount += 1 }
    }

    /// Holds the confirmations after `previous`, up to `number`, until all mirrors have `version`.
    mutating func hold(
        _ number: UInt64, after previous: UInt64, until version: UInt64, _ feed: inout FeedEnd
    ) {
        if held.isEmpty { feed.add(.confirmable, number: previous) }
        held.append((number, version))
    }

    /// Ends the counts that the feed has so far, and releases the confirmations that all mirrors have `acknowledged`.
    mutating func flush(version: UInt64, acknowledged: UInt64, _ feed: inout FeedEnd) {
        if isMirroring, sentVersion < version {
            sentVersion = version
            feed.add(.countsEnd, number: version)
        }
        var released: UInt64?
        while let first = held.first, first.version <= acknowledged {
            released = held.removeFirst().number
        }
        if let released { feed.add(.confirmable, number: held.isEmpty ? .max : released) }
    }
}
