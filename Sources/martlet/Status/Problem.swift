/// Something that is wrong with the cluster, and what to do about it.
struct Problem: Codable, Equatable, Sendable {
    enum Severity: String, Codable, Comparable, Sendable {
        /// Clients get errors, or wait.
        case critical
        /// Clients are served, but somebody must do something.
        case warning
        /// It passes by itself.
        case note

        static func < (left: Self, right: Self) -> Bool { left.rank < right.rank }

        private var rank: Int {
            switch self {
            case .critical: 0
            case .warning: 1
            case .note: 2
            }
        }
    }

    var severity: Severity
    /// What is wrong; details that change meanwhile stand behind a colon.
    var what: String
    /// What to do; absent where nothing is to be done.
    var advice: String?
    /// Since when this node has known of it: milliseconds since 1970.
    var since: Int64?

    /// The same as long as the problem lasts.
    var subject: String {
        what.firstRange(of: ": ").map { String(what[..<$0.lowerBound]) } ?? what
    }
}

extension StatusReport {
    /// What is wrong, the worst first. While the node that answers is starting, it may not have heard of the others yet: then
    /// these don't count as lost.
    func findProblems(isStarting: Bool = false) -> [Problem] {
        guard cluster.id != nil else {
            return [
                Problem(
                    severity: .critical,
                    what:
                        "There is no cluster yet: \(cluster.obstacle ?? "the seeds are being asked")",
                    advice: cluster.remedy
                        ?? "Start every node that cluster.seeds names, with the same secret.")
            ] + warningProblems
        }
        let groups = [
            obstacleProblems, isStarting ? [] : shardProblems, diskProblems, haltProblems,
            isStarting ? [] : silenceProblems, releaseProblems, warningProblems, copyProblems,
            departureProblems, moveProblems,
        ]
        return groups.flatMap { $0 }.enumerated().sorted {
            ($0.element.severity, $0.offset) < ($1.element.severity, $1.offset)
        }.map(\.element)
    }

    private var obstacleProblems: [Problem] {
        cluster.obstacle.map {
            [
                Problem(
                    severity: .critical, what: "This server isn't ready: \($0)",
                    advice: cluster.remedy)
            ]
        } ?? []
    }

    // MARK: Shards

    private var shardProblems: [Problem] {
        guard cluster.formed else {
            // It says why.
            if cluster.obstacle != nil { return [] }
            let absent = nodes.filter { !$0.isAlive }
            guard absent.isEmpty else {
                return [
                    Problem(
                        severity: .critical,
                        what: "This server can't know what is newest without more of the others",
                        advice:
                            "Start \(Self.list(absent)) again, or mend the network to what runs. Only if they are "
                            + "lost for good: martlet cluster recover")
                ]
            }
            return [
                Problem(
                    severity: .critical, what: "The shards don't exist yet",
                    advice:
                        "This takes a second or two. If it lasts, start the nodes that are missing."
                )
            ]
        }
        let cut = shards.filter { $0.missingCount(in: self) > 0 }
        let waiting = shards.filter { $0.leader == nil && $0.missingCount(in: self) <= 0 }
        var problems: [Problem] = []
        if !cut.isEmpty {
            let absent = nodes.filter { node in
                !node.isAlive && cut.contains { $0.hasVoter(node.id) }
            }
            let needed = cut.map { $0.missingCount(in: self) }.max() ?? 1
            let names = Self.list(absent)
            let (number, object) = needed == 1 ? ("one", "it") : ("\(needed)", "them")
            var advice =
                needed < absent.count
                ? "Start \(number) of these nodes again, or mend the network to \(object): \(names)."
                : "Start \(names) again, or mend the network to what runs."
            if nodes.allSatisfy({ $0.id == node || !$0.isAlive }) {
                advice += " If they run, this node is the one that is cut off: ask another one."
            }
            advice += " Only if they are lost for good: martlet cluster recover"
            problems.append(
                Problem(
                    severity: .critical,
                    what:
                        "\(cut.count == shards.count ? "No key can" : "Some keys can't") be read or written: "
                        + "\(cut.count) of \(shards.count) shards have lost most of their nodes",
                    advice: advice))
        }
        if !waiting.isEmpty {
            // After a power cut with `periodic` all copies are needed.
            let absent = nodes.filter { node in
                !node.isAlive && waiting.contains { $0.hasVoter(node.id) }
            }
            let remedy =
                absent.isEmpty
                ? "look for packets that get lost between the nodes."
                : "start \(Self.list(absent)); only if that is lost for good: martlet cluster recover"
            problems.append(
                Problem(
                    severity: .critical,
                    what:
                        "Some requests wait: \(waiting.count) of \(shards.count) shards have no leader",
                    advice:
                        "Their nodes choose one, which takes less than a second. If it lasts, \(remedy)"
                ))
        }
        return problems
    }

