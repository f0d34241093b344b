/// The result of restoring a key only if it is absent. The raw value is the reply of `BACKUP.WRITE … NX`.
package enum RestoreResult: String, Sendable {
    /// The key was created, or the part was staged.
    case written = "OK"
    case exists = "EXISTS"
    /// The key already holds this incarnation of the sharded stream, so the backup's partitions belong to it.
    case sameStream = "SAME"
    /// The value has expired, or is a lock or a cache lease.
    case expired = "EXPIRED"

    // These need ``RestoreTerms``.

    /// The key has the same value.
    case unchanged = "UNCHANGED"
    /// A receipt shows that this version of the key was written before. The key may have changed or gone since.
    case skipped = "SKIPPED"
    /// The old entries are now in front of those of the existing list or stream.
    case merged = "MERGED"
    /// The same, and a consumer group became a work queue, because it had read past them.
    case mergedIntoQueue = "QUEUED"
    /// The existing list or stream continues the old one, or reuses its IDs.
    case overlaps = "OVERLAP"
    /// The settings or consumers of the two streams can't be combined.
    case conflicts = "CONFLICT"
}
