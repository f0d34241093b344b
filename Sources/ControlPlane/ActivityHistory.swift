package import Primitives
package import Telemetry

/// What the nodes of the cluster did in the last ten minutes, as far as this one has heard.
///
/// So a node also shows what another one did before it was lost.
package struct ActivityHistory: Sendable {
    package static let sampleMilliseconds = 2000
    package static let sampleCount = 300
    static let slowCommandLimit = 20

    /// What a node did in one period.
    package struct Sample: Equatable, Sendable {
        /// The means of what it said.
        package var requestRate: Int
        package var failureRate: Int
        /// The longest times that it said.
        package var typicalMicroseconds: Int
        package var longMicroseconds: Int
    }

    /// The messages of one period, added up.
    private struct Sum: Sendable {
        var period: Int
        var messageCount = 0
        var requestRate = 0
        var failureRate = 0
        var typicalMicroseconds = 0
        var longMicroseconds = 0

        mutating func add(_ activity: NodeActivity) {
            messageCount += 1
            requestRate += activity.requestRate
            failureRate += activity.failureRate
            typicalMicroseconds = max(typicalMicroseconds, activity.typicalMicroseconds)
            longMicroseconds = max(longMicroseconds, activity.longMicroseconds)
        }

        var sample: Sample {
            Sample(
                requestRate: requestRate / messageCount,
                // One failure must not vanish.
                failureRate: (failureRate + messageCount - 1) / messageCount,
                typicalMicroseconds: typicalMicroseconds, longMicroseconds: longMicroseconds)
        }
    }

    /// By node, the oldest first; there is none for a period in which nothing was heard of the node.
    private var sums = SortedMap<NodeID, [Sum]>()
    /// The same for all proxies together.
    private var proxySums: [Sum] = []
    /// That of the last message.
    private var lastPeriod = 0
    private var slow: [(node: NodeID, at: Instant, command: SlowCommand)] = []

    private static func period(at time: Instant) -> Int {
        time.milliseconds(since: .zero) / sampleMilliseconds
    }

    /// A node has said what it did in the last second.
    mutating func add(_ activity: NodeActivity, of node: NodeID, now: Instant) {
        let period = Self.period(at: now)
        if period != lastPeriod {
            lastPeriod = period
            for place in sums.keys.indices {
                let count = sums[valueAt: place].prefix { $0.period < period - Self.sampleCount }
                    .count
                sums[valueAt: place].removeFirst(count)
            }
            sums.removeAll { $1.isEmpty }
        }
        if sums[node]?.last?.period != period {
            sums[node, default: []].append(Sum(period: period))
        }
        if let last = sums[node]?.indices.last { sums[node, default: []][last].add(activity) }

        let limit = Self.sampleCount * Self.sampleMilliseconds
        slow.removeAll { now.milliseconds(since: $0.at) > limit }
        guard !activity.slowCommands.isEmpty else { return }
        slow += activity.slowCommands.map { (node, now, $0) }
        slow.sort { $0.command.microseconds > $1.command.microseconds }
        if slow.count > Self.slowCommandLimit {
            slow.removeLast(slow.count - Self.slowCommandLimit)
        }
    }

    mutating func add(ofProxies total: ProxyActivity, now: Instant) {
        let period = Self.period(at: now)
        proxySums.removeAll { $0.period < period - Self.sampleCount }
        if proxySums.last?.period != period { proxySums.append(Sum(period: period)) }
        var activity = NodeActivity()
        (activity.requestRate, activity.failureRate) = (total.requestRate, total.failureRate)
        proxySums[proxySums.count - 1].add(activity)
    }

    /// The samples of each node, the oldest first; the last one is of the last whole period.
    package func samples(now: Instant) -> [(node: NodeID, samples: [Sample?])] {
        sums.map { node, sums in (node, Self.samples(of: sums, now: now)) }
    }

    /// The same for all proxies together; `nil` if there was none.
    package func proxySamples(now: Instant) -> [Sample?]? {
        let samples = Self.samples(of: proxySums, now: now)
        return samples.contains { $0 != nil } ? samples : nil
    }

    private static func samples(of sums: [Sum], now: Instant) -> [Sample?] {
        let first = Self.period(at: now) - Self.sampleCount
        var samples = [Sample?](repeating: nil, count: Self.sampleCount)
        for sum in sums where samples.indices.contains(sum.period - first) {
            samples[sum.period - first] = sum.sample
        }
        return samples
    }

    /// The slowest commands, the slowest first.
    package var slowCommands: [(node: NodeID, command: SlowCommand)] {
        slow.map { ($0.node, $0.command) }
    }
}
