package import ControlPlane

/// Something that is wrong with the cluster, and what to do about it.
package struct Problem: Codable, Equatable, Sendable {
    package enum Severity: String, Codable, Comparable, Sendable {
        /// Clients get errors, or wait.
        case critical
        /// Clients are served, but somebody must do something.
        case warning
        /// It passes by itself.
        case note

        package static func < (left: Self, right: Self) -> Bool { left.rank < right.rank }

        private var rank: Int {
            switch self {
            case .critical: 0
            case .warning: 1
            case .note: 2
            }
        }
    }

    /// The raw value of a ``ProblemCode``. Nodes before 0.3.0 send none, and later ones may send codes unknown here.
    package var code: String?
    package var severity: Severity
    /// What is wrong; details that change meanwhile stand behind a colon.
    package var what: String
    /// What to do; absent where nothing is to be done.
    package var advice: String?
    /// Since when this node has known of it: milliseconds since 1970.
    package var since: Int64?

    package init(
        _ code: ProblemCode, severity: Severity, what: String, advice: String? = nil,
        since: Int64? = nil
    ) {
        self.code = code.rawValue
        self.severity = severity
        self.what = what
        self.advice = advice
        self.since = since
    }

    /// The same as long as the problem lasts.
    var subject: String {
        what.firstRange(of: ": ").map { String(what[..<$0.lowerBound]) } ?? what
    }
}

extension StatusReport {
    /// What is wrong, the worst first. While the node that answers is starting, it may not have heard of the others yet: then
    /// these don't count as lost.
    package func findProblems(warnings: [ClusterWarning] = [], isStarting: Bool = false)
        -> [Problem]
    {
        let warningProblems = warnings.map(problem(for:))
        guard cluster.id != nil else {
            return [
                Problem(
                    .notBootstrapped, severity: .critical,
                    what:
                        "There is no cluster yet: \(cluster.obstacle ?? "contacting the seeds")",
                    advice: cluster.remedy
                        ?? "Start every node listed in cluster.seeds, with the same secret. If the cluster already exists, "
                        + "check that this node's data volume is mounted.")
            ] + warningProblems
        }
        // A copy's vote does not complete a bare majority.
        let isCopy = warnings.contains { $0.code == .copiedDataDirectory }
        let hasCopy = isCopy || warnings.contains { $0.code == .unconfirmedDataDirectory }
        let blocked =
            hasCopy ? shards.filter { $0.isLeaderlessWithBareMajority(in: self) }.map(\.id) : []
        let groups: [[Problem]] = [
            obstacleProblems,
            isStarting ? [] : shardProblems(blockedByCopy: blocked, isCopy: isCopy), diskProblems,
            haltProblems,
            isStarting ? [] : silenceProblems(blockedByCopy: blocked), releaseProblems,
            warningProblems, copyProblems,
            departureProblems, moveProblems, recoveryProblems, spread?.problems ?? [],
        ]
        return groups.flatMap { $0 }.enumerated().sorted {
            ($0.element.severity, $0.offset) < ($1.element.severity, $1.offset)
        }.map(\.element)
    }

    private var obstacleProblems: [Problem] {
        cluster.obstacle.map {
            [
                Problem(
                    .notReady, severity: .critical, what: "This node isn't ready: \($0)",
                    advice: cluster.remedy)
            ]
        } ?? []
    }

    // MARK: Shards

