/// What a stream of the sequential model holds.
package struct StreamContents: Equatable, Sendable {
    package struct Entry: Equatable, Sendable {
        var id: EntryID
        /// As commands show it.
        var shown: Reply
        /// When its client knew of it, at the latest.
        var acknowledged: UInt64
    }

    /// An entry that a consumer of the group has and did not acknowledge.
    package struct Pending: Equatable, Sendable {
        var id: EntryID
        /// Who has it: one bit for each consumer that may. There are several only after a claim of which it isn't
        /// known what it took.
        var consumers: UInt32
        var deliveryCount: ClosedRange<Int>
        /// It was delivered at this time or later.
        var delivered: UInt64
    }

    package struct Group: Equatable, Sendable {
        /// The last entry that any consumer got.
        var last = EntryID.zero
        var pending: [Pending] = []
    }

    var entries: [Entry] = []
    var group: Group?

    package func hash(into hash: inout StableHash) {
        for entry in entries {
            hash.combine(entry.id.milliseconds)
            hash.combine(entry.id.sequence)
        }
        guard let group else { return }
        hash.combine(group.last.milliseconds)
        hash.combine(group.last.sequence)
        for pending in group.pending {
            hash.combine(pending.id.milliseconds)
            hash.combine(UInt64(pending.consumers))
            hash.combine(pending.deliveryCount.upperBound)
        }
    }

    func entries(after id: EntryID) -> ArraySlice<Entry> {
        entries[(entries.firstIndex { $0.id > id } ?? entries.endIndex)...]
    }

    /// The shown form of some entries.
    func shown(_ ids: [EntryID]) -> Reply {
        .array(entries.filter { ids.contains($0.id) }.map(\.shown))
    }
}
