import Admin
import ArgumentParser
import Backup
import CommandLineSupport
import Keyspace
import Primitives

/// What `martlet restore` says about the keys that existed.
struct KeptKeysReport {
    private static let shownLimit = 20

    let outcome: Restorer.Outcome
    let plan: KeptKeyPlan
    let listsAll: Bool

    private var keys: [KeptKeys.Key] { outcome.keptKeys.keys }
    private var kept: [KeptKeys.Key] { keys.filter { !$0.isSkipped } }

    /// The keys whose old versions were to be merged or copied, and are neither.
    var failedCount: Int { keys.count(where: hasFailed) }

    func print() {
        // What needs attention is never omitted in favor of what does not.
        let ordered =
            keys.filter(needsAttention) + kept.filter { !needsAttention($0) }
            + keys.filter(\.isSkipped)
        let shown = ordered.prefix(listsAll ? .max : Self.shownLimit)
        for key in shown { Console.print(line(for: key)) }
        if shown.count < keys.count {
            Console.print("and \(keys.count - shown.count) more: --list-kept names them all")
        }
        let mergedCount = keys.count(where: \.isMerged)
        let skippedCount = keys.count(where: \.isSkipped)
        Console.print(
            "restored \(counted(outcome.writtenKeyCount, "key")), kept \(counted(outcome.existingKeyCount, "existing key"))"
                + (outcome.unchangedKeyCount > 0
                    ? " (\(outcome.unchangedKeyCount) unchanged)" : "")
                + (plan.mergesQueues ? ", merged \(counted(mergedCount, "queue"))" : "")
                + (skippedCount > 0 ? ", skipped \(counted(skippedCount, "key"))" : ""))
        if skippedCount > 0 {
            Console.print(
                "restoring a skipped key again can repeat jobs. To do it anyway, save its present value, and restore with only --replace --match KEY"
            )
        }
        if !plan.mergesQueues, !plan.copies, kept.contains(where: \.isQueue) {
            Console.print(
                "the old entries of kept lists and streams are missing: run the command again with --merge-queues"
            )
        }
        if !plan.copies, kept.contains(where: { !$0.isQueue }) {
            Console.print(
                "to get the old versions of kept keys, run the command again with --kept-prefix or --kept-db"
            )
        }
    }

    private func hasFailed(_ key: KeptKeys.Key) -> Bool {
        switch key.copy {
        case .written, .expired: false
        case .taken, .unsupported: true
        case nil: plan.mergesQueues && key.isQueue && !key.isMerged && !key.isSkipped
        }
    }

    private func needsAttention(_ key: KeptKeys.Key) -> Bool {
        hasFailed(key) || key.result == .mergedIntoQueue
    }

    private func line(for key: KeptKeys.Key) -> String {
        guard !key.isSkipped else {
            return
                "skipped \(key.type.name) \(text(of: key.key)): this version was restored earlier"
        }
        let notes = [mergeNote(for: key), copyNote(for: key)].compactMap(\.self)
        return "\(key.isMerged ? "merged" : "kept") \(key.type.name) \(text(of: key.key))"
            + (notes.isEmpty ? "" : ": " + notes.joined(separator: "; "))
    }

    private func mergeNote(for key: KeptKeys.Key) -> String? {
        guard plan.mergesQueues, key.isQueue else { return nil }
        return switch key.result {
        case .merged: nil
        case .mergedIntoQueue:
            "a group had read newer entries, and became a work queue to get the old ones"
        case .overlaps where key.type == .list: "not merged, because it still has the old entries"
        case .overlaps: "not merged, because its IDs don't all follow the old ones"
        case .conflicts:
            "not merged, because its consumers, schedule or capture rule conflict with the old stream"
        default:
            key.type == .sharding
                ? "not merged, because it is sharded"
                : "not merged, because the key has another type now"
        }
    }

    private func copyNote(for key: KeptKeys.Key) -> String? {
        switch key.copy {
        case .written(let copy): "the old version is \(text(of: copy))"
        case .taken(let copy): "not copied, because \(text(of: copy)) exists"
        case .expired: "the old version has expired: see --extend-ttls"
        case .unsupported: "not copied, because it is sharded: use --kept-db without a prefix"
        case nil: nil
        }
    }

    private func text(of key: BackupSummary.Key) -> String {
        quoted(key: key.name, limit: listsAll ? .max : 100) + " in "
            + (key.database.number.map { "database \($0)" } ?? "the sharded keyspace")
    }
}

extension KeptKeyPlan.ListEnd: ExpressibleByArgument {}
