/// Judges client-side caches: nobody uses a value for long after somebody has seen a later one.
///
/// The clients keep each reply until an invalidation comes after it. So an invalidation that overtakes the reply, or that
/// comes before the new value can be read, leaves an old value in a cache just as a missing one does.
struct TrackingHistory {
    /// A client learnt that a key had reached a version.
    struct Sighting: Sendable {
        var key: String
        var version: Int
        var time: UInt64
    }

    /// A value in a client's cache.
    struct Copy: Sendable {
        /// Whose it is, for people.
        var owner: String
        var node: Int
        var value: Sighting
        /// When it was last known to be valid: see ``SubscriberRecord/aliveAt``.
        var usedAt: UInt64
    }

    var sightings: [Sighting] = []
    var copies: [Copy] = []

    /// The first thing that is wrong.
    func fault(bound: DeliveryBound) -> String? {
        for copy in copies {
            let value = copy.value
            for later in sightings where later.version > value.version && later.key == value.key {
                guard bound.deadline(after: later.time, on: copy.node) < copy.usedAt else {
                    continue
                }
                return "\(copy.owner) read version \(value.version) of \(value.key) at "
                    + "\(timeText(value.time)) and had no invalidation at \(timeText(copy.usedAt)), "
                    + "though version \(later.version) was seen at \(timeText(later.time))"
            }
        }
        return nil
    }
}