    /// Nodes as a person knows them.
    static func list(_ nodes: [Node]) -> String { nodes.map(\.shownName).joined(separator: ", ") }

    func shownName(_ id: String) -> String {
        nodes.first { $0.id == id }?.shownName ?? id
    }

    // MARK: Nodes

    /// What a command takes for a node: its name, or its id where another node has the same name.
    func commandName(of node: Node) -> String {
        guard let name = node.name, nodes.count(where: { $0.name == name }) == 1 else {
            return node.id
        }
        return name
    }

    private var silenceProblems: [Problem] {
        var spares = nodes.filter { $0.isAlive && !hasReplica($0.id) }[...]
        return nodes.filter { !$0.isAlive }.map { lost in
            let isLastToSpare = shards.contains {
                $0.hasVoter(lost.id) && $0.missingCount(in: self) == 0
            }
            guard hasReplica(lost.id) else {
                // Its vote on the directory needs somebody to take it.
                let canLeave =
                    lost.role != "voter"
                    || nodes.count { $0.id != lost.id && ($0.isAlive || $0.role == "voter") } > 2
                return Problem(
                    severity: .note, what: "\(lost.shownName) doesn't answer: it has no data",
                    advice: canLeave
                        ? "Start it, or remove it: martlet cluster forget \(commandName(of: lost))"
                        : "Start it, or let a new node take its place: martlet cluster replace "
                            + "\(commandName(of: lost)) NEW-ID")
            }
            let departure = (leaving ?? []).first { $0.node == lost.id }
            let spare = departure?.successor == nil ? spares.popFirst() : nil
            if let departure, departure.successor == nil, departure.orderly != true {
                return Problem(
                    severity: .warning,
                    what: "\(lost.shownName) was given up, and some data has a copy less"
                        + (isLastToSpare ? ": if one more node is lost, keys can't be used" : ""),
                    advice:
                        "Start an empty server, and let it take its place: martlet cluster replace "
                        + "\(commandName(of: lost)) \(spare.map(commandName) ?? "NEW-ID"). Never start the old one "
                        + "again with its old data folder.")
            }
            let successor = departure?.successor
            return Problem(
                severity: .warning,
                what: "\(lost.shownName) \(lost.state == "left" ? "is stopped" : "doesn't answer")"
                    + (isLastToSpare ? ": if one more node is lost, keys can't be used" : ""),
                advice: successor.map { "Wait: \(shownName($0)) is taking its place." }
                    ?? absenceAdvice(lost, departure)
                    ?? "Start it again, or mend the network to it. If it is lost for good, let a new node take "
                    + "its place: martlet cluster replace \(commandName(of: lost)) \(spare.map(commandName) ?? "NEW-ID")"
            )
        }
    }

    /// What happens to the copies of a node that doesn't answer; `nil` where no other node can get them.
    private func absenceAdvice(_ lost: Node, _ departure: Departure?) -> String? {
        if departure != nil { return "Wait: it is being removed, and other nodes get its copies." }
        let copyCount = shards.map { $0.replicas.count { $0.role == "voter" } }.max() ?? 0
        // A new node without data is meant to take its place.
        guard let seconds = lost.lostIn,
            nodes.count(where: { $0.isAlive && hasReplica($0.id) }) >= copyCount
        else { return nil }
        guard seconds > 0 else {
            return lost.obstacle == nil
                ? "Other nodes get its copies now. It gets a share again if it comes back." : nil
        }
        return
            "Start it again, or mend the network to it. Else other nodes get its copies in \(Self.span(seconds)); or at "
            + "once, and for good: martlet cluster remove \(commandName(of: lost))"
    }

    private var releaseProblems: [Problem] {
        nodes.filter { $0.isAlive && $0.level ?? .max < cluster.level ?? 0 }.map { node in
            Problem(
                severity: .warning,
                what: "\(node.shownName) runs an older release than the others, which refuse it",
                advice: "Install their release there and start it again. Its data stays.")
        }
    }

    private var diskProblems: [Problem] {
        nodes.filter(\.isAlive).compactMap { node in
            let name = node.shownName
            // Such a shard has nodes enough that answer, but not enough that can write.
            let blocks = shards.contains {
                $0.hasVoter(node.id) && $0.missingCount(in: self) <= 0
                    && $0.missingCount(in: self, writing: true) > 0
            }
            let makeRoom =
                "Make room on the disk of its data folder, or enlarge it; the node goes on by itself. Never "
                + "delete files in the data folder."
            let effect =
                blocks ? "writes are refused, as most nodes can't write" : "other nodes do its work"
            switch node.disk {
            case "full":
                return Problem(
                    severity: blocks ? .critical : .warning,
                    what: "The disk of \(name) is full: \(effect)", advice: makeRoom)
            case "hung":
                return Problem(
                    severity: blocks ? .critical : .warning,
                    what: "The disk of \(name) hangs: \(effect)",
                    advice:
                        "Look for its errors in the kernel's log (dmesg). If it comes back, replace it soon."
                )
            default:
                guard let free = node.activity?.free, let size = node.activity?.size,
                    free < min(size / 20, 20 << 30)
                else { return nil }
                let isFull = free < min(size / 1000, 64 << 20)
                return Problem(
                    severity: .warning,
                    what: isFull
                        ? "The disk of \(name) is full: the node lives on what it has reserved"
                        : "The disk of \(name) is nearly full: \(free >> 20) MB of \(size >> 20) are free",
                    advice: makeRoom)
            }
        }
    }

