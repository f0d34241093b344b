import Primitives
import Workloads

/// Scripts store the reply of every command, on replicas that got their state in different ways: by applying the log, or from a snapshot.
///
/// The replicas must be equal after each script, and each script must see a later `TIME` than the one before.
struct ScriptDrill {
    private static let roundCount = 5
    private static let callsPerScript = 24
    private static let clockScript = """
        local time = redis.call('TIME')
        redis.call('SET', KEYS[1], time[1] .. '.' .. time[2])
        return {time}
        """

    /// The commands of which every call so far had invalid arguments.
    private(set) var untestedCommands = ScriptCallDrawer.reads + ScriptCallDrawer.writes

    private let world: World
    private var steps: Drills
    private var drawer: ScriptCallDrawer
    private var lastMicroseconds: Int64 = 0
    /// When the pipeline began that is being answered, and the one that brought ``lastMicroseconds``.
    private var sendTime: UInt64 = 0
    private var lastSendTime: UInt64 = 0
    private var isSending = false

    init(in world: World, _ clients: DrillClients) {
        self.world = world
        steps = Drills(in: world, clients)
        drawer = ScriptCallDrawer(generator: SeededGenerator(seed: world.random.next()))
    }

    mutating func run() {
        // Below the newest feature version, replies may differ.
        guard world.wait(until: { [world] in world.isWhole }, "not all nodes have joined") else {
            return
        }
        for round in 0..<Self.roundCount where world.isFaultless {
            steps.key = "round \(round) of the script drill"
            connect(to: world.random.below(world.nodes.count))
            send(ScriptCallDrawer.populatingScript, ["\(world.random.choice(of: [20, 150, 300]))"])
            if case .error(let text)? = steps.reply(to: steps.producer),
                text.starts(with: "ERR".utf8)
            {
                world.violate("the keys were not populated: \(Reply.error(text))")
            }
            steps.compareReplicas()
            restartFromSnapshots([world.random.below(world.nodes.count)])
            connect(to: world.random.below(world.nodes.count))
            call(ScriptCallDrawer.reads)
            call(ScriptCallDrawer.writes.filter { $0 != "flushdb" })
            call(
                untestedCommands.filter { $0 != "flushdb" }.flatMap { repeatElement($0, count: 6) })
            if round == Self.roundCount - 2 { call(["flushdb"]) }
            changeLeader()
        }
    }

    // MARK: Replies

    private mutating func call(_ commands: [String]) {
        var names = world.random.shuffle(commands)[...]
        while !names.isEmpty, world.isFaultless {
            let batch = names.prefix(Self.callsPerScript)
            names.removeFirst(batch.count)
            let calls = batch.map { drawer.call(of: $0) }
            send(ScriptCallDrawer.storingScript, [world.random.choice(of: ["2", "3"])] + calls)
            if case .array(let validity)? = takeReply().last {
                for (name, isValid) in zip(batch, validity) where isValid == .integer(1) {
                    untestedCommands.removeAll { $0 == name }
                }
            }
            steps.compareReplicas()
            if !world.isFaultless { world.violate("the last script called \(calls)") }
        }
    }

    // MARK: Faults

    /// Has the nodes write snapshots and start from them. All nodes together also lose power, and boot with earlier wall clocks.
    private func restartFromSnapshots(_ nodes: [Int]) {
        for node in nodes {
            connect(to: node)
            steps.insist("SAVE")
        }
        if nodes.count == world.nodes.count {
            world.rebootAll()
        } else {
            for node in nodes {
                world.crash(node)
                world.scheduleStart(node, after: .milliseconds(20))
            }
        }
        steps.compareReplicas()
        // A node that has just started may refuse requests.
        for node in nodes {
            connect(to: node)
            steps.insist("INCR restarts")
        }
    }

    /// Changes the leader while pipelined scripts read the time.
    private mutating func changeLeader() {
        guard world.isFaultless, let group = steps.group, let old = steps.leader,
            let heir = world.otherMember(of: group, than: old)
        else { return }
        connect(to: steps.someNode(otherThan: old))
        readTime { [world] in
            if world.random.chance(percent: 50) {
                world.transfer(group, from: old, to: heir)
            } else {
                world.crash(old)
                world.scheduleStart(old, after: world.random.time(in: 0...(.seconds(1))))
            }
        }
        readTime {}
        steps.compareReplicas()
        // With periodic durability, a power loss may undo the scripts that have seen the latest times.
        guard world.plan.durability == .sync, world.random.chance(percent: 30) else { return }
        restartFromSnapshots(Array(world.nodes.indices))
        readTime {}
    }

    // MARK: Time

    private mutating func readTime(around fault: () -> Void) {
        let count = 8
        for _ in 0..<count { send(Self.clockScript, []) }
        steps.sleep(world.random.time(in: 0...(.milliseconds(5))))
        fault()
        for _ in 0..<count { send(Self.clockScript, []) }
        for _ in 0..<2 * count where world.isFaultless { _ = takeReply() }
    }

    /// The parts of the next script's reply, of which the first is the time; none if a failover has cost the reply.
    private mutating func takeReply() -> [Reply] {
        isSending = false
        guard let reply = steps.reply(to: steps.producer) else { return [] }
        if case .error(let text) = reply, !text.starts(with: "ERR".utf8) { return [] }
        guard case .array(let parts) = reply, case .array(let time)? = parts.first,
            case .bulk(let secondDigits)? = time.first, case .bulk(let fractionDigits)? = time.last,
            let seconds = Int64(String(decoding: secondDigits, as: UTF8.self)),
            let fraction = Int64(String(decoding: fractionDigits, as: UTF8.self))
        else {
            world.violate("a script was answered \(reply) in \(steps.key)")
            return []
        }
        let microseconds = seconds * 1_000_000 + fraction
        let isSetBack = world.corrections.explainsFall(
            from: lastMicroseconds, at: lastSendTime, by: world.now)
        lastSendTime = sendTime
        if microseconds <= lastMicroseconds, !isSetBack {
            world.violate(
                "a script saw TIME \(microseconds) µs, and an earlier one \(lastMicroseconds) µs")
        }
        lastMicroseconds = microseconds
        return parts
    }

    // MARK: Requests

    private func connect(to node: Int) {
        steps.disconnect(steps.producer)
        steps.connect(steps.producer, to: node)
    }

    private mutating func send(_ script: String, _ arguments: [String]) {
        if !exchange(&isSending, with: true) { sendTime = world.now }
        var bytes: [UInt8] = []
        bytes.append(
            request: (["EVAL", script, "1", "replies"] + arguments).map { Array($0.utf8) })
        world.perform(Workload.Effect.send(client: steps.producer, bytes))
    }
}
