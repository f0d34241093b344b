import Client
import Primitives
import RESP
import Topology

/// Asks the shards what new spread rules would match, to warn of typos and job queues.
struct RuleWarnings {
    private struct Finding {
        let prefix: String
        var hasKey = false
        var hasWorker = false
        var refusesWorker = false
    }

    /// The last is for `*`, and tells whether the database has any key.
    private var findings: [Finding]

    /// `nil` if a leader runs a release that can't tell.
    ///
    /// - Complexity: O(keys of database 0) if a prefix matches none.
    init?(for prefixes: [String], _ caller: ClusterCaller) throws(BackupFailure) {
        findings = (prefixes + ["*"]).map { Finding(prefix: $0) }
        var (slot, cursor) = (0, "0")
        while slot < SlotID.count {
            // A shard's first page also has its blocked clients.
            let asked = findings.indices.filter { cursor == "0" || !findings[$0].hasKey }
            let names = asked.map { findings[$0].prefix }.joined(separator: " ")
            let reply = try caller.ask(
                words("SPREAD.CHECK \(slot) \(cursor)") + [Array(names.utf8)],
                slot: SlotID(UInt16(slot)))
            if case .error = reply { return nil }
            guard let parts = reply.elements, parts.count == 2 + asked.count,
                let next = parts[0].text, let lastSlot = parts[1].number
            else { throw ClusterCaller.unexpected(reply, to: "SPREAD.CHECK") }
            for (index, part) in zip(asked, parts.dropFirst(2)) {
                let flags = part.number ?? 0
                if flags & 1 != 0 { findings[index].hasKey = true }
                if flags & 2 != 0 { findings[index].hasWorker = true }
                if flags & 4 != 0 { findings[index].refusesWorker = true }
            }
            cursor = findings.allSatisfy(\.hasKey) ? "0" : next
            guard cursor == "0" else { continue }
            guard caller.spreadRules.isActive else { return }
            slot = max(slot, Int(lastSlot)) + 1
        }
    }

    /// Set if a rule would make the command of a blocked worker fail.
    var refusal: BackupFailure? {
        guard let finding = findings.dropLast().first(where: \.refusesWorker) else { return nil }
        return .refused(
            "workers are blocked on several queues under \(quoted(key: Array(finding.prefix.utf8))) at once, and would get CROSSSLOT errors. "
                + "Choose a prefix that leaves their queues out, or give the queues one hash tag")
    }

    /// `isOfJobLibrary` recognizes queues whose workers are all busy at the moment.
    func texts(isOfJobLibrary: (String) -> Bool) -> [String] {
        findings.dropLast().compactMap { finding in
            let name = quoted(key: Array(finding.prefix.utf8))
            let undo = "To undo it: \(SpreadRules.command(removing: finding.prefix))"
            if finding.hasWorker || isOfJobLibrary(finding.prefix) {
                let evidence =
                    finding.hasWorker
                    ? "workers are blocked on a queue under \(name)"
                    : "job libraries keep their queues under \(name)"
                return
                    "\(evidence). Job queues are faster without a rule, and waiting on several at once is refused. \(undo)"
            }
            // Rules are often added before the first key.
            guard !finding.hasKey, findings.last?.hasKey == true else { return nil }
            return
                "no key of database 0 begins with \(name). Libraries may put text before it, such as Django's ':1:'; "
                + "martlet cluster prefixes lists the stored prefixes. \(undo)"
        }
    }
}
