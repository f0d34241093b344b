import Primitives

/// Why a loop can't start from what its directory holds.
package enum LoopStartFailure: Error, Equatable, Sendable {
    case unreadableSnapshot(GroupID, String)
    /// A later version of Martlet wrote the file.
    case newerSnapshot(GroupID, String)
    case outOfMemory(operation: String)
}
