import DequeModule
import Primitives
import Sessions

/// The clients of an overloaded event loop whose requests are for one shard, and of one class of cost.
///
/// A limited number are in progress. The limit follows their latency, as TCP's congestion window does. The others wait, and the newest
/// goes first: in a queue that only grows, the oldest request is the one whose client is about to give up.
struct AdmissionLane {
    struct Name: Equatable {
        let group: GroupID?
        /// Whether the requests are single commands of constant cost.
        let isBrief: Bool
    }

    private struct Ticket {
        let session: SessionReference
        let since: Instant
    }

    /// The limit is kept in halves, since a late reply lowers it by one half.
    private static var leastHalves: Int { 4 }
    private static var firstHalves: Int { 32 }

    let name: Name
    private var halves = firstHalves
    /// The least latency so far, which a lower limit would not reduce: that of the network and the disks.
    private var leastMilliseconds = Int.max
    private var running: [Ticket] = []
    /// Oldest first. It may list clients that have left.
    private var waiting = Deque<Ticket>()

    init(_ name: Name) { self.name = name }

    private var hasRoom: Bool { running.count < halves / 2 }

    /// Lets a client's request start, or else lists the client, which the caller must suspend until ``WaitReason/admission``.
    mutating func admits(_ session: SessionReference, now: Instant) -> Bool {
        guard hasRoom else {
            waiting.append(Ticket(session: session, since: now))
            return false
        }
        running.append(Ticket(session: session, since: now))
        return true
    }

    /// Frees the places of requests that have ended, and adapts the limit to the part of their latency that queueing has caused.
    mutating func noteEnded(
        targetMilliseconds: Int, longestMilliseconds: Int, now: Instant,
        _ connections: borrowing Connections
    ) {
        var keptCount = 0
        for position in running.indices {
            let ticket = running[position]
            let latency = now.milliseconds(since: ticket.since)
            guard let index = connections.session(ticket.session) else {
                halves = max(halves - 1, Self.leastHalves)
                continue
            }
            if connections[index].isAnswered, connections[index].input.isEmpty {
                leastMilliseconds = min(leastMilliseconds, latency)
                // A lane that opened behind a standing queue must not take that for the network.
                let delay = latency - min(leastMilliseconds, longestMilliseconds / 2)
                if delay > targetMilliseconds {
                    halves = max(halves - 1, Self.leastHalves)
                } else if delay < targetMilliseconds / 2, !waiting.isEmpty {
                    halves += 2
                }
            } else if latency <= longestMilliseconds, !connections[index].blocking.isStarted {
                // A client that blocks, or always has requests pending, would keep its place for ever.
                running[keptCount] = ticket
                keptCount += 1
            }
        }
        running.removeLast(running.count - keptCount)
    }

    /// Resumes the newest clients that the limit allows, and all that have waited for `longestMilliseconds`: these don't time out.
    ///
    /// - Returns: Whether there were any.
    mutating func resume(longestMilliseconds: Int, now: Moment, _ connections: inout Connections)
        -> Bool
    {
        var hasResumed = false
        while hasRoom, let newest = waiting.popLast() {
            if start(newest, now: now, &connections) { hasResumed = true }
        }
        while let oldest = waiting.first,
            now.boot.milliseconds(since: oldest.since) >= longestMilliseconds
        {
            waiting.removeFirst()
            if start(oldest, now: now, &connections) { hasResumed = true }
        }
        assert(waiting.isEmpty || !hasRoom, "clients wait although the lane has room")
        return hasResumed
    }

    private mutating func start(_ ticket: Ticket, now: Moment, _ connections: inout Connections)
        -> Bool
    {
        guard let index = connections.session(ticket.session),
            connections[index].waitReason == .admission
        else { return false }
        connections.suspend(index, until: .turn, now: now)
        running.append(Ticket(session: ticket.session, since: now.boot))
        return true
    }
}
