import Primitives
import Workloads

/// Clients change indexed keys and their indexes while keys expire, are evicted and are rolled back, and nodes crash.
///
/// A search must equal a scan in the same transaction, and must find acknowledged writes. After each round, every replica becomes
/// the leader and is searched.
final class SearchDrill {
    /// Pipelined commands, and the check of their replies.
    private struct Operation {
        var commands: [[String]]
        var replies: [Reply] = []
        var judge: ([Reply]) -> Void = { _ in }
    }

    private enum Trouble: CaseIterable {
        case leaderCrash, followerCrash, transfer, eviction
    }

    private static let stepCount = 200
    /// Only aborted scripts drop this index, and only eviction removes its keys.
    private static let probeIndex = "FT.CREATE probes PREFIX 1 probe: SCHEMA n NUMERIC"
    /// Makes a build take several slices. No search finds these keys, because their numbers are invalid.
    private static let fillingScript =
        "for i = 1, 100 do redis.call('HSET', 'y:filler' .. ARGV[1] .. i, 'n', 'x', 't', 'a,b,c') end"
    /// Folds all replies into one key, so that replicas diverge if their replies do.
    private static let scriptBody = """
        local replies = {redis.call('GET', 'replies')}
        for i = 1, #ARGV do
          local words = {}
          for word in ARGV[i]:gmatch('[^\\n]+') do words[#words + 1] = word end
          replies[i + 1] = {redis.pcall(unpack(words))}
        end
        redis.call('SET', 'replies', redis.sha1hex(cmsgpack.pack(replies)))
        """

    private let world: World
    private var steps: Drills
    private var random: SeededGenerator
    /// By client.
    private var running = [Operation?](repeating: nil, count: DrillClients.numbers.upperBound)
    private var crashedNode: Int?
    private var isEvicting = false
    private var probeCount = 0
    private var acknowledgedProbe: Int?
    private var judgedCount = 0
    private var abortedCount = 0

    init(in world: World, _ clients: DrillClients) {
        self.world = world
        steps = Drills(in: world, clients)
        random = SeededGenerator(seed: world.random.next())
    }

    func run() {
        guard world.wait(until: { [world] in world.isWhole }, "not all nodes have joined") else {
            return
        }
        steps.key = "the search drill"
        connectProducer(to: 0)
        steps.insist("CONFIG SET script-work-limit 200000")
        steps.sleep(.seconds(2))
        for (round, trouble) in random.shuffle(Trouble.allCases + Trouble.allCases).enumerated()
        where world.isFaultless {
            steps.key = "round \(round) of the search drill (\(trouble))"
            if round % 4 == 0 { reset(withFillers: round > 0) }
            work(stepCount: Self.stepCount)
            cause(trouble)
            work(stepCount: Self.stepCount)
            settle()
            for node in world.nodes.indices where world.isFaultless { audit(node) }
            steps.compareReplicas()
        }
        guard world.isFaultless, judgedCount < 50 || abortedCount == 0 else { return }
        world.violate(
            "only \(judgedCount) searches were judged, and \(abortedCount) scripts aborted")
    }

    // MARK: Rounds

    private func reset(withFillers: Bool) {
        steps.insist("FLUSHDB")
        acknowledgedProbe = nil
        for number in 0..<(withFillers ? 6 : 0) {
            _ = call([["EVAL", Self.fillingScript, "0", "\(number)"]])
        }
        for line in [Self.probeIndex] + DrawnSearch.Index.all.map(\.creation) { create(line) }
    }

    /// An attempt whose reply was lost may have created the index.
    private func create(_ line: String) {
        for _ in 0..<20 where world.isFaultless {
            guard case .error(let text)? = call([line.words]).first,
                !text.starts(with: "Index already exists".utf8)
            else { return }
            steps.sleep(.milliseconds(200))
        }
        world.violate("\(line) keeps failing in \(steps.key)")
    }

    private func cause(_ trouble: Trouble) {
        guard world.isFaultless, let group = steps.group, let leader = steps.leader,
            let follower = world.otherMember(of: group, than: leader)
        else { return }
        switch trouble {
        case .leaderCrash, .followerCrash:
            let victim = trouble == .leaderCrash ? leader : follower
            crashedNode = victim
            world.crash(victim)
            world.scheduleStart(victim, after: random.time(in: 0...(.milliseconds(800))))
        case .transfer: world.transfer(group, from: leader, to: follower)
        case .eviction: evict()
        }
    }

