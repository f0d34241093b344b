import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Decides when a leader logs a ``ClockCorrection``. See docs/internals/consensus.md, Clocks.
///
/// Invariant: only the groups that were off in the latest check have a count.
struct ClockWatch {
    /// A smaller error is left to the shard clock's slew.
    static let toleranceMilliseconds: Int64 = 2_000
    private static let checkMilliseconds = 1_000
    /// After a step of this node's clock alone, the control plane needs a moment to notice.
    private static let confirmationCount = 3

    /// See ``CoreMessage/clockError(_:)``.
    var wallError: Int64?
    private var nextCheckAt = Instant.zero
    /// In how many consecutive checks a group was off: up to the previous check, and up to this one.
    private var formerCounts = SortedMap<GroupID, Int>()
    private var counts = SortedMap<GroupID, Int>()

    /// - Returns: The majority's wall time, if it is known and a check is due.
    mutating func beginCheck(now: Moment) -> Int64? {
        guard now.boot >= nextCheckAt else { return nil }
        nextCheckAt = now.boot.advanced(milliseconds: Self.checkMilliseconds)
        formerCounts = exchange(&counts, with: SortedMap())
        return wallError.map { max(0, now.wallMilliseconds - $0) }
    }

    /// Counts a group that is off in this check, and returns whether it has been for long enough.
    mutating func confirms(errorOf group: GroupID) -> Bool {
        assert(counts[group] == nil, "group \(group) is checked twice")
        let count = (formerCounts[group] ?? 0) + 1
        counts[group] = count
        return count >= Self.confirmationCount
    }
}

extension Replicas {
    package mutating func note(clockError milliseconds: Int64?) {
        clockWatch.wallError = milliseconds
        for index in shards.indices { shards[index].raft.setWallError(milliseconds ?? 0) }
    }

    /// Corrects the absolute times of the led shards that differ from the majority's wall time.
    mutating func logClockCorrections(now: Moment, using services: inout LoopServices) {
        guard let wall = clockWatch.beginCheck(now: now),
            services.settings.fault != .clockStepIgnored
        else { return }
        for index in shards.indices where shards[index].isLeader && shards[index].kind == .shard {
            guard let machine = shards[index].machine, machine.isReady,
                machine.featureVersion >= FeatureVersion.clockCorrections
            else { continue }
            let stamp = shards[index].stamp(now: now)
            let error = wall - machine.clockCorrection.wallTime(of: stamp)
            let isOff =
                abs(error) >= ClockWatch.toleranceMilliseconds
                || machine.scriptClock.hasStrayLead(at: wall)
            guard isOff, clockWatch.confirms(errorOf: shards[index].group),
                shards[index].canPropose(now: now), !shards[index].isHalted,
                !shards[index].isExpiring, !machine.hasScheduleInLoan
            else { continue }
            var bytes: [UInt8] = []
            ClockCorrection(wallTime: wall, at: stamp).encode(into: &bytes)
            appendCommand(
                bytes.span, at: .none, kind: .clockCorrection, to: index, using: &services)
            // Like an expiry step, only one is in flight.
            shards[index].open.isExpiring = true
            services.outbox.log(
                .info,
                "shard \(shards[index].group): absolute times were \(abs(error) / 1000) s "
                    + "\(error > 0 ? "behind" : "ahead of") the nodes' clocks, and are corrected")
        }
    }
}
