/// How far a group has read a stream, as far as that is known without counting (Redis:
/// `streamEstimateDistanceFromFirstEverEntry`).
///
/// Entries that `XDEL` takes out of the middle make it unknown: the stream only keeps the greatest of their IDs.
package struct StreamProgress {
    private let firstID: StreamID
    private let lastID: StreamID
    private let greatestDeletedID: StreamID
    private let count: Int64
    private let addedCount: Int64

    package init(of stream: borrowing Stream) {
        firstID = stream.firstEntryID ?? .smallest
        lastID = stream.lastID
        greatestDeletedID = stream.greatestDeletedID
        count = Int64(stream.count)
        addedCount = Int64(clamping: stream.addedCount)
    }

    /// How many entries were added up to `id`; `nil`: unknown.
    package func addedCount(upTo id: StreamID) -> Int64? {
        if addedCount == 0 { return 0 }
        if count == 0, id <= lastID { return addedCount }
        if id != .smallest, id < greatestDeletedID { return nil }
        if id >= lastID { return id == lastID ? addedCount : nil }
        guard greatestDeletedID == .smallest || greatestDeletedID < firstID, id <= firstID else {
            return nil
        }
        return addedCount - count + (id == firstID ? 1 : 0)
    }

    /// Whether an entry may be missing from `id` on.
    private func mayLackEntry(from id: StreamID) -> Bool {
        count > 0 && greatestDeletedID != .smallest && id <= greatestDeletedID
    }

    /// The ``StreamGroup/entriesRead`` of a group that has read up to `last`, once it has read the next
    /// entry, `id`, too.
    package func entriesRead(_ entriesRead: Int64?, last: StreamID, next id: StreamID) -> Int64? {
        if let entriesRead, last >= firstID, !mayLackEntry(from: last) {
            return entriesRead == .max ? .max : entriesRead + 1
        }
        return addedCount(upTo: id)
    }

    /// How many entries a group has yet to read; `nil`: unknown.
    package func lag(of group: borrowing StreamGroup) -> Int64? {
        let backlogCount = Int64(group.fairBacklogCount)
        if group.isFair { return backlogCount }
        return unreadCount(of: group).map { $0 + backlogCount }
    }

    private func unreadCount(of group: borrowing StreamGroup) -> Int64? {
        if addedCount == 0 || count == 0 { return 0 }
        if group.lastID < firstID, greatestDeletedID < firstID { return count }
        if let entriesRead = group.entriesRead, !mayLackEntry(from: group.lastID) {
            return addedCount - entriesRead
        }
        return addedCount(upTo: group.lastID).map { addedCount - $0 }
    }
}