    private func shardProblems(blockedByCopy blocked: [UInt32], isCopy: Bool) -> [Problem] {
        guard cluster.formed else {
            // It says why.
            if cluster.obstacle != nil { return [] }
            let absent = nodes.filter { !$0.isAlive }
            guard absent.isEmpty else {
                return [
                    Problem(
                        .quorumLost, severity: .critical,
                        what: "This node can't load the cluster metadata without a quorum",
                        advice:
                            "Restart \(Self.list(absent)), or restore connectivity. Only if they are permanently lost: "
                            + "martlet cluster recover")
                ]
            }
            return [
                Problem(
                    .shardsNotCreated, severity: .critical, what: "The shards don't exist yet",
                    advice:
                        "This takes a second or two. If it persists, start the missing nodes."
                )
            ]
        }
        let cut = shards.filter { $0.missingCount(in: self) > 0 }
        let waiting = shards.filter {
            $0.leader == nil && $0.missingCount(in: self) <= 0 && !blocked.contains($0.id)
        }
        var problems = blocked.isEmpty ? [] : [replicaOutage(of: blocked, isCopy: isCopy)]
        if !cut.isEmpty {
            let absent = nodes.filter { node in
                !node.isAlive && cut.contains { $0.hasVoter(node.id) }
            }
            let needed = cut.map { $0.missingCount(in: self) }.max() ?? 1
            let names = Self.list(absent)
            let (number, object) = needed == 1 ? ("one", "it") : ("\(needed)", "them")
            var advice =
                needed < absent.count
                ? "Restart \(number) of these nodes, or restore connectivity to \(object): \(names)."
                : "Restart \(names), or restore connectivity."
            if nodes.allSatisfy({ $0.id == node || !$0.isAlive }) {
                advice += " If they are running, this node is partitioned: check from another node."
            }
            advice += " Only if they are permanently lost: martlet cluster recover"
            problems.append(
                Problem(
                    .quorumLost, severity: .critical,
                    what:
                        "\(cut.count == shards.count ? "No key can" : "Some keys can't") be read or written: "
                        + "\(cut.count) of \(shards.count) shards have lost quorum",
                    advice: advice))
        }
        if !waiting.isEmpty {
            // After a power cut with `periodic` all copies are needed.
            let absent = nodes.filter { node in
                !node.isAlive && waiting.contains { $0.hasVoter(node.id) }
            }
            let remedy =
                absent.isEmpty
                ? "check for packet loss between the nodes."
                : "start \(Self.list(absent)); only if permanently lost: martlet cluster recover"
            problems.append(
                Problem(
                    .noLeader, severity: .critical,
                    what:
                        "Some requests are delayed: \(waiting.count) of \(shards.count) shards have no leader",
                    advice:
                        "An election normally takes less than a second. If this persists, \(remedy)"
                ))
        }
        return problems
    }

    private func replicaOutage(of blocked: [UInt32], isCopy: Bool) -> Problem {
        let absent = nodes.filter { node in
            !node.isAlive && shards.contains { blocked.contains($0.id) && $0.hasVoter(node.id) }
        }
        return Problem(
            .noLeader, severity: .critical,
            what:
                "\(blocked.count == shards.count ? "No key can" : "Some keys can't") be read or written: "
                + "\(blocked.count) of \(shards.count) shards can't elect a leader, because their quorum depends on "
                + (isCopy ? "a copied data directory" : "a node that may lack acknowledged writes"),
            advice: "Start \(Self.list(absent)). "
                + (isCopy
                    ? "If that is impossible, see the status of the node with the copy."
                    : "Only if permanently lost: martlet cluster recover")
        )
    }

    /// Nodes as a person knows them.
    package static func list(_ nodes: [Node]) -> String {
        nodes.map(\.shownName).joined(separator: ", ")
    }

    package func shownName(_ id: String) -> String {
        nodes.first { $0.id == id }?.shownName ?? id
    }

    // MARK: Nodes

    /// With the id where another node has the same name, as after a start on an empty data directory.
    private func distinctName(of node: Node) -> String {
        nodes.count { $0.shownName == node.shownName } == 1
            ? node.shownName : "\(node.shownName) (ID \(node.id), not the other node of that name)"
    }

    /// What a command takes for a node: its name, or its id where another node has the same name.
    package func commandName(of node: Node) -> String {
        guard let name = node.name, nodes.count(where: { $0.name == name }) == 1 else {
            return node.id
        }
        return name
    }

