import Primitives

/// Clients that use all drawn ``Feature``s on the same keys of database 0. ``MixedHistory`` judges what they see.
package final class MixedWorkload: FamilyWorkload {
    private enum Role {
        case worker
        case subscriber
        /// Reads and trims the capture stream.
        case consumer
        /// Sends the ``MixedWorkload/tasks``.
        case administrator
    }

    /// What a reply is for.
    private enum Purpose {
        case ignored
        /// Configures the connection.
        case greeting
        case subscription
        case ping
        case request(MixedRequest, sequence: Int)
        case events
        case task
    }

    private final class Connection {
        let number: Int
        let node: Int
        var isOpen = false
        var reader = ReplyReader(acceptsRESP3: true)
        var pending: [(purpose: Purpose, sent: UInt64)] = []
        /// Of its plain reads.
        var freshness = AppendHistory.Read.Freshness.linearizable
        /// The reads that are not invalidated; `nil` without tracking.
        var cache: [(key: String, read: AppendHistory.Read)]?
        /// See ``SubscriberRecord/aliveAt``.
        var aliveAt: UInt64 = 0
        /// An index of ``MixedHistory/subscribers``.
        var subscription: Int?

        init(number: Int, node: Int) { (self.number, self.node) = (number, node) }
    }

    private static let roles: [Role] = [
        .worker, .worker, .worker, .worker, .subscriber, .subscriber, .consumer, .administrator,
    ]
    package static let clientCount = roles.count
    /// The prefixes that rules may spread.
    package static let spreadPrefixes = SpreadRequest.prefixes + MixedDrawer.spreadPrefixes
    package static let lockPrefix = MixedDrawer.lockPrefix
    private static let stream = CaptureWorkload.stream
    private static let channelPrefix = "__keyspace@0__:"
    /// Longer than a node waits for a shard.
    private static let patience: UInt64 = .seconds(8)

    package var now: UInt64 = 0
    package var effects: [Workload.Effect] = []
    package var burstUntil: UInt64 = 0
    /// Whether the workers send requests.
    package var isWorking = false
    /// Commands that are repeated, in this order, until each has succeeded.
    package var tasks: [[String]] = []
    package private(set) var counts = OperationCounts()
    /// When the last read of the capture stream that found nothing new was sent.
    private var drainedAt: UInt64 = 0

    private let features: [Feature]
    private let nodeCount: Int
    private var generator: SeededGenerator
    private var drawer: MixedDrawer
    private var history: MixedHistory
    private var connections = [Connection?](repeating: nil, count: clientCount)
    private var wakeTokens = [UInt64](repeating: 0, count: clientCount)
    private var connectionCount = 0
    private var stepCount = 0
    private var lastEntryID = "0-0"
    /// The keys that still need their final read.
    private var unread: [String] = []

    package init(features: [Feature], memory: MemoryPlan?, nodeCount: Int, seed: UInt64) {
        (self.features, self.nodeCount) = (features, nodeCount)
        generator = SeededGenerator(seed: seed)
        drawer = MixedDrawer(
            features: features, ballastByteCount: 2 * (memory?.databaseZeroByteCount ?? 0),
            seed: generator.next())
        history = MixedHistory(
            evictsAllKeys: memory?.mayEvict(in: .whole(0), hasDeadline: false) ?? false,
            isCaptured: features.contains(.capture))
        if let memory { tasks.append(memory.configuration) }
        if features.contains(.notifications) {
            tasks.append("CONFIG SET notify-keyspace-events KAn".words)
        }
        if features.contains(.indexes) { tasks += DrawnSearch.Index.all.map(\.creation.words) }
        if features.contains(.capture) {
            let rule =
                "CAPTURE \(MixedDrawer.keyPrefix) EVENTS An VALUES \(MixedDrawer.smallValueByteCount)"
            tasks.append("STREAM.SET \(Self.stream) \(rule)".words)
        }
    }

    package var marks: MixedMarks { history.marks }

    /// Whether no task, request or final read is outstanding.
    package var isIdle: Bool {
        tasks.isEmpty && unread.isEmpty
            && !connections.flatMap { $0?.pending ?? [] }.contains {
                if case .request = $0.purpose { true } else { false }
            }
    }

    package func hasConsumedEvents(until time: UInt64) -> Bool {
        drainedAt > time || !features.contains(.capture)
    }

    /// An operator has forced a recovery.
    package func allowCaptureGap() { history.allowCaptureGap() }

    package func note(_ corrections: CorrectionRecord) { history.corrections = corrections }

    package func start() {
        for (client, role) in Self.roles.enumerated() {
            if role == .subscriber, !features.contains(.notifications) { continue }
            if role == .consumer, !features.contains(.capture) { continue }
            pause(client)
        }
    }

    package func readAllKeys() { unread = drawer.keys }

    /// Stops all clients, and returns the first faults. Call it after ``readAllKeys()``.
    package func judge(bound: DeliveryBound, settledAt: UInt64) -> [String] {
        for client in connections.indices {
            disconnect(client)
            wakeTokens[client] += 1
        }
        return history.judge(bound: bound, settledAt: settledAt)
    }

    // MARK: Events

    package func wake(_ number: Int, token: UInt64) {
        let client = number - baseClientCount
        guard token == wakeTokens[client] else { return }
        guard let connection = connections[client] else { return connect(client) }
        let waited = now - (connection.pending.first?.sent ?? now)
        guard connection.isOpen, waited < Self.patience else {
            expectFault("times out", client)
            return disconnect(client)
        }
        pause(client)
        guard connection.pending.isEmpty else { return }
        if isWorking, generator.chance(percent: 2) { return disconnect(client) }
        send(nextCommands(of: Self.roles[client], connection), by: client)
    }

    package func connected(_ number: Int) {
        let client = number - baseClientCount
        guard let connection = connections[client] else { return }
        connection.isOpen = true
        pause(client)
        if Self.roles[client] == .subscriber {
            send(
                [
                    (
                        ["PSUBSCRIBE", Self.channelPrefix + MixedDrawer.keyPrefix + "*"],
                        .subscription
                    )
                ], by: client)
        }
        guard Self.roles[client] == .worker else { return }
        if features.contains(.staleReads), generator.chance(percent: 50) {
            let milliseconds = generator.choice(of: [40, 300])
            // The bound is by the node's clock, which may be slow.
            connection.freshness = .bounded(.milliseconds(milliseconds + milliseconds / 10))
            send([("CLIENT MAX-STALENESS \(milliseconds)".words, .greeting)], by: client)
        }
        if features.contains(.tracking), generator.chance(percent: 50) {
            (connection.cache, connection.freshness) = ([], .linearizable)
            let mode = generator.chance(percent: 30) ? "BCAST PREFIX \(MixedDrawer.keyPrefix)" : ""
            send(
                ["HELLO 3", "CLIENT TRACKING ON \(mode)"].map { ($0.words, .greeting) }, by: client)
        }
    }

    package func received(_ number: Int, _ bytes: [UInt8]) {
        let client = number - baseClientCount
        connections[client]?.reader.feed(bytes)
        do {
            while let connection = connections[client], let reply = try connection.reader.next() {
                if !takePush(reply, connection) { take(reply, connection, of: client) }
            }
        } catch {
            complain("received bytes that are not RESP: \(error)", client)
            disconnect(client)
        }
    }

    package func closed(_ number: Int) {
        expectFault("is disconnected", number - baseClientCount)
        forgetConnection(number - baseClientCount)
    }

    // MARK: Requests

    private typealias Commands = [(words: [String], purpose: Purpose)]

    private func nextCommands(of role: Role, _ connection: Connection) -> Commands {
        switch role {
        case .worker:
            let requests = isWorking ? drawer.pipeline(maySearch: connection.cache == nil) : []
            return (connection.cache == nil ? [] : [(["PING"], .ping)]) + requests.flatMap(commands)
        case .subscriber: return [(["PING"], .ping)]
        case .consumer: return [(["XRANGE", Self.stream, "(" + lastEntryID, "+"], .events)]
        case .administrator:
            return tasks.prefix(1).map { ($0, .task) }
                + unread.flatMap { commands(of: MixedRequest(direct: [.read(key: $0)])) }
        }
    }

    private func commands(of request: MixedRequest) -> Commands {
        var commands: Commands = request.commands.map { ($0, .ignored) }
        commands[commands.count - 1].purpose = .request(request, sequence: stepCount)
        stepCount += request.steps.count
        return commands
    }

    private func send(_ commands: Commands, by client: Int) {
        var bytes: [UInt8] = []
        for (words, purpose) in commands {
            bytes.append(request: words.map { .ascii($0) })
            connections[client]?.pending.append((purpose, now))
        }
        if !bytes.isEmpty { effects.append(.send(client: baseClientCount + client, bytes)) }
    }

    // MARK: Replies

    private func take(_ reply: Reply, _ connection: Connection, of client: Int) {
        guard !connection.pending.isEmpty else {
            return complain("received \(reply) unasked", client)
        }
        let (purpose, sent) = connection.pending.removeFirst()
        switch (purpose, reply) {
        case (.request(let request, let sequence), _):
            guard let replies = request.replies(in: reply) else {
                return complain("received \(reply) for \(request.steps)", client)
            }
            if case .error = reply { counts.refusedAttempts += 1 } else { counts.done += 1 }
            let isPlain = request.scripted.isEmpty && !request.isTransaction
            let reads = history.add(
                request,
                .init(connection: connection.number, sequence: sequence, sent: sent, answered: now),
                replies: replies, isPlain ? connection.freshness : .linearizable)
            for (key, _) in reads { unread.removeAll { $0 == key } }
            connection.cache? += reads.filter { request.tracks($0.key) }
        // An attempt whose reply was lost may have created the index.
        case (.task, .error(let text)) where text.starts(with: "Index already exists".utf8):
            tasks.removeFirst()
        case (_, .error(let text)):
            if Refusal(error: text) == nil { complain("received \(reply) for \(purpose)", client) }
            if case .ignored = purpose {} else { disconnect(client) }
        case (.task, _): tasks.removeFirst()
        case (.ignored, _), (.greeting, _): break
        case (.subscription, _):
            connection.subscription = history.subscribers.count
            history.subscribers.append(
                SubscriberRecord(
                    name: name(of: client), node: connection.node,
                    prefixes: [MixedDrawer.keyPrefix],
                    isAboutEvents: true, startsPerShard: features.contains(.spreadRules),
                    asked: sent, confirmed: now, aliveAt: sent))
        case (.ping, _):
            connection.aliveAt = sent
            if let record = connection.subscription { history.subscribers[record].aliveAt = sent }
        case (.events, _):
            guard case .array(let entries) = reply, !entries.isEmpty else {
                return drainedAt = sent
            }
            for words in entries.map(\.words) {
                lastEntryID = words.first ?? lastEntryID
                history.add(captured: Array(words.dropFirst()), at: now)
            }
            send([(["XTRIM", Self.stream, "MINID", lastEntryID], .ignored)], by: client)
        }
    }

    /// Returns whether `reply` is a notification or an invalidation.
    private func takePush(_ reply: Reply, _ connection: Connection) -> Bool {
        guard case .array(let parts) = reply else { return false }
        if parts.count == 2, parts[0].text == "invalidate" {
            let keys = parts[1].words
            history.marks[.invalidation] += 1
            dropCached(of: connection) { parts[1] == .null || keys.contains($0) }
            return true
        }
        guard let record = connection.subscription, case let words = reply.words, words.count == 4,
            words[0] == "pmessage"
        else { return false }
        history.marks[.notification] += 1
        history.subscribers[record].deliveries.append(
            .init(
                subject: String(words[2].dropFirst(Self.channelPrefix.count)), text: words[3],
                time: now))
        return true
    }

    /// Records the last use of cached values as reads of their own.
    private func dropCached(of connection: Connection, where isDropped: (String) -> Bool) {
        for (key, var read) in connection.cache ?? []
        where isDropped(key) && read.call.answered < connection.aliveAt {
            (read.call.sent, read.freshness) = (connection.aliveAt, .cached(node: connection.node))
            history.add(read, of: key)
        }
        connection.cache?.removeAll { isDropped($0.key) }
    }

    // MARK: Connections

    private func connect(_ client: Int) {
        connectionCount += 1
        let node = generator.below(nodeCount)
        connections[client] = Connection(number: connectionCount, node: node)
        effects.append(.connect(client: baseClientCount + client, node: node, .plain))
        setWake(client, after: .milliseconds(700))
    }

    private func disconnect(_ client: Int) {
        effects.append(.disconnect(client: baseClientCount + client))
        forgetConnection(client)
    }

    private func forgetConnection(_ client: Int) {
        guard let connection = connections[client].take() else { return }
        for case (.request(let request, let sequence), let sent) in connection.pending {
            counts.unknown += 1
            _ = history.add(
                request, .init(connection: connection.number, sequence: sequence, sent: sent),
                replies: nil, .linearizable)
        }
        dropCached(of: connection) { _ in true }
        setWake(client, after: .milliseconds(50))
    }

    private func pause(_ client: Int) {
        let isBusy = Self.roles[client] == .worker && now < burstUntil
        setWake(client, after: generator.time(in: 1...(.milliseconds(isBusy ? 150 : 500))))
    }

    private func setWake(_ client: Int, after delay: UInt64) {
        wakeTokens[client] += 1
        effects.append(
            .wake(client: baseClientCount + client, at: now + delay, token: wakeTokens[client]))
    }

    private func expectFault(_ text: String, _ client: Int) {
        if !features.contains(.faults) { complain("\(text) without any fault", client) }
    }

    private func complain(_ text: String, _ client: Int) {
        history.complain("\(name(of: client)) \(text)", at: now)
    }

    /// With the numbers that the trace has for hosts.
    private func name(of client: Int) -> String {
        "host \(nodeCount + baseClientCount + client)"
            + (connections[client].map { " at host \($0.node)" } ?? "")
    }
}
