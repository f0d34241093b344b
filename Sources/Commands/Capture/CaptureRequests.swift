import Keyspace
import Primitives
import RESP

/// The requests by which nodes capture events across shards (docs/internals/capture.md). Clients can't send them, and each may be repeated.
package enum CaptureRequests {
    /// A request that changes a shard's outbox.
    package enum Step: String, CaseIterable, Sendable {
        /// Adopts a ``RelayedRule``. The reply is `UInt8` 1 if the stream was unknown, and the shard's slots.
        case rule = "CAPTURE-RULE"
        /// Removes the items up to a number.
        case trim = "CAPTURE-TRIM"
        /// Removes a queue whose stream is gone.
        case drop = "CAPTURE-DROP"
        /// Removes a queue whose rule has ended, if it is empty.
        case retire = "CAPTURE-RETIRE"

        package func words(_ rule: RelayedRule, in database: DatabaseID, number: UInt64 = 0)
            -> [[UInt8]]
        {
            var header = [database.rawValue]
            header.append(littleEndian: number)
            return [Array(rawValue.utf8), header, rule.encoded]
        }
    }

    /// The reply to a delivery, unless the stream is gone.
    package struct Receipt {
        /// Up to where the stream has the source's items.
        package let mark: UInt64
        /// The stream's present rule.
        package let rule: RelayedRule

        package init?(_ bytes: [UInt8]) {
            var reader = ByteReader(bytes)
            guard let mark = try? reader.read(UInt64.self, "mark"),
                let rule = try? RelayedRule(reading: &reader)
            else { return nil }
            (self.mark, self.rule) = (mark, rule)
        }
    }

    private static let deliverName = "CAPTURE-DELIVER"
    private static let confirmName = "CAPTURE-CONFIRM"
    private static let pendingName = "CAPTURE-PENDING"
    /// See ``CommandReport/work``.
    private static let workOfEvent = 512

    /// The delivery is the first.
    package static let rows: [Command] =
        [
            row(
                "\(deliverName) key header items", [.write, .denyOOM],
                .write(deliver, peek: peekDeliver)),
            row("\(confirmName) key rule gap", .write, .write(confirm, peek: peekConfirm)),
            row("\(pendingName) key", .readonly, .read(pending)),
        ]
        + Step.allCases.map { step in
            Command(
                "\(step.rawValue) header rule", "", since: "", group: .server, complexity: "O(N)",
                flags: .write, featureVersion: FeatureVersion.streamOptions, does: .server(.long),
                body: .script(.capture(step)))
        }

    private static func row(_ line: String, _ flags: CommandFlags, _ body: Command.Body) -> Command
    {
        let isWrite = flags.contains(.write)
        return Command(
            line, "", since: "", group: .stream, complexity: "O(N)", flags: flags,
            keys: isWrite ? "RW update" : "RO", featureVersion: FeatureVersion.streamOptions,
            does: isWrite ? .write(.long, .namedKeys, .none) : .read(.brief, .namedKeys, .leader),
            body: body)
    }

    // MARK: Deliveries

    /// `items` are encoded ``OutboxItem``s, from the source's first unacknowledged one on. Once they are accepted, its mark is at least `floor`.
    package static func delivery(of items: [UInt8], to rule: RelayedRule, floor: OutboxPosition)
        -> [[UInt8]]
    {
        var header: [UInt8] = []
        header.append(littleEndian: rule.id)
        floor.encode(into: &header)
        return [Array(deliverName.utf8), rule.stream, header, items]
    }

    /// What a stream accepts of a delivery: the items above the source's mark, up to a barrier that it can't pass yet.
    private struct Delivery {
        let stream: StreamPlace
        let source: SlotID
        private let rule: RelayedRule
        private(set) var mark: UInt64
        private(set) var isNew = false
        private(set) var events: [[UInt8]] = []

        /// `nil` if the stream is gone.
        init?(
            _ request: borrowing Request, in keyspace: borrowing Keyspace, now: Int64,
            stopsAtNew: Bool
        ) throws(CommandError) {
            var (header, reader) = (ByteReader(request.copy(2)), ByteReader(request.copy(3)))
            guard let id = try? header.read(UInt64.self, "ID"),
                let floor = try? OutboxPosition(reading: &header)
            else { throw .syntax }
            guard let (rule, inbox) = keyspace.relay(at: request[1], now: now), rule.id == id
            else { return nil }
            stream = keyspace.findStream(at: keyspace.locate(request[1], now: now))
            guard keyspace[stream].canCapture else { return nil }
            (self.rule, source, mark) = (rule, floor.source, inbox.mark(of: floor.source))
            while !reader.isAtEnd {
                guard let item = try? OutboxItem(reading: &reader) else { throw .syntax }
                guard item.number > mark else { continue }
                switch item.content {
                case .event(let event): events.append(event)
                case .barrier(let other): if inbox.mark(of: other.source) < other.number { return }
                }
                (mark, isNew) = (item.number, true)
                if stopsAtNew { return }
            }
            if floor.number > mark { (mark, isNew) = (floor.number, true) }
        }

        var receipt: [UInt8] {
            var bytes: [UInt8] = []
            bytes.append(littleEndian: mark)
            rule.encode(into: &bytes)
            return bytes
        }
    }

    private static let deliver: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        let delivery = try Delivery(request, in: keyspace, now: context.now, stopsAtNew: false)
        if let delivery, delivery.isNew {
            for event in delivery.events {
                keyspace.append(relayed: event.span, to: delivery.stream, now: context.now)
            }
            keyspace.setMark(delivery.mark, of: delivery.source, in: delivery.stream)
            context.report.work += delivery.events.count * workOfEvent + request.bytes.count
        }
        reply.bulk(delivery?.receipt ?? [])
    }

    private static let peekDeliver: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        let delivery = try Delivery(request, in: keyspace, now: context.now, stopsAtNew: true)
        guard delivery?.isNew != true else { return false }
        reply.bulk(delivery?.receipt ?? [])
        return true
    }

    // MARK: Installation

    /// Tells a stream that every shard has its rule. `hasGap`: one of them had lost it.
    package static func confirmation(of rule: RelayedRule, hasGap: Bool) -> [[UInt8]] {
        [Array(confirmName.utf8), rule.stream, rule.encoded, hasGap ? [1] : []]
    }

    /// The reply is empty unless some shard may lack the stream's rule.
    package static func question(about stream: [UInt8]) -> [[UInt8]] {
        [Array(pendingName.utf8), stream]
    }

    private static func confirmsNews(
        _ request: borrowing Request, in keyspace: borrowing Keyspace, now: Int64
    ) -> Bool {
        guard let (rule, inbox) = keyspace.relay(at: request[1], now: now) else { return false }
        return rule.encoded == request.copy(2) && (!inbox.isInstalled || !request[3].isEmpty)
    }

    private static let confirm: WriteBody = {
        keyspace, request, context, reply throws(CommandError) in
        if confirmsNews(request, in: keyspace, now: context.now) {
            let stream = keyspace.findStream(at: keyspace.locate(request[1], now: context.now))
            keyspace.noteInstalled(stream, hasGap: !request[3].isEmpty, now: context.now)
        }
        reply.bulk("")
    }

    private static let peekConfirm: PeekBody = {
        keyspace, request, context, reply throws(CommandError) in
        guard !confirmsNews(request, in: keyspace, now: context.now) else { return false }
        reply.bulk("")
        return true
    }

    private static let pending: ReadBody = {
        keyspace, request, context, reply throws(CommandError) in
        let isPending = keyspace.relay(at: request[1], now: context.now)?.inbox.isInstalled == false
        reply.bulk(isPending ? "1" : "")
    }
}

extension CommandError {
    /// Nothing could wait there until all shards have the rule.
    package static let relayedRuleInScript = CommandError(
        "CROSSSLOT this capture rule involves other shards, so MULTI and scripts can't change it. Send STREAM.SET by itself"
    )
}
