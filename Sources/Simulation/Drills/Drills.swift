import Primitives
import Workloads

/// Single faults on a healthy cluster, with random nodes, commands and timing, whose outcome is known exactly.
///
/// The linearizability checker can't judge these: it must allow a request without a reply to take effect at any later time.
struct Drills {
    private static let roundCount = 40
    private static let scriptRoundCount = 4
    private static let readRoundCount = 3
    private static let sleepRoundCount = 3
    private static let failoverRoundCount = 10
    private static let clockRoundCount = 2
    /// Longer than a cancellation takes to reach the leader from another node or loop.
    private static let cancellationWindow: UInt64 = .milliseconds(150)
    /// Longer than a request takes to block, even on a shard that was asleep.
    private static let blockingTime: UInt64 = .milliseconds(600)

    /// The commands of a queue, with `Q` for its key and `N` for the number of a job.
    private struct Queue {
        var take: String
        var add = "RPUSH Q N"
        var count = "LLEN Q"
    }

    private static let queues = [
        Queue(take: "BLPOP Q 0"), Queue(take: "BRPOP Q 60"), Queue(take: "BLMPOP 0 1 Q LEFT"),
        Queue(take: "BLMOVE Q taken LEFT RIGHT 0"),
        Queue(take: "BZPOPMIN Q 0", add: "ZADD Q 1 N", count: "ZCARD Q"),
        Queue(take: "BLMOVEM Q taken LEFT RIGHT 60 COUNT 1 BULK"),
        Queue(take: "BZMOVE Q ranked MIN 0 COUNT 1", add: "ZADD Q 1 N", count: "ZCARD Q"),
    ]

    let world: World
    let clients: DrillClients
    let producer = DrillClients.numbers.lowerBound
    var key = ""

    init(in world: World, _ clients: DrillClients) { (self.world, self.clients) = (world, clients) }

    mutating func run() {
        guard world.wait(until: { [world] in world.isWhole }, "not all nodes have joined") else {
            return
        }
        sleep(.seconds(1))
        for round in 0..<Self.roundCount where world.isFaultless {
            key = "drill\(round)"
            switch world.random.below(20) {
            case 0: hangNodeOfWorkers()
            case 1, 2: deposeLeader()
            default: disconnectWorkers()
            }
            for client in DrillClients.numbers { disconnect(client) }
        }
        for round in 0..<Self.failoverRoundCount where world.isFaultless {
            key = "failover\(round)"
            loseLeaderOfRequests()
            for client in DrillClients.numbers { disconnect(client) }
        }
        for round in 0..<Self.sleepRoundCount where world.isFaultless {
            key = "sleep\(round)"
            SleepDrill(self).run()
            for client in DrillClients.numbers { disconnect(client) }
        }
        world.changeScriptWorkLimit()
        sleep(.seconds(1))
        for round in 0..<Self.scriptRoundCount where world.isFaultless {
            key = "script\(round)"
            runScripts(isSlow: round == 0)
            for client in DrillClients.numbers { disconnect(client) }
        }
        for round in 0..<Self.readRoundCount
        where world.isFaultless && world.plan.raft.servesFollowerReads {
            key = "reads\(round)"
            readCounterEverywhere()
            for client in DrillClients.numbers { disconnect(client) }
            key = "stale\(round)"
            StalenessDrill(self, isPartition: round % 2 == 0).run()
            for client in DrillClients.numbers { disconnect(client) }
        }
        guard world.isFaultless else { return }
        key = "capture"
        CaptureDrill(self).run()
        disconnect(producer)
        for round in 0..<Self.clockRoundCount where world.isFaultless {
            key = "clock\(round)"
            ClockDrill(self).run()
            disconnect(producer)
        }
        guard world.isFaultless else { return }
        key = "backlog"
        var fullQueue = FullQueueDrill(self)
        fullQueue.run()
        disconnect(producer)
    }

    // MARK: Drills

