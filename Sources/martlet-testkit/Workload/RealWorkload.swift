import Client
import EventLoop
import Primitives
import Workloads

/// Runs the simulator's workload on real connections to real nodes.
///
/// Times are counted from when it is made. Confined to the thread that makes it.
final class RealWorkload: WorkloadHost {
    /// Where a node is reached.
    struct Node {
        var cluster: Endpoint
        /// `nil` if no client uses it.
        var plain: Endpoint?
    }

    /// A listener, resolved once so that reconnecting never blocks the loop.
    struct Endpoint {
        let address: Address
        let resolved: [SocketAddress]

        init(_ address: Address, on loop: Loop) throws(SystemError) {
            self.address = address
            resolved = try loop.resolveNow(address)
        }
    }

    private struct Connection {
        let dialer: Dialer
        var socket: TCPConnection?
        /// What the socket hasn't taken yet.
        var unsent: [UInt8] = []
    }

    /// How long the nodes may take after the last fault until they serve all keys again.
    private static let healingBound: UInt64 = .seconds(60)
    /// Work queues take a few seconds each to drain.
    private static let drainedQueueCount = 2
    /// How many partitions are read at a time in the end.
    private static let readCount = 500
    /// How many partitions have their histories in memory: more than are in use, and the last ones of each kind.
    private static let newestCount = 100

    /// A loaded machine may stand still for a while, and then so do its clients.
    let bounds = ServingBounds(
        operation: .seconds(10), waiting: .seconds(5), spacing: .milliseconds(800))
    var workload: Workload
    private(set) var violations: [WorkloadViolation] = []
    /// By `CLOCK_MONOTONIC`.
    let start = SystemClock.monotonicNanoseconds()

    private let loop: Loop
    private let nodes: [Node]
    private var connections: [Connection?]
    private let timers: [LoopTimer]
    private let turnTimer: LoopTimer
    private let log: AttemptLog?
    private let archive: HistoryArchive
    private var nextArchiving: UInt64 = 0

    /// - Parameters:
    ///   - workload: It has not begun.
    ///   - nodes: Those of the workload, in the same order.
    ///   - loop: Of this thread.
    ///   - log: Gets every attempt.
    ///   - archive: Keeps what memory needn't.
    init(
        _ workload: Workload, nodes: [Node], loop: Loop, log: AttemptLog?, archive: HistoryArchive
    ) {
        self.workload = workload
        self.nodes = nodes
        self.loop = loop
        self.log = log
        self.archive = archive
        connections = Array(repeating: nil, count: workload.clientCount)
        timers = (0..<workload.clientCount).map { _ in LoopTimer(loop: loop) }
        turnTimer = LoopTimer(loop: loop)
    }

    var now: UInt64 { SystemClock.monotonicNanoseconds() - start }

    var isFaultless: Bool { violations.isEmpty }

    func violate(_ violation: WorkloadViolation) { violations.append(violation) }

    func run(until time: UInt64) {
        let present = now
        let rest = time > present ? time - present : 0
        turnTimer.start(milliseconds: Int(rest / .milliseconds(1)) + 1) { [loop] in loop.stop() }
        loop.run()
        let endings = workload.takeEndings()
        log?.write(endings, of: workload, start: start)
    }

    // MARK: The whole run

    /// Has the clients work until there are no more faults.
    ///
    /// - Parameters:
    ///   - meanPause: Between two actions of a client.
    ///   - isOver: Asked some fifty times a second.
    /// - Throws: The system's error when there is no room for what is known of old keys.
    func work(meanPause: UInt64, until isOver: () -> Bool) throws(SystemError) {
        workload.pace = .steady(meanPause: meanPause)
        withWorkload { workload, now, effects in workload.start(now: now, into: &effects) }
        while !isOver() {
            run(until: now + .milliseconds(20))
            guard now >= nextArchiving else { continue }
            try archiveHistories()
            nextArchiving = now + .seconds(1)
        }
    }

