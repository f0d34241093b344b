import NodeProtocol
import Primitives
import ShardState

/// Chooses the shards that periodic work visits. A dormant shard, which sleeps and has no work of its own, is visited only by a sweep
/// of all shards: once a second, or less often if they are hundreds. So a tick costs what the active shards cost, and anything that it overlooks is only late.
///
/// Invariant: ``due`` is in ascending order, and has at least all shards that are not dormant.
package struct TickRoster {
    /// What a dormant shard adds to its event loop's ``LoopMemory``.
    struct MemoryCount {
        let used: Int
        let evictable: Int
        let hasBacklog: Bool
    }

    /// Figures of a dormant shard that are costly to compute. They are kept until the next sweep.
    struct Figures {
        var status: GroupStatus?
        var keyspaceByteCount: Int?
    }

    private struct Dormancy {
        var memory: MemoryCount?
    }

    package private(set) var due: [ShardIndex] = []
    /// By shard index; `nil` for an active shard.
    private var dormancies: [Dormancy?] = []
    /// By shard index, apart from what each tick reads; `nil` for an active shard.
    private var figures: [Figures?] = []
    private var activeCount = 0
    private var sweepAt = Instant.zero

    /// Whether this tick is a sweep.
    package private(set) var isSweep = false

    var sweepMilliseconds: Int { max(1_000, 5 * dormancies.count) }
    var isAllDormant: Bool { activeCount == 0 }

    func isDormant(_ index: ShardIndex) -> Bool { dormancies[index.rawValue] != nil }

    /// Adds a new, active shard with the next index.
    mutating func add(_ index: ShardIndex) {
        precondition(index.rawValue == dormancies.count, "shard indexes are consecutive")
        dormancies.append(nil)
        figures.append(nil)
        activeCount += 1
        due.append(index)
    }

    /// Makes the next tick a sweep, because something has changed that concerns every shard.
    mutating func sweepSoon() {
        sweepAt = .zero
        for position in dormancies.indices { dormancies[position]?.memory = nil }
    }

    mutating func beginTick(now: Instant) {
        isSweep = now >= sweepAt
        if isSweep {
            sweepSoon()
            for position in figures.indices where figures[position] != nil {
                figures[position] = Figures()
            }
            sweepAt = now.advanced(milliseconds: sweepMilliseconds)
            if due.count < dormancies.count { due = all }
        } else if due.count > activeCount {
            let dormancies = dormancies
            due.removeAll { dormancies[$0.rawValue] != nil }
        }
    }

    /// ``due``, or all shards for work that concerns dormant ones too.
    package func due(orAll wantsAll: Bool) -> [ShardIndex] {
        wantsAll && due.count < dormancies.count ? all : due
    }

    private var all: [ShardIndex] { dormancies.indices.map { ShardIndex($0) } }

    mutating func makeDormant(_ index: ShardIndex) {
        guard dormancies[index.rawValue] == nil else { return }
        dormancies[index.rawValue] = Dormancy()
        figures[index.rawValue] = Figures()
        activeCount -= 1
    }

    mutating func activate(_ index: ShardIndex) {
        guard dormancies[index.rawValue] != nil else { return }
        (dormancies[index.rawValue], figures[index.rawValue]) = (nil, nil)
        activeCount += 1
        let position = due.firstIndex { $0 >= index } ?? due.count
        if position == due.count || due[position] != index { due.insert(index, at: position) }
    }

    /// `nil` for an active shard, so that an assignment to a figure keeps it only for a dormant one.
    subscript(figuresOf index: ShardIndex) -> Figures? {
        get { figures[index.rawValue] }
        set { if isDormant(index) { figures[index.rawValue] = newValue ?? Figures() } }
    }

    func memory(of index: ShardIndex) -> MemoryCount? { dormancies[index.rawValue]?.memory }

    /// Keeps the count if the shard is dormant.
    mutating func note(_ memory: MemoryCount, of index: ShardIndex) {
        dormancies[index.rawValue]?.memory = memory
    }
}
