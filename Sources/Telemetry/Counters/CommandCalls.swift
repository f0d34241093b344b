/// How often one command was called, and with what result.
package struct CallCount: Equatable, Sendable {
    /// Executed for a client, whatever the result.
    package var calls: UInt64 = 0
    package var nanoseconds: UInt64 = 0
    /// Refused before they were executed.
    package var rejected: UInt64 = 0
    /// Executed, and answered with an error.
    package var failed: UInt64 = 0

    var isZero: Bool { calls == 0 && rejected == 0 }

    package mutating func add(_ other: Self) {
        calls += other.calls
        nanoseconds &+= other.nanoseconds
        rejected += other.rejected
        failed += other.failed
    }
}

/// The calls of each command and subcommand. Everything is in arrays by the row of the command table, so
/// that counting allocates nothing.
///
/// The core has no clock: it is given a stopwatch, which is only used for these counts and the slow log. Each
/// command takes one reading: its end is the beginning of the next command in the same input or entry. Fast
/// commands of a pipeline share one, up to sixteen, and count as taking their mean, unless the slow log's
/// threshold is below a millisecond.
package struct CommandCalls: Sendable {
    private let names: [String]
    package private(set) var counts: [CallCount]
    /// For each row its ``LatencyBuckets``, and the total time of the calls in them.
    package private(set) var buckets: [UInt64]
    private var bucketNanoseconds: [UInt64]
    private let stopwatch: (@Sendable () -> UInt64)?
    private var lastReading: UInt64 = 0
    private var isRunning = false
    /// The rows of calls that were executed since the last reading.
    private var run = InlineArray<16, Int>(repeating: 0)
    private var runCount = 0
    /// Whether calls are added to the histograms.
    private var tracksLatency = false
    /// From which duration on a call is slow, and from which it is an event for `LATENCY`; `UInt64.max`: none
    /// is.
    package private(set) var slowNanoseconds = UInt64.max
    package private(set) var eventNanoseconds = UInt64.max
    /// Whether the slow log wants such short calls that a mean would hide them.
    package private(set) var timesEach = false
    package var caughtErrors = CaughtErrors()
    /// By the reads of logged scripts. The lookups of other writes don't count.
    package var scriptLookups = (hits: 0, misses: 0)

    /// - Parameters:
    ///   - names: The commands and subcommands, by their rows in the ``DispatchTable``.
    ///   - stopwatch: Nanoseconds since some time; `nil`: nothing is timed.
    package init(_ names: [String], stopwatch: (@Sendable () -> UInt64)?) {
        self.names = names
        counts = Array(repeating: CallCount(), count: names.count)
        buckets = Array(repeating: 0, count: names.count * LatencyBuckets.count)
        bucketNanoseconds = Array(repeating: 0, count: names.count)
        self.stopwatch = stopwatch
    }

    package mutating func configure(
        tracksLatency: Bool, slowMicroseconds slow: Int, eventMilliseconds event: Int
    ) {
        self.tracksLatency = tracksLatency
        slowNanoseconds = slow < 0 ? .max : UInt64(slow).multipliedClamping(by: 1000)
        eventNanoseconds = event <= 0 ? .max : UInt64(event).multipliedClamping(by: 1_000_000)
        timesEach = slowNanoseconds < 1_000_000
    }

    package mutating func reset() {
        (caughtErrors, scriptLookups) = (CaughtErrors(), (0, 0))
        for index in counts.indices { counts[index] = CallCount() }
        for index in buckets.indices { buckets[index] = 0 }
        for index in bucketNanoseconds.indices { bucketNanoseconds[index] = 0 }
    }

    // MARK: Hot path

    /// The next call does not directly follow the one that was timed last.
    package mutating func pause() {
        if runCount > 0 { _ = endRun() }
        isRunning = false
    }

    /// Something is about to be executed.
    @inline(__always)
    package mutating func begin() {
        guard !isRunning, let stopwatch else { return }
        lastReading = stopwatch()
        isRunning = true
    }

    /// The next call is not timed together with those before it.
    package mutating func endRunBefore() {
        if runCount > 0 { _ = endRun() }
    }

    /// A call was executed since the last one, or since ``begin()``.
    ///
    /// - Parameters:
    ///   - row: Its row.
    ///   - failed: Whether it was answered with an error.
    ///   - endsRun: Whether it must be timed now, with those before it that were not.
    /// - Returns: How long it took, in nanoseconds, the mean of those that are timed with it; 0 where nothing
    ///   is timed, or not yet.
    @inline(__always)
    package mutating func executed(_ row: Int, failed: Bool, endsRun: Bool = true) -> UInt64 {
        counts[row].calls += 1
        if failed { counts[row].failed += 1 }
        guard isRunning else { return 0 }
        run[runCount] = row
        runCount += 1
        return endsRun || runCount == run.count ? endRun() : 0
    }

    /// Counts a call that has no time of its own.
    package mutating func count(_ row: Int, failed: Bool) {
        counts[row].calls += 1
        if failed { counts[row].failed += 1 }
    }

    /// A subrequest, or another part of a split command, was executed since the last call, or since
    /// ``begin()``. It doesn't count as a call.
    ///
    /// - Returns: How long it took, in nanoseconds; 0 where nothing is timed.
    package mutating func executedSubrequest() -> UInt64 {
        if runCount > 0 { _ = endRun() }
        guard isRunning, let stopwatch else { return 0 }
        let reading = stopwatch()
        let duration = reading &- lastReading
        lastReading = reading
        return duration
    }

    /// A split command was executed, whose parts took `duration` nanoseconds together.
    package mutating func executed(_ row: Int, failed: Bool, inSubrequests duration: UInt64) {
        counts[row].calls += 1
        if failed { counts[row].failed += 1 }
        guard stopwatch != nil else { return }
        add(duration, to: row, bucket: LatencyBuckets.index(nanoseconds: duration))
    }

    private mutating func add(_ duration: UInt64, times: UInt64 = 1, to row: Int, bucket: Int) {
        counts[row].nanoseconds &+= duration &* times
        guard tracksLatency else { return }
        buckets[row * LatencyBuckets.count + bucket] += times
        bucketNanoseconds[row] &+= duration &* times
    }

    @inline(never)
    private mutating func endRun() -> UInt64 {
        guard let stopwatch else { return 0 }
        let reading = stopwatch()
        let duration = (reading &- lastReading) / UInt64(runCount)
        lastReading = reading
        let bucket = LatencyBuckets.index(nanoseconds: duration)
        var first = 0
        for end in 1...runCount where end == runCount || run[end] != run[first] {
            add(duration, times: UInt64(end - first), to: run[first], bucket: bucket)
            first = end
        }
        runCount = 0
        return duration
    }

    package mutating func rejected(_ row: Int) {
        counts[row].rejected += 1
    }
}

