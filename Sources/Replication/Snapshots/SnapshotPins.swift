import Journal
import Primitives
import ShardState

/// The snapshots that backups of spread keys have begun together, and have yet to read (docs/internals/backup.md).
///
/// A pin may be dropped at any time: the client then gets a snapshot of another index, which it notices.
struct SnapshotPins: Sendable {
    struct Pin: Sendable {
        fileprivate let owner: Int64
        let group: GroupID
        let index: LogIndex
        /// `nil` while the file is being written.
        fileprivate(set) var stored: StoredSnapshot?
        fileprivate var renewedAt: Instant
    }

    /// A client renews nothing while it sends a whole shard into a slow pipe.
    private static let lifetimeMilliseconds = 600_000
    private static let preparedMilliseconds = 2000
    private static let limitPerGroup = 3

    private var pins: [Pin] = []
    private var preparedUntil = SortedMap<GroupID, Instant>()

    var isEmpty: Bool { pins.isEmpty }
    var files: [WALFile] { pins.map { .snapshot($0.group, $0.index) } }

    mutating func prepare(_ group: GroupID, now: Instant) {
        preparedUntil[group] = now.advanced(milliseconds: Self.preparedMilliseconds)
    }

    /// Whether a pin is about to come, which another scan of the shard would delay.
    func isPrepared(_ group: GroupID, now: Instant) -> Bool {
        preparedUntil[group].map { now < $0 } ?? false
    }

    /// Replaces the owner's earlier pin of the group.
    mutating func add(
        _ group: GroupID, _ index: LogIndex, stored: StoredSnapshot?, owner: Int64, now: Instant
    ) {
        preparedUntil[group] = nil
        pins.removeAll { $0.group == group && $0.owner == owner }
        let others = pins.indices.filter { pins[$0].group == group }
        if others.count >= Self.limitPerGroup,
            let idlest = others.min(by: { pins[$0].renewedAt < pins[$1].renewedAt })
        {
            pins.remove(at: idlest)
        }
        pins.append(Pin(owner: owner, group: group, index: index, stored: stored, renewedAt: now))
    }

    mutating func noteStored(_ snapshot: StoredSnapshot, of group: GroupID) {
        for position in positions(of: group, snapshot.metadata.index) {
            pins[position].stored = snapshot
        }
    }

    mutating func renew(_ group: GroupID, _ index: LogIndex, now: Instant) -> Pin? {
        let found = positions(of: group, index)
        for position in found { pins[position].renewedAt = now }
        return found.first.map { pins[$0] }
    }

    /// One client has read the file to its end.
    mutating func release(_ group: GroupID, _ index: LogIndex) {
        if let position = positions(of: group, index).first { pins.remove(at: position) }
    }

    /// Expired pins are removed too.
    mutating func remove(now: Instant, where isLost: (Pin) -> Bool) {
        pins.removeAll {
            now.milliseconds(since: $0.renewedAt) > Self.lifetimeMilliseconds || isLost($0)
        }
    }

    private func positions(of group: GroupID, _ index: LogIndex) -> [Int] {
        pins.indices.filter { pins[$0].group == group && pins[$0].index == index }
    }
}
