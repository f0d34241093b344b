import Primitives

/// Which keys there are, and what the clients send.
extension CacheWorkload {
    typealias Requests = [(words: [String], purpose: Purpose)]

    /// The sizes of values that may be evicted.
    private static let valueByteCounts = [20, 200, 600, 1_200, 2_000]
    /// How many reads and writes a pipeline has at most.
    package static let pipelineCount = 6
    private static let shardedGroupCount = 10

    func drawKeys(_ plan: MemoryPlan, capacityByteCount: Int) {
        for _ in 0..<Self.shardedGroupCount {
            addGroup(.sharded, byteCount: 3 * capacityByteCount / Self.shardedGroupCount, plan)
        }
        for _ in 0..<2 {
            addGroup(MemoryPlan.databaseWithQuota, byteCount: 2 * plan.quotaByteCount, plan)
        }
        addGroup(.whole(4), byteCount: plan.smallestLimitByteCount / 4, plan)
        addGroup(MemoryPlan.databaseWithoutEviction, byteCount: 0, plan)
    }

    /// Some reads and writes of a group's keys.
    func pipeline(on group: Int) -> Requests {
        var requests: Requests = []
        for _ in 0..<generator.number(in: 1...Self.pipelineCount) {
            let range = groups[group].keys
            let key = range.lowerBound + generator.below(range.count)
            let purpose = Purpose.attempt(key: key, keys[key].history.attempts.count)
            var attempt = CachedKeyHistory.Attempt(sent: now)
            if let read = keys[key].read, generator.chance(percent: 35) {
                requests += atomic([read], key: key, mayUseTransaction: false, purpose)
            } else {
                let write = keys[key].nextWrite()
                attempt.written = write.version
                requests += atomic(write.commands, key: key, mayUseTransaction: true, purpose)
            }
            keys[key].history.attempts.append(attempt)
        }
        return requests
    }

    /// Adds keys that may go until they have `byteCount` bytes, and a few small ones that the policy may protect.
    private func addGroup(_ database: DatabaseID, byteCount: Int, _ plan: MemoryPlan) {
        let first = keys.count
        let long = CachedKey.longLifeMilliseconds
        let forms: [CachedKey.Form] = [.string, .string, .string, .hash, .list, .set, .sortedSet]
        func add(_ form: CachedKey.Form, byteCount: Int, life: Int?) {
            let mayGo = plan.mayEvict(in: database, hasDeadline: life != nil)
            let isProtected = form == .lease || form == .once || !mayGo
            keys.append(
                CachedKey(
                    name: "{c\(groups.count)}\(keys.count - first)", form: form,
                    byteCount: byteCount, lifeMilliseconds: life,
                    mustStay: isProtected && life ?? long == long))
        }
        add(.lease, byteCount: 0, life: long)
        if groups.count % 3 == 0 { add(.once, byteCount: 0, life: long) }
        for life in [nil, long] { add(generator.choice(of: forms), byteCount: 20, life: life) }
        var lives: [Int?] = [long, long, long, 1_500]
        if plan.mayEvict(in: database, hasDeadline: false) { lives += [nil, nil, nil] }
        var left = byteCount
        while left > 0 {
            let size = generator.choice(of: Self.valueByteCounts)
            add(generator.choice(of: forms), byteCount: size, life: generator.choice(of: lives))
            left -= size
        }
        groups.append(Group(database: database, keys: first..<keys.count))
    }

    /// Requests that do `commands` as one: the only command itself, a transaction or a script.
    private func atomic(
        _ commands: [[String]], key: Int, mayUseTransaction: Bool, _ purpose: Purpose
    ) -> Requests {
        let form = keys[key].form
        if form == .lease || commands.count == 1 && generator.chance(percent: 80) {
            return [(commands[0], purpose)]
        }
        if form == .once || mayUseTransaction && generator.chance(percent: 70) {
            return ([["MULTI"]] + commands).map { ($0, .preparation) } + [(["EXEC"], purpose)]
        }
        // Values are arguments, so that there are only a few scripts for the shards to keep.
        let script =
            "local r local i = 1 while i <= #ARGV do local n = tonumber(ARGV[i]) "
            + "r = redis.call(unpack(ARGV, i + 1, i + n)) i = i + n + 1 end return r"
        let arguments = commands.flatMap { ["\($0.count)"] + $0 }
        return [(["EVAL", script, "1", keys[key].name] + arguments, purpose)]
    }
}