    /// Workers block and disconnect. A job that is added after their node has seen that must stay.
    private func disconnectWorkers() {
        let queue = world.random.choice(of: Self.queues)
        let node = world.random.below(world.nodes.count)
        let areBlocked = world.random.chance(percent: 30)
        let producerNode =
            world.random.chance(percent: areBlocked ? 20 : 80) ? node : someNode(otherThan: node)
        connect(producer, to: producerNode)
        let workers = startWorkers(of: queue, on: node)
        let streams = workers.compactMap { world.clientStreams[$0] }
        if areBlocked { sleep(Self.blockingTime) }
        for worker in workers {
            let limit = world.random.choice(of: [0, 3, 50])
            sleep(world.random.time(in: 0...(.milliseconds(limit))))
            disconnect(worker)
        }
        wait("the node sees the disconnections") { !streams.contains { world.streams.isOpen($0) } }
        // No roll call covers a request that is still on its way to the leader.
        if !areBlocked, producerNode != node || world.plan.loopCount > 1 {
            sleep(Self.cancellationWindow)
        }
        addJobs(1, to: queue, unlessTakenBy: "a worker that had disconnected")
    }

    /// The node of blocked workers hangs. Later jobs must stay, and reach the workers once their node runs again.
    private func hangNodeOfWorkers() {
        let queue = world.random.choice(of: Self.queues)
        let node = world.random.below(world.nodes.count)
        connect(producer, to: someNode(otherThan: node))
        let workers = startWorkers(of: queue, on: node)
        let areBlocked = world.random.chance(percent: 60)
        sleep(areBlocked ? Self.blockingTime : world.random.time(in: 0...(.milliseconds(300))))
        world.nodes[node].isPaused = true
        if !areBlocked || leader == node { sleep(.milliseconds(2_500)) }
        wait("the shard has a leader that runs") { leader != node }
        addJobs(workers.count, to: queue, unlessTakenBy: "the workers of a node that hangs")
        world.resume(node)
        for worker in workers { _ = reply(to: worker) }
        sleep(.seconds(1))
    }

    /// A leader hears no other node, perhaps while it hands over or looks dead. It must not serve a value that its successor has overwritten.
    private func deposeLeader() {
        guard let group, let first = leader, let old = world.otherMember(of: group, than: first)
        else { return }
        // Nodes with a long election timeout rarely win an election.
        world.transfer(group, from: first, to: old)
        sleep(.milliseconds(400))
        guard leader == old, let heir = world.otherMember(of: group, than: old) else { return }
        let reader = producer + 1
        connect(reader, to: old)
        connect(producer, to: heir)
        insist("SET Q old")
        let others = world.nodes.indices.filter { $0 != old }
        let handsOver = world.random.chance(percent: 40)
        if handsOver { world.transfer(group, from: old, to: heir) }
        var cuts =
            others.map { Cut(from: $0, to: old) }
            + (handsOver ? [] : others.map { Cut(from: old, to: $0) })
        if !handsOver, world.random.chance(percent: 50) {
            cuts = []
            world.raise(.everything, around: old, for: .seconds(60))
        }
        for cut in cuts { world.paths.cut(from: cut.from, to: cut.to) }
        wait("the shard has another leader") { leader != old }
        insist("SET Q new")
        send("GET Q", by: reader)
        sleep(.milliseconds(50))
        world.perform(FaultStep.restore(paths: cuts))
        world.removeFirewalls()
        if replyUnlessClosed(to: reader) == .bulk(Array("old".utf8)) {
            world.violate("node \(old + 1) has read a value of \(key) after it was overwritten")
        }
        sleep(.seconds(2))
    }