    private func archiveHistories() throws(SystemError) {
        for (partition, history) in workload.takeHistories(exceptNewest: Self.newestCount) {
            try archive.add(history, of: partition)
        }
    }

    /// A partition with all that clients saw of it.
    func partition(_ number: Int) throws(SystemError) -> Partition {
        var partition = workload.partitions[number]
        partition.history = try archive.history(of: number, with: partition.history)
        return partition
    }

    /// After the last fault: lets everything come to its end, and looks at what is left.
    func settle() throws(SystemError) {
        workload.areClientsPatient = true
        guard waitForIdle(), try readEverything() else { return }
        let doneCount = workload.counts.done
        _ = checkLines()
        _ = checkLockLine()
        drainQueues(atMost: Self.drainedQueueCount)
        if isFaultless, workload.counts.done > doneCount { _ = try readEverything() }
    }

    /// Reads what is left under all keys.
    ///
    /// - Returns: Whether all of it could be read.
    private func readEverything() throws(SystemError) -> Bool {
        let all = workload.partitions.indices
        for first in stride(from: 0, to: all.count, by: Self.readCount) {
            // When the first could be read, the cluster is whole again.
            let patience = first == 0 ? Self.healingBound : bounds.operation
            guard try read(first..<min(first + Self.readCount, all.count), patience: patience)
            else { return false }
            try archiveHistories()
        }
        return true
    }

    /// Reads some partitions again and again, until once everything was answered.
    ///
    /// - Parameters:
    ///   - numbers: Those of the partitions.
    ///   - patience: For how long it tries.
    /// - Returns: Whether everything was.
    /// - Throws: The system's error when a history can't be read back.
    private func read(_ numbers: Range<Int>, patience: UInt64) throws(SystemError) -> Bool {
        let limit = now + patience
        while now < limit {
            var sharded: [(number: Int, partition: Partition)] = []
            for number in numbers where workload.partitions[number].kind == .sharded {
                sharded.append((number, try partition(number)))
            }
            finishShardedStreams(sharded)
            let before = workload.counts
            withWorkload { workload, now, effects in
                workload.readPartitions(
                    numbers, patience: bounds.operation, now: now, into: &effects)
            }
            guard waitForIdle() else { return false }
            let after = workload.counts
            if after.refused == before.refused, after.unknown == before.unknown { return true }
        }
        violate(
            WorkloadViolation(
                text: "some keys could not be read for \(patience / .seconds(1)) seconds "
                    + "after the last fault; the final reads need a leader and free memory"))
        return false
    }

    // MARK: What clients ask for

    func perform(_ effect: Workload.Effect) {
        switch effect {
        case .connect(let client, let node, let listener):
            let address = listener == .plain ? nodes[node].plain : nodes[node].cluster
            guard let address else {
                preconditionFailure("client \(client) uses a listener that it wasn't given")
            }
            // An attempt that can't begin is given up like one that nobody answers.
            try? connect(client, to: address)
        case .send(let client, let bytes):
            connections[client]?.unsent += bytes
            flush(client)
        case .disconnect(let client): close(client)
        case .wake(let client, let time, let token):
            let present = now
            let rest = time > present ? time - present : 0
            // A client has one time at most for which it waits.
            timers[client].start(milliseconds: Int(rest / .milliseconds(1)) + 1) {
                [unowned self] in
                withWorkload { workload, now, effects in
                    workload.wake(client: client, token: token, now: now, into: &effects)
                }
            }
        }
    }

    private func connect(_ client: Int, to endpoint: Endpoint) throws(SystemError) {
        close(client)
        let dialer = try Dialer(
            endpoint.address, resolved: endpoint.resolved, access: ServerAccess(), on: loop
        ) {
            [unowned self] result in
            guard case .success(let socket) = result else { return lose(client) }
            adopt(socket, for: client)
        }
        connections[client] = Connection(dialer: dialer)
    }