extension CommandCalls {
    /// The calls of all loops together.
    package mutating func add(_ other: Self) {
        caughtErrors.add(other.caughtErrors)
        scriptLookups.hits += other.scriptLookups.hits
        scriptLookups.misses += other.scriptLookups.misses
        for index in counts.indices { counts[index].add(other.counts[index]) }
        for index in buckets.indices { buckets[index] += other.buckets[index] }
        for index in bucketNanoseconds.indices {
            bucketNanoseconds[index] &+= other.bucketNanoseconds[index]
        }
    }

    /// Adds another node's calls of a command, unless this release lacks it.
    package mutating func add(_ other: Row) {
        guard let row = names.firstIndex(of: other.name) else { return }
        counts[row].add(other.count)
        for (bucket, count) in other.buckets.enumerated() {
            buckets[row * LatencyBuckets.count + bucket] += count
        }
    }

    /// A command or subcommand that has been called.
    package struct Row {
        /// With its container, as in `client|list`.
        package var name: String
        package var count = CallCount()
        package var buckets = ArraySlice<UInt64>(repeating: 0, count: LatencyBuckets.count)
        /// Of the calls in ``buckets``; ``CallCount/nanoseconds`` is of all.
        var bucketNanoseconds: UInt64 = 0

        package mutating func add(_ other: Self) {
            count.add(other.count)
            buckets = ArraySlice(zip(buckets, other.buckets).map { $0 + $1 })
            bucketNanoseconds &+= other.bucketNanoseconds
        }
    }

    /// What has been called.
    package var rows: [Row] {
        names.indices.filter { !counts[$0].isZero }.map { row in
            let start = row * LatencyBuckets.count
            return Row(
                name: names[row], count: counts[row],
                buckets: buckets[start..<start + LatencyBuckets.count],
                bucketNanoseconds: bucketNanoseconds[row])
        }
    }
}

extension UInt64 {
    /// The product, or the largest number.
    func multipliedClamping(by other: UInt64) -> UInt64 {
        let (product, overflow) = multipliedReportingOverflow(by: other)
        return overflow ? .max : product
    }
}
