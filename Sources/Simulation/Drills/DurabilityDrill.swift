import Primitives
import Workloads

/// The power fails at the worst moment while database 0 is `sync` and database 1 is periodic.
final class DurabilityDrill {
    private enum Round: CaseIterable {
        case syncedWrites, expiry, tokens, minorityFailure, absentReplica, returnToSync
    }

    private let world: World
    private var steps: Drills
    /// The clients of the two databases.
    private let (durable, cache) = (
        DrillClients.numbers.lowerBound, DrillClients.numbers.lowerBound + 1
    )
    private var lostWriteCount = 0

    init(in world: World, _ clients: DrillClients) {
        self.world = world
        steps = Drills(in: world, clients)
    }

    func run() {
        guard
            world.wait(
                until: { [world] in world.acceptsConfiguration }, "not all nodes have joined")
        else { return }
        connect(to: 0)
        for (number, round) in world.random.shuffle(Round.allCases + Round.allCases).enumerated()
        where world.isFaultless {
            steps.key = "\(round)\(number)"
            insist("CONFIG SET durability-databases 1:periodic", by: durable)
            // The first periodic entry of a process waits for an fsync.
            insist("SET Q 0", by: cache)
            steps.sleep(.seconds(2))
            perform(round)
            awaitRecovery()
        }
        if world.isFaultless, lostWriteCount == 0 {
            world.violate("no periodic write was acknowledged before its fsync")
        }
    }

    private func perform(_ round: Round) {
        switch round {
        case .syncedWrites: keepSyncedWrites()
        case .expiry: keepKeyExpired()
        case .tokens: keepTokensRising()
        case .minorityFailure: cutPowerOfFollower(leaderReturns: true)
        case .absentReplica: cutPowerOfFollower(leaderReturns: false)
        case .returnToSync: returnToSync()
        }
    }

    // MARK: Rounds

    /// Periodic writes surround those of the `sync` database, and the power fails with one of its replies.
    private func keepSyncedWrites() {
        slowDisks(milliseconds: 30)
        var acknowledged: Reply?
        steps.send("INCR Q", by: cache)
        for _ in 0..<world.random.number(in: 1...5) {
            steps.sleep(world.random.time(in: .milliseconds(5)...(.milliseconds(40))))
            steps.send("INCR Q", by: durable)
            steps.wait("a synced write is answered") {
                if steps.clients.takeReply(of: cache) != nil { steps.send("INCR Q", by: cache) }
                acknowledged = steps.clients.takeReply(of: durable)
                return acknowledged != nil
            }
        }
        rebootAll()
        guard case .integer(let value)? = acknowledged else { return }
        expect("GET Q", by: durable, toAnswer: "\(value)", "an acknowledged write is lost")
    }

    /// Only periodic entries have passed the deadline of a `sync` key when it is read.
    private func keepKeyExpired() {
        insist("SET Q value PX 4000", by: durable)
        let deadline = world.now + .seconds(4)
        steps.sleep(.milliseconds(3_500))
        // No fsync of these periodic entries ends before the deadline.
        slowDisks(milliseconds: 80)
        while case .integer(25...)? = insist("PTTL Q", by: durable) {}
        while world.isFaultless, insist("GET Q", by: durable) != .null {
            insist("INCR Q", by: cache)
            if world.now > deadline + .seconds(5) { world.violate("\(steps.key) doesn't expire") }
        }
        rebootAll()
        expect("GET Q", by: durable, toAnswer: nil, "an expired key is back")
    }

    private func keepTokensRising() {
        insist("SET Q synced", by: durable)
        steps.sleep(.seconds(3))
        slowDisks(milliseconds: 80)
        let first = insist("LOCK.ACQUIRE Q:lock owner PX 60000", by: cache)
        rebootAll()
        if insist("EXISTS Q:lock", by: cache) == .integer(0) { lostWriteCount += 1 }
        let second = insist(
            "LOCK.ACQUIRE Q:next owner PX 60000", by: world.random.choice(of: [durable, cache]))
        guard case .integer(let old)? = first, case .integer(let new)? = second, new > old else {
            return world.violate(
                "in \(steps.key), \(String(describing: second)) follows the token \(String(describing: first))"
            )
        }
    }