    /// What the node itself warns of.
    private var warningProblems: [Problem] {
        warnings.map { text in
            if text.hasPrefix("the memory of node ") {
                let isRefusing = text.firstRange(of: " are refused") != nil
                return Problem(
                    severity: isRefusing ? .critical : .warning, what: text, advice: memoryAdvice)
            }
            if text.hasPrefix("the TLS certificate of node ") {
                return Problem(
                    severity: text.hasSuffix(" has expired") ? .critical : .warning, what: text,
                    advice:
                        "Put a new one into its tls.cert-file and tls.key-file: it is used within seconds."
                )
            }
            if text.firstRange(of: " contradict each other") != nil {
                return Problem(severity: .critical, what: text)
            }
            let isSlow = text.firstRange(of: " is slow: ") != nil
            return Problem(
                severity: .warning, what: text,
                advice: isSlow
                    ? "Others do its work. See what else uses its processor, its disk and its network."
                    : nil)
        }
    }

    private var memoryAdvice: String {
        "Delete keys or let them expire. A cache can have keys evicted (docs/eviction.md): first give databases with jobs "
            + "noeviction. Streams and locks never go. More servers help where keys are spread over shards (docs/growing.md). "
            + "Or allow the data more memory, if the machine has it: "
            + (cluster.maxmemory == nil
                ? "with limits.max-memory in the node's settings, and a restart; or at once and for all nodes with "
                    + "CONFIG SET maxmemory."
                : "with CONFIG SET maxmemory, which holds for all nodes. limits.max-memory doesn't count while that "
                    + "is set.")
    }

    // MARK: Copies

    private var haltProblems: [Problem] {
        (halted ?? []).map { halt in
            let isOutdated = halt.outdated == true
            return Problem(
                severity: .critical,
                what: "\(Self.name(ofGroup: halt.shard, isFirst: true)) is halted on "
                    + "\(shownName(halt.node)): "
                    + (isOutdated
                        ? "a later release than its own has written \(halt.place)"
                        : "\(halt.place) has crashed the process twice"),
                advice: isOutdated
                    ? "Install the release there that the other nodes run."
                    : "Install a version that fixes the bug, and report it. docs/operating.md, Recover, says how "
                        + "to go on.")
        }
    }

    private var copyProblems: [Problem] {
        let damaged = (quarantined ?? []).map { copy in
            Problem(
                severity: .warning,
                what:
                    "A copy of \(Self.name(ofGroup: copy.shard)) on \(shownName(copy.node)) is made again from "
                    + "the other nodes: \(copy.reason)",
                advice:
                    "Wait, and stop no other node until then. If it happens again, test the memory and the "
                    + "disk of that machine.")
        }
        let late = nodes.filter(\.isAlive).compactMap { node -> Problem? in
            let lag = shards.compactMap { shard in
                shard.replicas.first { $0.node == node.id }?.lag
            }.max()
            guard let lag, lag > Self.lagLimit else { return nil }
            return Problem(
                severity: .note,
                what: "\(node.shownName) catches up with the others: it lacks \(lag) entries",
                advice: "Wait. If it doesn't get less, its disk, processor or network is too slow.")
        }
        return damaged + late
    }

    private static let lagLimit: UInt64 = 10_000

    static func name(ofGroup id: UInt32, isFirst: Bool = false) -> String {
        id == 0
            ? "\(isFirst ? "The" : "the") directory" : "\(isFirst ? "Shard" : "shard") \(id)"
    }
}

extension StatusReport.Shard {
    fileprivate func hasVoter(_ node: String) -> Bool {
        replicas.contains { $0.node == node && $0.role == "voter" }
    }

    /// How many more of its nodes must answer, so that most do.
    ///
    /// - Parameters:
    ///   - report: Who answers.
    ///   - writing: Whether they must also have a disk that works.
    /// - Returns: That number; negative when there are some to spare.
    fileprivate func missingCount(in report: StatusReport, writing: Bool = false) -> Int {
        let voters = replicas.filter { $0.role == "voter" }
        let present = voters.count { voter in
            report.nodes.contains {
                $0.id == voter.node && $0.isAlive && (!writing || $0.disk == "ok")
            }
        }
        return voters.count / 2 + 1 - present
    }
}

extension StatusReport.Node {
    /// Its name; without one, the address that clients know.
    var shownName: String { name ?? cluster }
}
