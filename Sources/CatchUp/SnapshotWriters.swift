import NodeProtocol
import Primitives
import ShardState

/// The snapshots that an event loop is writing: one, unless a backup has begun those of several shards together.
///
/// Invariants: every writer has a job, and no two are of the same group.
package struct SnapshotWriters {
    private let idle: SnapshotWriter
    /// Oldest first.
    private var writers: [SnapshotWriter] = []

    init(_ settings: borrowing LoopSettings) { idle = SnapshotWriter(settings) }

    package var isEmpty: Bool { @inline(__always) get { writers.isEmpty } }
    package var groups: [GroupID] { writers.compactMap(\.group) }
    package var writtenByteCount: Int { writers.reduce(0) { $0 + $1.writtenByteCount } }

    /// Whether the file is in progress, and has not been given up.
    package func willFinish(_ group: GroupID, _ index: LogIndex) -> Bool {
        writers.contains { $0.isWriting(group, index) && !$0.isDraining }
    }

    /// The group to write a slice of. Scans run one after the other, but one that waits must not accumulate its changed keys.
    package func next(machine: (GroupID) -> StateMachine?) -> GroupID? {
        var first: Int?
        for (position, group) in groups.enumerated() {
            guard let state = machine(group) else { continue }
            if writers[position].isUrgent(state) { return group }
            first = first ?? position
        }
        return first.flatMap { writers[$0].canContinue ? writers[$0].group : nil }
    }

    package mutating func begin(
        _ metadata: SnapshotMetadata, of group: GroupID, _ machine: StateMachine,
        into effects: inout [SnapshotEffect]
    ) {
        precondition(!groups.contains(group), "two snapshots of group \(group) are written at once")
        var writer = idle
        writer.begin(metadata, of: group, machine, into: &effects)
        writers.append(writer)
    }

    /// Lends `body` the group's writer, if it has one.
    package mutating func update(_ group: GroupID, _ body: (inout SnapshotWriter) -> Void) {
        guard let position = writers.firstIndex(where: { $0.group == group }) else { return }
        body(&writers[position])
        if writers[position].group == nil { writers.remove(at: position) }
    }
}
