import Commands
import Consensus
import Keyspace
import Primitives
import RESP
import Replication
import Sessions
import ShardState
import Topology

/// An event loop's part of capture across shards (docs/internals/capture.md): the ``EventRelay``s and ``RuleInstaller``s of the shards that
/// it leads, and its clients' changes of rules, which are answered once every shard has them.
///
/// Invariant: a reply reaches only the relay or installer that sent its request. Each has a serial number for that.
struct CaptureCoordinator {
    enum Call {
        case deliver(Sender)
        case edit(Sender)
        case install(Sender, GroupID)
        case confirm(Sender)
        case change(RuleChange)
        case question(RuleChange)
    }

    struct Sender {
        let group: GroupID
        let name: QueueName
        let serial: Int
    }

    /// A client's `STREAM.SET` with `CAPTURE` or `NOCAPTURE`.
    struct RuleChange {
        let ticket: ReplyTicket
        let stream: [UInt8]
        let database: DatabaseID
        let since: Instant
    }

    private struct Leadership {
        var term = Term.zero
        var dueAt = Instant.zero
        var relays = SortedMap<QueueName, (serial: Int, relay: EventRelay)>()
        var installers = SortedMap<QueueName, (serial: Int, installer: RuleInstaller)>()
    }

    private static let pollMilliseconds = 2

    var courier = ShardCourier<Call>()
    private var shards = SortedMap<GroupID, Leadership>()
    /// The changes that are stored, but not installed.
    private var waiting: [(change: RuleChange, askAt: Instant)] = []
    private var lastSerial = 0
    /// `nil` while there is nothing to do.
    private var dueAt: Instant?

    @inline(__always)
    func isDue(now: Instant) -> Bool { dueAt.map { now >= $0 } ?? false }

    /// The shard is led here, and has applied an entry.
    mutating func wake(_ group: GroupID) {
        shards[group, default: Leadership()].dueAt = .zero
        dueAt = .zero
    }

    /// Gives the courier the requests that are due.
    mutating func advance(
        now: Instant, _ replicas: borrowing Replicas, _ services: inout LoopServices
    ) {
        for group in shards.keys where shards[group]?.dueAt ?? now <= now {
            guard var leadership = shards[group].take(), let shard = replicas.shardIndexes[group],
                replicas.shards[shard].isLeader
            else { continue }
            let term = replicas.shards[shard].raft.term
            if leadership.term != term { leadership = Leadership(term: term) }
            leadership.dueAt = now.advanced(milliseconds: 10)
            // The state is on a worker thread otherwise, or may still be rolled back.
            if let machine = replicas.shards[shard].machine, machine.transactionUndo == nil {
                guard machine.relaysCaptures else { continue }
                leadership.dueAt = min(
                    relay(from: machine, of: group, &leadership, now: now, &services),
                    install(from: machine, of: group, &leadership, now: now, &services))
            }
            shards[group] = leadership
        }
        for (change, askAt) in exchange(&waiting, with: []) {
            guard now >= askAt else {
                waiting.append((change, askAt))
                continue
            }
            let words = CaptureRequests.question(about: change.stream)
            send(words, to: change.stream, in: change.database, .question(change), &services)
        }
        dueAt = (shards.values.map(\.dueAt) + waiting.map(\.askAt)).min()
    }

    private mutating func relay(
        from machine: StateMachine, of group: GroupID, _ leadership: inout Leadership, now: Instant,
        _ services: inout LoopServices
    ) -> Instant {
        var dueAt = now.advanced(milliseconds: EventRelay.probeMilliseconds)
        let end = OutboxPosition(
            source: machine.firstSlot, number: machine.captureOutbox.lastNumber)
        let own = KeyLocation(slot: machine.firstSlot, database: .sharded)
        leadership.relays.removeAll { name, _ in machine.captureOutbox.index(of: name) == nil }
        for queue in machine.captureOutbox.queues {
            var (serial, relay) = leadership.relays[queue.name] ?? (nextSerial(), EventRelay())
            let step = relay.advance(
                queue, end: end, byteLimit: max(1024, services.settings.partByteCount / 2), now: now
            )
            leadership.relays[queue.name] = (serial, relay)
            dueAt = min(dueAt, step.dueAt)
            let sender = Sender(group: group, name: queue.name, serial: serial)
            for request in step.requests {
                switch request {
                case .deliver(let words):
                    send(
                        words, to: queue.rule.stream, in: queue.database, .deliver(sender),
                        &services)
                case .edit(let words): courier.send([words], to: own, .edit(sender), &services)
                }
            }
        }
        return dueAt
    }

