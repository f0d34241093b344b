import Client
import Primitives
import RESP

/// Turns off, during a restore, the eviction parameters that the backup will replace.
struct EvictionSuspension {
    private let caller: ClusterCaller
    private var changes: [(name: String, former: String?, suspended: String)] = []
    /// Whether the backup's quota of database 0 already limits the restore.
    private(set) var enforcesQuota = false

    /// `dividesQuota`: the cluster's spread rules differ from the backup's, so keys that fitted the quota may no longer fit.
    init(for parameters: [String], dividesQuota: Bool, _ caller: ClusterCaller)
        throws(BackupFailure)
    {
        self.caller = caller
        for (name, value) in parameters.namedValues {
            if name == "maxmemory-policy" {
                changes.append((name, try caller.parameter(name), "noeviction"))
            }
            guard name == "maxmemory-databases" else { continue }
            let quota = dividesQuota ? DatabaseZero.evictingQuota(in: value) : nil
            enforcesQuota = quota != nil
            let rules = value.split(separator: " ").map { rule -> String in
                let database = rule.prefix { $0 != ":" }
                guard let quota, Int(database) == 0 else { return "\(database):noeviction" }
                return "0:noeviction:\(quota)"
            }
            changes.append((name, try caller.parameter(name), rules.joined(separator: " ")))
        }
    }

    /// The command that ends the suspension by hand; `nil` if it changes nothing.
    var undoCommand: String? {
        let pairs = formerValues.map { "\($0.name) '\($0.value)'" }
        return pairs.isEmpty ? nil : "CONFIG SET " + pairs.joined(separator: " ")
    }

    func begin() throws(BackupFailure) {
        // A cluster that refuses them evicts nothing, and refuses the backup's own too.
        for change in changes { _ = try set(change.name, to: change.suspended) }
    }

    /// Returns whether the cluster has its former values again.
    func undo() -> Bool {
        formerValues.allSatisfy { (try? set($0.name, to: $0.value)) == true }
    }

    private var formerValues: [(name: String, value: String)] {
        changes.compactMap { change in
            guard let former = change.former, former != change.suspended else { return nil }
            return (change.name, former)
        }
    }

    private func set(_ name: String, to value: String) throws(BackupFailure) -> Bool {
        let request = words("CONFIG SET \(name)") + [Array(value.utf8)]
        if case .error = try caller.ask(request, slot: SlotID(0)) { return false }
        return true
    }
}
