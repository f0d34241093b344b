import Primitives
import Topology

/// Decides which peer processes may link to this node, and remembers refusals in both directions (docs/decisions/0034).
///
/// Invariants: a node counts as connected exactly while it has an open link. A process that was refused as stale stays
/// refused. A process that any peer has accepted never stops for a duplicate identity.
struct LinkAdmission: Sendable {
    /// How long a refusal counts. A refused node tries again at least once a second.
    private static let refusalMilliseconds = 3_000
    /// After an ordinary restart, the previous process's links end sooner than this.
    private static let otherProcessMilliseconds = 5_000
    private static let strangerMilliseconds = 30_000
    /// How long datagrams of a process count after its last link has ended.
    private static let endedMilliseconds = 5_000
    /// How long a later process with this node's identity may take until some node lets it in.
    private static let conflictMilliseconds = 2_000

    private var open = SortedMap<NodeID, (start: ProcessStart, linkCount: Int)>()
    /// The process whose last link has ended, and when.
    private var ended = SortedMap<NodeID, (start: ProcessStart, at: Instant)>()
    /// The first and the latest of consecutive refusals for one reason.
    private var refused = SortedMap<NodeID, (reason: LinkRefusal, since: Instant, at: Instant)>()
    private var staleProcesses = SortedMap<NodeID, ProcessStart>()
    /// The process that broke a rule of Raft, and how.
    private var contradictions = SortedMap<NodeID, (start: ProcessStart?, text: String)>()
    /// When each peer last refused this node's data directory as stale.
    private var refusedAt = SortedMap<NodeID, Instant>()
    private(set) var peerReports = RefusalReports()
    private var otherPasswords: [NodeID] = []
    /// The last sender of a datagram that could not be decrypted.
    private var lastStranger: (address: Address, heardAt: Instant)?
    private var nextStrangerReportAt = Instant.zero
    /// Set while another process has this node's identity.
    private var conflict: (isOursLater: Bool, since: Instant?)?
    private var isAccepted = false

    // MARK: Links from peers

    /// The reason to refuse a link, if any. `known` is the latest start that this node has recorded for the peer.
    func objection(
        to node: NodeID, _ starts: StartHistory, known: ProcessStart?, peerCount: Int, now: Instant
    ) -> LinkRefusal? {
        let start = starts.latest
        if let known, !starts.contains(known) { return .oldCopy }
        // A machine that was restored with its memory goes on counting minutes.
        if staleProcesses[node]?.isSameProcess(as: start) == true { return .oldCopy }
        if open[node]?.start.isSameProcess(as: start) == false { return .otherProcess }
        if contradictions[node]?.start?.isSameProcess(as: start) == true { return .contradiction }
        return isRefused(by: node, now: now) || isRefusedByMost(of: peerCount, now: now)
            ? .mutual : nil
    }

    /// Records a refusal, and returns whether its reason is new.
    mutating func refuse(
        _ node: NodeID, _ start: ProcessStart, because reason: LinkRefusal, now: Instant
    ) -> Bool {
        if reason == .oldCopy { staleProcesses[node] = start }
        let since = refused[node].flatMap { $0.reason == reason ? $0.since : nil }
        refused[node] = (reason, since ?? now, now)
        return since == nil
    }

    mutating func linkOpened(by node: NodeID, _ start: ProcessStart) {
        refused[node] = nil
        staleProcesses[node] = nil
        contradictions[node] = nil
        open[node, default: (start, 0)].linkCount += 1
    }

    mutating func linkEnded(from node: NodeID, _ start: ProcessStart, now: Instant) {
        guard let links = open[node], links.start.isSameProcess(as: start) else { return }
        assert(links.linkCount > 0, "node \(node) is connected without a link")
        open[node] = links.linkCount > 1 ? (links.start, links.linkCount - 1) : nil
        if links.linkCount == 1 { ended[node] = (start, now) }
    }

    var connectedNodes: [NodeID] { open.keys }

    func isConnected(_ node: NodeID) -> Bool { open[node] != nil }

