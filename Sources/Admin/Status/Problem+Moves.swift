import Telemetry

/// What is to be said of nodes that leave, and of copies that move.
extension StatusReport {
    var departureProblems: [Problem] {
        (leaving ?? []).map { departure in
            let node = nodes.first { $0.id == departure.node }
            if departure.successor == nil, departure.orderly != true, departure.replicas > 0,
                let node, node.isAlive
            {
                return Problem(
                    .abandonedNodeRunning, severity: .warning,
                    what:
                        "\(node.shownName) was abandoned in a forced recovery, but is running with its old data directory",
                    advice:
                        "Stop it. Start an empty node as its replacement: martlet cluster replace "
                        + "\(commandName(of: node)) NEW-ID. Shards may have counted it toward quorum again; if any is then "
                        + "leaderless, run martlet cluster recover")
            }
            let name = shownName(departure.node)
            if let obstacle = departure.obstacle {
                let cancel = node.map {
                    " To keep the node: martlet cluster remove --cancel \(commandName(of: $0))"
                }
                return Problem(
                    .removalBlocked, severity: .warning,
                    what: "\(name) can't leave the cluster yet: \(obstacle)",
                    advice:
                        "Removal resumes automatically once this is fixed or another node joins."
                        + (departure.orderly == true ? cancel ?? "" : ""))
            }
            let successor = departure.successor.map { ", replaced by \(shownName($0))" }
            let rest =
                if departure.replicas == 0, node?.role == "voter" {
                    "waiting for another node to take over its metadata vote"
                } else if departure.replicas == 0, let seconds = departure.lingers {
                    "drained, redirecting clients for another \(Self.span(seconds))"
                } else {
                    "\(counted(departure.replicas, "replica")) left to move"
                }
            return Problem(
                .nodeLeaving, severity: .note,
                what: "\(name) is leaving the cluster\(successor ?? ""): \(rest)")
        }
    }

    var moveProblems: [Problem] {
        let stuck = nodes.compactMap { node in
            node.obstacle.map {
                hasReplica(node.id) && node.lostIn != nil
                    ? Problem(
                        .rebalanceBlocked, severity: .note,
                        what: "The replicas of \(node.shownName) can't be rebuilt elsewhere: \($0)")
                    : Problem(
                        .rebalanceBlocked, severity: .note,
                        what: "\(node.shownName) can't receive replicas yet: \($0)")
            }
        }
        guard let moving else { return stuck }
        let estimate =
            moving.measured == true
            ? "copying done in about \(Self.span(moving.seconds))" : "no estimate"
        let what =
            "Rebalancing replicas: \(moving.copies.count) moving and \(moving.waiting) queued, "
            + "\(sizeText(moving.bytes)) in total; \(estimate)"
        return stuck + [
            Problem(
                .rebalancing, severity: .note, what: what,
                advice: moving.delay.map { "Waiting: \($0)." })
        ]
    }

    /// A time in seconds, or in minutes from two on.
    package static func span(_ seconds: Int) -> String { CatchUpProgress.span(seconds) }
}
