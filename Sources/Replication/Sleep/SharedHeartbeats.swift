import Consensus
import NodeProtocol
import Primitives
import ShardState

/// Watches the peers of an event loop's sleeping shards, with one heartbeat per peer instead of one per shard.
///
/// Each heartbeat carries a digest of the sleeping shards that the sender leads. The receiver compares it with those that it follows.
/// A difference or a silence wakes all shards that the two share, so a restart or a lost message can't leave a shard without a leader.
///
/// Invariant: a peer is watched exactly while a sleeper names it, and its digests are the sums of those sleepers' marks.
struct SharedHeartbeats {
    /// The shards shared with `peer` must wake.
    struct Alarm {
        let peer: PeerLoop
        let heardAt: Instant
        /// What to tell the peer; `nil` if it has raised the alarm itself.
        let reply: SharedHeartbeat.Kind?
    }

    private struct Sleeper {
        let peers: [PeerLoop]
        let isLeader: Bool
        let mark: UInt32
    }

    private struct Watch {
        var sleeperCount = 0
        var ledDigest: UInt32 = 0
        var followedDigest: UInt32 = 0
        var heardAt: Instant
        var alarmAt: Instant
        var sentAt: Instant?
        var intervalMilliseconds: Int
        var memoryLeft: Int?
    }

    private let electionMilliseconds: Int
    private var sleepers = SortedMap<ShardIndex, Sleeper>()
    private var watches = SortedMap<PeerLoop, Watch>()
    private var lastTick = Instant.zero
    private var wasLate = false
    /// Whether ``takeDue(now:)`` may return something.
    private(set) var isAnyDue = false

    init(electionMilliseconds: Int) { self.electionMilliseconds = electionMilliseconds }

    /// Whether this node or a peer has an election timeout that needs more than ten heartbeats a second.
    var areFrequent: Bool { watches.values.contains { $0.intervalMilliseconds < 100 } }

    private var intervalMilliseconds: Int { electionMilliseconds / 3 }
    /// Leaves enough of the election timeout for a round trip between regions.
    private var patienceMilliseconds: Int { electionMilliseconds * 7 / 12 }

    // MARK: Sleepers

    /// Records that the replica of `group` at `index` has fallen asleep in `state`.
    mutating func add(
        _ index: ShardIndex, of group: GroupID, in state: RaftGroup.Mark, peers: [PeerLoop],
        now: Instant
    ) {
        assert(sleepers[index] == nil, "group \(group) falls asleep twice")
        let term = SplitMix64.mix(state.term.rawValue << 32 ^ UInt64(group.rawValue))
        let mark = UInt32(truncatingIfNeeded: SplitMix64.mix(term ^ state.commitIndex.rawValue))
        let sleeper = Sleeper(peers: peers, isLeader: state.role == .leader, mark: mark | 1)
        sleepers[index] = sleeper
        // A follower's first heartbeat takes a whole round trip.
        let patience = sleeper.isLeader ? electionMilliseconds : patienceMilliseconds
        for peer in peers {
            var watch =
                watches[peer]
                ?? Watch(
                    heardAt: now, alarmAt: now.advanced(milliseconds: patience),
                    intervalMilliseconds: intervalMilliseconds)
            watch.sleeperCount += 1
            if sleeper.isLeader {
                watch.ledDigest &+= sleeper.mark
            } else {
                watch.followedDigest &+= sleeper.mark
            }
            watches[peer] = watch
            if watch.sentAt == nil { isAnyDue = true }
        }
    }

    /// Forgets a replica that has woken or retired.
    mutating func remove(_ index: ShardIndex) {
        guard let sleeper = sleepers[index] else { return }
        sleepers[index] = nil
        for peer in sleeper.peers {
            guard var watch = watches[peer] else { preconditionFailure("\(peer) is not watched") }
            watch.sleeperCount -= 1
            if sleeper.isLeader {
                watch.ledDigest &-= sleeper.mark
            } else {
                watch.followedDigest &-= sleeper.mark
            }
            assert(watch.sleeperCount > 0 || watch.ledDigest == 0 && watch.followedDigest == 0)
            watches[peer] = watch.sleeperCount > 0 ? watch : nil
        }
    }