    private func adopt(_ socket: TCPConnection, for client: Int) {
        connections[client]?.socket = socket
        socket.onReceive = { [unowned self] _, bytes in
            let bytes = Array(copying: bytes)
            withWorkload { workload, now, effects in
                workload.received(client: client, bytes, now: now, into: &effects)
            }
        }
        socket.onWritable = { [unowned self] _ in flush(client) }
        socket.onEnd = { [unowned self] _, _ in lose(client) }
        socket.resume()
        withWorkload { workload, now, effects in
            workload.connected(client: client, now: now, into: &effects)
        }
    }

    private func flush(_ client: Int) {
        guard let connection = connections[client], let socket = connection.socket,
            !connection.unsent.isEmpty
        else { return }
        let count = socket.send(connection.unsent.span)
        connections[client]?.unsent.removeFirst(count)
    }

    private func lose(_ client: Int) {
        close(client)
        withWorkload { workload, now, effects in
            workload.closed(client: client, now: now, into: &effects)
        }
    }

    private func close(_ client: Int) {
        connections[client]?.socket?.close()
        connections[client] = nil
    }

    // MARK: What nodes tell

    /// How many elections each node has won; of a node that doesn't answer, a number that no other call gives.
    func leaderships() -> [UInt64] {
        nodes.map { node in electionCount(of: node.cluster.address) ?? now }
    }

    private func electionCount(of node: Address) -> UInt64? {
        var count: UInt64?
        ask(node, "INFO stats") { result in
            let lines = (try? result.get().text)?.split(whereSeparator: \.isNewline) ?? []
            let name = "martlet_elections_won:"
            count = lines.first { $0.hasPrefix(name) }.flatMap { UInt64($0.dropFirst(name.count)) }
        }
        return count
    }

    /// What database 0 of the plain listeners is, or why no node tells.
    func databaseZero() -> (found: DatabaseZero?, obstacle: String) {
        var found: DatabaseZero?
        var obstacle = "no answer"
        for node in nodes.compactMap(\.plain) where found == nil {
            // These keys are in different slots, and only a whole database compares them.
            ask(node.address, "LCS martlet-workload:1 martlet-workload:2") { result in
                switch result {
                case .success(.bulk): found = .whole
                case .success(.error(let text)) where text.hasPrefix("CROSSSLOT"): found = .sharded
                case .success(let reply): obstacle = "\(node.address) answers \(reply)"
                case .failure(let error): obstacle = "\(error)"
                }
            }
        }
        return (found, obstacle)
    }

    /// Whether a shard's clock has ever been corrected: its reply to `BACKUP.SHARD` then ends with the correction.
    func hasClockCorrection() -> Bool {
        var (slot, isCorrected) = (Int64(0), false)
        while slot < SlotID.count, !isCorrected {
            var end: Int64?
            for node in nodes where end == nil {
                ask(node.cluster.address, "BACKUP.SHARD \(slot)") { [slot] result in
                    guard case .success(let reply) = result, let parts = reply.elements,
                        parts.count > 4
                    else { return }
                    if case .bulk? = parts.last { isCorrected = true }
                    let bounds = parts[4].elements?.compactMap(\.number) ?? []
                    end = stride(from: 1, to: bounds.count, by: 2).map { bounds[$0] }.first {
                        $0 >= slot
                    }
                }
            }
            guard let end else { break }
            slot = end + 1
        }
        return isCorrected
    }

    /// Waits for a node's reply, but not for long. What comes later isn't taken.
    private func ask(
        _ node: Address, _ request: String, _ take: @escaping ClientConnection.Completion
    ) {
        guard let connection = try? ClientConnection(loop: loop, address: node) else { return }
        var isWaiting = true
        connection.send(words(request)) { [loop] result in
            guard isWaiting else { return }
            take(result)
            loop.stop()
        }
        run(until: now + .seconds(2))
        isWaiting = false
        connection.close(reason: "answered")
    }
}
