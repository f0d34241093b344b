import Consensus
import DequeModule
import Primitives

/// Proves how recent one follower's state is, by its own clock alone.
///
/// A read index covers every write that was acknowledged before its request was *sent*. Once the follower has applied it, the state is
/// as fresh as that moment, however late the response came. Without responses, as in a partition, the proof only ages.
///
/// Invariant: probes are ordered by number and time, and the proof never moves back.
struct Freshness {
    private struct Probe {
        let number: UInt64
        let sentAt: Instant
        var readIndex: RaftMessage.ReadIndex?
    }

    /// Probing continues this long after the last read, so that sparse reads are local too.
    private static let lingerMilliseconds = 60_000
    /// Enough for a second at the shortest interval; older probes are given up.
    private static let probeLimit = 256
    private static let intervalMilliseconds = 4...250

    private var probes = Deque<Probe>()
    private var provenAt: Instant?
    private var lastSentAt: Instant?
    /// A read has missed for lack of a probe later than this.
    private var wantedSince = Instant.zero
    /// The tightest bound that reads have lately had, and when it was last seen.
    private var tightest = (milliseconds: Int.max, at: Instant.zero)
    private var lastReadAt = Instant.zero

    func isIdle(now: Instant) -> Bool {
        now.milliseconds(since: lastReadAt) >= Self.lingerMilliseconds
    }

    /// Whether a replica that has applied so far has every write that was acknowledged by `oldest`. It also notes the demand.
    mutating func covers(
        _ oldest: Instant, boundMilliseconds: Int, applied: (index: LogIndex, term: Term),
        now: Instant
    ) -> Bool {
        lastReadAt = now
        if boundMilliseconds <= tightest.milliseconds
            || now.milliseconds(since: tightest.at) >= Self.lingerMilliseconds
        {
            tightest = (boundMilliseconds, now)
        }
        if provenAt.map({ $0 > oldest }) == true { return true }
        prove(applied: applied)
        wantedSince = max(wantedSince, oldest)
        return provenAt.map { $0 > oldest } ?? false
    }

    /// Whether to send a probe now. Four for each bound leave three quarters of it for the round trip and for applying.
    func needsProbe(now: Instant) -> Bool {
        guard let lastSentAt else { return true }
        let interval = lastSentAt <= wantedSince ? 0 : tightest.milliseconds / 4
        let limits = Self.intervalMilliseconds
        return now.milliseconds(since: lastSentAt)
            >= min(max(interval, limits.lowerBound), limits.upperBound)
    }

    mutating func noteProbe(_ number: UInt64, applied: (index: LogIndex, term: Term), now: Instant)
    {
        assert(
            probes.last.map { $0.number < number && $0.sentAt <= now } ?? true,
            "probes are out of order")
        prove(applied: applied)
        if probes.count == Self.probeLimit { probes.removeFirst() }
        probes.append(Probe(number: number, sentAt: now))
        lastSentAt = now
    }

    /// Ignores a response to no probe of this replica.
    mutating func receive(_ readIndex: RaftMessage.ReadIndex, number: UInt64) {
        guard let position = probes.lastIndex(where: { $0.number == number }) else { return }
        probes[position].readIndex = readIndex
    }

    private mutating func prove(applied: (index: LogIndex, term: Term)) {
        // The term tells the leader's entries from those that a power failure has cost the majority.
        let newest = probes.lastIndex { probe in
            probe.readIndex.map { $0.index <= applied.index && $0.entryTerm <= applied.term }
                ?? false
        }
        guard let newest else { return }
        provenAt = probes[newest].sentAt
        probes.removeFirst(newest + 1)
    }
}
