import Primitives
import Simulation

@testable import Workloads

/// One server with the streams of a partition, for clients whose requests overlap: what the checker has to find
/// in order.
struct SmallStreamServer {
    private struct Pending {
        var id: EntryID
        var consumer: Int
        var count = 1
        var time: UInt64
    }

    private struct BlockedClient {
        /// Its place in the history.
        var place: Int
        var deadline: UInt64
    }

    private var streams: [[Reply]]
    private var group: (last: EntryID, pending: [Pending])?
    private var blockedClients: [BlockedClient] = []
    private(set) var history: [HistoryEntry] = []
    private var generator: SeededGenerator
    /// How many replies of a hundred are lost.
    private let lossPercent: Int

    init(keyCount: Int, lossPercent: Int, seed: UInt64) {
        streams = Array(repeating: [], count: keyCount)
        generator = SeededGenerator(seed: seed)
        self.lossPercent = lossPercent
    }

    func isWaiting(_ client: Int) -> Bool {
        blockedClients.contains { history[$0.place].client == client }
    }

    /// Does a client's request at a time between its sending and its reply.
    mutating func take(_ operation: StreamOperation, from client: Int, now: UInt64) {
        endWaits(now: now)
        let place = history.count
        history.append(
            HistoryEntry(
                client: client, operation: .stream(operation),
                invoked: now - generator.time(in: 0...(.milliseconds(3)))))
        let reply = reply(to: operation, now)
        if reply == .null, let milliseconds = operation.waitMilliseconds {
            blockedClients.append(
                BlockedClient(place: place, deadline: now + .milliseconds(milliseconds)))
            return
        }
        answer(place, reply, now)
        guard case .add = operation else { return }
        for blockedClient in blockedClients {
            guard case .stream(let waiting) = history[blockedClient.place].operation else {
                continue
            }
            let reply = self.reply(to: waiting, now)
            guard reply != .null else { continue }
            blockedClients.removeAll { $0.place == blockedClient.place }
            answer(blockedClient.place, reply, now)
        }
    }

    /// Answers null to those whose time is over.
    mutating func endWaits(now: UInt64) {
        for blockedClient in blockedClients where blockedClient.deadline <= now {
            answer(blockedClient.place, .null, blockedClient.deadline)
        }
        blockedClients.removeAll { $0.deadline <= now }
    }

    private mutating func answer(_ place: Int, _ reply: Reply, _ now: UInt64) {
        guard !generator.chance(percent: lossPercent) else { return }
        history[place].reply = reply
        history[place].returned = now + generator.time(in: 0...(.milliseconds(3)))
    }

    private func entries(_ key: Int, after id: EntryID) -> [Reply] {
        streams[key].filter { ($0.shownEntries.first?.id ?? .zero) > id }
    }

    private func section(_ key: Int, _ entries: [Reply]) -> Reply {
        .array([.bulk(.ascii("{p0}\(key)")), .array(entries)])
    }

    private mutating func reply(to operation: StreamOperation, _ now: UInt64) -> Reply {
        switch operation {
        case .add(let key, let value):
            let last = streams[key].last?.shownEntries.first?.id ?? .zero
            var id = EntryID(milliseconds: now / .milliseconds(1), sequence: 0)
            if id <= last { id = last.next }
            streams[key].append(
                .array([.bulk(id.text), .array([.bulk(.ascii("v")), .bulk(value)])]))
            return .bulk(id.text)
        case .range(let key, let isReversed):
            return .array(isReversed ? streams[key].reversed() : streams[key])
        case .read(let positions, _):
            let sections = positions.compactMap { position -> Reply? in
                guard let last = position.last else { return nil }
                let new = entries(position.key, after: last)
                return new.isEmpty ? nil : section(position.key, new)
            }
            return sections.isEmpty ? .null : .array(sections)
        case .createGroup:
            guard group == nil else { return .error(.ascii("BUSYGROUP it is there")) }
            group = (.zero, [])
            return .simple(.ascii("OK"))
        case .take, .review, .acknowledge, .claim, .pending:
            return replyOfGroup(to: operation, now)
        }
    }

    private mutating func replyOfGroup(to operation: StreamOperation, _ now: UInt64) -> Reply {
        guard var (last, pending) = group else { return .error(.ascii("NOGROUP there is none")) }
        defer { group = (last, pending) }
        switch operation {
        case .take(let consumer, let count, _):
            let taken = Array(entries(0, after: last).prefix(count))
            guard let newest = taken.last?.shownEntries.first?.id else { return .null }
            last = newest
            pending += taken.flatMap(\.shownEntries).map {
                Pending(id: $0.id, consumer: consumer, time: now)
            }
            return .array([section(0, taken)])
        case .acknowledge(let ids):
            let count = pending.count
            pending.removeAll { ids.contains($0.id) }
            return .integer(Int64(count - pending.count))
        case .pending:
            return .array(
                pending.map {
                    .array([
                        .bulk($0.id.text), .bulk(.ascii("\($0.consumer)")), .integer(7),
                        .integer(Int64($0.count)),
                    ])
                })
        case .review(let consumer):
            let shown = deliver(to: consumer, now, &pending) { $0.consumer == consumer }
            return .array([section(0, shown)])
        case .claim(let consumer, let ids, let idle):
            let shown = deliver(to: consumer, now, &pending) {
                now - $0.time >= .milliseconds(idle) && ids?.contains($0.id) ?? true
            }
            return .array(
                ids == nil ? [.bulk(.ascii("0-0")), .array(shown), .array([])] : shown)
        case .add, .range, .read, .createGroup: preconditionFailure("\(operation) is no such")
        }
    }

    private func deliver(
        to consumer: Int, _ now: UInt64, _ pending: inout [Pending], where fits: (Pending) -> Bool
    ) -> [Reply] {
        var shown: [Reply] = []
        for index in pending.indices where fits(pending[index]) {
            let id = pending[index].id
            pending[index] = Pending(
                id: id, consumer: consumer, count: pending[index].count + 1, time: now)
            shown += streams[0].filter { $0.shownEntries.first?.id == id }
        }
        return shown
    }
}