    /// Writes twice the quota while the clients work, and then lifts the quota again.
    private func evict() {
        let ballast = (0..<32).map { "ballast\($0)" }
        let value = String(repeating: "v", count: 16 << 10)
        isEvicting = true
        finishOperations()
        connectProducer(to: random.below(world.nodes.count))
        steps.insist("CONFIG SET maxmemory-databases 0:allkeys-random:256kb")
        steps.sleep(.seconds(2))
        for key in ballast {
            steps.insist("SET \(key) \(value)")
            work(stepCount: 5, by: DrillClients.numbers.dropFirst())
        }
        finishOperations()
        steps.sleep(.seconds(1))
        steps.insist("CONFIG SET maxmemory-databases 0:allkeys-random:1gb")
        steps.sleep(.seconds(2))
        if steps.insist("DEL \(ballast.joined(separator: " "))") == .integer(Int64(ballast.count)) {
            world.violate("nothing was evicted in \(steps.key)")
        }
        (isEvicting, acknowledgedProbe) = (false, nil)
    }

    private func settle() {
        finishOperations()
        steps.compareReplicas()
        crashedNode = nil
        steps.sleep(.milliseconds(300))
    }

    /// Only a leader serves searches, so the node becomes the leader first.
    private func audit(_ node: Int) {
        guard let group = steps.group else { return }
        for attempt in 0..<300 where world.isFaultless && steps.leader != node {
            if attempt % 10 == 0, let leader = steps.leader {
                world.transfer(group, from: leader, to: node)
            }
            steps.sleep(.milliseconds(100))
        }
        guard steps.leader == node else {
            if world.isFaultless { world.violate("node \(node + 1) never led in \(steps.key)") }
            return
        }
        connectProducer(to: node)
        for index in DrawnSearch.Index.all {
            create(index.creation)
            compareCount(of: index)
            for _ in 0..<4 {
                let operation = transaction([], DrawnSearch(of: index, &random))
                operation.judge(call(operation.commands))
            }
        }
    }

    /// A search skips the record of an expired key, so only `FT.INFO` shows one that was left behind.
    private func compareCount(of index: DrawnSearch.Index) {
        var problem = "no transaction succeeded"
        // Expired keys are counted until they are removed.
        for _ in 0..<20 where world.isFaultless {
            var operation = transaction([], DrawnSearch(allOf: index))
            operation.commands.insert(["FT.INFO", index.name], at: operation.commands.count - 1)
            let replies = call(operation.commands)
            operation.judge(replies)
            if case .array(let results)? = replies.last, case .array(let found) = results[1],
                case .array(let info)? = results.last,
                let position = info.firstIndex(of: .simple(Array("num_docs".utf8)))
            {
                if info[position + 1] == found[0] { return }
                problem = "FT.INFO counts \(info[position + 1]) keys, but a scan \(found[0])"
            }
            steps.sleep(.milliseconds(200))
        }
        if world.isFaultless { world.violate("for \(index.name) in \(steps.key), \(problem)") }
    }

    // MARK: Operations

    private func drawOperation() -> Operation {
        let search = DrawnSearch(of: random.choice(of: DrawnSearch.Index.all), &random)
        switch random.below(100) {
        case ..<40: return Operation(commands: drawWrites())
        case ..<60: return transaction([], search)
        case ..<75: return transaction(drawWrites(), search)
        case ..<87: return probe()
        case ..<92: return Operation(commands: [script(around: search, isAborted: false)])
        case ..<96:
            let aborted = script(around: search, isAborted: true)
            return Operation(commands: [aborted]) { self.noteAbort($0[0]) }
        case ..<99: return transaction([script(around: search, isAborted: true)], search)
        default: return Operation(commands: [["SAVE"]])
        }
    }

    private func drawWrites() -> [[String]] {
        (0..<random.number(in: 1...4)).map { _ in
            random.chance(percent: 8)
                ? IndexedWrites.ofIndex(&random) : IndexedWrites.ofKey(&random)
        }
    }

    private func transaction(_ writes: [[String]], _ search: DrawnSearch) -> Operation {
        Operation(commands: [["MULTI"]] + writes + search.commands + [["EXEC"]]) { replies in
            guard case .array(let all)? = replies.last else { return }
            let results = Array(all.dropFirst(writes.count))
            if case .array = results[1] { self.judgedCount += 1 }
            guard let fault = search.fault(in: results) else { return }
            self.world.violate("in \(self.steps.key), \(fault)")
        }
    }

