import Admin
import Backup
import Commands
import NodeProtocol
import RDB
import Runtime
import Sessions

/// Runs the exporter for a client's `SYNC`.
enum SyncExport {
    /// See ``NodeConfiguration/exportRDB``. The protocol has no warnings, so losses go to the log.
    static func run(
        _ request: RDBRequest, over bridge: RDBBridge, log: (LogLevel, String) -> Void
    ) -> String? {
        var options = Exporter.Options(
            format: format(for: request.redisVersion), shardedDatabase: 0,
            temporaryDirectory: spoolDirectory)
        options.keepsDocuments = request.redisVersion.map(hasJSON) ?? false
        do throws(BackupFailure) {
            let summary = try Exporter.run(
                ExportRelay(ask: bridge.ask, send: bridge.send),
                isFunctionsOnly: request.isFunctionsOnly, options: options)
            for (loss, keys) in summary.losses {
                log(
                    .warning,
                    "SYNC of \(request.client): \(counted(keys.count, "key")): \(ExportCommand.text(of: loss))"
                )
            }
            return nil
        } catch {
            return error.description
        }
    }

    /// Whether a Redis of this version loads JSON documents without an extra module.
    static func hasJSON(version: String) -> Bool { Int(version.prefix { $0 != "." }) ?? 0 >= 8 }

    /// The newest format that a Redis of this version loads. The default is older than the reported version, because Valkey and
    /// Redis 7.0 refuse the format of 7.4.
    static func format(for version: String?) -> RDBFormat {
        guard let version else { return .redis70 }
        let numbers = version.split(separator: ".").compactMap { Int($0) }
        if numbers.lexicographicallyPrecedes([7, 4]) { return .redis70 }
        return numbers.lexicographicallyPrecedes([8, 8]) ? .redis74 : .redis88
    }
}
