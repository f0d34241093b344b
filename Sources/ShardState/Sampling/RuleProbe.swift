import Commands
import Keyspace
import Primitives
import RESP
import Topology

/// Finds what planned spread rules would match on one shard, for the warnings of `martlet spread`.
package struct RuleProbe {
    package struct Finding {
        package fileprivate(set) var hasKey = false
        /// Whether a client is blocked on a list, sorted set or stream that the rule matches.
        package fileprivate(set) var hasWorker = false
        /// Whether the rule would refuse that client's command, because its keys are in several hash slots.
        package fileprivate(set) var refusesWorker = false
    }

    /// How many comparisons of a key with a rule a page makes.
    private static let pageSize = 16_384
    private static let blockedClientLimit = 4096

    /// One for each prefix.
    package private(set) var findings: [Finding]
    private let rules: [SpreadRules]

    /// `nil` unless the prefixes can be rules.
    package init?(_ prefixes: [String]) {
        guard !prefixes.isEmpty, prefixes.count <= 1024,
            (try? SpreadRules().changing(to: prefixes)) != nil
        else { return nil }
        rules = prefixes.compactMap { try? SpreadRules().changing(to: [$0]) }
        findings = rules.map { _ in Finding() }
    }

    /// Reads one page of keys, and with the first one the blocked clients.
    ///
    /// - Returns: The next cursor; 0 after the last page.
    package mutating func scan(_ machine: StateMachine, from cursor: UInt64) -> UInt64 {
        if cursor == 0 {
            add(machine.blockedClients)
            if let local = machine.local { add(local.waitingReads) }
        }
        return machine.numberedDatabases[0].keyspace.measureKeys(
            from: cursor, limit: Self.pageSize / rules.count
        ) { key, _, _ in
            for index in rules.indices
            where !findings[index].hasKey && rules[index].prefix(matching: key) != nil {
                findings[index].hasKey = true
            }
        } ?? 0
    }

    private mutating func add(_ clients: borrowing BlockedClientQueue) {
        clients.forEachSample(limit: max(16, Self.blockedClientLimit / rules.count)) {
            request, row in
            let command = CommandTable.standard.rows[row]
            // Waiting for a lock is no queue.
            guard [.list, .sortedSet, .stream].contains(command.group) else { return }
            var keys = SampledKeys()
            keys.add(keysOf: request, command)
            for index in rules.indices {
                let rule = rules[index]
                let slots = keys.names.map { name in
                    rule.prefix(matching: name.span) == nil ? nil : SlotID(key: name.span)
                }
                guard slots.contains(where: { $0 != nil }) else { continue }
                findings[index].hasWorker = true
                if slots.contains(where: { $0 != slots[0] }) {
                    findings[index].refusesWorker = true
                }
            }
        }
    }
}
