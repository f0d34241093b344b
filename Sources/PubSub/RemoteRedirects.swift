import NodeProtocol
import Primitives
import Sessions

/// The sending side of ``RedirectNotice``s.
package struct RedirectSenders {
    private struct Stream {
        var next: RedirectNotice
        var clientCount = 0
        /// The peer that has found the target.
        var route: NodeID?
        var sentAt: Instant?
        var heardAt: Instant
    }

    private static let beatMilliseconds = 250
    fileprivate static let patienceMilliseconds = 2000

    /// By target.
    private var streams = SortedMap<UInt64, Stream>()

    package var isEmpty: Bool { streams.isEmpty }

    mutating func addClient(for target: UInt64, random: UInt64, now: Instant) {
        var first = RedirectNotice(target: target)
        first.stream = random | 1
        streams[target, default: Stream(next: first, heardAt: now)].clientCount += 1
    }

    mutating func removeClient(for target: UInt64) {
        streams[target]?.clientCount -= 1
        if streams[target]?.clientCount == 0 { streams[target] = nil }
    }

    mutating func add(_ keys: Tracker.Invalidation, for target: UInt64) {
        guard let place = streams.index(of: target) else { return }
        if let keys {
            streams[valueAt: place].next.keys? += keys
        } else {
            streams[valueAt: place].next.keys = nil
        }
    }

    /// What is to be sent now; without a route, to all peers.
    package mutating func takeNotices(now: Instant) -> [(notice: RedirectNotice, route: NodeID?)] {
        var notices: [(notice: RedirectNotice, route: NodeID?)] = []
        for place in 0..<streams.count {
            var stream = streams[valueAt: place]
            let quiet = stream.sentAt.map { now.milliseconds(since: $0) } ?? .max
            guard stream.next.keys?.isEmpty != true || quiet >= Self.beatMilliseconds else {
                continue
            }
            // A proxy may reach the target through another node.
            let isRouteSilent = now.milliseconds(since: stream.heardAt) >= 3 * Self.beatMilliseconds
            notices.append((stream.next, isRouteSilent ? nil : stream.route))
            (stream.next.number, stream.next.keys, stream.sentAt) = (
                stream.next.number + 1, [], now
            )
            streams[valueAt: place] = stream
        }
        return notices
    }

    /// Takes a peer's answer, and returns whether it shows that the target has disconnected.
    mutating func noteAnswer(
        about target: UInt64, from peer: NodeID, isFound: Bool, now: Instant
    )
        -> Bool
    {
        guard isFound || streams[target]?.route == peer else { return false }
        streams[target]?.route = peer
        streams[target]?.heardAt = now
        return !isFound
    }

    func unreachableTargets(now: Instant) -> [UInt64] {
        streams.values.filter { now.milliseconds(since: $0.heardAt) >= Self.patienceMilliseconds }
            .map(\.next.target)
    }
}

/// The receiving side of ``RedirectNotice``s.
package struct RedirectReceivers {
    private var streams = SortedMap<
        UInt64, (target: ConnectionID, next: UInt64, heardAt: Instant)
    >()

    var isEmpty: Bool { streams.isEmpty }

    package func target(of notice: RedirectNotice) -> ConnectionID? {
        streams[notice.stream]?.target
    }

    /// Returns what the target must drop.
    package mutating func receive(_ notice: RedirectNotice, for target: ConnectionID, now: Instant)
        -> Tracker.Invalidation
    {
        let next = streams[notice.stream]?.next ?? 0
        guard notice.stream != 0, notice.number >= next else { return [] }
        streams[notice.stream] = (target, notice.number &+ 1, now)
        return notice.number == next ? notice.keys : nil
    }

    /// Forgets the silent streams, whose targets must drop everything.
    mutating func takeAbandoned(now: Instant) -> [ConnectionID] {
        var targets: [ConnectionID] = []
        for (id, stream) in streams
        where now.milliseconds(since: stream.heardAt) >= RedirectSenders.patienceMilliseconds + 1000
        {
            targets.append(stream.target)
            streams[id] = nil
        }
        return targets
    }
}
