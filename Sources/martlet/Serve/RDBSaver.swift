import Admin
import Backup
import Commands
import EventLoop
import Glibc
import NodeProtocol
import Primitives
import RDB
import Runtime
import Sessions

/// Runs the exporter for `SAVE` and `BGSAVE`, and replaces the node's RDB file atomically.
struct RDBSaver {
    let path: String
    let origin: RDBOrigin
    let log: CredentialWatch.Log

    /// Whether a node has written the file with `SAVE` or `BGSAVE`.
    static func hasSaved(_ path: String) -> Bool {
        (try? head(of: path))?.firstRange(of: RDBEncoder.savedMark.utf8) != nil
    }

    /// See ``NodeConfiguration/saveRDB``.
    func run(node: NodeID, redisVersion: String?, over bridge: RDBBridge) -> RDBSaveOutcome {
        // Nodes may share a directory. Each replaces what its own interrupted save has left.
        let partial = "\(path).\(node).partial"
        func export(_ format: RDBFormat) throws -> ExportSummary {
            var options = Exporter.Options(
                format: format, shardedDatabase: 0, temporaryDirectory: spoolDirectory)
            options.keepsDocuments = redisVersion.map(SyncExport.hasJSON) ?? true
            return try Exporter.save(asking: bridge.ask, to: partial, options: options)
        }
        do {
            guard try isReplaceable() else {
                return .failed("\(path) exists and is not an RDB file")
            }
            var format = SyncExport.format(for: redisVersion)
            var summary = try export(format)
            if redisVersion == nil, summary.losses[.fieldTTLs] ?? summary.losses[.memberTTLs] != nil
            {
                format = summary.losses[.memberTTLs] == nil ? .redis74 : .redis812
                summary = try export(format)
            }
            // A Redis that shares the directory may have saved since startup.
            if origin.isForeign || !origin.isOwn && RedisFile(rdb: path) != nil {
                let kept = try pathToKeep()
                try FileSystem.renameDurably(path, to: kept)
                log(.warning, "\(path) may hold data that was not loaded, and is kept as \(kept)")
            }
            try FileSystem.renameDurably(partial, to: path)
            origin.recordAsOwn(path)
            log(
                .info,
                "saved \(path): \(format.rawValue), \(counted(summary.keyCount, "key")), \(sizeText(summary.byteCount))"
            )
            for (loss, keys) in summary.losses {
                log(
                    .warning,
                    "\(path): \(counted(keys.count, "key")): \(ExportCommand.text(of: loss))")
            }
            return .saved(lossCount: summary.losses.values.reduce(0) { $0 + $1.count })
        } catch {
            try? FileSystem.remove(partial)
            return .failed("\(error)")
        }
    }

    /// Replaces only Martlet's own files, which would otherwise pile up where nodes save to one directory.
    private func pathToKeep() throws -> String {
        var (candidate, number) = ("\(path).not-loaded", 1)
        while try FileSystem.exists(candidate), !Self.hasSaved(candidate) {
            number += 1
            candidate = "\(path).not-loaded.\(number)"
        }
        return candidate
    }

    /// A mistaken `dbfilename` must not destroy another file of the data directory.
    private func isReplaceable() throws -> Bool {
        guard try FileSystem.exists(path), !path.hasSuffix(".rdb") else { return true }
        let head = try Self.head(of: path)
        return head.starts(with: "REDIS".utf8) || head.starts(with: "VALKEY".utf8)
    }

    /// The header, and the name of the first auxiliary field.
    private static func head(of path: String) throws -> [UInt8] {
        let file = try File(path, O_RDONLY | O_NONBLOCK)
        return try file.read(min(file.byteCount(), 11 + RDBEncoder.savedMark.utf8.count), at: 0)
    }
}