    /// Only the leader keeps a periodic write, and it is cut off. The others wait for it briefly, and then serve without it.
    private func cutPowerOfFollower(leaderReturns: Bool) {
        guard let leader = steps.leader else { return }
        let follower = steps.someNode(otherThan: leader)
        let laggard = 3 - leader - follower
        connect(to: leader)
        insist("SET Q synced", by: durable)
        steps.sleep(.milliseconds(100))
        let laggardCuts = cutOff(laggard)
        insist("SET Q periodic", by: cache)
        world.cutPower(follower, losing: .everything)
        world.scheduleStart(follower, after: .milliseconds(50))
        let leaderCuts = cutOff(leader)
        world.perform(FaultStep.restore(paths: laggardCuts))
        if leaderReturns {
            steps.sleep(.seconds(2))
            world.perform(FaultStep.restore(paths: leaderCuts))
            connect(to: laggard)
            return expect(
                "GET Q", by: cache, toAnswer: "periodic", "one power cut has lost a write")
        }
        steps.wait("the others elect a leader") { steps.leader != leader }
        steps.sleep(.seconds(1))
        connect(to: laggard)
        expect("GET Q", by: durable, toAnswer: "synced", "an acknowledged write is lost")
        insist("SET Q later", by: durable)
        world.perform(FaultStep.restore(paths: leaderCuts))
    }

    /// The reply to `CONFIG SET` covers the earlier writes too.
    private func returnToSync() {
        slowDisks(milliseconds: 30)
        insist("SET Q synced", by: durable)
        insist("SET Q earlier", by: cache)
        insist("CONFIG SET durability-databases 1:sync", by: durable)
        let last = world.random.choice(of: ["earlier", "later"])
        if last == "later" { insist("SET Q later", by: cache) }
        rebootAll()
        expect("GET Q", by: cache, toAnswer: last, "a database that is sync again has lost a write")
    }

    // MARK: Steps

    private func slowDisks(milliseconds: Int) {
        let speed = DiskSpeed(syncMean: .milliseconds(milliseconds), stallPercent: 0)
        for node in world.nodes.indices { world.setSpeed(speed, of: node) }
    }

    private func cutOff(_ node: Int) -> [Cut] {
        let cuts = world.nodes.indices.filter { $0 != node }.flatMap {
            [Cut(from: $0, to: node), Cut(from: node, to: $0)]
        }
        for cut in cuts { world.paths.cut(from: cut.from, to: cut.to) }
        return cuts
    }

    /// All nodes lose their unsynced writes, and return with wall clocks that are behind.
    private func rebootAll() {
        let term = steps.group.flatMap { world.leaders[$0]?.term }
        for node in world.nodes.indices {
            world.setSpeed(world.plan.diskSpeed, of: node)
            world.nodes[node].clock.step(milliseconds: -60_000)
            world.cutPower(node, losing: .everything)
            world.scheduleStart(node, after: .milliseconds(50))
        }
        steps.wait("the shard has a new leader") {
            steps.group.flatMap { world.leaders[$0]?.term } != term
        }
        connect(to: world.random.below(world.nodes.count))
    }

    /// Waits until the replicas agree, which may take a rebuild of one that was overruled.
    private func awaitRecovery() {
        steps.sleep(.seconds(3))
        let isRecovered = { [world] in
            world.isWhole && world.divergence() == nil
                && world.nodes.allSatisfy { $0.forgotSince == nil }
        }
        guard world.wait(until: isRecovered, "the replicas differ after \(steps.key)") else {
            return
        }
        connect(to: world.random.below(world.nodes.count))
    }

    private func connect(to node: Int) {
        for client in [durable, cache] {
            steps.disconnect(client)
            steps.connect(client, to: node)
        }
        insist("SELECT 1", by: cache)
    }

    /// Repeats a command until it is acknowledged.
    @discardableResult
    private func insist(_ command: String, by client: Int) -> Reply? {
        for _ in 0..<20 where world.isFaultless {
            steps.send(command, by: client)
            let reply = steps.reply(to: client)
            guard case .error? = reply else { return reply }
            steps.sleep(.milliseconds(200))
        }
        if world.isFaultless { world.violate("\(command) keeps failing in \(steps.key)") }
        return nil
    }

    private func expect(
        _ command: String, by client: Int, toAnswer value: String?, _ complaint: String
    ) {
        let reply = insist(command, by: client)
        guard world.isFaultless, reply != value.map({ .bulk(Array($0.utf8)) }) ?? .null else {
            return
        }
        world.violate(
            "\(complaint) in \(steps.key): \(command) answers \(String(describing: reply))")
    }
}
