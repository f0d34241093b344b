/// The result of restoring a key only if it is absent. The raw value is the reply of `BACKUP.WRITE … NX`.
package enum RestoreResult: String, Sendable {
    /// The key was created, or the part was staged.
    case written = "OK"
    case exists = "EXISTS"
    /// The key already holds this incarnation of the sharded stream, so the backup's partitions belong to it.
    case sameStream = "SAME"
    /// The value has expired, or is a lock or a cache lease.
    case expired = "EXPIRED"
}