    private func silenceProblems(blockedByCopy blocked: [UInt32]) -> [Problem] {
        var spares = nodes.filter { $0.isAlive && !hasReplica($0.id) }[...]
        return nodes.filter { !$0.isAlive }.map { lost in
            let isLastToSpare = shards.contains {
                $0.hasVoter(lost.id) && $0.missingCount(in: self) == 0 && !blocked.contains($0.id)
            }
            // Without the metadata, nothing is known of its replicas.
            guard !shards.isEmpty else {
                return Problem(
                    .nodeDown, severity: .warning, what: "\(distinctName(of: lost)) is unreachable",
                    advice:
                        "\(Self.restartAdvice) Keep its data directory: it may hold the latest writes."
                )
            }
            guard hasReplica(lost.id) else {
                // Its vote on the metadata needs somebody to take it.
                let canLeave =
                    lost.role != "voter"
                    || nodes.count { $0.id != lost.id && ($0.isAlive || $0.role == "voter") } > 2
                return Problem(
                    .nodeDown, severity: .note,
                    what: "\(distinctName(of: lost)) is unreachable: it has no data",
                    advice: canLeave
                        ? "Start it, or remove it: martlet cluster forget \(commandName(of: lost))"
                        : "Start it, or replace it: martlet cluster replace \(commandName(of: lost)) NEW-ID"
                )
            }
            let departure = (leaving ?? []).first { $0.node == lost.id }
            let spare = departure?.successor == nil ? spares.popFirst() : nil
            if let departure, departure.successor == nil, departure.orderly != true {
                return Problem(
                    .underReplicated, severity: .warning,
                    what:
                        "\(lost.shownName) was abandoned in a forced recovery, and its shards are under-replicated"
                        + (isLastToSpare ? ": one more node failure loses quorum" : ""),
                    advice:
                        "Start an empty node as its replacement: martlet cluster replace \(commandName(of: lost)) "
                        + "\(spare.map(commandName) ?? "NEW-ID"). Never restart the old node with its old data directory."
                )
            }
            let successor = departure?.successor
            return Problem(
                .nodeDown, severity: .warning,
                what: "\(lost.shownName) \(lost.state == "left" ? "is stopped" : "is unreachable")"
                    + (isLastToSpare ? ": one more node failure loses quorum" : ""),
                advice: successor.map { "Wait: \(shownName($0)) is replacing it." }
                    ?? absenceAdvice(lost, departure)
                    ?? "\(Self.restartAdvice) If it is permanently lost, replace it: martlet cluster "
                    + "replace \(commandName(of: lost)) \(spare.map(commandName) ?? "NEW-ID")"
            )
        }
    }

    /// Peers hear nothing from a node until it has read its WAL.
    private static let restartAdvice =
        "Restart it or restore connectivity, unless its own status shows that it is still reading its WAL."

    /// What happens to the copies of a node that doesn't answer; `nil` where no other node can get them.
    private func absenceAdvice(_ lost: Node, _ departure: Departure?) -> String? {
        if departure != nil {
            return "Wait: it is being removed, and its replicas are being rebuilt on other nodes."
        }
        let replicaCount = shards.map { $0.replicas.count { $0.role == "voter" } }.max() ?? 0
        // A new node without data is meant to take its place.
        guard let seconds = lost.lostIn,
            nodes.count(where: { $0.isAlive && hasReplica($0.id) }) >= replicaCount
        else { return nil }
        guard seconds > 0 else {
            return lost.obstacle == nil
                ? "Its replicas are being rebuilt on other nodes. The cluster rebalances if it returns."
                : nil
        }
        return
            "\(Self.restartAdvice) Otherwise its replicas are rebuilt on other nodes in "
            + "\(Self.span(seconds)). To remove it permanently now: martlet cluster remove "
            + "\(commandName(of: lost))"
    }

    private var releaseProblems: [Problem] {
        nodes.filter { $0.isAlive && $0.level ?? .max < cluster.level ?? 0 }.map { node in
            Problem(
                .outdatedRelease, severity: .warning,
                what: "\(node.shownName) runs an older release than the others, which refuse it",
                advice: "Upgrade it to their release and restart it. Its data is kept.")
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
                "Free disk space or enlarge the volume; the node recovers automatically. Never delete files in "
                + "the data directory."
            let effect =
                blocks
                ? "writes are refused because no quorum can write" : "other nodes have taken over"
            switch node.disk {
            case "full":
                return Problem(
                    .diskFull, severity: blocks ? .critical : .warning,
                    what: "The disk of \(name) is full: \(effect)", advice: makeRoom)
            case "hung":
                return Problem(
                    .diskStalled, severity: blocks ? .critical : .warning,
                    what: "The disk of \(name) is stalled: \(effect)",
                    advice:
                        "Check the kernel log (dmesg) for I/O errors. If this recurs, replace the disk."
                )
            default:
                guard let free = node.activity?.free, let size = node.activity?.size,
                    free < min(size / 20, 20 << 30)
                else { return nil }
                let isFull = free < min(size / 1000, 64 << 20)
                return Problem(
                    isFull ? .diskFull : .diskLow, severity: .warning,
                    what: isFull
                        ? "The disk of \(name) is full: the node is using its reserved space"
                        : "The disk of \(name) is nearly full: \(free >> 20) MB of \(size >> 20) are free",
                    advice: makeRoom)
            }
        }
    }