    /// Raft datagrams count from a process that is connected, or was until recently.
    func acceptsDatagram(from node: NodeID, _ start: ProcessStart, peerCount: Int, now: Instant)
        -> Bool
    {
        let recent = ended[node].flatMap {
            now.milliseconds(since: $0.at) < Self.endedMilliseconds ? $0.start : nil
        }
        return (open[node]?.start ?? recent)?.isSameProcess(as: start) == true
            && !isRefusedByMost(of: peerCount, now: now)
    }

    /// Bars the node's connected process, and returns whether this is its first contradiction.
    mutating func noteContradiction(by node: NodeID, _ text: String) -> Bool {
        guard contradictions[node] == nil else { return false }
        contradictions[node] = (open[node]?.start, text)
        return true
    }

    func contradiction(by node: NodeID) -> String? { contradictions[node]?.text }

    /// The current refusals that an operator should know of.
    func refusals(now: Instant) -> [(node: NodeID, reason: LinkRefusal)] {
        refused.compactMap { node, refusal in
            let isTransient =
                refusal.reason == .otherProcess
                && refusal.at.milliseconds(since: refusal.since) < Self.otherProcessMilliseconds
            let isCurrent = now.milliseconds(since: refusal.at) < Self.refusalMilliseconds
            return isCurrent && !isTransient && refusal.reason != .mutual
                ? (node, refusal.reason) : nil
        }
    }

    // MARK: Refusals by peers

    /// Records that `node` refuses this one, and returns whether that is new.
    mutating func noteRefusal(by node: NodeID, now: Instant) -> Bool {
        defer { refusedAt[node] = now }
        return !isRefused(by: node, now: now)
    }

    mutating func noteRefusals(of nodes: [NodeID], by peer: NodeID, now: Instant) {
        peerReports.note(nodes, by: peer, now: now)
    }

    func refusers(now: Instant) -> [NodeID] {
        refusedAt.keys.filter { isRefused(by: $0, now: now) }
    }

    /// A node that most peers refuse must avoid all of them: a peer that was down can't tell that it is stale, and the two
    /// could form the majority of a shard.
    func isRefusedByMost(of peerCount: Int, now: Instant) -> Bool {
        2 * refusedAt.keys.count { isRefused(by: $0, now: now) } > peerCount
    }

    private func isRefused(by node: NodeID, now: Instant) -> Bool {
        refusedAt[node].map { now.milliseconds(since: $0) < Self.refusalMilliseconds } ?? false
    }

    // MARK: Duplicate identity

    mutating func noteAccepted() { isAccepted = true }

    mutating func noteConflict(isOursLater: Bool) { conflict = (isOursLater, nil) }

    /// Returns true, once, if this process must stop. `persists` tells whether the other process is still alive.
    mutating func losesConflict(persists: Bool, now: Instant) -> Bool {
        guard let found = conflict else { return false }
        let since = found.since ?? now
        let isLeftOut =
            found.isOursLater && now.milliseconds(since: since) >= Self.conflictMilliseconds
        // A peer may be stale too, and refuse this node wrongly.
        let loses = persists && !isAccepted && (isLeftOut || !refusers(now: now).isEmpty)
        conflict = persists && !loses ? (found.isOursLater, since) : nil
        return loses
    }

    // MARK: Mismatched secrets

    /// Records whether a peer's client password equals this node's, and returns whether a mismatch is new.
    mutating func notePassword(isSame: Bool, of node: NodeID) -> Bool {
        if isSame { otherPasswords.removeAll { $0 == node } }
        guard !isSame, !otherPasswords.contains(node) else { return false }
        otherPasswords.append(node)
        return true
    }

    var passwordMismatches: [NodeID] { otherPasswords.filter(isConnected) }

    /// Records a datagram that could not be decrypted, and returns whether a warning is due.
    mutating func noteStranger(at address: Address, now: Instant) -> Bool {
        lastStranger = (address, now)
        guard now >= nextStrangerReportAt else { return false }
        nextStrangerReportAt = now.advanced(milliseconds: Self.strangerMilliseconds)
        return true
    }

    /// A datagram from this address could be decrypted, so its secret has been corrected.
    mutating func forgetStranger(at address: Address) {
        if lastStranger?.address == address { lastStranger = nil }
    }

    func stranger(now: Instant) -> Address? {
        lastStranger.flatMap {
            now.milliseconds(since: $0.heardAt) < Self.strangerMilliseconds ? $0.address : nil
        }
    }
}
