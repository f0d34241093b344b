import Primitives

/// An entry that a replica was applying when its process ended.
package struct CrashMark: Equatable, Sendable {
    package var group: GroupID
    package var replica: ReplicaID
    package var index: LogIndex

    package init(group: GroupID, replica: ReplicaID, index: LogIndex) {
        self.group = group
        self.replica = replica
        self.index = index
    }

    /// How many times a process may end at one entry before the entry is left alone.
    package static let limit = 2

    /// The file in a node's directory that crash marks are kept in.
    package static let fileName = "crashes"
}

/// Says which entry a loop is applying, in memory that a handler of fatal signals can read: four words,
/// 1 while an entry is being applied, its group, the replica, and its index.
@safe package final class ApplyMark: @unchecked Sendable {
    // Written by the loop's thread, and read by a signal handler on the same thread alone.
    private let words: UnsafeMutablePointer<UInt64>

    package init() {
        unsafe words = .allocate(capacity: 4)
        unsafe words.initialize(repeating: 0, count: 4)
    }

    deinit { unsafe words.deallocate() }

    /// Valid as long as the mark lives.
    package var address: UnsafeRawPointer { unsafe UnsafeRawPointer(words) }

    package func begin(_ group: GroupID, _ replica: ReplicaID, _ index: LogIndex) {
        unsafe words[1] = UInt64(group.rawValue)
        unsafe words[2] = replica.rawValue
        unsafe words[3] = index.rawValue
        unsafe words[0] = 1
    }

    package func end() { unsafe words[0] = 0 }
}
