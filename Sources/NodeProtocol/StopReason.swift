/// Why a node stops by itself; each has an exit status of its own.
package enum StopReason: Equatable, Sendable {
    /// A write or sync failed: what is on disk is unknown from here on.
    case diskFailure(String)
    /// Another live process runs with this node's identity.
    case clonedIdentity(String)
    /// The directory can't be used as it is.
    case unusable(String)

    /// Marks the exit message of a node that was removed from the cluster, for programs that read the log.
    package static let removalCode = "[node-removed]"
}
