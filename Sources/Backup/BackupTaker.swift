import EventLoop
import Glibc
import Primitives

/// How far a backup or a restore is.
package struct BackupProgress: Equatable, Sendable {
    package var shardCount = 0
    package var keyCount = 0
    package var byteCount = 0
}

/// Takes a backup: copies a snapshot of each shard, one after the other, into a file.
package final class BackupTaker {
    private let caller: ClusterCaller
    private var output: BackupOutput
    private let report: (BackupProgress) -> Void
    private var writer = BackupWriter()
    private var progress = BackupProgress()

    private init(
        _ caller: ClusterCaller, _ output: consuming BackupOutput,
        report: @escaping (BackupProgress) -> Void
    ) {
        self.caller = caller
        self.output = output
        self.report = report
    }

    /// Takes a backup of a whole cluster.
    ///
    /// - Parameters:
    ///   - access: The cluster.
    ///   - path: The file to make. It gets its name when all is on disk.
    ///   - version: This program's.
    ///   - report: Called after each part.
    /// - Returns: What the file holds.
    /// - Throws: ``BackupFailure``; there is no such file then.
    package static func run(
        _ access: ClusterAccess, to path: String, version: String,
        report: @escaping (BackupProgress) -> Void
    ) throws(BackupFailure) -> BackupProgress {
        let isTaken = try onDisk { () throws(SystemError) in try FileSystem.exists(path) }
        guard !isTaken else {
            throw .refused("\(path) already exists and will not be overwritten")
        }
        let partial = path + ".partial"
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        let taker = BackupTaker(caller, try BackupOutput(path: partial), report: report)
        do throws(BackupFailure) {
            try taker.take(facts, version: version)
            try onDisk { () throws(SystemError) in
                try FileSystem.renameDurably(partial, to: path)
            }
        } catch {
            try onDisk { () throws(SystemError) in try FileSystem.remove(partial) }
            throw error
        }
        return taker.progress
    }

    /// Takes a backup of a whole cluster and writes it to standard output. A shard that is being copied is kept in a file
    /// without a name: if its node is lost, it is begun again.
    ///
    /// - Parameters:
    ///   - access: The cluster.
    ///   - directory: Where such a file may be. With `nil`, the loss of that node fails the backup.
    ///   - version: This program's.
    ///   - report: Called after each part.
    /// - Returns: What was written.
    /// - Throws: ``BackupFailure``; what was written has no end then, and `restore` refuses it.
    package static func stream(
        _ access: ClusterAccess, directory: String?, version: String,
        report: @escaping (BackupProgress) -> Void
    ) throws(BackupFailure) -> BackupProgress {
        let caller = try ClusterCaller(access)
        defer { caller.close() }
        let facts = try caller.clusterFacts()
        let taker = BackupTaker(caller, try BackupOutput(streamingBy: directory), report: report)
        try taker.take(facts, version: version)
        return taker.progress
    }

    private func take(
        _ facts: ClusterCaller.ClusterFacts, version: String
    ) throws(BackupFailure) {
        try output.write(BackupWriter.beginning, at: 0)
        try write(
            .header(
                BackupHeader(
                    version: version, clusterName: facts.name, clusterID: facts.id,
                    time: Int64(time(nil)) * 1000, parameters: facts.parameters)))
        let start = writer
        try ClusterCut.read(caller) {
            (writer, progress) = (start, BackupProgress())
            return output.canRewrite(from: start.byteCount)
        } _: { copier throws(BackupFailure) in
            let shard = try takeShard(copier)
            try output.passOn(through: writer.byteCount)
            progress.shardCount += 1
            report(progress)
            return shard
        }
        try write(.end(shardCount: progress.shardCount))
        try output.finish(at: writer.byteCount)
    }

    private func write(_ part: BackupPart) throws(BackupFailure) {
        let offset = writer.byteCount
        try output.write(writer.bytes(of: part), at: offset)
    }

    private func takeShard(_ copier: ShardCopier) throws(BackupFailure) -> ShardFacts {
        let (writerBefore, progressBefore) = (writer, progress)
        return try copier.run { part throws(BackupFailure) in
            if case .shard = part { (writer, progress) = (writerBefore, progressBefore) }
            try write(part)
            guard case .snapshot(let bytes) = part else { return }
            progress.byteCount += bytes.count
            report(progress)
        }
    }
}

/// Runs what may fail on the disk.
func onDisk<Result: ~Copyable>(
    _ body: () throws(SystemError) -> Result
) throws(BackupFailure) -> Result {
    do throws(SystemError) {
        return try body()
    } catch {
        throw .file(error.description)
    }
}
