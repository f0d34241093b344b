/// Database 0 by key prefix. The JSON's keys are an interface: only ever added to.
package struct PrefixReport: Codable, Equatable, Sendable {
    /// Its numbers are estimates, and exclude longer listed prefixes.
    struct Prefix: Codable, Equatable, Sendable {
        /// A prefix followed by `*`, a whole key, `(binary)` or `(other)`.
        var prefix: String
        var keys: Int
        var bytes: Int
        /// During the observation. A request is divided among its keys.
        var requests: Int
        /// The blocking commands that use it.
        var blocking: [String]
        /// The sampled requests that would be refused with a rule for it.
        var refused: [String]
        /// Absent without atomic requests across hash slots, and from earlier releases.
        var atomic: Atomic?
        /// A ``PrefixAdvice/Verdict``.
        var advice: String
        var reason: String
    }

    /// The requests of a prefix that would span shards, during the observation.
    struct Atomic: Codable, Equatable, Sendable {
        var requests: Int
        /// The most keys in one.
        var width: Int
        /// The size of all values that they would borrow.
        var bytes: Int
    }

    /// Prefixes whose keys occur in one command, transaction or script.
    struct Group: Codable, Equatable, Sendable {
        var prefixes: [String]
        var via: String
        /// False for commands that can run shard by shard.
        var atomic: Bool
        var count: Int
    }

    var seconds: Double
    var keys: Int
    var bytes: Int
    var scannedKeys: Int
    /// Those with keys.
    var requests: Int
    var sampledRequests: Int
    /// The largest first.
    var prefixes: [Prefix] = []
    var groups: [Group]
    /// The nodes and proxies whose requests may be missing.
    var incomplete: [String]
    var notes: [String] = []
    /// The rules to add, and the shell command that adds them; the latter is absent if there are none.
    var add: [String] = []
    var command: String?

    /// The report for a terminal.
    package var text: String {
        var table = TextTable(["PREFIX", "KEYS", "MEMORY", "REQUESTS/S", "ADVICE", "REASON"])
        for row in prefixes {
            table.add([
                row.prefix, "\(row.keys)", sizeText(row.bytes), rate(row.requests), row.advice,
                row.reason,
            ])
        }
        var together = TextTable(["USED TOGETHER IN", "TIMES", "ATOMIC", "PREFIXES"])
        for group in groups {
            together.add([
                group.via, "\(group.count)", group.atomic ? "yes" : "no",
                group.prefixes.joined(separator: ", "),
            ])
        }
        let proposal =
            command.map {
                "To follow the advice while clients keep working:\n    \($0.escapedForTerminal)"
            } ?? ""
        return [
            "Database 0: \(counted(keys, "key")), \(sizeText(bytes)), \(rate(requests)) requests/s over \(seconds) s",
            prefixes.isEmpty ? "" : table.text, groups.isEmpty ? "" : together.text,
            notes.map(\.escapedForTerminal).joined(separator: "\n"), proposal,
        ].filter { !$0.isEmpty }.joined(separator: "\n\n")
    }

    /// Sets ``add`` and ``command``, without the rules that shorter ones include.
    mutating func advise(_ rules: [String]) {
        for rule in rules.sorted() where !add.contains(where: rule.hasPrefix) { add.append(rule) }
        guard !add.isEmpty else { return }
        // A ``KeyPrefix`` has no quotes.
        let options = add.map { $0.hasPrefix("-") ? "--add='\($0)'" : "--add '\($0)'" }
        command = "martlet spread " + options.joined(separator: " ")
    }

    private func rate(_ count: Int) -> String {
        let rate = Double(count) / max(1, seconds)
        return count > 0 && rate < 1 ? "<1" : "\(Int(exactly: rate.rounded()) ?? count)"
    }
}

/// What `POST /prefixes` takes.
package struct PrefixRequest: Codable, Sendable {
    package static let allowedSeconds = 1...600

    package var seconds: Int

    package init(seconds: Int) { self.seconds = seconds }
}

/// What `GET /prefixes` answers.
package struct PrefixProgress: Codable, Sendable {
    /// `idle`; `starting` until all nodes and proxies sample; then `observing`.
    package var state = "idle"
    /// Absent while idle.
    package var secondsLeft: Int?
    /// How many observations have ended since the node started.
    package var finished = 0
    /// The result of the last of those, or why it has none.
    package var report: PrefixReport?
    package var error: String?
}
