import Consensus
import Primitives
import Sessions
import ShardState

/// Nodes may differ in their settings. Keys go only where most voters of their shard would let them, so one node's mistake costs none.
extension Replicas {
    /// Tells the other replicas of each shard what this node's rules let go, now and then.
    mutating func sendConsent(now: Moment, using services: inout LoopServices) {
        guard memory.node.hasPresentRules, now.boot >= memory.consentDue else { return }
        memory.consentDue = now.boot.advanced(milliseconds: consentMilliseconds)
        let consent = EvictionConsent(memory.rules)
        for index in shards.indices where shards[index].kind == .shard {
            for member in shards[index].raft.configuration.members
            where member.node != services.settings.nodeID {
                send(
                    .consent(consent), of: index, to: member.node, over: .consensus,
                    using: &services)
            }
        }
    }

    /// Whether most voters of a shard let go what this node's policy for a database would.
    func hasConsent(for database: DatabaseID, of index: ShardIndex, now: Instant) -> Bool {
        let voters = shards[index].raft.configuration.voters
        let count = voters.count { voter in
            guard voter.replica != shards[index].raft.replica else { return true }
            guard let told = memory.consents[voter.node] else { return false }
            return now.milliseconds(since: told.at) < lapseMilliseconds
                && told.consent.allows(memory.rules[database].policy, in: database)
        }
        return count * 2 > voters.count
    }

    /// Whether consent has been missing for so long that writes shouldn't wait for it.
    mutating func isOutvoted(
        on database: DatabaseID, at position: Int, of index: ShardIndex, now: Instant
    ) -> Bool {
        let local = shards[index].local
        guard memory.rules[database].policy != .none, shards[index].raft.leader != nil,
            memory.node.hasPresentRules,
            !hasConsent(for: database, of: index, now: now)
        else {
            local.memory.databases[valueAt: position].lacksConsentSince = nil
            return false
        }
        let since = local.memory.databases[valueAt: position].lacksConsentSince ?? now
        local.memory.databases[valueAt: position].lacksConsentSince = since
        guard now.milliseconds(since: since) > 4 * consentMilliseconds else { return false }
        if memory.outvoted == nil { memory.outvoted = (database, isLogged: false) }
        return true
    }

    /// Logs once that this node's policy for a database is without effect.
    mutating func warnOfBeingOutvoted(using services: inout LoopServices) {
        guard case (let database, isLogged: false)? = memory.outvoted else { return }
        memory.outvoted = (database, isLogged: true)
        warnOfRules(
            "this node has \(memory.rules[database].policy.rawValue) for \(database.prose), but a quorum of "
                + "replicas has not agreed, so it evicts nothing there", using: &services)
    }

    /// Logs once that a leader has evicted keys which this node would keep.
    mutating func warnOfEviction(in database: DatabaseID, using services: inout LoopServices) {
        guard !memory.hasWarnedOfEviction else { return }
        memory.hasWarnedOfEviction = true
        warnOfRules(
            "a leader has evicted keys of \(database.prose), which now has noeviction on this node",
            using: &services)
    }

    /// Logs if other nodes would make room where this one doesn't.
    func warnOfKeeping(now: Instant, using services: inout LoopServices) {
        let own = EvictionConsent(memory.rules).rawValue
        let differs = memory.consents.values.contains {
            now.milliseconds(since: $0.at) < lapseMilliseconds && $0.consent.rawValue & ~own != 0
        }
        guard differs else { return }
        warnOfRules(
            "other nodes last reported a more permissive eviction policy than this node's",
            using: &services)
    }

    private func warnOfRules(_ text: String, using services: inout LoopServices) {
        services.outbox.log(
            .warning,
            text
                + ". This is expected just after a policy change, or while replaying the log across one; otherwise "
                + "the nodes differ in limits.eviction-policy or limits.databases")
    }
}

/// How often a node repeats its consent, and for how long that counts.
private let consentMilliseconds = 500
private let lapseMilliseconds = 5000
