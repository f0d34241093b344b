import NodeProtocol
import Primitives

/// Compares the node's wall clock with those of its peers, which send theirs with each ``LivenessReport``.
///
/// It replaces each leader's own wall clock as the time that shards follow. See docs/internals/consensus.md, Clocks.
///
/// Invariant: a peer's clock is kept relative to this node's boot clock, so a step of the own wall clock shows at once.
struct MajorityClock: Sendable {
    /// Clocks that are this close agree.
    private static let agreementMilliseconds: Int64 = 1_000
    /// A clock that is this far off is reported.
    private static let warningMilliseconds: Int64 = 2_000
    /// A late report understates a clock, so the highest reading of this period and the previous one counts.
    private static let periodMilliseconds = 4_000
    /// After a longer pause of the process, the waiting reports are old.
    private static let pauseMilliseconds = 1_000
    /// Smaller changes of the error are not announced.
    private static let noiseMilliseconds: Int64 = 250

    /// Wall time minus this node's boot time: of the peers in this period and the previous one, and of the node itself.
    private var current = SortedMap<NodeID, Int64>()
    private var previous = SortedMap<NodeID, Int64>()
    private var own: Int64
    private var periodEnd = Instant.zero
    private var lastUpdate: Instant
    private var ignoresUntil = Instant.zero
    private var announcedError: Int64?

    init(now: Moment) {
        own = now.wallMilliseconds - now.boot.wholeMilliseconds
        lastUpdate = now.boot
    }

    func wallMilliseconds(at now: Instant) -> Int64 { own + now.wholeMilliseconds }

    mutating func update(now: Moment) {
        own = now.wallMilliseconds - now.boot.wholeMilliseconds
        if now.boot.milliseconds(since: lastUpdate) > Self.pauseMilliseconds {
            ignoresUntil = now.boot.advanced(milliseconds: Self.pauseMilliseconds)
        }
        lastUpdate = now.boot
        guard now.boot >= periodEnd else { return }
        periodEnd = now.boot.advanced(milliseconds: Self.periodMilliseconds)
        previous = exchange(&current, with: SortedMap())
    }

    mutating func note(wallMilliseconds: Int64, of peer: NodeID, now: Moment) {
        update(now: now)
        guard now.boot >= ignoresUntil else { return }
        current[peer] = max(current[peer] ?? .min, wallMilliseconds - now.boot.wholeMilliseconds)
    }

    // MARK: Comparison

    private func clock(of peer: NodeID) -> Int64? {
        guard let new = current[peer] else { return previous[peer] }
        return max(new, previous[peer] ?? new)
    }

    /// The median of the known clocks, and whether most of the node and `peers`, known or not, agree with it.
    private func median(among peers: [NodeID]) -> (clock: Int64, hasMajority: Bool) {
        let clocks = ([own] + peers.compactMap(clock)).sorted()
        let median = clocks[clocks.count / 2]
        let count = clocks.count { abs($0 - median) <= Self.agreementMilliseconds }
        return (median, 2 * count > peers.count + 1)
    }

    /// How many milliseconds the own clock is ahead of the majority's: 0 if it agrees, and `nil` if no majority does.
    func error(among peers: [NodeID]) -> Int64? {
        let (median, hasMajority) = median(among: peers)
        guard hasMajority else { return nil }
        return abs(own - median) <= Self.agreementMilliseconds ? 0 : own - median
    }

    /// Whether the event loops must be told `error`, which then counts as done.
    mutating func announces(_ error: Int64?) -> Bool {
        if let error, let announcedError, abs(error - announcedError) < Self.noiseMilliseconds {
            return false
        }
        return exchange(&announcedError, with: error) != error
    }

    // MARK: What operators see

    func skewMilliseconds(among peers: [NodeID]) -> Int64 { abs(own - median(among: peers).clock) }

    /// One text for each clock that is off. Without a majority, the peers' clocks are compared with the own one.
    func warnings(of node: NodeID, among peers: [NodeID], name: (NodeID) -> String) -> [String] {
        let (median, hasMajority) = median(among: peers)
        let reference = hasMajority ? "the majority's" : "that of node \(name(node))"
        return ([node] + peers).compactMap { member in
            guard let clock = member == node ? own : clock(of: member) else { return nil }
            let error = clock - (hasMajority ? median : own)
            guard abs(error) >= Self.warningMilliseconds else { return nil }
            return "the clock of node \(name(member)) differs from \(reference): "
                + "\((abs(error) + 500) / 1000) s \(error > 0 ? "ahead" : "behind")"
        }
    }
}

extension ControlPlaneCore {
    mutating func watchClocks(now: Moment, into effects: inout [ControlPlaneEffect]) {
        majorityClock.update(now: now)
        let error = majorityClock.error(among: peers.probed)
        if majorityClock.announces(error) { post(toEachLoop: .clockError(error), into: &effects) }
    }

    var clockWarnings: [ClusterWarning] {
        majorityClock.warnings(of: nodeID, among: peers.probed) { shownName($0) }
            .map { ClusterWarning(.clockSkew, $0) }
    }
}