    func contains(_ index: ShardIndex) -> Bool { sleepers[index] != nil }

    func sleepers(sharedWith peer: PeerLoop) -> [ShardIndex] {
        sleepers.compactMap { $1.peers.contains(peer) ? $0 : nil }
    }

    /// The free memory that a sleeper's peers have reported since it fell asleep.
    func memoryReports(for index: ShardIndex) -> [(node: NodeID, memoryLeft: Int)] {
        (sleepers[index]?.peers ?? []).compactMap { peer in
            watches[peer]?.memoryLeft.map { (peer.node, $0) }
        }
    }

    // MARK: Events

    mutating func receive(_ heartbeat: SharedHeartbeat, from node: NodeID, now: Instant) -> Alarm? {
        let peer = PeerLoop(node: node, loop: heartbeat.fromLoop)
        guard heartbeat.kind == .alive, heartbeat.digest == watches[peer]?.followedDigest ?? 0
        else {
            return Alarm(
                peer: peer, heardAt: watches[peer]?.heardAt ?? now,
                reply: heartbeat.kind == .alive ? .mismatch : nil)
        }
        guard var watch = watches[peer] else { return nil }
        (watch.heardAt, watch.alarmAt) = (now, now.advanced(milliseconds: patienceMilliseconds))
        watch.intervalMilliseconds = min(
            intervalMilliseconds, Int(heartbeat.electionMilliseconds) / 3)
        watch.memoryLeft = heartbeat.memoryLeft
        watches[peer] = watch
        return nil
    }

    /// Brings the next heartbeats forward, because leaders admit writes by the free memory that these report.
    mutating func noteMemoryChange() {
        for position in watches.keys.indices {
            watches[valueAt: position].sentAt = nil
            isAnyDue = true
        }
    }

    /// Returns the peers that have been silent for too long.
    mutating func tick(now: Instant) -> [Alarm] {
        // After this process has stalled, heartbeats may wait unread. One that is always late gets no extra time.
        let isLate = now.milliseconds(since: lastTick) > patienceMilliseconds - intervalMilliseconds
        let hasStalled = isLate && !wasLate
        (lastTick, wasLate) = (now, isLate)
        var alarms: [Alarm] = []
        for (peer, watch) in watches {
            if Self.isDue(watch, now: now) { isAnyDue = true }
            if now >= watch.alarmAt, !hasStalled {
                alarms.append(Alarm(peer: peer, heardAt: watch.heardAt, reply: .silence))
            }
        }
        return alarms
    }

    /// The alarms for a node that is known to be gone.
    func alarms(for node: NodeID) -> [Alarm] {
        watches.compactMap { peer, watch in
            peer.node == node ? Alarm(peer: peer, heardAt: watch.heardAt, reply: .silence) : nil
        }
    }

    /// The heartbeats to send now. They must follow all Raft messages so far, or their digests would be ahead.
    mutating func takeDue(now: Instant) -> [(peer: PeerLoop, digest: UInt32)] {
        isAnyDue = false
        var due: [(peer: PeerLoop, digest: UInt32)] = []
        for position in watches.keys.indices where Self.isDue(watches.values[position], now: now) {
            watches[valueAt: position].sentAt = now
            due.append((watches.keys[position], watches.values[position].ledDigest))
        }
        return due
    }

    private static func isDue(_ watch: Watch, now: Instant) -> Bool {
        guard let sentAt = watch.sentAt else { return true }
        // At multiples of the interval, like the control plane's messages, which then share a packet with it.
        return now >= sentAt.next(multipleOf: max(1, watch.intervalMilliseconds))
    }
}
