/// What is to be said of nodes that leave, and of copies that move.
extension StatusReport {
    var departureProblems: [Problem] {
        (leaving ?? []).map { departure in
            let node = nodes.first { $0.id == departure.node }
            if departure.successor == nil, departure.orderly != true, departure.replicas > 0,
                let node, node.isAlive
            {
                return Problem(
                    severity: .warning,
                    what: "\(node.shownName) was given up, and runs again with its old data folder",
                    advice:
                        "Stop it. Start an empty server, and let that take its place: martlet cluster "
                        + "replace \(commandName(of: node)) NEW-ID. Shards may count on it again: if some have no leader then, "
                        + "martlet cluster recover")
            }
            let name = shownName(departure.node)
            if let obstacle = departure.obstacle {
                let cancel = node.map {
                    " Or let it stay: martlet cluster remove --cancel \(commandName(of: $0))"
                }
                return Problem(
                    severity: .warning, what: "\(name) can't leave the cluster yet: \(obstacle)",
                    advice:
                        "It goes on by itself once that is mended, or another server has joined."
                        + (departure.orderly == true ? cancel ?? "" : ""))
            }
            let successor = departure.successor.map { ", and \(shownName($0)) takes its place" }
            let rest =
                if departure.replicas == 0, node?.role == "voter" {
                    "it stays until another node can take its vote on the directory"
                } else if departure.replicas == 0, let seconds = departure.lingers {
                    "it is empty, and sends clients to the new leaders for \(Self.span(seconds)) more"
                } else {
                    "\(departure.replicas) copies are still to go"
                }
            return Problem(
                severity: .note, what: "\(name) leaves the cluster\(successor ?? ""): \(rest)")
        }
    }

    var moveProblems: [Problem] {
        let stuck = nodes.compactMap { node in
            node.obstacle.map {
                hasReplica(node.id) && node.lostIn != nil
                    ? Problem(
                        severity: .note,
                        what: "The copies of \(node.shownName) can't be made elsewhere: \($0)")
                    : Problem(
                        severity: .note, what: "\(node.shownName) gets no copies for now: \($0)")
            }
        }
        guard let moving else { return stuck }
        let what =
            "Copies move to other nodes: \(moving.copies.count) now and \(moving.waiting) later, "
            + "\(sizeText(moving.bytes)) in all; done in about \(Self.span(moving.seconds))"
        return stuck + [
            Problem(severity: .note, what: what, advice: moving.delay.map { "It waits: \($0)." })
        ]
    }

    /// A time in seconds, or in minutes from two on.
    static func span(_ seconds: Int) -> String {
        seconds < 120 ? "\(seconds) s" : "\((seconds + 30) / 60) min"
    }
}
