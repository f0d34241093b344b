package import ControlPlane
import Telemetry
import Topology

/// The spread rules of database 0, what they cost, and the progress of their change.
package struct SpreadStatus: Codable, Equatable, Sendable {
    /// The ``SpreadCosts/Counts`` of one rule in the last ten minutes.
    struct Cost: Codable, Equatable, Sendable {
        var prefix: String
        var refused: Int
        /// Why one of them was refused; absent if none was.
        var reason: String?
        var requests: Int
        var keys: Int
        var bytes: Int
        var costly: Int
        /// The command that removes the rule.
        var undo: String
    }

    struct Stall: Codable, Equatable, Sendable {
        var seconds: Int
        /// Absent if it is unknown.
        var cause: String?
        /// True if the move undoes a cancelled one; else absent.
        var undoing: Bool?
    }

    /// Fewer costly requests than this are taken for maintenance.
    private static let notableCount = 10

    /// The rules once all keys have moved.
    var prefixes: [String]
    /// The share of the hash slots that follow them; absent unless keys are moving.
    var percent: Int?
    /// The worst first; absent when there are none.
    var costs: [Cost]?
    /// Absent unless a move makes no progress.
    var stalled: Stall?

    /// `nil` if all keys are on the home shard.
    package init?(_ status: ClusterStatus) {
        guard !status.spreadPrefixes.isEmpty || status.spreadPercent != nil else { return nil }
        (prefixes, percent) = (status.spreadPrefixes, status.spreadPercent)
        let total = SpreadCosts(
            summing: status.nodes.compactMap(\.activity?.spreadCosts)
                + status.proxies.map(\.activity.spreadCosts))
        let rows = total.ranked.filter { status.spreadPrefixes.contains($0.prefix) }.map {
            prefix, counts in
            Cost(
                prefix: prefix, refused: counts.refusedCount,
                reason: counts.refusedCount > 0 ? counts.objection : nil,
                requests: counts.requestCount, keys: counts.keyCount, bytes: counts.byteCount,
                costly: counts.costlyCount, undo: SpreadRules.command(removing: prefix))
        }
        costs = rows.isEmpty ? nil : rows
        guard percent != nil, let stall = total.stall else { return }
        stalled = Stall(
            seconds: stall.seconds, cause: stall.cause.isEmpty ? nil : stall.cause,
            undoing: status.isSpreadCancelled ? true : nil)
    }

    var text: String {
        "Spread prefixes: \(prefixes.isEmpty ? "(none)" : prefixes.joined(separator: " "))"
            + (percent.map { " (moving keys: \($0) % done; details: martlet spread)" } ?? "")
    }

    var problems: [Problem] {
        let refusals = (costs ?? []).filter { $0.refused > 0 }.map { cost in
            Problem(
                .spreadRefusals, severity: .warning,
                what: "The spread rule '\(cost.prefix)' refuses requests: "
                    + "\(cost.refused) in \(Self.period), for example because \(cost.reason ?? "they span shards")",
                advice: "Change the application, or remove the rule: \(cost.undo)")
        }
        guard let stalled else { return refusals }
        let remedy =
            stalled.cause == nil
            ? "A very large key can take this long. Otherwise check that every shard has a leader"
            : "The move continues once that is fixed"
        let stall = Problem(
            .spreadStalled, severity: .warning,
            what: "The move of database 0's keys is stalled: no progress for \(stalled.seconds) s "
                + "at \(percent ?? 0) %" + (stalled.cause.map { " (\($0))" } ?? ""),
            advice: remedy
                + (stalled.undoing == true ? "." : ". To undo the move: martlet spread --cancel"))
        return refusals + [stall]
    }

    var hints: [CapacityHint] {
        (costs ?? []).filter { $0.costly >= Self.notableCount }.map { cost in
            CapacityHint(
                code: "spread-costly",
                what:
                    "The spread rule '\(cost.prefix)' makes requests slow: in \(Self.period), \(cost.costly) have used at least "
                    + "\(SpreadCosts.costlyKeyCount) keys or \(SpreadCosts.costlyByteCount >> 10) KB across shards",
                advice:
                    "Spread all keys of each request under one hash tag, or remove the rule: \(cost.undo)"
            )
        }
    }

    var table: [String] {
        guard let costs else { return [] }
        var table = TextTable([
            "SPREAD RULE (LAST \(SpreadCosts.recentMinutes) MIN)", "REFUSED", "ACROSS SHARDS",
            "COSTLY", "KEYS", "BORROWED",
        ])
        for cost in costs {
            table.add([
                cost.prefix, "\(cost.refused)", "\(cost.requests)", "\(cost.costly)",
                "\(cost.keys)", sizeText(cost.bytes),
            ])
        }
        return ["", table.text]
    }

    private static let period = "the last \(SpreadCosts.recentMinutes) minutes"
}
