import Primitives

/// The clock of a stream's IDs.
///
/// IDs are wall times. But the IDs of scheduled entries say when they are due, and `MAXAGE` measures IDs, so a stream with either keeps
/// the ``ClockCorrection`` that it began with. Partitions have none, because the IDs of all of them must be comparable.
extension Stream {
    var keepsClock: Bool {
        !parts.isEmpty
            && (partition != nil || scheduledCount > 0 || parts.value.retention.longestAge > 0)
    }

    /// The stream's clock in a shard whose correction is `shard`.
    @inline(__always)
    package func clock(under shard: ClockCorrection) -> ClockCorrection {
        keepsClock ? parts.value.clock : shard
    }

    /// The clock that the stream will keep if it gets a scheduled entry at the stamp `now`.
    ///
    /// After the clocks were set back, it continues from the last ID, which a scheduled entry must exceed.
    package func clockToKeep(under shard: ClockCorrection, now: Int64) -> ClockCorrection {
        let last = Int64(clamping: lastID.milliseconds)
        guard shard != .none, !keepsClock, last > shard.wallTime(of: now),
            last < ClockCorrection.timeLimit
        else { return clock(under: shard) }
        return ClockCorrection(wallTime: last, at: now)
    }

    package mutating func keep(_ clock: ClockCorrection) {
        makeParts()
        parts.value.clock = clock
    }

    /// The stream has come from a cluster whose clock is `shift` milliseconds behind the stamp `now`. A clock that it keeps runs on.
    mutating func adopt(shift: Int64, now: Int64) {
        guard !parts.isEmpty, partition == nil else { return }
        let time = keepsClock ? parts.value.clock.wallTime(of: now - shift) : now
        parts.value.clock = time == now ? .none : ClockCorrection(wallTime: time, at: now)
    }

    /// The stream has come from another shard: a correction that it keeps continues on this shard's clock.
    mutating func rebaseClock(by shift: ClockShift) {
        guard keepsClock, shift.milliseconds != 0 else { return }
        let stamp = shift.targetTime - shift.milliseconds
        let time = parts.value.clock.wallTime(of: stamp)
        if time != stamp {
            parts.value.clock = ClockCorrection(wallTime: time, at: shift.targetTime)
        }
    }

    /// The stamp `now` for the schedule.
    package func scheduleTime(at now: Int64, under shard: ClockCorrection) -> ScheduleTime {
        ScheduleTime(stamp: now, clock: clock(under: shard), shard: shard)
    }

    /// The same for an entry that is about to be scheduled. The stream must then keep the result's clock.
    package func timeToSchedule(at now: Int64, under shard: ClockCorrection) -> ScheduleTime {
        ScheduleTime(stamp: now, clock: clockToKeep(under: shard, now: now), shard: shard)
    }

    /// Moves the next recurring entries to their wall times under the shard's `new` correction.
    fileprivate mutating func followStep(
        from old: ClockCorrection, to new: ClockCorrection, now: Int64
    ) {
        let (former, last) = (parts.value.clock, Int64(clamping: lastID.milliseconds))
        let wall = new.wallTime(of: now)
        if partition == nil, retention.longestAge == 0, wall >= last,
            parts.value.schedule.value.recurringCount == scheduledCount
        {
            parts.value.clock = new
        }
        let (clock, stepBack) = (parts.value.clock, old.wallTime(of: now) - wall)
        let earliest = max(clock.wallTime(of: now), last) + 1
        parts.value.schedule.value.moveRecurring { time, recurrence in
            guard time > former.wallTime(of: now) else { return earliest }
            // A frequent job must not pause for the length of the step, and a rare one must not run twice.
            let due =
                recurrence.period <= stepBack
                ? recurrence.time(after: wall) : former.convert(time, to: old)
            return max(earliest, new.convert(due, to: clock))
        }
    }
}

/// The present on the clock of a stream's IDs, which may differ from the wall time that recurrences are aligned to.
package struct ScheduleTime {
    package let now: Int64
    package let clock: ClockCorrection
    private let shard: ClockCorrection
    private let stamp: Int64

    package init(stamp: Int64, clock: ClockCorrection, shard: ClockCorrection) {
        now = clock.wallTime(of: stamp)
        (self.stamp, self.clock, self.shard) = (stamp, clock, shard)
    }

    /// The first time of `recurrence` that is later than `time`, both on the stream's clock.
    package func next(_ recurrence: StreamRecurrence, after time: Int64) -> Int64 {
        let wall = recurrence.time(after: clock.convert(time, to: shard))
        return max(time + 1, shard.convert(wall, to: clock))
    }

    /// The time of an entry that is due in `milliseconds`.
    package func time(after milliseconds: Int64) -> Int64 {
        max(now + 1, clock.wallTime(of: stamp + milliseconds))
    }

    /// The time of an entry that is due at a wall time; `nil` if that has passed.
    package func time(at wall: Int64) -> Int64? {
        let time = shard.convert(wall, to: clock)
        return time > now ? time : nil
    }
}

extension Keyspace {
    /// The ID of an entry that is added to the stream at the stamp `now`; see ``Stream/nextID(now:)``.
    func nextID(of stream: StreamPlace, now: Int64) -> StreamID? {
        self[stream].nextID(now: self[stream].clock(under: clockCorrection).wallTime(of: now))
    }

    package func hasRecurringEntries(_ key: Span<UInt8>) -> Bool {
        locate(key, now: .min).entry?.hasRecurringEntries ?? false
    }

    /// Adopts a new correction of the shard at the stamp `now`.
    ///
    /// - Complexity: O(listed keys + recurring entries).
    package mutating func correctClock(by new: ClockCorrection, now: Int64) {
        let old = exchange(&clockCorrection, with: new)
        var streams: [Entry] = []
        var budget = Int.max
        _ = expiries.forEachThatMayBeListed(from: 0, budget: &budget) { entry in
            if entry.hasRecurringEntries { streams.append(entry) }
            return 1
        }
        changes.areHeard = false
        for entry in streams {
            self[StreamPlace(entry: entry, generation: generation)]
                .followStep(from: old, to: new, now: now)
        }
    }
}

extension Entry {
    fileprivate var hasRecurringEntries: Bool {
        type == .stream && stream.scheduledCount > 0
            && stream.parts.value.schedule.value.recurringCount > 0
    }
}
