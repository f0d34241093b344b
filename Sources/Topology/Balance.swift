import Primitives

/// Plans which copies of shards move to which nodes (docs/decisions/0051).
///
/// A copy costs its bytes and those of an average shard of its width. A node is as full as the cost of the copies that it has or is to
/// get, divided by its weight. Each move for a node's share lowers the sum of the squares of that, so such moves end.
package struct Balance {
    /// Not more moves are planned ahead.
    package static let moveLimit = 1000
    /// A copy moves for a node's share only if the two nodes then still differ by this part of the mean.
    private static let margin = 0.05
    /// How many copies are on their way at a time to a node that takes another's place.
    private static let replacementCount = 2

    /// Nodes and shards are named by their places in the metadata.
    private struct Node {
        var id: NodeID
        var presence: BalanceFacts.Presence
        /// Equal for nodes of one zone.
        var zone: Int
        var weight: Double
        var roomByteCount: Int
        var reserveByteCount: Int
        var departure: NodeDeparture?
        var cost = 0.0
        var shards: [Int] = []

        var canTake: Bool {
            departure == nil && (presence == .fit || presence == .new || presence == .slow)
        }
        /// Whether it is given copies that could stay where they are.
        var isSharing: Bool { canTake && presence != .slow && weight > 0 }

        func fullness(with more: Double = 0) -> Double { (cost + more) / max(weight, 0.001) }
    }

    private struct Shard {
        var record: ShardRecord
        var facts: BalanceFacts.Shard?
        var cost = 0.0
        /// The nodes that have a copy after the moves so far.
        var holders: [Int]
        /// Those too that have one now, by the metadata or by the leader. A node drops its copy when it is to get another.
        var barred: [Int]
        /// Whether a move is on its way or planned.
        var isMoving: Bool

        var byteCount: Int { facts?.byteCount ?? 0 }
    }

    private let metadata: ClusterMetadata
    private let facts: BalanceFacts
    private var nodes: [Node] = []
    private var shards: [Shard] = []
    private var sets = ReplicaSets(zones: [], weights: [], size: 0, hosts: [])
    private var plan = BalancePlan()
    /// See ``LoopSpread``; 0 if event loops don't matter.
    private let loopCount: Int

    /// - Complexity: O(replicas) for a balanced cluster; each move adds O(nodes × log(nodes) + replicas of a node).
    package static func plan(_ metadata: ClusterMetadata, _ facts: BalanceFacts) -> BalancePlan {
        var balance = Balance(metadata, facts)
        balance.replaceNodes()
        if metadata.featureVersion >= FeatureVersion.growth {
            balance.cancelStuckMoves()
            let isWhole = balance.emptyNodes()
            if facts.isBalancing, isWhole, !balance.waitsForAbsentNode(), balance.addReplicas() {
                balance.plan.splits = SplitPlan.starting(in: metadata, facts)
                balance.spreadOverZones()
                balance.emptySpares()
                balance.regroup()
                balance.evenOut(acrossSets: false)
                if balance.isAtRest, !balance.sets.sets.isEmpty {
                    balance.evenOut(acrossSets: true)
                }
                balance.explainEmptyNodes()
            }
        }
        balance.chooseStarts()
        return balance.plan
    }

    private init(_ metadata: ClusterMetadata, _ facts: BalanceFacts) {
        self.metadata = metadata
        self.facts = facts
        loopCount = LoopSpread(metadata, facts)?.loopCount ?? 0
        var zones = SortedMap<String, Int>()
        for (place, record) in metadata.nodes.values.enumerated() {
            let name = facts.fault == .ignoresZones ? "" : record.labels.zone
            let zone = name.isEmpty ? place : zones[name] ?? place
            zones[name] = zone
            nodes.append(
                Node(
                    id: record.id, presence: facts.nodes[record.id]?.presence ?? .unreachable,
                    zone: zone,
                    weight: Double(record.labels.weight),
                    roomByteCount: facts.nodes[record.id]?.roomByteCount ?? 0,
                    reserveByteCount: facts.nodes[record.id]?.reserveByteCount ?? 0,
                    departure: metadata.departures[record.id]))
        }
        let total = facts.shards.values.reduce(0.0) { $0 + Double($1.byteCount) }
        let base = max(total / Double(max(1, facts.shards.count)), Double(facts.leastByteCount))
        let widths = metadata.shardWidths
        let meanWidth = Double(widths.values.reduce(0, +)) / Double(max(1, widths.count))
        for record in metadata.shards.values {
            let known = facts.shards[record.id]
            let holders = places(of: record.target)
            var shard = Shard(
                record: record, facts: known, holders: holders,
                barred: holders
                    + places(of: record.replicas + (known?.configuration.members ?? [])),
                isMoving: record.isMoving)
            shard.cost = base * Double(widths[record.id] ?? 1) / meanWidth + Double(shard.byteCount)
            for node in holders {
                nodes[node].cost += shard.cost
                nodes[node].shards.append(shards.count)
            }
            for node in places(of: record.coming) { takeRoom(shard.byteCount, of: node) }
            shards.append(shard)
        }
        sets = ReplicaSets(
            zones: nodes.map(\.zone), weights: setWeights, size: metadata.replicationFactor,
            hosts: shards.map(\.holders))
    }

    /// The weights of the nodes that may join a replica set, and 0 for the others. An empty node that can take nothing would block its set.
    private var setWeights: [Int] {
        let smallest = shards.map(\.byteCount).min() ?? 0
        return nodes.indices.map { index in
            let node = nodes[index]
            let isUsable = !node.shards.isEmpty || node.canTake && node.roomByteCount >= smallest
            return metadata.featureVersion >= FeatureVersion.proximity && isUsable
                && !mustBeEmptied(index)
                ? Int(node.weight) : 0
        }
    }

    private func places(of members: [Member]) -> [Int] {
        members.compactMap { metadata.nodes.index(of: $0.node) }
    }

    private mutating func takeRoom(_ byteCount: Int, of node: Int) {
        nodes[node].roomByteCount -= byteCount
    }

    // MARK: Copies that must move

    /// Gives successors the copies of the shards that they have none of.
    private mutating func replaceNodes() {
        for node in nodes.indices {
            guard let successor = successor(of: node),
                ![.unreachable, .lost].contains(nodes[successor].presence)
            else { continue }
            for shard in nodes[node].shards where !shards[shard].barred.contains(successor) {
                // Such a move would never end, and keep the others waiting.
                guard
                    shards[shard].facts != nil
                        || shards[shard].barred.contains(where: {
                            ![.unreachable, .lost].contains(nodes[$0].presence)
                        })
                else { continue }
                move(shard, from: node, to: successor, .replacement)
            }
        }
    }

    private func successor(of node: Int) -> Int? {
        nodes[node].departure?.successor.flatMap { metadata.nodes.index(of: $0) }
    }

    private mutating func cancelStuckMoves() {
        for shard in shards {
            for member in shard.record.coming where !shard.record.isRebuilt(member) {
                guard shard.facts?.configuration.hasVote(member.replica) == false,
                    !metadata.departures.values.contains(where: { $0.successor == member.node }),
                    facts.nodes[member.node]?.isStuck == true
                        || metadata.departures[member.node] != nil
                        || facts.nodes[member.node]?.isShortOfMemory == true
                            && shard.facts?.lagging == [] && isOptional(moveOf: shard.record)
                else { continue }
                plan.cancelled.append((shard.record.id, member))
            }
        }
    }

    /// Whether the replica that a move replaces could stay. Any other move would only be planned again.
    private func isOptional(moveOf record: ShardRecord) -> Bool {
        places(of: record.replicas.filter { !record.target.contains($0) })
            .contains { !mustBeEmptied($0) }
    }

    private func mustBeEmptied(_ node: Int) -> Bool {
        nodes[node].departure != nil || nodes[node].presence == .lost && facts.isBalancing
    }

    /// Moves the copies of nodes that leave or are lost: first those of the shards with the fewest sound copies, and of a shard
    /// those that are not sound.
    ///
    /// - Returns: Whether there were none.
    private mutating func emptyNodes() -> Bool {
        var misplaced: [(rank: Int, shard: Int, node: Int)] = []
        for node in nodes.indices where mustBeEmptied(node) {
            for shard in nodes[node].shards {
                if let successor = successor(of: node), !shards[shard].barred.contains(successor) {
                    plan.obstacles[nodes[node].id] = .unreachable(nodes[successor].id)
                    continue
                }
                let soundCount = shards[shard].holders.count { isSound(shard, on: $0) }
                misplaced.append((2 * soundCount + (isSound(shard, on: node) ? 1 : 0), shard, node))
            }
        }
        for (_, shard, node) in misplaced.sorted(by: <) where plan.moves.count < Self.moveLimit {
            let id = shards[shard].record.id
            if shards[shard].facts != nil, let best = bestForRepair(of: shard, without: node) {
                move(
                    shard, from: node, to: best,
                    nodes[node].departure == nil ? .absence : .departure)
            } else if plan.obstacles[nodes[node].id] == nil {
                let takers = nodes.indices.filter {
                    nodes[$0].canTake && !shards[shard].holders.contains($0)
                }
                let hasNode = takers.contains { !shards[shard].barred.contains($0) }
                // A node that gives its copy away can get another after that.
                guard hasNode || takers.isEmpty || shards[shard].facts == nil else { continue }
                plan.obstacles[nodes[node].id] =
                    shards[shard].facts == nil
                    ? .shardIsDown(id)
                    : hasNode ? .noRoom(id, byteCount: shards[shard].byteCount) : .noNode(id)
            }
        }
        return misplaced.isEmpty && plan.moves.isEmpty && plan.obstacles.isEmpty
    }

    private func isSound(_ shard: Int, on node: Int) -> Bool {
        ![.unreachable, .lost].contains(nodes[node].presence)
            && shards[shard].facts?.lagging.contains(nodes[node].id) == false
    }

    /// Nothing else moves while copies may come back, or may have to be made again.
    private mutating func waitsForAbsentNode() -> Bool {
        guard let absent = nodes.first(where: { $0.presence == .unreachable && !$0.shards.isEmpty })
        else { return false }
        for node in nodes where node.isSharing && node.shards.isEmpty {
            plan.obstacles[node.id] = .unreachable(absent.id)
        }
        return true
    }

    /// Gives shards the copies that the initial members were too few for. An even number survives no more failures than one copy
    /// less, and has one node more that can fail: so it is never the aim, unless the replication factor is.
    ///
    /// - Returns: Whether no shard lacks a copy that it needs to survive a failure.
    private mutating func addReplicas() -> Bool {
        let factor = metadata.replicationFactor
        var areEnough = true
        for shard in shards.indices where shards[shard].holders.count < factor {
            let count = shards[shard].holders.count
            if count < min(factor, 3) { areEnough = false }
            guard shards[shard].facts != nil else { continue }
            var wanted = min(
                factor, count + nodes.indices.count { mayTake(shard, $0, usesReserve: true) })
            if wanted < factor, wanted % 2 == 0 { wanted -= 1 }
            while shards[shard].holders.count < wanted, plan.moves.count < Self.moveLimit,
                let best = bestForRepair(of: shard, without: nil)
            {
                move(shard, from: nil, to: best, .lack)
            }
            guard shards[shard].holders.count < factor else { continue }
            for node in nodes.indices
            where nodes[node].canTake && !shards[shard].barred.contains(node) {
                guard !mayTake(shard, node, usesReserve: true),
                    plan.obstacles[nodes[node].id] == nil
                else { continue }
                plan.obstacles[nodes[node].id] = .noRoom(
                    shards[shard].record.id, byteCount: shards[shard].byteCount)
            }
        }
        return areEnough
    }

    // MARK: Copies that should move

    private mutating func spreadOverZones() {
        for shard in shards.indices where plan.moves.count < Self.moveLimit {
            let crowded = shards[shard].holders.filter {
                mayGive(shard, $0) && neighbourCount(of: $0, in: shard, without: $0) > 0
            }
            guard let node = crowded.max(by: { nodes[$0].fullness() < nodes[$1].fullness() }),
                let best = best(for: shard, without: node), nodes[best].isSharing,
                neighbourCount(of: best, in: shard, without: node)
                    < neighbourCount(of: node, in: shard, without: node)
            else { continue }
            move(shard, from: node, to: best, .zone)
        }
    }

    /// Takes copies from the nodes of weight 0 as soon as others can have them.
    private mutating func emptySpares() {
        for node in nodes.indices where nodes[node].weight == 0 {
            for shard in nodes[node].shards where plan.moves.count < Self.moveLimit {
                guard mayGive(shard, node), let best = best(for: shard, without: node),
                    nodes[best].isSharing
                else { continue }
                move(shard, from: node, to: best, .share)
            }
        }
    }

    private var sharingNodes: [Int] {
        nodes.indices.filter { nodes[$0].weight > 0 && !mustBeEmptied($0) }
    }

    /// ``margin`` in units of fullness.
    private var leastGap: Double {
        let sharing = sharingNodes
        let weight = sharing.reduce(0) { $0 + nodes[$1].weight }
        return Self.margin * sharing.reduce(0) { $0 + nodes[$1].cost } / max(1, weight)
    }

    /// Moves shards into one replica set each, and from fuller sets to emptier ones.
    private mutating func regroup() {
        func allows(_ shard: Int, _ step: Regrouping.Step) -> Bool {
            mayGive(shard, step.from) && nodes[step.to].isSharing && mayTake(shard, step.to)
        }
        let movable = shards.map {
            Regrouping.Shard(
                holders: $0.holders, cost: $0.cost, loop: $0.record.id.loop(of: max(1, loopCount)))
        }
        let regrouping = Regrouping(
            sets, shards: movable, zones: nodes.map(\.zone), weights: nodes.map { Int($0.weight) },
            gap: leastGap, loopCount: loopCount, allows: allows)
        for (shard, steps) in regrouping.steps.enumerated() {
            guard plan.moves.count < Self.moveLimit, steps.allSatisfy({ allows(shard, $0) }) else {
                continue
            }
            for step in steps { move(shard, from: step.from, to: step.to, .share) }
        }
    }

    private var isAtRest: Bool { facts.resting.isEmpty && !shards.contains(where: \.isMoving) }

    /// With `acrossSets`, one replica of a shard may leave its set. That is the last resort, as for floating nodes in other zones.
    private mutating func evenOut(acrossSets: Bool) {
        let sharing = sharingNodes
        let least =
            acrossSets ? Regrouping.outlierGap(for: leastGap, loopCount: loopCount) : leastGap
        while plan.moves.count < Self.moveLimit {
            let order = sharing.sorted { (nodes[$0].fullness(), $0) < (nodes[$1].fullness(), $1) }
            let takers = order.filter { nodes[$0].isSharing }
            var found: (shard: Int, from: Int, to: Int)?
            for node in order.reversed() where found == nil {
                found = bestMove(from: node, to: takers, gap: least, acrossSets: acrossSets).map {
                    ($0.shard, node, $0.to)
                }
            }
            guard let found else { break }
            move(found.shard, from: found.from, to: found.to, .share)
        }
    }

    private mutating func explainEmptyNodes() {
        for node in sharingNodes where nodes[node].canTake && nodes[node].shards.isEmpty {
            guard let smallest = shards.min(by: { $0.byteCount < $1.byteCount }),
                smallest.byteCount > nodes[node].roomByteCount
            else { continue }
            plan.obstacles[nodes[node].id] = .noRoom(
                smallest.record.id, byteCount: smallest.byteCount)
        }
    }

    /// The move of one of the node's copies that does most for the balance, of those that leave at least `gap` between the two
    /// nodes. `takers` begins with the emptiest.
    private func bestMove(from node: Int, to takers: [Int], gap: Double, acrossSets: Bool) -> (
        shard: Int, to: Int
    )? {
        var best: (shard: Int, to: Int, gain: Double)?
        for shard in nodes[node].shards {
            let half = shards[shard].cost / 2
            let after = nodes[node].fullness(with: -half)
            for taker in takers {
                guard after - nodes[taker].fullness() >= gap else { break }
                let difference = after - nodes[taker].fullness(with: half)
                guard difference >= gap, mayTake(shard, taker),
                    sets.allowsMove(
                        from: node, to: taker, holders: shards[shard].holders,
                        acrossSets: acrossSets)
                else { continue }
                // Of equal moves, that of a shard which has had none: it can begin beside the others.
                let gain = difference * half * (shards[shard].isMoving ? 0.999 : 1)
                if gain > best?.gain ?? 0, mayGive(shard, node) { best = (shard, taker, gain) }
                break
            }
        }
        return best.map { ($0.shard, $0.to) }
    }

    // MARK: Nodes for a copy

    /// Whether a copy that needn't move may: it is there, and hasn't moved lately.
    private func mayGive(_ shard: Int, _ node: Int) -> Bool {
        let record = shards[shard].record
        guard shards[shard].facts != nil,
            let member = record.target.first(where: { $0.node == nodes[node].id })
        else { return false }
        return record.replicas.contains(member) && !facts.resting.contains(member.replica)
    }

    private func mayTake(_ shard: Int, _ node: Int, usesReserve: Bool = false) -> Bool {
        nodes[node].canTake && !shards[shard].barred.contains(node)
            && shards[shard].byteCount - (usesReserve ? nodes[node].reserveByteCount : 0)
                <= nodes[node].roomByteCount
    }

    /// How many copies of the shard lie in the zone of `node`, besides the one that leaves.
    private func neighbourCount(of node: Int, in shard: Int, without leaving: Int?) -> Int {
        shards[shard].holders.count { $0 != leaving && nodes[$0].zone == nodes[node].zone }
    }

    /// The emptiest node that can take a copy, in a zone with as few of the shard's others as can be; a spare only if no other
    /// can.
    private func best(for shard: Int, without leaving: Int?, usesReserve: Bool = false) -> Int? {
        func rank(_ node: Int) -> (Int, Int, Int, Int, Double) {
            (
                nodes[node].weight == 0 ? 1 : 0,
                neighbourCount(of: node, in: shard, without: leaving),
                nodes[node].presence == .slow ? 1 : 0,
                sets.allows(node, beside: shards[shard].holders.lazy.filter { $0 != leaving })
                    ? 0 : 1,
                nodes[node].fullness(with: shards[shard].cost / 2)
            )
        }
        return nodes.indices.filter { mayTake(shard, $0, usesReserve: usesReserve) }
            .min { rank($0) < rank($1) }
    }

    /// The same for a replica that is missing or must move: as a last resort it uses a node's reserve.
    private func bestForRepair(of shard: Int, without leaving: Int?) -> Int? {
        best(for: shard, without: leaving) ?? best(for: shard, without: leaving, usesReserve: true)
    }

    private mutating func move(_ shard: Int, from: Int?, to: Int, _ reason: ReplicaMove.Reason) {
        let (record, cost) = (shards[shard].record, shards[shard].cost)
        let leaving = from.flatMap { from in record.target.first { $0.node == nodes[from].id } }
        plan.moves.append(
            ReplicaMove(
                shard: record.id, leaving: leaving, to: nodes[to].id,
                byteCount: shards[shard].byteCount, reason: reason))
        if let from {
            nodes[from].cost -= cost
            nodes[from].shards.removeAll { $0 == shard }
            shards[shard].holders.removeAll { $0 == from }
        }
        nodes[to].cost += cost
        nodes[to].shards.append(shard)
        takeRoom(shards[shard].byteCount, of: to)
        shards[shard].holders.append(to)
        shards[shard].barred.append(to)
        shards[shard].isMoving = true
    }

    // MARK: Beginning

    /// A node gets one copy at a time and sends one, and a shard has one on its way.
    private mutating func chooseStarts() {
        var comingCounts = SortedMap<NodeID, Int>()
        var senders: [NodeID] = []
        for shard in shards where facts.fault != .forgetsMoves {
            for member in shard.record.coming where !isHopeless(member, shard.record) {
                comingCounts[member.node, default: 0] += 1
                if let leader = shard.facts?.leader,
                    ![.unreachable, .lost].contains(facts.nodes[member.node]?.presence)
                {
                    senders.append(leader)
                }
            }
        }
        var seen = SortedMap<GroupID, Bool>()
        for move in plan.moves {
            guard metadata.splits[move.shard] == nil else { continue }
            let isFirst = seen[move.shard] == nil
            seen[move.shard] = true
            let comingCount = comingCounts[move.to] ?? 0
            if move.reason == .replacement {
                guard comingCount < Self.replacementCount else { continue }
            } else {
                guard isFirst, comingCount == 0, facts.nodes[move.to]?.presence != .new,
                    let leader = facts.shards[move.shard]?.leader, !senders.contains(leader),
                    mayBegin(move)
                else { continue }
                senders.append(leader)
            }
            comingCounts[move.to] = comingCount + 1
            plan.starting.append(move)
        }
    }

    /// Whether a copy is made again on a node that is to lose it. That can't be cancelled, only moved on.
    private func isHopeless(_ coming: Member, _ record: ShardRecord) -> Bool {
        record.isRebuilt(coming)
            && metadata.nodes.index(of: coming.node).map(mustBeEmptied) == true
    }

    private func mayBegin(_ move: ReplicaMove) -> Bool {
        guard let record = metadata.shards[move.shard], let known = facts.shards[move.shard],
            record.coming.allSatisfy({ isHopeless($0, record) })
        else { return false }
        if move.reason == .departure || move.reason == .absence { return true }
        guard move.reason == .lack || plan.splits.isEmpty && !facts.isSplitting else {
            return false
        }
        // The second copy isn't made before the third one can follow.
        if move.reason == .lack,
            plan.moves.contains(where: {
                $0.shard == move.shard && facts.nodes[$0.to]?.presence == .new
            })
        {
            return false
        }
        return known.lagging.isEmpty
            && known.configuration.members.allSatisfy { record.names($0.replica) }
    }
}
