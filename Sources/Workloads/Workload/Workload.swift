package import NodeProtocol
package import Primitives
import RESP

/// Eight clients, their keys and what they saw.
///
/// Each client does one action at a time: a command, or a pipeline of up to six on one connection. It
/// retries what was certainly refused; the outcome of the rest is unknown. Every other client uses the
/// cluster listener, and learns the slots' nodes from redirections alone. The others are plain clients:
/// they ask any node for keys of whole databases, or through a sharded database 0 for keys that the first
/// kind asks for too, and change the database within a pipeline.
package struct Workload: Sendable {
    /// What a client asks of the world.
    package enum Effect: Sendable {
        /// Connect the client to the node of this index; answered by `connected` or `closed`.
        case connect(client: Int, node: Int, ListenerKind)
        case send(client: Int, [UInt8])
        /// Close the client's connection; no `closed` follows.
        case disconnect(client: Int)
        /// Call ``Workload/wake(client:token:now:into:)`` at this time.
        case wake(client: Int, at: UInt64, token: UInt64)
    }

    /// How clients behave at present.
    package enum Pace: Equatable, Sendable {
        /// As many actions as there is time for, with a mean pause between those of one client.
        case steady(meanPause: UInt64)
        /// The same, of reads alone.
        case reading(meanPause: UInt64)
        /// No new actions.
        case quiet

        fileprivate var meanPause: UInt64? {
            switch self {
            case .steady(let mean), .reading(let mean): mean
            case .quiet: nil
            }
        }

        fileprivate var isReading: Bool {
            switch self {
            case .reading: true
            case .steady, .quiet: false
            }
        }
    }

    private var clients: [Client]
    package private(set) var partitions: [Partition] = []
    /// The partitions that are in use, by place.
    private var active: [Int] = []
    private var generator: SeededGenerator
    private var serial = 0
    private let nodes: [Address]
    package private(set) var counts = OperationCounts()
    package var pace = Pace.quiet
    /// The longest that an action took from its first attempt to its last reply, of those begun
    /// since the last ``resetLongestAction()``.
    package private(set) var longestAction: UInt64 = 0
    /// Whether the time for which a client asks to block adds to its patience. Otherwise a pipeline of blocking reads can use it up.
    package var excusesBlocking = false
    /// Replies that no server may give.
    package private(set) var faults: [String] = []
    /// How long a client tries before it gives an action up.
    private let patience: UInt64 = .seconds(3)
    /// Whether clients never close their connections while their requests wait to be served.
    package var areClientsPatient = false
    private let kinds: [PartitionKind]
    /// Where keys may be evicted, which those of partitions must not be.
    private let memory: MemoryPlan?
    private let keyPrefix: String
    /// Whether all clients use database 0 of the standalone port, and send ``SpreadRequest``s.
    private let hasSpreadKeys: Bool
    package private(set) var spreadMarks = SpreadMarks()
    /// Whether it is a fault if a request is refused because its keys are changing shards.
    package var expectsCustody = false
    /// Whether streams with delayed entries may change shards. Their due times are IDs, and so need shard clocks that agree.
    package var spreadsSchedules = false
    /// What database 0 of plain clients is; `nil` if all clients use the cluster listener.
    private let plainDatabaseZero: DatabaseID?
    /// Plain clients use the databases below this number.
    private let databaseCount: Int
    /// Whether ``endings`` are kept.
    private let keepsEndings: Bool
    private var endings: [Ending] = []

    /// Clients that may connect to any of `nodes`, given by their client addresses.
    package init(
        clientCount: Int, nodes: [Address], activeCount: Int, kinds: [PartitionKind],
        plainDatabaseZero: DatabaseID?, seed: UInt64, keyPrefix: String = "p",
        keepsEndings: Bool = false, memory: MemoryPlan? = nil,
        hasSpreadKeys: Bool = false, databaseCount: Int = DatabaseID.wholeCount
    ) {
        (self.kinds, self.databaseCount) = (kinds, databaseCount)
        (self.memory, self.hasSpreadKeys) = (memory, hasSpreadKeys)
        self.keyPrefix = keyPrefix
        self.keepsEndings = keepsEndings
        self.plainDatabaseZero = plainDatabaseZero
        clients = Array(repeating: Client(), count: clientCount)
        self.nodes = nodes
        generator = SeededGenerator(seed: seed)
        for place in 0..<activeCount { active.append(addPartition(at: place)) }
    }

    /// Whether a client, or a place for a partition, is one of those for the plain listener.
    package func isPlain(_ number: Int) -> Bool {
        hasSpreadKeys || plainDatabaseZero != nil && number % 2 == 1
    }

    /// A client that may ask for the keys of a partition.
    package func client(of partition: Int, _ number: Int) -> Int {
        let isSharded = partitions[partition].database.isSharded
        if hasSpreadKeys || isSharded && plainDatabaseZero?.isSharded ?? true {
            return number % clients.count
        }
        let half = number % (clients.count / 2)
        return 2 * half + (isSharded ? 0 : 1)
    }

    package var clientCount: Int { clients.count }

    /// Whether no client has anything under way.
    package var isIdle: Bool {
        clients.allSatisfy { $0.waiting.isEmpty && $0.sent.isEmpty }
    }

    package mutating func resetLongestAction() { longestAction = 0 }

    /// The attempts that have ended since the last call.
    package mutating func takeEndings() -> [Ending] {
        defer { endings.removeAll() }
        return endings
    }

    /// Takes what is known of keys that clients have left, except those left last.
    ///
    /// What clients still do with such keys begins a history of its own.
    ///
    /// - Parameter newestCount: So many of the newest partitions keep theirs.
    /// - Returns: The partitions' numbers and histories.
    package mutating func takeHistories(
        exceptNewest newestCount: Int
    ) -> [(partition: Int, history: [HistoryEntry])] {
        let old = partitions.indices.dropLast(newestCount).filter { partition in
            !partitions[partition].history.isEmpty && !active.contains(partition)
                && !clients.contains { $0.uses(partition) }
        }
        return old.map { partition in
            defer { partitions[partition].history = [] }
            return (partition, partitions[partition].history)
        }
    }

    // MARK: Events

    /// A client's pause or patience is over.
    package mutating func wake(
        client: Int, token: UInt64, now: UInt64, into effects: inout [Effect]
    ) {
        guard clients[client].token == token else { return }
        switch clients[client].phase {
        case .thinking:
            if clients[client].waiting.isEmpty { begin(client, now) }
            proceed(client, now, &effects)
        case .waiting where !clients[client].rest.isEmpty:
            // What was refused waits until all is answered.
            let refused = clients[client].waiting
            clients[client].waiting = clients[client].rest
            clients[client].rest = []
            transmit(client, now, &effects)
            clients[client].waiting = refused
        case .connecting, .waiting: abandonConnection(client, now, &effects)
        }
    }

    /// Begins the actions of all clients, after a pause each.
    package mutating func start(now: UInt64, into effects: inout [Effect]) {
        for client in clients.indices where clients[client].phase == .thinking {
            pause(client, now, &effects)
        }
    }

    package mutating func connected(client: Int, now: UInt64, into effects: inout [Effect]) {
        guard clients[client].phase == .connecting else { return }
        clients[client].reader = ReplyReader()
        transmit(client, now, &effects)
    }

    /// The connection is gone, or could not be made.
    package mutating func closed(client: Int, now: UInt64, into effects: inout [Effect]) {
        let phase = clients[client].phase
        clients[client].node = nil
        guard phase != .thinking else { return }
        loseSent(client)
        clients[client].target = generator.below(nodes.count)
        finishOrRetry(client, now, &effects)
    }

    package mutating func received(
        client: Int, _ bytes: [UInt8], now: UInt64, into effects: inout [Effect]
    ) {
        clients[client].reader.feed(bytes)
        do {
            while let reply = try clients[client].reader.next() {
                take(reply, client, now)
            }
        } catch {
            faults.append("client \(client) received bytes that are not RESP: \(error)")
            abandonConnection(client, now, &effects)
            return
        }
        let isWhole =
            clients[client].answeredCount == clients[client].sent.count
            && clients[client].rest.isEmpty
        guard clients[client].phase == .waiting, isWhole else { return }
        clients[client].sent.removeAll()
        clients[client].answeredCount = 0
        clients[client].previous.removeAll()
        finishOrRetry(client, now, &effects)
    }

    // MARK: Actions

    private mutating func addPartition(at place: Int) -> Int {
        let number = partitions.count
        var kind = kinds[number % kinds.count]
        // Each order of pushes is another state, which makes a long history hard to judge.
        let operationCount = generator.number(in: kind == .list ? 15...25 : 30...60)
        var database =
            isPlain(place)
            ? database(hasSpreadKeys ? 0 : generator.below(databaseCount))
            : DatabaseID.sharded
        // Only where keys are sharded can streams be.
        if kind == .sharded, plainDatabaseZero?.isSharded ?? true { database = .sharded }
        if kind == .sharded, !database.isSharded { kind = .queue }
        if let memory {
            (kind, database) = memory.placement(of: kind, in: database, number: number)
        }
        partitions.append(
            Partition(
                number: number, kind: kind, operationCount: operationCount, database: database,
                prefix: keyPrefix))
        if hasSpreadKeys {
            partitions[number].names = SpreadRequest.names(
                count: partitions[number].names.count, number: number,
                staysHome: kind == .delayed && !spreadsSchedules, &generator)
        }
        return number
    }

    /// What a plain client gets by this number.
    private func database(_ number: Int) -> DatabaseID {
        number == 0 ? plainDatabaseZero ?? .sharded : .whole(number)
    }

    private mutating func begin(_ client: Int, _ now: UInt64) {
        guard pace.meanPause != nil else { return }
        var length = generator.chance(percent: 25) ? generator.number(in: 2...6) : 1
        var place = self.place(for: client)
        // Nodes batch only pipelines that have nothing but brief reads.
        let onlyReads =
            hasSpreadKeys
            && [.register, .counter, .expiring].contains(partitions[active[place]].kind)
            && generator.chance(percent: 30)
        if onlyReads { length = generator.number(in: 2...3) }
        var attempts: [Attempt] = []
        for _ in 0..<length {
            if !onlyReads, generator.chance(percent: 15) { place = self.place(for: client) }
            let partition = active[place]
            var operation =
                pace.isReading || onlyReads
                ? partitions[partition].nextRead(generator: &generator)
                : partitions[partition].nextOperation(
                    generator: &generator, serial: &serial, client: client)
            // With a period of a millisecond, it would fill a small node with entries that can't be evicted.
            while memory != nil, case .any(let words) = operation,
                words.contains(.ascii("stream.every"))
            {
                operation = partitions[partition].nextOperation(
                    generator: &generator, serial: &serial, client: client)
            }
            if hasSpreadKeys {
                operation = SpreadRequest.servable(operation, names: partitions[partition].names)
            }
            attempts.append(Attempt(partition: partition, operation: operation, isBare: onlyReads))
            // Readers stay with the keys that were written before they began.
            if !pace.isReading { partitions[partition].remainingCount -= 1 }
            if partitions[partition].remainingCount <= 0 {
                active[place] = addPartition(at: place)
            }
        }
        clients[client].waiting = attempts
        let blocking = attempts.reduce(0) { $0 + ($1.operation?.waitMilliseconds ?? 0) }
        clients[client].deadline = now + patience + (excusesBlocking ? .milliseconds(blocking) : 0)
        clients[client].target = nil
    }

    private mutating func place(for client: Int) -> Int {
        let seesAll = isPlain(client) ? plainDatabaseZero?.isSharded : plainDatabaseZero == nil
        if hasSpreadKeys || seesAll ?? false { return generator.below(active.count) }
        return 2 * generator.below(active.count / 2) + (isPlain(client) ? 1 : 0)
    }

    /// Makes one client read each of some partitions, so that their final contents are judged too.
    ///
    /// - Parameters:
    ///   - numbers: Those of the partitions.
    ///   - patience: How long the clients try.
    ///   - now: The virtual time.
    ///   - effects: What the world must do is appended.
    package mutating func readPartitions(
        _ numbers: Range<Int>, patience: UInt64, now: UInt64, into effects: inout [Effect]
    ) {
        for partition in numbers {
            let client = client(of: partition, partition)
            let operations = partitions[partition].finalOperations(
                serial: &serial, client: client)
            for operation in operations {
                clients[client].waiting.append(
                    Attempt(partition: partition, operation: operation))
            }
        }
        for client in clients.indices where !clients[client].waiting.isEmpty {
            clients[client].deadline = now + patience
            if clients[client].phase == .thinking { proceed(client, now, &effects) }
        }
    }

    /// Makes some clients set the keys of the partitions that are about expiry.
    package mutating func setExpiringKeys(
        milliseconds: Int, now: UInt64, into effects: inout [Effect]
    ) {
        for partition in active where partitions[partition].kind == .expiring {
            serial += 1
            attempt(
                .setExpiring(key: 0, value: .ascii("v\(serial)"), milliseconds: milliseconds),
                partition: partition,
                client: client(of: partition, generator.below(clients.count)), patience: patience,
                now: now, into: &effects)
        }
    }

    /// Makes a client try one operation until it is done or `patience` is over.
    package mutating func attempt(
        _ operation: Operation, partition: Int, client: Int, patience: UInt64, now: UInt64,
        into effects: inout [Effect]
    ) {
        clients[client].waiting.append(Attempt(partition: partition, operation: operation))
        clients[client].deadline = now + patience
        if clients[client].phase == .thinking { proceed(client, now, &effects) }
    }

    private mutating func proceed(_ client: Int, _ now: UInt64, _ effects: inout [Effect]) {
        dropUnwatched(client)
        guard let first = clients[client].waiting.first else {
            pause(client, now, &effects)
            return
        }
        let slot = partitions[first.partition].slot
        let known = isPlain(client) ? clients[client].node : clients[client].route[slot]
        let target = clients[client].target ?? known ?? generator.below(nodes.count)
        clients[client].target = target
        if clients[client].node == target {
            transmit(client, now, &effects)
            return
        }
        if clients[client].node != nil { effects.append(.disconnect(client: client)) }
        clients[client].node = nil
        clients[client].watchNumber += 1
        dropUnwatched(client)
        guard !clients[client].waiting.isEmpty else { return pause(client, now, &effects) }
        clients[client].node = target
        clients[client].phase = .connecting
        clients[client].reader = ReplyReader()
        clients[client].database = plainDatabaseZero ?? .sharded
        effects.append(
            .connect(client: client, node: target, isPlain(client) ? .plain : .cluster))
        setWake(client, at: now + .milliseconds(700), &effects)
    }

    /// Drops what rests on keys that the connection doesn't watch any more.
    private mutating func dropUnwatched(_ client: Int) {
        let present = clients[client].watchNumber
        clients[client].waiting.removeAll { $0.watchNumber.map { $0 != present } ?? false }
    }

    /// Sends all that waits, as one pipeline; of a plain client's at times only the beginning.
    private mutating func transmit(_ client: Int, _ now: UInt64, _ effects: inout [Effect]) {
        var bytes: [UInt8] = []
        if clients[client].waiting.count > 1, isPlain(client),
            clients[client].waiting.allSatisfy({ $0.watchNumber == nil }),
            generator.chance(percent: 50)
        {
            clients[client].rest = Array(clients[client].waiting[1...])
            clients[client].waiting.removeSubrange(1...)
        }
        for var attempt in clients[client].waiting {
            let partition = attempt.partition
            guard let operation = attempt.operation,
                attempt.watchNumber ?? clients[client].watchNumber == clients[client].watchNumber
            else { continue }
            select(partitions[partition].database, client, &bytes)
            let names = partitions[partition].names
            if hasSpreadKeys {
                // Random commands can build a value of 100 kB. With parts of a few hundred bytes, a script needs seconds to borrow it.
                let fitsScript =
                    partitions[partition].kind != .anything
                    && SpreadRequest.fitsScript(
                        operation, after: partitions[partition].history, now: now)
                attempt.request = SpreadRequest(
                    operation, names: names, fitsScript: fitsScript, isBare: attempt.isBare,
                    &generator)
            }
            prepare(operation, of: &attempt, client, &bytes)
            bytes.append(request: attempt.request?.arguments ?? operation.arguments(names: names))
            attempt.entry = partitions[partition].history.count
            attempt.node = clients[client].node ?? 0
            partitions[partition].history.append(
                HistoryEntry(
                    client: client, operation: operation, invoked: now,
                    predecessor: clients[client].predecessor(of: attempt)))
            clients[client].previous[partition] = attempt.entry
            clients[client].sent.append(attempt)
        }
        clients[client].waiting.removeAll()
        clients[client].phase = .waiting
        effects.append(.send(client: client, bytes))
        let isWhole = clients[client].rest.isEmpty
        let pause: UInt64 =
            isWhole
            ? replyPatience(of: client)
            : generator.time(in: .microseconds(100)...(.milliseconds(300)))
        setWake(client, at: now + pause, &effects)
    }

    /// How long a client waits for replies before it closes the connection: at times only for a part of the time
    /// for which it has asked the node to wait.
    private mutating func replyPatience(of client: Int) -> UInt64 {
        var milliseconds = 0
        for attempt in clients[client].sent {
            milliseconds += attempt.operation?.waitMilliseconds ?? 0
        }
        if milliseconds > 0, !areClientsPatient, generator.chance(percent: 12) {
            return generator.time(in: .milliseconds(1)...(.milliseconds(milliseconds)))
        }
        // The requests of a pipeline may each take their time.
        let turns = areClientsPatient ? min(clients[client].sent.count, 4) : 1
        return .milliseconds(2_500 * turns + milliseconds)
    }

    /// Changes a plain connection's database where the next request is for another one.
    private mutating func select(
        _ database: DatabaseID, _ client: Int, _ bytes: inout [UInt8]
    ) {
        guard isPlain(client), database != clients[client].database else { return }
        clients[client].database = database
        bytes.append(request: [.ascii("SELECT"), .ascii("\(database.number ?? 0)")])
        clients[client].sent.append(
            Attempt(partition: 0, operation: nil, preparedReply: .simple(.ascii("OK"))))
    }

    /// Sends what comes before the last request of an operation.
    private mutating func prepare(
        _ operation: Operation, of attempt: inout Attempt, _ client: Int, _ bytes: inout [UInt8]
    ) {
        let preparation =
            attempt.request?.preparation
            ?? operation.preparation(names: partitions[attempt.partition].names)
        for (arguments, reply) in preparation {
            bytes.append(request: arguments)
            clients[client].sent.append(
                Attempt(partition: attempt.partition, operation: nil, preparedReply: reply))
        }
        switch operation {
        case .getWatched:
            clients[client].watchNumber += 1
            attempt.watchNumber = clients[client].watchNumber
        case .transaction, .setIfUnchanged, .once: clients[client].watchNumber += 1
        default: if attempt.request?.isWrapped == true { clients[client].watchNumber += 1 }
        }
    }

    private mutating func take(_ reply: Reply, _ client: Int, _ now: UInt64) {
        let index = clients[client].answeredCount
        guard index < clients[client].sent.count else {
            faults.append("client \(client) received a reply that it did not ask for: \(reply)")
            return
        }
        clients[client].answeredCount += 1
        let attempt = clients[client].sent[index]
        let reply = attempt.request?.unwrap(reply) ?? reply
        if expectsCustody, case .error(let text) = reply,
            text.starts(with: "TRYAGAIN the request's keys are changing shards".utf8)
        {
            faults.append(
                "without any fault, client \(client) was answered \(reply) at \(now / 1_000)")
        }
        guard let operation = attempt.operation else {
            return takePrepared(reply, attempt, client)
        }
        let isPrepared = !clients[client].isUnprepared
        clients[client].isUnprepared = false
        guard let entry = attempt.entry else {
            preconditionFailure("attempt \(attempt) was never sent")
        }
        if case .error(let text) = reply, let refusal = Refusal(error: text) {
            note(attempt, at: now, text)
            refuse(attempt, entry: entry, refusal, client)
            return
        }
        note(attempt, at: now)
        partitions[attempt.partition].history[entry].reply = reply
        partitions[attempt.partition].history[entry].returned = now
        counts.done += 1
        for path in attempt.request?.paths ?? [] {
            spreadMarks[path] += 1
            if path == .undeclaredKeys, index + 1 < clients[client].sent.count {
                spreadMarks[.behindScript] += 1
            }
            if case .setIfUnchanged = operation, reply == .null { spreadMarks[.watchConflict] += 1 }
        }
        if let node = clients[client].node {
            clients[client].route[partitions[attempt.partition].slot] = node
        }
        clients[client].redirection = nil
        guard case .getWatched(let key) = operation, isPrepared else { return }
        var seen: [UInt8]?
        if case .bulk(let value) = reply { seen = value }
        let number = seen.flatMap { Int64(String(decoding: $0, as: UTF8.self)) } ?? 0
        clients[client].waiting.append(
            Attempt(
                partition: attempt.partition,
                operation: .setIfUnchanged(key: key, seen: seen, value: .ascii("\(number + 1)")),
                watchNumber: attempt.watchNumber))
    }

    /// Takes the reply to a request that only prepares the next one.
    private mutating func takePrepared(_ reply: Reply, _ attempt: Attempt, _ client: Int) {
        if reply == attempt.preparedReply { return }
        guard case .error(let text) = reply, let refusal = Refusal(error: text) else {
            faults.append("client \(client) was answered \(reply) before its command")
            return
        }
        clients[client].isUnprepared = true
        if case .moved(let host, let port) = refusal {
            clients[client].redirection = nodes.firstIndex(of: Address(host: host, port: port))
        }
    }

    private mutating func refuse(
        _ attempt: Attempt, entry: Int, _ refusal: Refusal, _ client: Int
    ) {
        switch refusal {
        case .uncertain:
            counts.unknown += 1
            repeatOnce(attempt, client)
        case .notDone, .moved:
            counts.refusedAttempts += 1
            partitions[attempt.partition].history[entry].isRefused = true
            // With a refused EXEC the watched keys are forgotten too.
            if case .setIfUnchanged? = attempt.operation {
                counts.refused += 1
                if refusal != .notDone || clients[client].redirection != nil {
                    counts.redirected += 1
                }
            } else {
                clients[client].waiting.append(
                    Attempt(partition: attempt.partition, operation: attempt.operation))
            }
            guard case .moved(let host, let port) = refusal else {
                clients[client].target =
                    clients[client].redirection ?? generator.below(nodes.count)
                clients[client].redirection = nil
                return
            }
            if isPlain(client) {
                faults.append("plain client \(client) was sent to \(host):\(port)")
            }
            guard let node = nodes.firstIndex(of: Address(host: host, port: port)) else {
                faults.append("client \(client) was sent to \(host):\(port), which is no node")
                return
            }
            clients[client].target = node
            clients[client].route[partitions[attempt.partition].slot] = node
        }
    }

    private mutating func note(_ attempt: Attempt, at time: UInt64?, _ error: [UInt8]? = nil) {
        guard keepsEndings, let entry = attempt.entry else { return }
        endings.append(
            Ending(
                partition: attempt.partition, entry: entry, node: attempt.node, time: time,
                error: error))
    }

    /// Tries a transaction again though it may be done: that is what its `ONCE` is for.
    private mutating func repeatOnce(_ attempt: Attempt, _ client: Int) {
        guard case .once? = attempt.operation else { return }
        clients[client].waiting.append(
            Attempt(partition: attempt.partition, operation: attempt.operation))
    }

    /// What was sent and not answered has an unknown outcome.
    private mutating func loseSent(_ client: Int) {
        let lost = clients[client].sent[clients[client].answeredCount...]
        counts.unknown += lost.count { $0.operation != nil }
        for attempt in lost {
            note(attempt, at: nil)
            repeatOnce(attempt, client)
        }
        clients[client].sent.removeAll()
        clients[client].answeredCount = 0
        clients[client].previous.removeAll()
        // What was not sent is tried again.
        clients[client].waiting += clients[client].rest
        clients[client].rest = []
    }

    private mutating func abandonConnection(
        _ client: Int, _ now: UInt64, _ effects: inout [Effect]
    ) {
        effects.append(.disconnect(client: client))
        clients[client].node = nil
        loseSent(client)
        clients[client].target = generator.below(nodes.count)
        finishOrRetry(client, now, &effects)
    }

    private mutating func finishOrRetry(
        _ client: Int, _ now: UInt64, _ effects: inout [Effect]
    ) {
        clients[client].phase = .thinking
        if !clients[client].waiting.isEmpty, now >= clients[client].deadline {
            counts.refused += clients[client].waiting.count
            clients[client].waiting.removeAll()
        }
        guard !clients[client].waiting.isEmpty else {
            let begun = clients[client].deadline - min(patience, clients[client].deadline)
            longestAction = max(longestAction, now - min(begun, now))
            pause(client, now, &effects)
            return
        }
        setWake(
            client, at: now + generator.time(in: .milliseconds(1)...(.milliseconds(80))),
            &effects)
    }

    private mutating func pause(_ client: Int, _ now: UInt64, _ effects: inout [Effect]) {
        clients[client].phase = .thinking
        guard let mean = pace.meanPause else { return }
        setWake(client, at: now + generator.exponentialTime(mean: mean), &effects)
    }

    private mutating func setWake(_ client: Int, at time: UInt64, _ effects: inout [Effect]) {
        clients[client].token += 1
        effects.append(.wake(client: client, at: time, token: clients[client].token))
    }
}
