import Primitives

/// Measures an event loop's ``LoadSources`` over windows of at least five seconds.
///
/// Requests are sampled, so connections that have closed since count too. The sampling interval follows the request rate,
/// which limits the samples per window. Each window ends with a scan of the sessions, a few per tick.
package struct LoadProfiler: Sendable {
    private static let windowMilliseconds = 5000
    private static let sessionsPerTick = 256
    private static let samplesPerWindow = 512
    private static let leastInterval = 256
    private static let greatestInterval = 1 << 24
    /// Among many keys, some are sampled once or twice by chance.
    private static let leastSamplesPerKey = 3

    /// The result of the last complete window.
    package private(set) var sources = LoadSources()
    private var window = LoadSources()
    private var windowStart: Instant?
    private var nextSession = 0
    /// The requests to skip before the next sample. Negative if that is among those just counted.
    private var countdown = leastInterval
    /// The mean distance between samples, and so the weight of each.
    private var interval = leastInterval
    private var samplesAtInterval = 0
    private var requestCount = 0
    /// Varies the distances, which could otherwise match a client's cycle of commands.
    private var generator = SeededGenerator(seed: 1)
    /// Reused for lookups, so that only a new name allocates.
    private var nameBuffer: [UInt8] = []

    package init() {}

    // MARK: Requests

    /// Counts a batch of requests. If it returns true, call ``nextSample(among:)`` until that returns `nil`.
    @inline(__always)
    package mutating func count(requests count: Int) -> Bool {
        countdown &-= count
        return countdown < 0
    }

    /// The next sample of the batch of `count` requests: its index, and how many requests it stands for.
    package mutating func nextSample(among count: Int) -> (index: Int, weight: Int)? {
        guard countdown < 0 else { return nil }
        let index = count + countdown
        samplesAtInterval += 1
        if samplesAtInterval > 2 * Self.samplesPerWindow {
            (interval, samplesAtInterval) = (min(2 * interval, Self.greatestInterval), 0)
        }
        countdown += 1 + generator.below(2 * interval - 1)
        requestCount += interval
        return (index, interval)
    }

    package mutating func addRequests(_ count: Int, user: [UInt8], address: String) {
        let host = name(of: address)
        window.users.add(LoadTally.Entry(LoadTally.Name(user), requestCount: count))
        window.addresses.add(LoadTally.Entry(host, requestCount: count))
    }

    package mutating func addRequests(_ count: Int, key: Span<UInt8>, in database: DatabaseID) {
        nameBuffer.removeAll(keepingCapacity: true)
        nameBuffer.append(copying: key.extracting(first: LoadSources.keyByteLimit))
        let name = LoadTally.Name(nameBuffer, in: database)
        window.keys.add(LoadTally.Entry(name, requestCount: count))
    }

    // MARK: Connections

    /// Call once per tick, and pass the clients in the returned range of session indices to
    /// ``addConnection(user:address:bufferByteCount:)``. The tick after the last range ends the window.
    package mutating func tick(sessionCount: Int, now: Instant) -> Range<Int> {
        let elapsed = now.milliseconds(since: windowStart ?? now)
        if windowStart == nil { windowStart = now }
        guard elapsed >= Self.windowMilliseconds else { return 0..<0 }
        guard nextSession < sessionCount else {
            endWindow(after: elapsed, now: now)
            return 0..<0
        }
        let range = nextSession..<min(nextSession + Self.sessionsPerTick, sessionCount)
        nextSession = range.upperBound
        return range
    }

    package mutating func addConnection(user: [UInt8], address: String, bufferByteCount: Int) {
        let host = name(of: address)
        window.users.add(
            LoadTally.Entry(
                LoadTally.Name(user), connectionCount: 1, bufferByteCount: bufferByteCount))
        window.addresses.add(
            LoadTally.Entry(host, connectionCount: 1, bufferByteCount: bufferByteCount))
    }

    private mutating func name(of address: String) -> LoadTally.Name {
        nameBuffer.removeAll(keepingCapacity: true)
        nameBuffer.append(contentsOf: address.utf8)
        return LoadTally.Name(nameBuffer)
    }

    private mutating func endWindow(after milliseconds: Int, now: Instant) {
        func rate(_ count: Int) -> Int { count * 1000 / milliseconds }
        let leastKeyCount = Self.leastSamplesPerKey * interval
        sources = exchange(&window, with: LoadSources())
        sources.users.mapRequestCounts(rate)
        sources.addresses.mapRequestCounts(rate)
        sources.keys.mapRequestCounts { $0 < leastKeyCount ? 0 : rate($0) }
        sources.keepTop(LoadSources.reportedCount)
        interval = min(
            max(requestCount / Self.samplesPerWindow, Self.leastInterval), Self.greatestInterval)
        countdown = min(countdown, 2 * interval)
        (windowStart, nextSession, samplesAtInterval, requestCount) = (now, 0, 0, 0)
    }
}
