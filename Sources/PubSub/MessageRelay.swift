import Commands
import DequeModule
import Primitives
import Sessions
import ShardState
import Topology

/// Sends the messages of shards' outboxes to their channels' owners until those have logged them, and then releases the replies of
/// their transactions and scripts. Owners drop repeated messages (``RelayMarks``), so a former and a new leader may both relay.
///
/// Invariants:
/// - Each owner has at most one request in flight, which starts at its first unacknowledged message.
/// - All lines are routed by the same slot table, so a channel's messages are in one line, in order.
package struct MessageRelay {
    private struct Item {
        let relayed: RelayedMessage
        /// Its order among all items.
        let sequence: UInt64
        /// Its order's place among those of its source.
        let place: Int
    }

    /// The messages for one owner. An unavailable owner delays no other.
    private struct Line {
        var session: SessionIndex?
        var items = Deque<Item>()
        /// How many items the request in flight acknowledges.
        var sentCount: Int?
        var retryAt = Instant.zero
        /// Whether its last request has failed. One that only waits, as for a long script, has not.
        var hasFailed = false
    }

    private struct Pending {
        var order: RelayOrder
        var openCount: Int
        let since: Instant
    }

    private struct Source {
        var pending = Deque<Pending>()
        /// How many orders have left `pending`, and how many have had their turn to time out.
        var removedCount = 0
        var expiredCount = 0
        /// When a message of the oldest order was last acknowledged.
        var progressAt = Instant.zero
    }

    private var sources = SortedMap<GroupID, Source>()
    /// Batches that are not entirely in lines, and how many messages of the first one are.
    private var unrouted = Deque<(source: GroupID, batch: MessageOutbox.Batch, place: Int)>()
    private var routedCount = 0
    private var lastSequence: UInt64 = 0
    private var lines = SortedMap<GroupID, Line>()
    private var slotTable = SlotTable()

    package init() {}

    package var isIdle: Bool { @inline(__always) get { sources.isEmpty } }

    private var hasFailure: Bool { lines.contains { $1.hasFailed && !$1.items.isEmpty } }

    /// The shards whose replies wait for a long relay that is making progress, or for a busy owner.
    package func delayedGroups(now: Instant, isLeader: (GroupID) -> Bool) -> [GroupID] {
        sources.compactMap { group, source in
            guard let since = source.pending.first?.since,
                now.milliseconds(since: since) >= delayMilliseconds,
                now.milliseconds(since: source.progressAt) < delayMilliseconds
                    || !hasFailure && isLeader(group)
            else { return nil }
            return group
        }
    }

    package mutating func add(_ order: RelayOrder, now: Instant) {
        sources[order.source, default: Source()].pending.append(
            Pending(order: order, openCount: order.batch.messages.count, since: now))
        let index = sources.position(of: order.source).index
        let place = sources[valueAt: index].removedCount + sources[valueAt: index].pending.count - 1
        unrouted.append((order.source, order.batch, place))
    }

    /// Returns the requests to execute now, each with its session.
    package mutating func takeRequests(now: Moment, using services: inout LoopServices) -> [(
        session: SessionIndex, words: [[UInt8]], isNew: Bool
    )] {
        route(using: &services)
        var requests: [(session: SessionIndex, words: [[UInt8]], isNew: Bool)] = []
        let byteLimit = min(requestByteCount, services.settings.partByteCount / 2)
        for index in 0..<lines.count {
            guard lines[valueAt: index].sentCount == nil, now.boot >= lines[valueAt: index].retryAt,
                let slot = lines[valueAt: index].items.first?.relayed.message.slot
            else { continue }
            var (bytes, count): ([UInt8], Int) = ([], 0)
            for item in lines[valueAt: index].items {
                guard count == 0 || bytes.count + item.relayed.message.byteCount <= byteLimit else {
                    break
                }
                item.relayed.encode(into: &bytes)
                count += 1
            }
            let isNew = lines[valueAt: index].session == nil
            let session =
                lines[valueAt: index].session ?? services.connections.open(.split, now: now)
            services.connections[session].shardSlot = slot
            lines[valueAt: index].session = session
            lines[valueAt: index].sentCount = count
            requests.append((session, MessageCommands.request(relaying: bytes), isNew))
        }
        return requests
    }

    /// Takes an owner's reply, and answers the clients whose messages are all logged.
    ///
    /// - Returns: Up to where outboxes are now relayed; `nil` if the session is not the relay's.
    package mutating func takeReply(
        of session: SessionIndex, now: Instant, using services: inout LoopServices
    ) -> SortedMap<GroupID, UInt64>? {
        guard let line = (0..<lines.count).first(where: { lines[valueAt: $0].session == session })
        else { return nil }
        var relayed = SortedMap<GroupID, UInt64>()
        guard let first = services.connections[session].output.take().first,
            let count = lines[valueAt: line].sentCount.take()
        else { return relayed }
        lines[valueAt: line].hasFailed = first != UInt8(ascii: "+")
        if lines[valueAt: line].hasFailed {
            lines[valueAt: line].retryAt = now.advanced(milliseconds: retryMilliseconds)
            return relayed
        }
        for _ in 0..<count {
            let item = lines[valueAt: line].items.removeFirst()
            if let number = acknowledge(item, now: now, using: &services) {
                relayed[item.relayed.source] = number
            }
        }
        if lines[valueAt: line].items.isEmpty { lines[valueAt: line].items = [] }
        return relayed
    }

    /// Fails the requests that have waited too long for an owner. Their messages stay queued, but later ones may overtake them.
    package mutating func tick(now: Instant, using services: inout LoopServices) {
        guard hasFailure, !services.stalls.isRecovering(now: now) else { return }
        for index in 0..<sources.count {
            let removedCount = sources[valueAt: index].removedCount
            let first = max(0, sources[valueAt: index].expiredCount - removedCount)
            for place in first..<sources[valueAt: index].pending.count {
                let since = max(
                    sources[valueAt: index].pending[place].since, sources[valueAt: index].progressAt
                )
                guard now.milliseconds(since: since) >= services.settings.unknownMilliseconds else {
                    break
                }
                sources[valueAt: index].pending[place].order.reply = []
                if let ticket = sources[valueAt: index].pending[place].order.ticket.take() {
                    services.fail(ticket, overdueError)
                }
                sources[valueAt: index].expiredCount = removedCount + place + 1
            }
        }
    }

    /// Moves a slice of new messages into their lines, after rerouting the earlier ones if a shard has split.
    private mutating func route(using services: inout LoopServices) {
        if slotTable != services.cluster.metadata.slotTable {
            slotTable = services.cluster.metadata.slotTable
            var items: [Item] = []
            for index in 0..<lines.count {
                items += exchange(&lines[valueAt: index].items, with: [])
                if lines[valueAt: index].sentCount != nil { lines[valueAt: index].sentCount = 0 }
            }
            for item in items.sorted(by: { $0.sequence < $1.sequence }) { enqueue(item) }
        }
        var budget = routedCountPerCall
        while budget > 0, let (source, batch, place) = unrouted.first {
            let end = min(batch.messages.count, routedCount + budget)
            for index in routedCount..<end {
                lastSequence += 1
                let relayed = RelayedMessage(index, of: batch, from: source)
                enqueue(Item(relayed: relayed, sequence: lastSequence, place: place))
            }
            budget -= end - routedCount
            routedCount = end == batch.messages.count ? 0 : end
            if routedCount == 0 { unrouted.removeFirst() }
        }
    }

    private mutating func enqueue(_ item: Item) {
        let owner = slotTable.range(of: item.relayed.message.slot)?.shard ?? .metadata
        lines[owner, default: Line()].items.append(item)
    }

    /// Returns up to where the item's outbox is relayed, if that has advanced.
    private mutating func acknowledge(
        _ item: Item, now: Instant, using services: inout LoopServices
    ) -> UInt64? {
        guard let index = sources.index(of: item.relayed.source) else {
            preconditionFailure("a message of shard \(item.relayed.source) has no order")
        }
        let place = item.place - sources[valueAt: index].removedCount
        if place == 0 { sources[valueAt: index].progressAt = now }
        assert(sources[valueAt: index].pending[place].openCount > 0, "acknowledged twice")
        sources[valueAt: index].pending[place].openCount -= 1
        guard sources[valueAt: index].pending[place].openCount == 0 else { return nil }
        Self.answer(&sources[valueAt: index].pending[place].order, using: &services)
        var number: UInt64?
        while sources[valueAt: index].pending.first?.openCount == 0 {
            number = sources[valueAt: index].pending.removeFirst().order.batch.lastNumber
            sources[valueAt: index].removedCount += 1
        }
        if sources[valueAt: index].pending.isEmpty { sources[item.relayed.source] = nil }
        return number
    }

    private static func answer(_ order: inout RelayOrder, using services: inout LoopServices) {
        guard let ticket = order.ticket.take() else { return }
        let reply = services.connections.beginReply(ticket, byteCount: order.reply.count)
        services.connections.writer.raw(taking: &order.reply)
        services.endReply(reply)
    }
}

private let overdueError =
    "UNCERTAIN the writes are committed, but the messages still wait for their channel's shard"
private let retryMilliseconds = 50
private let delayMilliseconds = 250
private let requestByteCount = 256 << 10
private let routedCountPerCall = 4000