    private mutating func install(
        from machine: StateMachine, of group: GroupID, _ leadership: inout Leadership, now: Instant,
        _ services: inout LoopServices
    ) -> Instant {
        var dueAt = now.advanced(milliseconds: EventRelay.probeMilliseconds)
        let former = exchange(&leadership.installers, with: SortedMap())
        for database in StateMachine.relayingDatabases {
            for (rule, inbox) in machine.relayedStreams(in: database) {
                let name = QueueName(rule, in: database)
                // A loan starts no repetition: its confirmation would borrow a moving stream again, and so on without end.
                if former[name] == nil, inbox.isInstalled, !database.isSharded,
                    machine.ledger.isBorrowed(rule.stream.span)
                {
                    continue
                }
                var (serial, installer) =
                    former[name].flatMap { $0.installer.rule == rule ? $0 : nil }
                    ?? (nextSerial(), RuleInstaller(rule, isInstalled: inbox.isInstalled))
                let step = installer.advance(services.cluster.metadata.slotTable, now: now)
                leadership.installers[name] = (serial, installer)
                dueAt = min(dueAt, step.dueAt)
                let sender = Sender(group: group, name: name, serial: serial)
                for request in step.requests {
                    switch request {
                    case .install(let slot, let shard):
                        courier.send(
                            [CaptureRequests.Step.rule.words(rule, in: database)],
                            to: KeyLocation(slot: slot, database: .sharded),
                            .install(sender, shard),
                            &services)
                    case .confirm(let hasGap):
                        let words = CaptureRequests.confirmation(of: rule, hasGap: hasGap)
                        send(words, to: rule.stream, in: database, .confirm(sender), &services)
                    }
                }
            }
        }
        return dueAt
    }

    // MARK: Clients

    /// Runs a client's `STREAM.SET`. The client must send nothing else until it has the reply.
    mutating func change(
        _ request: borrowing Request, in database: DatabaseID, for ticket: ReplyTicket,
        now: Instant,
        _ services: inout LoopServices
    ) {
        let words = (0..<request.count).map { request.copy($0) }
        let change = RuleChange(ticket: ticket, stream: words[1], database: database, since: now)
        send(words, to: change.stream, in: database, .change(change), &services)
        dueAt = .zero
    }

    private mutating func askAgain(
        about change: RuleChange, now: Instant, _ services: inout LoopServices
    ) {
        guard now.milliseconds(since: change.since) < services.settings.unknownMilliseconds else {
            return services.fail(
                change.ticket,
                "UNCERTAIN the capture rule is stored, but an unavailable shard doesn't have it yet. Repeat the command"
            )
        }
        waiting.append((change, now.advanced(milliseconds: Self.pollMilliseconds)))
    }

    // MARK: Replies

    mutating func receiveReplies(
        of carrier: SessionIndex, now: Instant, _ services: inout LoopServices
    ) {
        guard let (call, answers) = courier.takeAnswers(of: carrier, &services) else { return }
        let bytes = answers.last?.bytes
        dueAt = .zero
        switch call {
        case .deliver(let sender): withRelay(of: sender) { $0.receive(receipt: bytes, now: now) }
        case .edit(let sender): withRelay(of: sender) { $0.endEdit(now: now) }
        case .install(let sender, let shard):
            withInstaller(of: sender) { $0.receive(bytes, from: shard, now: now) }
        case .confirm(let sender):
            withInstaller(of: sender) { $0.endConfirmation(hasFailed: bytes == nil, now: now) }
        case .change(let change):
            if let error = answers.last?.error { return services.fail(change.ticket, error) }
            waiting.append((change, now))
        case .question(let change) where bytes == []:
            let reply = services.connections.beginReply(change.ticket, byteCount: 5)
            services.connections.writer.ok()
            services.endReply(reply)
        case .question(let change): askAgain(about: change, now: now, &services)
        }
    }

    private mutating func withRelay(of sender: Sender, _ body: (inout EventRelay) -> Void) {
        guard let found = shards[sender.group]?.relays[sender.name], found.serial == sender.serial
        else { return }
        var relay = found.relay
        body(&relay)
        shards[sender.group]?.relays[sender.name]?.relay = relay
        wake(sender.group)
    }

    private mutating func withInstaller(of sender: Sender, _ body: (inout RuleInstaller) -> Void) {
        guard let found = shards[sender.group]?.installers[sender.name],
            found.serial == sender.serial
        else { return }
        var installer = found.installer
        body(&installer)
        shards[sender.group]?.installers[sender.name]?.installer = installer
        wake(sender.group)
    }

    private mutating func nextSerial() -> Int {
        lastSerial += 1
        return lastSerial
    }

    private mutating func send(
        _ words: [[UInt8]], to stream: [UInt8], in database: DatabaseID, _ call: Call,
        _ services: inout LoopServices
    ) {
        var slot = SlotID(key: stream.span)
        if !database.isSharded {
            switch (services.cluster.spreadRules.placement(of: stream.span), call) {
            // If a moving stream is not in its hash slot, the delivery is sent on to the home shard.
            case (.spread, _), (.moving, .deliver): break
            case (.home, _), (.moving, _): slot = SpreadRules.homeSlot
            }
        }
        courier.send([words], to: KeyLocation(slot: slot, database: database), call, &services)
    }
}
