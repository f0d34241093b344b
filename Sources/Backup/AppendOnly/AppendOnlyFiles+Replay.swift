import EventLoop
import Glibc
import Primitives

extension AppendOnlyFiles {
    /// Replays the files into a temporary RDB file in `directory`. Memory holds the data set, and is free again afterwards.
    func replay(named name: String, spoolingIn directory: String) throws(BackupFailure)
        -> ImportedFile
    {
        let replay = AOFReplay(present: SystemClock.now().wallMilliseconds)
        var omissions = ImportSummary()
        for (index, path) in parts.enumerated() {
            let file = try Self.open(path)
            let byteCount = try onDisk { () throws(SystemError) in try file.byteCount() }
            let reader = AOFReader(name: path) { count, offset throws(BackupFailure) in
                try onDisk { () throws(SystemError) in try file.read(count, at: offset) }
            }
            let head = try reader.source(6, 0)
            var start = 0
            if index == 0, head.starts(with: "REDIS".utf8) || head.starts(with: "VALKEY".utf8) {
                let base = ImportedFile(named: path, try Self.open(path), byteCount: byteCount)
                base.isPreamble = true
                let summary = try replay.load(base)
                // Later commands may depend on such a key.
                if let group = summary.leftOut.first {
                    throw .badImport(
                        "\(path) has \(keysText(group.count)) that would be lost, since \(group.reason): "
                            + "\(group.examples.joined(separator: ", ")). To take the others, start Redis on the AOF and import that server"
                    )
                }
                (omissions.modules, omissions.exemptCount) = (summary.modules, summary.exemptCount)
                start = base.endOffset
            }
            let end = try reader.committedEnd(of: start..<max(start, byteCount))
            if end < byteCount {
                let text = "\(path) ends in an incomplete command or transaction at byte \(end)"
                guard index == parts.count - 1 else {
                    throw .badImport("\(text), although the AOF continues in another file")
                }
                guard allowsTruncation else {
                    throw .badImport("\(text), and aof-load-truncated is no")
                }
                omissions.notes.append(
                    "\(text). Its last \(byteCount - end) bytes are ignored, as in Redis")
            }
            try replay.run(reader, in: start..<end)
        }
        if replay.hasDroppedProducers {
            omissions.notes.append(
                "the idempotency IDs that the AOF's commands record for XADD IDMP are not imported, so a producer's retry may add a duplicate"
            )
        }
        let output = try BackupOutput.temporaryFile(in: directory)
        let byteCount = try replay.encode { bytes, offset throws(BackupFailure) in
            do throws(SystemError) {
                try output.write(bytes, at: offset)
            } catch {
                throw .file("\(name) can't be converted in \(directory): \(error.reason)")
            }
        }
        let result = ImportedFile(named: name, output, byteCount: byteCount)
        result.omissions = omissions
        return result
    }

    private static func open(_ path: String) throws(BackupFailure) -> File {
        do throws(SystemError) {
            return try File(path, O_RDONLY | O_NONBLOCK)
        } catch {
            guard error.code == ENOENT else { throw .file(error.description) }
            throw .badImport("the AOF file \(path) is missing")
        }
    }
}
