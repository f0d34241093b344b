/// What `LATENCY DOCTOR` and `LATENCY GRAPH` say.
package enum LatencyText {
    package static func report(_ monitor: LatencyMonitor, thresholdMilliseconds: Int, now: Int64)
        -> String
    {
        guard thresholdMilliseconds > 0 else {
            return
                "Latency monitoring is off. CONFIG SET latency-monitor-threshold MILLISECONDS turns "
                + "it on for the whole cluster.\n"
        }
        guard !monitor.seen.isEmpty else {
            return
                "No event on this node has reached \(thresholdMilliseconds) ms since monitoring began.\n"
        }
        var text =
            "Events of \(thresholdMilliseconds) ms or longer since monitoring began:\n\n"
        for (event, series) in monitor.seen {
            let total = series.samples.reduce(0) { $0 + $1.milliseconds }
            let average = total / Int64(series.samples.count)
            let ago = now - (series.samples.last?.seconds ?? now)
            let noun = series.samples.count == 1 ? "spike" : "spikes"
            text +=
                "- \(event.rawValue): \(series.samples.count) latency \(noun), average "
                + "\(average) ms, maximum \(series.highest) ms, latest \(ago) s ago. "
                + advice(event) + "\n"
        }
        return text
    }

    private static func advice(_ event: LatencyEvent) -> String {
        switch event {
        case .command:
            "SLOWLOG GET lists the commands; an O(N) command on many keys or fields delays other requests."
        case .fastCommand:
            "These commands are slow only on large values, or when the process is starved of CPU."
        case .commit:
            "Slow quorum commit: compare disk-sync on all nodes, then check the network."
        case .diskSync:
            "Slow fsync: the disk is slow or contended. durability = \"periodic\" does not wait for fsync."
        case .turn:
            "Slow event-loop iteration: check the command event and the host's load."
        }
    }

    /// The last samples as columns of characters, with how long ago each was below.
    package static func graph(_ name: String, _ series: LatencySeries, now: Int64) -> String {
        let samples = series.samples.suffix(columnCount)
        let high = samples.map(\.milliseconds).max() ?? 0
        let low = samples.map(\.milliseconds).min() ?? 0
        var text =
            "\(name) - high \(high) ms, low \(low) ms (all time high \(series.highest) ms)\n"
        text += String(repeating: "-", count: columnCount) + "\n"
        for row in stride(from: rowCount - 1, through: 0, by: -1) {
            var line = ""
            for sample in samples {
                let range = max(1, high - low)
                let height = (sample.milliseconds - low) * Int64(rowCount * 3 - 1) / range
                let above = Int(height) - row * 3
                line += above < 0 ? " " : above == 0 ? "_" : above == 1 ? "o" : "#"
            }
            text += line + "\n"
        }
        let ages = samples.map { age(now - $0.seconds) }
        let height = ages.map(\.count).max() ?? 0
        text += "\n"
        for row in 0..<height {
            let line = ages.map { row < $0.count ? String(Array($0)[row]) : " " }
            text += line.joined() + "\n"
        }
        return text
    }

    private static let columnCount = 80
    private static let rowCount = 4

    private static func age(_ seconds: Int64) -> String {
        switch seconds {
        case ..<60: "\(max(0, seconds))s"
        case ..<3600: "\(seconds / 60)m"
        case ..<86400: "\(seconds / 3600)h"
        default: "\(seconds / 86400)d"
        }
    }
}
