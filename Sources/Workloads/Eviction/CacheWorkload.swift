package import Primitives
import RESP

/// Clients that write about three times as many keys as memory holds, and read them. A few of their keys must stay.
package final class CacheWorkload: FamilyWorkload {
    /// Keys of one database that have the same hash tag.
    struct Group {
        var database: DatabaseID
        /// Indices of ``CacheWorkload/keys``.
        var keys: Range<Int>
        /// Where the last redirection has sent a client.
        var node: Int?
    }

    /// What a request was sent for.
    enum Purpose {
        /// Its reply says nothing that the next one doesn't.
        case preparation
        case configuration
        /// The last request of an attempt, with the indices of the key and of the attempt in the key's history.
        case attempt(key: Int, Int)
    }

    struct Connection {
        var node: Int
        /// The sharded one is reached by the cluster listener, the others by the plain one.
        var database: DatabaseID
        var isOpen = false
        var reader = ReplyReader()
        /// The requests that are not answered yet, oldest first.
        var pending: [Purpose] = []
    }

    struct Client {
        /// An index of ``CacheWorkload/groups``.
        var group = 0
        var connection: Connection?
        /// Raised with each time that is set to wake it, so that only the last one counts.
        var token: UInt64 = 0
    }

    package static let clientCount = 4

    package var now: UInt64 = 0
    package var effects: [Workload.Effect] = []
    var generator: SeededGenerator
    var keys: [CachedKey] = []
    var groups: [Group] = []
    private var clients = Array(repeating: Client(), count: clientCount)
    private let nodes: [Address]

    /// The mean time between two pipelines of a client; `nil`: clients begin nothing new.
    package var meanPause: UInt64?
    /// Until when clients send more.
    package var burstUntil: UInt64 = 0
    /// Whether nothing is wrong, so that no write may be refused for lack of memory.
    package var isCalm = false
    /// A request that clients send instead of all others, until it has succeeded.
    package var configuration: [String]?

    package var counts = OperationCounts()
    package var marks = EvictionMarks()
    /// What no server may do, whatever else has happened.
    private var faults: [String] = []

    /// Its clients have the numbers after those of ``Workload``.
    ///
    /// - Parameters:
    ///   - plan: Says which keys may go.
    ///   - capacityByteCount: How much the whole cluster holds.
    ///   - nodes: Their client addresses.
    ///   - seed: For all that the clients draw.
    package init(plan: MemoryPlan, capacityByteCount: Int, nodes: [Address], seed: UInt64) {
        self.nodes = nodes
        generator = SeededGenerator(seed: seed)
        drawKeys(plan, capacityByteCount: capacityByteCount)
    }

    /// Whether no request waits for its reply.
    package var isIdle: Bool { clients.allSatisfy { $0.connection?.pending.isEmpty ?? true } }

    /// What is wrong with what the clients saw.
    package func judge(allowedLosses: [ClosedRange<UInt64>]) -> [String] {
        faults
            + keys.compactMap { key in
                key.history.fault(allowedLosses: allowedLosses).map { "key \(key.name) \($0)" }
            }
    }

    // MARK: Events

    package func start() {
        for client in clients.indices where clients[client].connection?.pending.isEmpty ?? true {
            pause(client)
        }
    }

    package func wake(_ number: Int, token: UInt64) {
        let client = number - baseClientCount
        guard clients[client].token == token else { return }
        if let connection = clients[client].connection,
            !connection.isOpen || !connection.pending.isEmpty
        {
            return giveUp(client)
        }
        guard meanPause != nil || configuration != nil else { return }
        if generator.chance(percent: 30) { clients[client].group = generator.below(groups.count) }
        let group = groups[clients[client].group]
        if let connection = clients[client].connection {
            if connection.database == group.database,
                group.node ?? connection.node == connection.node
            {
                return act(client, prepared: [])
            }
            effects.append(.disconnect(client: number))
        }
        let node = group.node ?? generator.below(nodes.count)
        clients[client].connection = Connection(node: node, database: group.database)
        effects.append(
            .connect(client: number, node: node, group.database.isSharded ? .cluster : .plain))
        setWake(client, after: .milliseconds(700))
    }

    package func connected(_ number: Int) {
        let client = number - baseClientCount
        clients[client].connection?.isOpen = true
        guard let database = clients[client].connection?.database else { return }
        act(client, prepared: database.number.map { [(["SELECT", "\($0)"], .preparation)] } ?? [])
    }

    package func closed(_ number: Int) { forgetConnection(number - baseClientCount) }

    package func received(_ number: Int, _ bytes: [UInt8]) {
        let client = number - baseClientCount
        clients[client].connection?.reader.feed(bytes)
        do {
            while let reply = try clients[client].connection?.reader.next() { take(reply, client) }
        } catch {
            complain(client, "received bytes that are not RESP: \(error)")
            giveUp(client)
        }
    }

    // MARK: Requests and replies

    private func act(_ client: Int, prepared: Requests) {
        let requests =
            prepared
            + (configuration.map { [($0, .configuration)] } ?? pipeline(on: clients[client].group))
        var bytes: [UInt8] = []
        for request in requests {
            bytes.append(request: request.words.map { .ascii($0) })
            clients[client].connection?.pending.append(request.purpose)
        }
        effects.append(.send(client: baseClientCount + client, bytes))
        setWake(client, after: .seconds(3))
    }

    private func take(_ reply: Reply, _ client: Int) {
        guard clients[client].connection?.pending.isEmpty == false,
            let purpose = clients[client].connection?.pending.removeFirst()
        else { return complain(client, "received what it did not ask for: \(reply)") }
        if clients[client].connection?.pending.isEmpty == true { pause(client) }
        if case .error(let text) = reply { return take(error: text, purpose, client) }
        switch purpose {
        case .preparation: break
        case .configuration: configuration = nil
        case .attempt(let key, let attempt):
            counts.done += 1
            keys[key].history.attempts[attempt].answered = now
            let isWrite = keys[key].history.attempts[attempt].written != nil
            let found =
                isWrite ? keys[key].version(foundByWrite: reply) : keys[key].version(in: reply)
            keys[key].history.attempts[attempt].found = found
            guard let found else {
                if !isWrite { complain(client, "read \(reply) of \(keys[key].name)") }
                return
            }
            let isThere = found != CachedKeyHistory.absent
            marks[!isThere ? .miss : keys[key].history.mustStay ? .protectedHit : .hit] += 1
        }
    }

    private func take(error text: [UInt8], _ purpose: Purpose, _ client: Int) {
        let line = String(decoding: text, as: UTF8.self)
        // A node may have joined and not have the metadata yet. The request is sent again.
        if case .configuration = purpose, line.hasSuffix("the cluster is not created yet") {
            return
        }
        if line.split(separator: " ").contains("OOM"), isCalm {
            complain(client, "was answered \(Reply.error(text)) while keys may go")
        }
        guard let refusal = Refusal(error: text) else {
            return complain(client, "was answered \(Reply.error(text)) to \(purpose)")
        }
        if case .moved(let host, let port) = refusal {
            groups[clients[client].group].node = nodes.firstIndex(
                of: Address(host: host, port: port))
        }
        guard case .attempt(let key, let attempt) = purpose else { return }
        guard refusal != .uncertain else { return counts.unknown += 1 }
        counts.refusedAttempts += 1
        keys[key].history.attempts[attempt].written = nil
    }

    private func complain(_ client: Int, _ text: String) {
        let host = nodes.count + baseClientCount + client
        faults.append("at \(timeText(now)), host \(host) \(text)")
    }

    // MARK: Connections

    private func giveUp(_ client: Int) {
        effects.append(.disconnect(client: baseClientCount + client))
        forgetConnection(client)
    }

    private func forgetConnection(_ client: Int) {
        for case .attempt in clients[client].connection?.pending ?? [] { counts.unknown += 1 }
        clients[client].connection = nil
        groups[clients[client].group].node = nil
        pause(client)
    }

    private func pause(_ client: Int) {
        let mean = min(meanPause ?? .max, .milliseconds(now < burstUntil ? 120 : 500))
        setWake(client, after: generator.exponentialTime(mean: mean))
    }

    private func setWake(_ client: Int, after delay: UInt64) {
        clients[client].token += 1
        effects.append(
            .wake(
                client: baseClientCount + client, at: now + delay,
                token: clients[client].token))
    }
}
