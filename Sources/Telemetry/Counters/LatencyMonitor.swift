/// What `LATENCY` watches, by name.
package enum LatencyEvent: String, CaseIterable, Sendable {
    /// A command's execution.
    case command
    /// The execution of a command that takes constant time, or nearly.
    case fastCommand = "fast-command"
    /// From when a batch of writes was proposed to when it was applied.
    case commit
    /// From when the loop asked for bytes to be on disk to when it heard that they are.
    case diskSync = "disk-sync"
    /// What a loop did between two waits for events.
    case turn
}

/// A second in which an event took long, and how long at most.
package struct LatencySample: Equatable, Sendable {
    package var seconds: Int64
    package var milliseconds: Int64

    package init(seconds: Int64, milliseconds: Int64) {
        self.seconds = seconds
        self.milliseconds = milliseconds
    }
}

/// The samples of one event.
package struct LatencySeries: Equatable, Sendable {
    /// The oldest first; one for each second.
    package private(set) var samples: [LatencySample] = []
    package private(set) var highest: Int64 = 0

    static let sampleLimit = 160

    package mutating func add(_ sample: LatencySample) {
        highest = max(highest, sample.milliseconds)
        if let last = samples.last, last.seconds == sample.seconds {
            samples[samples.count - 1].milliseconds = max(last.milliseconds, sample.milliseconds)
            return
        }
        samples.append(sample)
        if samples.count > Self.sampleLimit { samples.removeFirst() }
    }

    /// Adds the samples of another loop.
    package mutating func add(_ other: Self) {
        var both = LatencySeries()
        let all = (samples + other.samples).sorted { $0.seconds < $1.seconds }
        for sample in all { both.add(sample) }
        both.highest = max(highest, other.highest)
        self = both
    }
}

/// What took long on a loop.
package struct LatencyMonitor: Sendable {
    /// By the order of ``LatencyEvent``.
    package private(set) var series = LatencyEvent.allCases.map { _ in LatencySeries() }

    package init() {}

    package mutating func add(_ event: LatencyEvent, _ sample: LatencySample) {
        guard let index = LatencyEvent.allCases.firstIndex(of: event) else { return }
        series[index].add(sample)
    }

    package mutating func add(_ other: Self) {
        for index in series.indices { series[index].add(other.series[index]) }
    }

    /// Forgets the events of these names; without any names, all events.
    ///
    /// - Returns: Which had been seen.
    package mutating func reset(_ names: [String]) -> [String] {
        var found: [String] = []
        for (index, event) in LatencyEvent.allCases.enumerated()
        where names.isEmpty || names.contains(event.rawValue) {
            if !series[index].samples.isEmpty { found.append(event.rawValue) }
            series[index] = LatencySeries()
        }
        return found
    }

    /// What has been seen.
    package var seen: [(event: LatencyEvent, series: LatencySeries)] {
        Array(zip(LatencyEvent.allCases, series)).filter { !$0.1.samples.isEmpty }
    }

    package subscript(name: String) -> LatencySeries? {
        seen.first { $0.event.rawValue == name }?.series
    }
}
