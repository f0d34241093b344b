import Journal
import ShardState

/// The names of the files that a node keeps in its ``DataDirectory``, which it may share with other programs.
package enum NodeFiles {
    private static let names = [
        "LOCK", "layout", "identity", "election-timeout", "copy-marker", "liveness", "declared",
        CommitMarks.fileName, HistoryStart.fileName, CrashMark.fileName,
        "rdb-fingerprint", "redis-files", "redis-layout", "import-incomplete",
        "abandoned", "abandoned-peers",
    ]

    package static func contains(_ name: String) -> Bool {
        let stem = name.prefix { $0 != "." }
        let suffix = String(name.dropFirst(stem.count))
        let isWAL = stem.hasPrefix("journal-") && Int(stem.dropFirst("journal-".count)) != nil
        return ["", ".tmp", ".head", ".head.tmp"].contains(suffix)
            && (isWAL || names.contains(String(stem)))
    }
}
