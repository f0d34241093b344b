package import ControlPlane
package import Primitives
import Telemetry

/// What the cluster did lately, as `GET /history` answers it. The JSON's keys are an interface: only ever added to.
package struct HistoryReport: Codable, Equatable, Sendable {
    /// What a node did in the last ten minutes: a number for each period, the latest last, and `null` where nothing was heard
    /// of the node. Each list is like that of the same name in ``StatusReport/Activity``.
    package struct Node: Codable, Equatable, Sendable {
        package var node: String
        package var requests: [Int?]
        package var failures: [Int?]
        var typical: [Int?]
        package var long: [Int?]
    }

    /// The same for all proxies together.
    package struct Proxies: Codable, Equatable, Sendable {
        package var requests: [Int?]
        package var failures: [Int?]
    }

    package struct SlowCommand: Codable, Equatable, Sendable {
        package var node: String
        /// When it ended: seconds since 1970.
        package var at: Int64
        var microseconds: Int64
        package var command: String
        /// The beginning of its first key, masked by ``KeyMask``; absent for a command without keys.
        package var key: String?
        /// Who sent it; absent where the node that did it doesn't know.
        package var client: String?
    }

    /// How long a period is.
    package var milliseconds: Int
    package var nodes: [Node]
    /// Of the last ten minutes, the slowest first.
    package var slow: [SlowCommand]
    /// The latest last.
    package var problems: [ProblemHistory.Entry]
    /// Absent if no proxy has reported in that time.
    package var proxies: Proxies?
}

extension HistoryReport {
    package init(_ history: ActivityHistory, now: Instant, problems: [ProblemHistory.Entry]) {
        self.init(
            milliseconds: ActivityHistory.sampleMilliseconds,
            nodes: history.samples(now: now).map { node, samples in
                Node(
                    node: node.description, requests: samples.map { $0?.requestRate },
                    failures: samples.map { $0?.failureRate },
                    typical: samples.map { $0?.typicalMicroseconds },
                    long: samples.map { $0?.longMicroseconds })
            },
            slow: history.slowCommands.map { node, command in
                SlowCommand(
                    node: node.description, at: command.seconds, microseconds: command.microseconds,
                    command: command.name,
                    key: command.key.isEmpty
                        ? nil
                        : KeyMask.label(
                            command.key, truncatedAt: Telemetry.SlowCommand.keyByteLimit),
                    client: command.client == "?:0" ? nil : command.client)
            }, problems: problems,
            proxies: history.proxySamples(now: now).map { samples in
                Proxies(
                    requests: samples.map { $0?.requestRate },
                    failures: samples.map { $0?.failureRate })
            })
    }
}
