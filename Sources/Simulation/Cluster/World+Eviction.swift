import Workloads

/// What a seed that is about eviction does before and after its faults, and what it checks of the nodes' memory.
extension World {
    /// How long nodes may take to get below a limit that was lowered by a quarter.
    private static let loweringBound: UInt64 = .seconds(3)
    /// What a lowered limit leaves beside the keys that must stay. Without it, `-OOM` would be the right answer.
    private static let leastCacheByteCount = 8 << 10

    /// Sets the policies, and fills the cache while nothing is wrong.
    func fill(_ cache: CacheWorkload, _ memory: MemoryPlan) {
        guard wait(until: { isWhole }, "not all nodes have joined"),
            configure(memory.configuration, cache)
        else { return }
        // Every node knows the policies by then, and has them on its disk.
        run(until: now + .seconds(2))
        calm(cache) { run(until: now + .seconds(3)) }
        cache.meanPause = .milliseconds(500)
    }

    /// Long after the last fault: the cache is full, its limit is lowered, and writes go on. Then its clients rest.
    func lowerLimit(of cache: CacheWorkload, _ memory: MemoryPlan) {
        calm(cache) {
            run(until: now + .seconds(1))
            let limit = max(
                memory.smallestLimitByteCount * 3 / 4,
                protectedByteCount(memory) + Self.leastCacheByteCount)
            guard configure(["CONFIG", "SET", "maxmemory", "\(limit)"], cache) else { return }
            run(until: now + Self.loweringBound / 2)
            cache.meanPause = .milliseconds(500)
            run(until: now + Self.loweringBound / 2)
            memoryBound?.limitByteCounts = nodes.map { _ in limit }
            cache.marks[.loweredLimit] += 1
            cache.meanPause = .milliseconds(60)
            run(until: now + .seconds(1))
        }
        cache.meanPause = nil
        _ = wait(until: { cache.isIdle }, "the cache's clients wait for replies")
        // What must stay may have filled the memory, and the last operations of the others must all succeed.
        let ample = 4 * memory.largestLimitByteCount
        memoryBound?.limitByteCounts = nodes.map { _ in ample }
        if configure(["CONFIG", "SET", "maxmemory", "\(ample)"], cache) {
            run(until: now + .milliseconds(500))
        }
    }

    /// The most that a node holds and may not evict. The other workloads' streams make it depend on the schedule.
    private func protectedByteCount(_ memory: MemoryPlan) -> Int {
        zip(nodes, memory.limitByteCounts).compactMap { node, limit in
            node.process?.loops.first.map { limit - $0.core.metrics().obtainableByteCount }
        }.max() ?? 0
    }

    private func configure(_ request: [String], _ cache: CacheWorkload) -> Bool {
        cache.configuration = request
        tell(cache) { cache.start() }
        return wait(until: { cache.configuration == nil }, "\(request) still fails")
    }

    private func calm(_ cache: CacheWorkload, during body: () -> Void) {
        trace.record(.fault, at: now, host: 0, text: "calm begins")
        cache.isCalm = true
        cache.meanPause = .milliseconds(cache.counts.done == 0 ? 25 : 60)
        tell(cache) { cache.start() }
        body()
        cache.isCalm = false
        trace.record(.fault, at: now, host: 0, text: "calm ends")
    }

    /// Looks at what a node keeps, and at what a loop of it has evicted in its turn.
    func checkMemory(of process: SimulatedProcess, _ host: LoopHost, on node: Int) {
        guard let bound = memoryBound else { return }
        for eviction in host.core.takeEvictions() {
            let isRewritten = UInt64(eviction.changedAt) > eviction.chosenAt
            if eviction.isRemoved, isRewritten {
                violate(
                    "node \(node + 1) has evicted a key that was chosen at index \(eviction.chosenAt) "
                        + "and written at \(eviction.changedAt)")
            }
            if eviction.isRemoved { cache?.marks[.eviction] += 1 }
            if isRewritten { cache?.marks[.sparedKey] += 1 }
        }
        let used = MemoryBound.Use(
            node: process.loops.reduce(0) { $0 + $1.core.dataByteCount },
            quota: host.core.dataByteCount(in: MemoryPlan.databaseWithQuota))
        // A key takes twice its memory while it moves. The rules are parsed only for an excess.
        let isCalm =
            cache?.isCalm
            ?? (plan.isCalm && mixed?.isWorking == true && used.node > bound.limitByteCounts[node]
                && !metadata.spreadRules.isChanging)
        memoryBound?.note(used, on: node, isCalm: isCalm, at: now)
        if used.node > bound.limitByteCounts[node] * 3 / 4 { cache?.marks[.fullNode] = 1 }
        if used.quota > bound.quotaByteCount / 2 { cache?.marks[.fullQuota] = 1 }
    }
}
