import EventLoop
import Glibc
import Journal
import Primitives

/// Read-only access to the live and archived files of one WAL. A running node may archive a file at any time, so the live
/// directory is always tried first.
struct StoredWAL {
    let path: String

    private var archivePath: String { path + "/" + WALFile.archiveName }

    func files() throws -> [WALFile] {
        var names = try FileSystem.names(in: path)
        if try FileSystem.exists(archivePath) { names += try FileSystem.names(in: archivePath) }
        return Set(names.compactMap { WALFile(name: $0) }).sorted()
    }

    func open(_ file: WALFile) throws -> File {
        do {
            return try File(path + "/" + file.name, O_RDONLY)
        } catch  where error.code == ENOENT {
            return try File(archivePath + "/" + file.name, O_RDONLY)
        }
    }

    /// Indexes the segments, and reports the size of each.
    func scan(report: (Int) -> Void) throws -> HistoryScan {
        // Chosen beforehand, so that only the last one can be growing.
        var used: [UInt64] = []
        for case .segment(let sequence) in try files() {
            let header = try read(sequence, limit: HistoryScan.headerByteCount)
            if HistoryScan.isUsed(sequence, header: header) { used.append(sequence) }
        }
        var scan = HistoryScan()
        for sequence in used {
            let bytes = try read(sequence, limit: .max)
            do { try scan.read(sequence, bytes: bytes) } catch {
                throw BackupFailure.badHistory(
                    "\(WALFile.segment(sequence)) of \(path) needs a later release: it has \(error.what)"
                )
            }
            report(bytes.count)
        }
        return scan
    }

    func entries(of group: GroupID, in page: LogPage) throws -> [LogEntry] {
        let file = try open(.segment(page.range.segment))
        func inPlace() throws -> [LogEntry]? {
            page.entries(
                of: group,
                in: try file.read(page.range.bytes.count, at: page.range.bytes.lowerBound))
        }
        // A running node may append a batch and overwrite its copy while the segment is being read.
        guard
            let entries = try inPlace()
                ?? page.entries(of: group, inSegment: file.read(file.byteCount(), at: 0))
                ?? inPlace()
        else {
            throw BackupFailure.badHistory("\(file.path) changed while it was being read")
        }
        return entries
    }

    /// Empty if the segment has expired meanwhile.
    private func read(_ sequence: UInt64, limit: Int) throws -> [UInt8] {
        do {
            let file = try open(.segment(sequence))
            return try file.read(min(limit, try file.byteCount()), at: 0)
        } catch let error as SystemError where error.code == ENOENT {
            return []
        }
    }
}
