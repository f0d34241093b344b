import Backup
import CommandLineSupport
import Glibc

/// The RDB file or the AOF that a new node imports.
struct RedisSource {
    let path: String
    /// `nil` for an RDB file.
    let aof: AppendOnlyFiles?
    /// The manifest that the import makes stale. An RDB file may have one beside it, from a hand-back.
    let manifest: AOFManifest?

    /// Chooses what Redis would load; `nil` if there is nothing. Throws where that might not be the newest data.
    ///
    /// - Parameters:
    ///   - rdbs: The RDB files in the node's directories.
    ///   - aofs: The same for AOFs.
    ///   - redis: The node's directives.
    ///   - isRetry: Whether an interrupted import may have fenced the manifest.
    /// - Throws: A failure with the status for bad data.
    init?(rdbs: [String], aofs: [String], _ redis: RedisTranslation, isRetry: Bool)
        throws(CommandFailure)
    {
        guard let found = aofs.first else {
            guard let rdb = rdbs.first else { return nil }
            (path, aof, manifest) = (rdb, nil, nil)
            return
        }
        guard aofs.count == 1 else {
            throw CommandFailure(
                .badData,
                "\(aofs.joined(separator: " and ")) are both AOFs of Redis. Rename the one that is out of date"
            )
        }
        var files: AppendOnlyFiles
        do throws(BackupFailure) {
            files = try AppendOnlyFiles(found, name: redis.aofName)
        } catch {
            throw CommandFailure(error, prefix: "\(found) can't be imported")
        }
        files.allowsTruncation = redis.loadsTruncatedAOF
        manifest = files.manifest
        if let manifest, manifest.isFenced, !isRetry {
            throw CommandFailure(
                .badData,
                "a node has taken \(found) over, and may have newer data. Start with that node's data directory, "
                    + "or delete the last line of \(manifest.path) to import the older data again")
        }
        if let rdb = rdbs.first, manifest?.isUnused == true {
            (path, aof) = (rdb, nil)
        } else if let rdb = rdbs.first, RDBSaver.hasSaved(rdb) {
            throw CommandFailure(
                .badData,
                "Martlet has saved \(rdb), which may be newer than \(found). Rename the one that is out of date"
            )
        } else if let rdb = rdbs.first, !redis.usesAOF {
            throw CommandFailure(
                .badData,
                "\(rdb) and \(found) both hold Redis data, and either may be newer. "
                    + "Pass --appendonly yes to import the AOF, or rename \(found) to import the RDB file"
            )
        } else {
            (path, aof) = (found, files)
        }
    }

    /// Changes with the data, but not with the fence in the manifest.
    var version: [UInt8] {
        (aof?.parts ?? [path]).flatMap { part in
            var facts = stat()
            _ = unsafe stat(part, &facts)
            return Array("\(facts.st_size) bytes, modified at \(facts.st_mtim.tv_sec)\n".utf8)
        }
    }
}
