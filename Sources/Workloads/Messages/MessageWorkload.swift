import Primitives
import RESP

/// Clients that publish, subscribe, listen to keyspace events and cache what they read, on any node and both listeners.
///
/// Each write appends its number to one of a few keys. So a key's length is its version, and its last value tells which
/// writes were committed and in what order, also of those that were never answered.
package final class MessageWorkload: FamilyWorkload {
    /// A request, transaction or script that changes one key.
    struct Write: Sendable {
        var key: String
        /// The keyspace events that it causes at once.
        var events: [String]
        /// The numbers of what it publishes.
        var messages: Range<Int>
        var sent: UInt64
        var answered = HistoryEntry.openEnd
        var isRefused = false
    }

    package static let roles: [MessageClient.Role] = [
        .writer, .writer, .writer, .subscriber, .subscriber, .subscriber, .subscriber,
        .eventSubscriber, .eventSubscriber, .tracker, .tracker, .tracker, .inspector,
    ]
    static let channels = ["c0", "c1", "c2"]
    /// Keys that begin with `k` are sharded, those with `w` are in whole database 1. After that letter, short-lived keys
    /// have an `x` and the number of their only write.
    package static let shardedKeys = ["k0", "k1", "k2"]
    package static let wholeKeys = ["w0", "w1"]

    let clients: [MessageClient]
    let nodeCount: Int
    /// Whether plain clients reach the sharded database.
    let isPlainSharded: Bool
    var generator: SeededGenerator
    package var now: UInt64 = 0
    package var effects: [Workload.Effect] = []
    private var connectionCount = 0

    /// Whether nothing is wrong, so that nobody may be disconnected and no outcome unknown.
    package var isCalm = false
    /// The only node that has a fault. The subscribers of the others must stay connected.
    package var failingNode: Int?
    /// Whether clients begin nothing new. They still send `PING`.
    package var isQuiet = false
    /// Until when writers send more.
    package var burstUntil: UInt64 = 0
    /// What the inspector still has to get an answer to, and the answers so far.
    package var inspections: [[String]] = []
    package var inspected: [Reply] = []

    var writes: [Write] = []
    var publications: [MessageHistory.Publication] = []
    var records: [SubscriberRecord] = []
    var tracking = TrackingHistory()
    package var counts = OperationCounts()
    package var marks = MessageMarks()
    /// What no server may do, whatever else has happened.
    var faults: [String] = []

    /// Its clients have the numbers after those of ``Workload``.
    package init(nodeCount: Int, isPlainSharded: Bool, seed: UInt64) {
        clients = Self.roles.enumerated().map {
            MessageClient(number: baseClientCount + $0.offset, role: $0.element)
        }
        self.nodeCount = nodeCount
        self.isPlainSharded = isPlainSharded
        generator = SeededGenerator(seed: seed)
    }

    /// Whether no write waits for its reply.
    package var isIdle: Bool {
        clients.allSatisfy { $0.role != .writer || $0.connection?.pending.isEmpty ?? true }
    }

    // MARK: Events

    package func start(where isChosen: (MessageClient.Role) -> Bool) {
        for client in clients where isChosen(client.role) { pause(client) }
    }

    package func wake(_ number: Int, token: UInt64) {
        let client = client(number)
        guard client.token == token else { return }
        guard let connection = client.connection else { return connect(client) }
        // Subscribers outwait the node, which gives up after 5 s.
        let patience: UInt64 = client.role == .writer ? .seconds(3) : .seconds(7)
        if !connection.isOpen || now - (connection.pending.first?.sent ?? now) > patience {
            if isCalm { complain(client, "waits in vain while nothing is wrong") }
            return disconnect(client)
        }
        pause(client)
        act(client, connection)
    }

    package func connected(_ number: Int) {
        let client = client(number)
        client.connection?.isOpen = true
        guard let connection = client.connection else { return }
        pause(client)
        greet(client, connection)
    }

    /// The connection is gone, or could not be made.
    package func closed(_ number: Int) {
        let client = client(number)
        if isCalm, client.connection?.isOpen == true {
            complain(client, "is disconnected while nothing is wrong")
        }
        if let failingNode, let connection = client.connection, connection.node != failingNode,
            !connection.subscriptions.isEmpty, !connection.isSubscriptionRefused
        {
            complain(client, "is disconnected by the failure of host \(failingNode)")
        }
        forgetConnection(client)
    }

    package func received(_ number: Int, _ bytes: [UInt8]) {
        let client = client(number)
        client.connection?.reader.feed(bytes)
        do {
            while let reply = try client.connection?.reader.next() { take(reply, client) }
        } catch {
            complain(client, "received bytes that are not RESP: \(error)")
            disconnect(client)
        }
    }

    // MARK: Connections

    func send(
        _ requests: [(words: [String], purpose: MessageClient.Purpose)], _ client: MessageClient
    ) {
        var bytes: [UInt8] = []
        for request in requests {
            bytes.append(request: request.words.map { .ascii($0) })
            client.connection?.pending.append((request.purpose, now))
        }
        if !bytes.isEmpty { effects.append(.send(client: client.number, bytes)) }
    }

    func disconnect(_ client: MessageClient) {
        effects.append(.disconnect(client: client.number))
        forgetConnection(client)
    }

    func complain(_ client: MessageClient, _ text: String) {
        faults.append("at \(timeText(now)), \(name(of: client)) \(text)")
    }

    /// With the numbers that the trace has for hosts.
    func name(of client: MessageClient) -> String {
        let place = client.connection.map { " on the \($0.listener) listener of host \($0.node)" }
        return "host \(nodeCount + client.number)" + (place ?? "")
    }

    private func client(_ number: Int) -> MessageClient {
        clients[number - baseClientCount]
    }

    private func connect(_ client: MessageClient) {
        var isSharded = generator.chance(percent: 60)
        if client.role == .inspector {
            guard let next = inspections.first else { return }
            isSharded = !Self.wholeKeys.contains(next[1])
        } else if isQuiet {
            return
        }
        let isPlain = !isSharded || isPlainSharded && generator.chance(percent: 60)
        connectionCount += 1
        let connection = MessageClient.Connection(
            number: connectionCount, node: generator.below(nodeCount),
            listener: isPlain ? .plain : .cluster, isSharded: isSharded)
        client.connection = connection
        effects.append(.connect(client: client.number, node: connection.node, connection.listener))
        setWake(client, after: .milliseconds(700))
    }

    private func forgetConnection(_ client: MessageClient) {
        for case (.write, _) in client.connection?.pending ?? [] { counts.unknown += 1 }
        client.connection = nil
        setWake(client, after: generator.time(in: .milliseconds(1)...(.milliseconds(80))))
    }

    private func pause(_ client: MessageClient) {
        let longest =
            switch client.role {
            case .writer: now < burstUntil ? 120 : 400
            case .tracker: 200
            case .subscriber, .eventSubscriber, .inspector: 500
            }
        setWake(client, after: generator.time(in: 1...(.milliseconds(longest))))
    }

    private func setWake(_ client: MessageClient, after delay: UInt64) {
        client.token += 1
        effects.append(.wake(client: client.number, at: now + delay, token: client.token))
    }
}
