import Client
import Primitives
import RESP

/// The options of `BACKUP.WRITE` that depend on the cluster's feature version.
extension ClusterCaller {
    /// Whether all shards know these options.
    func accepts(_ options: String) throws(BackupFailure) -> Bool {
        try !errors(ofEmptyWrite: options).contains { $0.hasPrefix("ERR syntax") }
    }

    /// Sends each shard a part that follows no other, which changes no key.
    func errors(ofEmptyWrite options: String) throws(BackupFailure) -> [String] {
        var errors: [String] = []
        try forEachShard { slot throws(BackupFailure) in
            let key = Array("{".utf8) + slot.shortestTag + Array("}".utf8)
            let reply = try ask(
                WritePipeline.beginning(for: .sharded) + [key] + words("1 x \(options)"), slot: slot
            )
            if case .error(let error) = reply { errors.append(error) }
            return try shardFacts(of: slot)
        }
        return errors
    }
}

extension BackupFailure {
    static func needsUpgrade(_ subject: String, to version: UInt16) -> Self {
        .unavailable(
            "nothing was restored: \(subject) needs feature version \(version). Finish upgrading the cluster first"
        )
    }
}