    /// The searches make the index follow the script's writes before they are rolled back.
    private func script(around search: DrawnSearch, isAborted: Bool) -> [String] {
        let name = search.index.name
        var calls = drawWrites() + [search.search]
        if isAborted {
            let drastic = ["FLUSHDB", "FT.DROPINDEX probes DD", "FT.DROPINDEX \(name) DD"]
            if random.chance(percent: 40) { calls.append(random.choice(of: drastic).words) }
            calls += [search.index.creation.words] + drawWrites() + [search.search]
        } else {
            calls += [["FT.INFO", name], ["FT.TAGVALS", name, "t"], ["FT._LIST"]]
            let change = random.choice(of: [
                "ADD alias \(name)", "UPDATE alias \(name)", "DEL alias",
            ])
            calls += ["FT.ALIAS\(change)".words, ["FT.INFO", "alias"]]
        }
        let source = Self.scriptBody + (isAborted ? " while true do end" : "")
        return ["EVAL", source, "0"] + calls.map { $0.joined(separator: "\n") }
    }

    private func noteAbort(_ reply: Reply) {
        guard case .error(let text) = reply else {
            return world.violate("an endless script was answered \(reply) in \(steps.key)")
        }
        if text.starts(with: "ERR the script was ended".utf8) { abortedCount += 1 }
    }

    /// A plain search must find its connection's write, and the last one that any client has had acknowledged.
    private func probe() -> Operation {
        probeCount += 1
        let (own, earlier) = (probeCount, acknowledgedProbe)
        let query = "@n:[\(own) \(own)] | @n:[\(earlier ?? 0) \(earlier ?? 0)]"
        let search = ["FT.SEARCH", "probes", query, "NOCONTENT", "DIALECT", "2"]
        return Operation(commands: ["HSET probe:\(own) n \(own)".words, search]) { replies in
            var expected = earlier.map { [$0] } ?? []
            if case .integer = replies[0] {
                expected.append(own)
                self.acknowledgedProbe = own
            }
            if case .error(let text) = replies[1], !text.starts(with: "No such index".utf8) {
                return
            }
            // Eviction may take the keys, but not their index.
            if self.isEvicting, case .array = replies[1] { return }
            guard !expected.allSatisfy({ replies[1].words.contains("probe:\($0)") }) else { return }
            self.world.violate("in \(self.steps.key), the probes \(expected) gave \(replies[1])")
        }
    }

    // MARK: Clients

    private func work(stepCount: Int, by clients: Range<Int> = DrillClients.numbers) {
        for _ in 0..<stepCount where world.isFaultless {
            steps.wait("a client of the search drill is idle") {
                collectReplies()
                return clients.contains { running[$0] == nil }
            }
            guard let client = random.shuffle(Array(clients)).first(where: { running[$0] == nil })
            else { return }
            if !steps.clients.isConnected(client) {
                steps.disconnect(client)
                steps.connect(
                    client, to: random.choice(of: world.nodes.indices.filter { $0 != crashedNode }))
            }
            let operation = drawOperation()
            running[client] = operation
            send(operation.commands, by: client)
            steps.sleep(random.time(in: 0...(.milliseconds(3))))
        }
    }

    private func collectReplies() {
        for client in DrillClients.numbers where running[client] != nil {
            while let reply = steps.clients.takeReply(of: client) {
                running[client]?.replies.append(reply)
            }
            if let operation = running[client], operation.replies.count == operation.commands.count
            {
                running[client] = nil
                operation.judge(operation.replies)
            } else if !steps.clients.isConnected(client) {
                running[client] = nil
            }
        }
    }

    private func finishOperations() {
        steps.wait("all operations are answered") {
            collectReplies()
            return running.allSatisfy { $0 == nil }
        }
    }

    private func connectProducer(to node: Int) {
        steps.disconnect(steps.producer)
        steps.connect(steps.producer, to: node)
    }

    /// Has the idle producer send the commands, and waits for their replies.
    private func call(_ commands: [[String]]) -> [Reply] {
        send(commands, by: steps.producer)
        return commands.compactMap { _ in steps.reply(to: steps.producer) }
    }

    private func send(_ commands: [[String]], by client: Int) {
        var bytes: [UInt8] = []
        for words in commands { bytes.append(request: words.map { Array($0.utf8) }) }
        world.perform(Workload.Effect.send(client: client, bytes))
    }
}
