import Primitives
import Telemetry

/// Sums the measurements of this node's event loops, and keeps the latest memory use and activity of every node.
///
/// Invariant: a slow command appears in at most one activity of this node, and a loop keeps a bounded number until then.
struct NodeTelemetry: Sendable {
    private let node: NodeID
    private let staleMilliseconds: Int
    private var loopConditions = SortedMap<Int, (diskMilliseconds: Int, memory: MemoryUse)>()
    private var loopActivities: [LoopActivity]
    private var backlogForecast = BacklogForecast()
    private var memories = SortedMap<NodeID, (use: MemoryUse, at: Instant)>()
    private var activities = SortedMap<NodeID, (activity: NodeActivity, at: Instant)>()

    init(node: NodeID, loopCount: Int, staleMilliseconds: Int) {
        (self.node, self.staleMilliseconds) = (node, staleMilliseconds)
        loopActivities = Array(repeating: LoopActivity(), count: loopCount)
    }

    // MARK: This node

    mutating func record(diskMilliseconds: Int, memory: MemoryUse, loop: Int) {
        loopConditions[loop] = (diskMilliseconds, memory)
    }

    /// The disk latency of the slowest loop.
    var diskMilliseconds: Int { loopConditions.values.map(\.diskMilliseconds).max() ?? 0 }

    /// Sums the loops' memory, and records it as this node's.
    mutating func measureMemory(now: Instant) -> MemoryUse {
        var use = MemoryUse()
        for condition in loopConditions.values { use.add(condition.memory) }
        memories[node] = (use, now)
        return use
    }

    /// Records the last second of a loop.
    mutating func record(_ activity: LoopActivity, loop: Int) {
        let former = exchange(&loopActivities[loop], with: activity).slowCommands
        loopActivities[loop].slowCommands += former
        loopActivities[loop].slowCommands.keepSlowest(NodeActivity.slowCommandLimit)
        assert(loopActivities[loop].slowCommands.count <= NodeActivity.slowCommandLimit)
    }

    /// Sums the loops' activities, and consumes their slow commands.
    mutating func takeActivity(directory: DirectoryMeasures?, now: Instant) -> NodeActivity {
        var activity = NodeActivity(loopActivities, directory: directory)
        activity.loopCount = loopActivities.count
        let use = memory(of: node, now: now)
        backlogForecast.record(activity.backlog, memory: use, now: now)
        activity.backlog?.secondsUntilFull = backlogForecast.secondsUntilFull
        for index in loopActivities.indices { loopActivities[index].slowCommands = [] }
        return activity
    }

    // MARK: All nodes

    mutating func record(memory: MemoryUse?, of node: NodeID, now: Instant) {
        memories[node] = memory.map { (use: $0, at: now) }
    }

    mutating func record(_ activity: NodeActivity, of node: NodeID, now: Instant) {
        activities[node] = (activity, now)
    }

    func memory(of node: NodeID, now: Instant) -> MemoryUse? {
        memories[node].flatMap { now.milliseconds(since: $0.at) < staleMilliseconds ? $0.use : nil }
    }

    func activity(of node: NodeID, now: Instant) -> NodeActivity? {
        activities[node].flatMap {
            now.milliseconds(since: $0.at) < staleMilliseconds ? $0.activity : nil
        }
    }

    /// The activities that are not stale, ordered by node.
    func activities(now: Instant) -> [(node: NodeID, activity: NodeActivity)] {
        activities.keys.compactMap { node in activity(of: node, now: now).map { (node, $0) } }
    }

    /// Also from a stale report.
    func loopCount(of node: NodeID) -> Int? { activities[node]?.activity.loopCount }
}
