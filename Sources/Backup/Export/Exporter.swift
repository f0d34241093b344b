import Client
import Commands
import EventLoop
import Glibc
import Keyspace
import Primitives
package import RDB
import RESP

/// Writes an RDB file from a running cluster or a backup.
package final class Exporter {
    package enum Source {
        case cluster(ClusterAccess)
        case backup(path: String)
    }

    package struct Options {
        let format: RDBFormat
        /// The sharded keyspace's database number in the file.
        let shardedDatabase: Int
        let temporaryDirectory: String
        /// Whether a shard is staged there on its way to standard output.
        package var stagesShards = true
        /// Whether JSON documents are written, as values of RedisJSON.
        package var keepsDocuments = false
        var isSave = false

        package init(format: RDBFormat, shardedDatabase: Int, temporaryDirectory: String) {
            self.format = format
            self.shardedDatabase = shardedDatabase
            self.temporaryDirectory = temporaryDirectory
        }
    }

    private static let bufferByteCount = 256 << 10

    private let output: any ExportOutput
    private var converter: SnapshotConverter
    private let report: (ExportSummary) -> Void

    private init(
        _ output: any ExportOutput, _ options: Options,
        report: @escaping (ExportSummary) -> Void
    ) {
        self.output = output
        converter = SnapshotConverter(options)
        self.report = report
    }

    /// Exports all databases.
    ///
    /// - Parameters:
    ///   - source: The data.
    ///   - path: A new file, which gets its name once it is durable; `nil` for standard output.
    ///   - options: How to convert.
    ///   - report: Called with the progress after each write.
    /// - Returns: What the file holds and lacks.
    /// - Throws: ``BackupFailure``. There is no file then, and standard output lacks the end marker that loaders require.
    package static func run(
        _ source: Source, to path: String?, options: Options,
        report: @escaping (ExportSummary) -> Void
    ) throws(BackupFailure) -> ExportSummary {
        guard let path else {
            SignalWatcher.ignoreBrokenPipes()
            let output = FileExportOutput(
                try BackupOutput(
                    streamingBy: options.stagesShards ? options.temporaryDirectory : nil))
            return try Exporter(output, options, report: report).export(source)
        }
        let partial = path + ".partial"
        try refuseExisting(path)
        try refuseExisting(partial, advice: ". Delete it if its export was interrupted")
        let exporter = Exporter(
            FileExportOutput(try BackupOutput(path: partial, overwrites: false)), options,
            report: report)
        do throws(BackupFailure) {
            let summary = try exporter.export(source)
            try refuseExisting(path)
            try onDisk { () throws(SystemError) in try FileSystem.renameDurably(partial, to: path) }
            return summary
        } catch {
            try onDisk { () throws(SystemError) in try FileSystem.remove(partial) }
            throw error
        }
    }

    /// Exports from inside a node. After a failure, the output lacks the end marker that loaders require.
    package static func run(_ relay: ExportRelay, isFunctionsOnly: Bool, options: Options)
        throws(BackupFailure) -> ExportSummary
    {
        try run(
            relay, to: RelayedExportOutput(relay), isFunctionsOnly: isFunctionsOnly,
            options: options)
    }

    /// Exports from inside a node to a durable file, which the caller renames or removes. For `ask`, see ``ExportRelay``.
    package static func save(
        asking ask: @escaping ([UInt8]) -> [UInt8]?, to path: String, options: Options
    )
        throws(BackupFailure) -> ExportSummary
    {
        var options = options
        options.isSave = true
        return try run(
            ExportRelay(ask: ask) { _ in false }, to: SavedRDBFile(creating: path),
            isFunctionsOnly: false, options: options)
    }

    private static func run(
        _ relay: ExportRelay, to output: any ExportOutput, isFunctionsOnly: Bool, options: Options
    )
        throws(BackupFailure) -> ExportSummary
    {
        let exporter = Exporter(output, options) { _ in }
        var contents = BackupSummary(
            header: BackupHeader(
                version: "", clusterName: "", clusterID: "", time: 0, parameters: []))
        if isFunctionsOnly {
            let reply = try relay.ask(words("FUNCTION DUMP"), slot: SlotID(0))
            guard case .bulk(let payload) = reply else {
                throw ClusterCaller.unexpected(reply, to: "FUNCTION DUMP")
            }
            contents.libraries.payload = payload
        } else {
            try exporter.convertShards(of: relay, contents: &contents)
        }
        return try exporter.finish(with: contents)
    }

    private static func refuseExisting(_ path: String, advice: String = "") throws(BackupFailure) {
        let exists = try onDisk { () throws(SystemError) in try FileSystem.exists(path) }
        if exists { throw .refused("\(path) already exists and will not be overwritten\(advice)") }
    }

    private func export(_ source: Source) throws(BackupFailure) -> ExportSummary {
        switch source {
        case .cluster(let access): try finish(with: convertCluster(access))
        case .backup(let path): try finish(with: convertBackup(path))
        }
    }

    private func finish(with contents: BackupSummary) throws(BackupFailure) -> ExportSummary {
        while try converter.mergeNextStream() { try commit() }
        converter.end(with: contents)
        try flush()
        try output.finish(at: converter.summary.byteCount)
        return converter.summary
    }

    private func convertBackup(_ path: String) throws(BackupFailure) -> BackupSummary {
        // At the backup's own time, a format without field TTLs would revive fields that have expired since.
        converter.now = Int64(time(nil)) * 1000
        return try BackupContents.read(BackupInput(path), shifting: .toWallTime) {
            piece, database throws(BackupFailure) in
            try converter.take(piece, in: database)
            if converter.bufferedByteCount >= Self.bufferByteCount { try commit() }
        }
    }

    /// - Returns: What the cluster holds besides keys.
    private func convertCluster(_ access: ClusterAccess) throws(BackupFailure) -> BackupSummary {
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        var contents = BackupSummary(
            header: BackupHeader(
                version: "", clusterName: facts.name, clusterID: facts.id, time: 0,
                parameters: facts.parameters))
        try convertShards(of: caller, contents: &contents)
        return contents
    }

    private func convertShards(of source: any ShardSource, contents: inout BackupSummary)
        throws(BackupFailure)
    {
        let start = converter
        try ClusterCut.read(source) {
            converter = start
            return output.canRestart
        } _: { copier throws(BackupFailure) in
            try convertShard(copier, contents: &contents)
        }
    }

    private func convertShard(
        _ copier: ShardCopier, contents: inout BackupSummary
    ) throws(BackupFailure) -> ShardFacts {
        let checkpoint = converter
        var reader: ShardReader?
        var stamp: Int64 = 0
        let facts = try copier.run { part throws(BackupFailure) in
            if case .shard(let shard) = part {
                (converter, stamp) = (checkpoint, shard.time)
                reader = ShardReader(shard, shifting: .toWallTime)
            }
            guard case .snapshot(let bytes) = part else { return }
            try reader?.take(bytes) {
                converter.now = $0.wallTime(of: stamp)
            } _: { piece, database throws(BackupFailure) in
                try converter.take(piece, in: database)
            }
            try flush()
        }
        if let scripts = reader?.scripts { contents.add(scripts) }
        try commit()
        return facts
    }

    private func flush() throws(BackupFailure) {
        try converter.flush(to: output)
        report(converter.summary)
    }

    /// Flushes output that no restart will replace.
    private func commit() throws(BackupFailure) {
        try flush()
        try output.passOn(through: converter.summary.byteCount)
    }
}