    private func problem(for warning: ClusterWarning) -> Problem {
        let critical: [ProblemCode] = [
            .memoryFull, .quotaFull, .certificateExpired, .logConflict, .clientsPaused,
            .tooFewReplicas, .tooManyClients,
        ]
        let advice: String? =
            switch warning.code {
            case .memoryLow, .memoryFull:
                warning.namesQueue
                    ? "\(Self.workerAdvice) If other data fills the memory: \(memoryAdvice)"
                    : memoryAdvice
            case .quotaFull: "\(Self.workerAdvice) Or raise the quota in maxmemory-databases."
            case .queueGrowing:
                "\(Self.workerAdvice) At the limit, its producers get -OOM."
            case .tooManyClients:
                "Close leaked connections with CLIENT KILL, or raise the limit with CONFIG SET maxclients. Both work at the limit."
            case .nodeCatchingUp: "Wait for it before you stop another node."
            case .certificateExpiring, .certificateExpired:
                "Replace its tls.cert-file and tls.key-file; they are reloaded within seconds."
            case .clockSkew:
                "Check NTP on that host. Absolute times follow the clocks on which most nodes agree."
            case .clientsPaused: "To end the pause early, send CLIENT UNPAUSE to any node."
            case .tooFewReplicas:
                "Start the missing nodes, or lower it with CONFIG SET min-replicas-to-write."
            case .nodeSlow:
                "Other nodes have taken over. Check it for CPU, disk and network contention."
            default: nil
            }
        return Problem(
            warning.code, severity: critical.contains(warning.code) ? .critical : .warning,
            what: warning.text, advice: advice)
    }

    private static let workerAdvice =
        "Start more workers for the queue, or slow down its producers."

    private var memoryAdvice: String {
        "Delete keys or let them expire. For a cache, enable eviction (docs/capacity.md), after setting "
            + "noeviction on databases that hold jobs. Streams and locks are never evicted. Adding nodes helps "
            + "if keys are sharded (docs/capacity.md). Or raise the limit, if the host has free memory: "
            + (cluster.maxmemory == nil
                ? "set limits.max-memory and restart the node, or change all nodes at once with CONFIG SET maxmemory."
                : "use CONFIG SET maxmemory, which applies to all nodes and currently overrides limits.max-memory.")
    }

    // MARK: Copies

    private var haltProblems: [Problem] {
        (halted ?? []).map { halt in
            let isOutdated = halt.outdated == true
            return Problem(
                .replicaHalted, severity: .critical,
                what: "\(Self.name(ofGroup: halt.shard, isFirst: true)) is halted on "
                    + "\(shownName(halt.node)): "
                    + (isOutdated
                        ? "a later release than its own has written \(halt.place)"
                        : "\(halt.place) has crashed the process twice"),
                advice: isOutdated
                    ? "Upgrade it to the release that the other nodes run."
                    : "Report the bug and install a version that fixes it. See docs/troubleshooting.md, Recover."
            )
        }
    }

    private var copyProblems: [Problem] {
        let corrupt = (quarantined ?? []).map { copy in
            Problem(
                .replicaQuarantined, severity: .warning,
                what:
                    "A replica of \(Self.name(ofGroup: copy.shard)) on \(shownName(copy.node)) is being rebuilt from "
                    + "its peers: \(copy.reason)",
                advice:
                    "Do not stop other nodes until it finishes. If this recurs, test that host's memory and disk."
            )
        }
        let late = nodes.filter(\.isAlive).compactMap { node -> Problem? in
            let lag = shards.compactMap { shard in
                shard.replicas.first { $0.node == node.id }?.lag
            }.max()
            guard let lag, lag > Self.lagLimit else { return nil }
            return Problem(
                .replicaLagging, severity: .note,
                what: "\(node.shownName) is catching up: replication lag is \(lag) entries",
                advice: node.progress.map { "It is \($0.text)." }
                    ?? "The lag grows until a snapshot is complete. If none is being sent, check its disk, CPU and network."
            )
        }
        return corrupt + late
    }

    private static let lagLimit: UInt64 = 10_000

    package static func name(ofGroup id: UInt32, isFirst: Bool = false) -> String {
        id == 0
            ? "\(isFirst ? "The" : "the") metadata group" : "\(isFirst ? "Shard" : "shard") \(id)"
    }
}

extension StatusReport.Shard {
    func hasVoter(_ node: String) -> Bool {
        replicas.contains { $0.node == node && $0.role == "voter" }
    }

    /// Whether it has no leader, some voters are unreachable, and an election needs all the others.
    fileprivate func isLeaderlessWithBareMajority(in report: StatusReport) -> Bool {
        leader == nil && missingCount(in: report) == 0
            && report.nodes.contains { !$0.isAlive && hasVoter($0.id) }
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
    package var shownName: String { name ?? cluster }
}