    /// A script that meets its limit leaves nothing, however long it takes. One that ends serves the blocked clients.
    private func runScripts(isSlow: Bool) {
        connect(producer, to: world.random.below(world.nodes.count))
        let workers = startWorkers(of: Self.queues[0], on: world.random.below(world.nodes.count))
        sleep(.milliseconds(300))
        // Tabs keep a script one word.
        func script(pushing count: Int) -> String {
            "EVAL for\ti=1,\(count)\tdo\tredis.call('RPUSH',KEYS[1],i)end 1 Q"
        }
        if isSlow {
            world.workers.fixedDuration = .milliseconds(world.plan.unknownMilliseconds + 500)
        }
        send(script(pushing: 1_000_000_000), by: producer)
        let aborted = reply(to: producer)
        // A follower may have begun later, and may become the leader.
        if let duration = world.workers.fixedDuration.take() { sleep(duration) }
        guard case .error(let text)? = aborted, text.starts(with: "ERR the script was ended".utf8)
        else {
            return world.violate(
                "an endless script in \(key) was answered \(String(describing: aborted))")
        }
        guard insist("LLEN Q") == .integer(0) else {
            return world.violate("an aborted script has left jobs in \(key)")
        }
        insist(script(pushing: 20))
        for worker in workers { _ = reply(to: worker) }
        if insist("LLEN Q") != .integer(Int64(20 - workers.count)) {
            world.violate("a script has not added exactly 20 jobs to \(key)")
        }
    }

    // MARK: Steps

    var group: GroupID? {
        world.plan.plainDatabaseZero.slot.flatMap { world.metadata.shard(of: $0) }
    }

    var leader: Int? { group.flatMap { world.leaders[$0]?.node } }

    func someNode(otherThan node: Int) -> Int {
        let others = world.nodes.indices.filter { $0 != node }
        return world.random.choice(of: others)
    }

    private func startWorkers(of queue: Queue, on node: Int) -> [Int] {
        let count = world.random.number(in: 1...DrillClients.numbers.count - 1)
        let workers = Array(DrillClients.numbers.suffix(count))
        for worker in workers { connect(worker, to: node) }
        for worker in workers { send(queue.take, by: worker) }
        return workers
    }

    private func addJobs(_ count: Int, to queue: Queue, unlessTakenBy culprit: String) {
        for job in 0..<count { insist(queue.add, job: job) }
        if case .integer(let left)? = insist(queue.count), left < count {
            world.violate(
                "\(left) of \(count) jobs are left in \(key): \(queue.take) of \(culprit) took the rest"
            )
        }
    }

    /// Has the producer repeat a command until it is acknowledged.
    @discardableResult
    func insist(_ command: String, job: Int = 0) -> Reply? {
        for _ in 0..<20 {
            send(command, job: job, by: producer)
            let reply = reply(to: producer)
            guard case .error? = reply else { return reply }
        }
        world.violate("\(command) keeps failing in \(key)")
        return nil
    }

    // MARK: Connections and time

    func connect(_ client: Int, to node: Int) {
        world.perform(Workload.Effect.connect(client: client, node: node, .plain))
        wait("a client is connected") { clients.isConnected(client) }
    }

    func disconnect(_ client: Int) {
        world.perform(Workload.Effect.disconnect(client: client))
        clients.closed(client)
    }

    func send(_ command: String, job: Int = 0, by client: Int) {
        let words = command.split(separator: " ").map { word in
            word.first == "Q" ? key + word.dropFirst() : word == "N" ? String(job) : String(word)
        }
        var bytes: [UInt8] = []
        bytes.append(request: words.map { Array($0.utf8) })
        world.perform(Workload.Effect.send(client: client, bytes))
    }

    func reply(to client: Int) -> Reply? {
        var reply: Reply?
        wait("a client has its reply") {
            reply = clients.takeReply(of: client)
            return reply != nil
        }
        return reply
    }

    /// For a client of a node that is cut off, which disconnects its clients after a while.
    func replyUnlessClosed(to client: Int) -> Reply? {
        var reply: Reply?
        wait("a client has its reply, or is disconnected") {
            reply = clients.takeReply(of: client)
            return reply != nil || !clients.isConnected(client)
        }
        return reply
    }

    func sleep(_ time: UInt64) { world.run(until: world.now + time) }

    /// Runs the world event by event, so that the next step follows at once.
    func wait(_ goal: String, until isReached: () -> Bool) {
        let limit = world.now + .seconds(30)
        while world.isFaultless, !isReached(), let next = world.queue.nextTime {
            if next > limit { return world.violate("not within 30 seconds in \(key): \(goal)") }
            world.run(until: next)
        }
    }
}
