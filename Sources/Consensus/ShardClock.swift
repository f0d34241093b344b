import Primitives

/// One shard's clock as a replica knows it, in milliseconds since the epoch.
///
/// A leader's clock advances with the machine's boot time and is slewed towards the majority's wall time by at most one
/// part in 200; it never jumps and never goes back.
///
/// A follower's clock runs on from the last stamp that a leader sent. A newer leader's stamp counts even if
/// it is lower: after all voters of an election have rebooted, the new leader's clock may be behind what
/// others remember, and it is the one that deadlines rest on. The clock reported with a vote is never ahead
/// of the leader's by more than the slew. So time may stand still between leaders, but never jumps ahead.
package struct ShardClock: Sendable {
    /// A stamp and when this machine saw it.
    private struct Observation {
        var nanoseconds: Int64
        var instant: Instant
    }

    private static let millisecond: Int64 = 1_000_000
    /// The clock is slewed by at most one part in this number.
    private static let slewDivisor: Int64 = 200

    /// The newest stamp seen in this boot, if there was one.
    private var observation: Observation?
    /// The highest term that a leader sent a stamp in.
    private var observedTerm = Term.zero
    /// How late that stamp was seen at least, in nanoseconds, judging by the term's earlier ones. A paused process reads old ones.
    private var delay: Int64 = 0
    /// How far ``inherit(stamp:now:)`` has advanced the clock, in nanoseconds, until a newer stamp is seen or this replica leads.
    private var inheritedLag: Int64 = 0
    /// The highest stamp from before this boot and the wall time that it was written at.
    private let recovered: PersistedClock?
    /// Where the clock's reading is counted from: it goes on at the rate of boot time, but for
    /// `correction`.
    private var anchor: Observation
    /// What is still to be added, in nanoseconds; spread over time by ``slewDivisor``.
    private var correction: Int64 = 0
    private let bootID: UInt64
    package private(set) var isLeading = false
    /// How many milliseconds this machine's wall clock is ahead of the wall time that the clock follows.
    package var wallError: Int64 = 0

    /// - Parameters:
    ///   - recovered: What was on disk, if anything.
    ///   - lastStamp: The highest stamp in the recovered log and snapshot; 0 when there is none.
    ///   - bootID: The present boot of this machine.
    ///   - now: The present.
    package init(recovered: PersistedClock?, lastStamp: Int64, bootID: UInt64, now: Moment) {
        self.bootID = bootID
        anchor = Observation(nanoseconds: lastStamp * Self.millisecond, instant: now.boot)
        guard let recovered else {
            // The age of the log's stamp is not known, so none of it counts.
            self.recovered =
                lastStamp > 0 ? PersistedClock(stamp: lastStamp, moment: now, bootID: bootID) : nil
            return
        }
        if recovered.bootID == bootID {
            let seen = Observation(
                nanoseconds: recovered.stamp * Self.millisecond, instant: recovered.moment.boot)
            let estimate = Self.reading(seen, at: now.boot)
            observation = estimate >= anchor.nanoseconds ? seen : anchor
            anchor.nanoseconds = max(estimate, anchor.nanoseconds)
            self.recovered = nil
            return
        }
        // Wall time is taken to have moved as much as the stamps up to the log's last one.
        var highest = recovered
        highest.stamp = max(lastStamp, recovered.stamp)
        highest.moment.wallMilliseconds += highest.stamp - recovered.stamp
        anchor.nanoseconds = highest.stamp * Self.millisecond
        self.recovered = highest
    }

    /// Sets the clock by a stamp that a leader sent.
    ///
    /// - Parameters:
    ///   - stamp: Milliseconds since the epoch.
    ///   - term: The term that it leads; zero when the stamp is from before.
    ///   - now: The present.
    package mutating func observe(stamp: Int64, of term: Term, now: Moment) {
        let nanoseconds = stamp * Self.millisecond
        if let observation, (term, nanoseconds) <= (observedTerm, observation.nanoseconds) {
            return
        }
        if let observation, term == observedTerm, term != .zero {
            // The clocks' rates may differ by a tenth, and the leader's is slewed.
            let drift = (nanoseconds - observation.nanoseconds) / 8
            delay = max(0, delay + Self.reading(observation, at: now.boot) - nanoseconds - drift)
        } else {
            delay = 0
        }
        (observedTerm, inheritedLag) = (term, 0)
        anchor = Observation(nanoseconds: nanoseconds, instant: now.boot)
        observation = anchor
        correction = 0
    }

    /// Continues the clock of the shard that this one has split from. The split's own stamp may be old, as after a power failure.
    package mutating func inherit(stamp: Int64, now: Moment) {
        let lag = stamp * Self.millisecond - reading(at: now.boot)
        guard observedTerm == .zero, lag > 0 else { return }
        observe(stamp: stamp, of: .zero, now: now)
        inheritedLag = lag
    }

    /// What a vote carries.
    package func report(now: Moment) -> ClockReport {
        if isLeading { return .running(estimate: stamp(now: now)) }
        if let observation {
            let estimate = Self.reading(observation, at: now.boot)
            return .running(estimate: estimate / Self.millisecond)
        }
        guard let recovered else { return .unknown }
        let difference = now.wallMilliseconds - recovered.moment.wallMilliseconds
        return .rebooted(lastStamp: recovered.stamp, wallDifference: max(0, difference))
    }

    /// What a vote carries for a candidate whose log ends in a later term than this replica's.
    ///
    /// Unless this replica has heard that term's leader, its clock may be ahead of the one that deadlines rest on: that leader
    /// may have begun with stamps that came late. So it says only how much time has passed at most.
    package func report(toLogOf term: Term, now: Moment) -> ClockReport {
        observedTerm < term ? reportLimit(toLogOf: term, now: now) : report(now: now)
    }

    /// A report that only limits the new leader's clock, and counts only if no voter has a running estimate.
    func reportLimit(toLogOf term: Term, now: Moment) -> ClockReport {
        guard let observation else { return report(now: now) }
        let silence = now.boot.milliseconds(since: observation.instant)
        let stamp = observedTerm < term ? 0 : observation.nanoseconds / Self.millisecond
        let inherited = inheritedLag / Self.millisecond
        return .rebooted(lastStamp: stamp, wallDifference: Int64(silence) + inherited)
    }

    /// A report that is not ahead of the leader's clock after a long silence, even if the clocks' rates differ by a tenth.
    func reportLowerBound(now: Moment) -> ClockReport {
        guard let observation, case .running(let estimate) = report(now: now) else {
            return report(now: now)
        }
        let silence = now.boot.milliseconds(since: observation.instant)
        return .running(estimate: estimate - Int64(silence / 10))
    }

    /// A report that makes up for late stamps, for a forced recovery: the log may lack the last IDs that the leader has issued.
    func reportWithoutDelay(toLogOf term: Term, now: Moment) -> ClockReport {
        guard observedTerm >= term, let observation else { return .unknown }
        let estimate = Self.reading(observation, at: now.boot) + delay
        return .running(estimate: estimate / Self.millisecond)
    }

    /// Begins to lead: the clock goes on from what the voters of the election know.
    ///
    /// - Parameters:
    ///   - reports: The reports of all voters that elected this leader, itself included, as they
    ///     stand at `now`.
    ///   - floor: The highest stamp in the leader's log; 0 when there is none.
    ///   - now: The present.
    package mutating func lead(from reports: [ClockReport], floor: Int64, now: Moment) {
        let wallMilliseconds = now.wallMilliseconds - wallError
        let start = max(Self.start(from: reports, wallMilliseconds: wallMilliseconds), floor)
        var nanoseconds = start * Self.millisecond
        if observation == nil, !reports.contains(where: \.isRunning) {
            // As much time as has passed since this machine booted has passed since its last stamp.
            nanoseconds = max(nanoseconds, reading(at: now.boot))
        }
        anchor = Observation(nanoseconds: nanoseconds, instant: now.boot)
        (isLeading, delay, inheritedLag) = (true, 0, 0)
        aimAtWallTime(now)
    }

    /// Stops leading; the clock runs on as a follower's.
    package mutating func stopLeading(now: Moment) {
        guard isLeading else { return }
        anchor = Observation(nanoseconds: reading(at: now.boot), instant: now.boot)
        observation = anchor
        correction = 0
        isLeading = false
    }

    /// Samples wall time, if leading, and decides which way the clock is slewed until the next call.
    package mutating func advance(now: Moment) {
        guard isLeading else { return }
        anchor = Observation(nanoseconds: reading(at: now.boot), instant: now.boot)
        aimAtWallTime(now)
    }

    /// The clock at `now`, in milliseconds since the epoch.
    package func stamp(now: Moment) -> Int64 { reading(at: now.boot) / Self.millisecond }

    /// What to write to disk, so that the clock outlives a restart; `nil` while no stamp is known.
    package func persisted(now: Moment) -> PersistedClock? {
        switch report(now: now) {
        case .unknown: return nil
        case .running(let estimate):
            return PersistedClock(stamp: estimate, moment: now, bootID: bootID)
        case .rebooted: return recovered
        }
    }

    // MARK: Reading

    private mutating func aimAtWallTime(_ now: Moment) {
        var wall = now
        if wallError != 0 { wall.wallMilliseconds = max(0, now.wallMilliseconds - wallError) }
        correction = wall.wallNanoseconds - anchor.nanoseconds
    }

    private func reading(at instant: Instant) -> Int64 {
        let elapsed = Int64(instant.nanoseconds(since: anchor.instant))
        let most = elapsed / Self.slewDivisor
        return anchor.nanoseconds + elapsed + min(max(correction, -most), most)
    }

    private static func reading(_ observation: Observation, at instant: Instant) -> Int64 {
        observation.nanoseconds + Int64(instant.nanoseconds(since: observation.instant))
    }

    /// Where a new leader starts: the largest running estimate; without one, the last stamp plus the
    /// smallest wall time that passed since, but no more than any voter's own sum; without any stamp, wall time.
    private static func start(from reports: [ClockReport], wallMilliseconds: Int64) -> Int64 {
        var running: Int64?
        var lastStamp: Int64?
        var (difference, leastSum) = (Int64.max, highestStamp)
        for report in reports {
            switch report {
            case .unknown: continue
            case .running(let estimate): running = max(running ?? estimate, estimate)
            case .rebooted(let stamp, let passed):
                lastStamp = max(lastStamp ?? stamp, stamp)
                difference = min(difference, passed)
                if stamp > 0 { leastSum = min(leastSum, stamp + passed) }
            }
        }
        if let running { return running }
        if let lastStamp {
            return min(lastStamp + difference, max(lastStamp, leastSum), highestStamp)
        }
        return wallMilliseconds
    }
}
