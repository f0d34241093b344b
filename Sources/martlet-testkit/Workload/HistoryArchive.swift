import EventLoop
import FoundationEssentials
import Glibc
import Workloads

/// What clients saw of keys that they have left, in a nameless file, so that a run of hours needs no more memory than one of
/// a minute.
final class HistoryArchive {
    private let file: File
    private var byteCount = 0
    /// Where the parts of each partition's history are, by its number.
    private var parts: [Int: [Range<Int>]] = [:]

    /// - Parameter directory: Where the file's room is taken from: on a disk, since one in memory would save nothing.
    /// - Throws: The system's error when there can be no file.
    init(directory: String) throws(SystemError) {
        let path = directory + "/martlet-workload-\(getpid())"
        file = try File(path, O_RDWR | O_CREAT | O_EXCL)
        try FileSystem.remove(path)
    }

    /// Keeps the next part of a partition's history.
    func add(_ history: [HistoryEntry], of partition: Int) throws(SystemError) {
        guard let bytes = try? JSONEncoder().encode(history) else {
            preconditionFailure("\(history) has no form in JSON")
        }
        try file.write([UInt8](bytes), at: byteCount)
        parts[partition, default: []].append(byteCount..<byteCount + bytes.count)
        byteCount += bytes.count
    }

    /// The whole history of a partition.
    ///
    /// - Parameters:
    ///   - partition: Its number.
    ///   - last: What has come to it since.
    /// - Returns: All of it, in order.
    /// - Throws: The system's error when it can't be read back.
    func history(
        of partition: Int, with last: [HistoryEntry]
    ) throws(SystemError) -> [HistoryEntry] {
        var whole: [HistoryEntry] = []
        for range in parts[partition] ?? [] {
            let bytes = try file.read(range.count, at: range.lowerBound)
            guard let part = try? JSONDecoder().decode([HistoryEntry].self, from: Data(bytes))
            else { throw SystemError(code: EIO, operation: "read \(file.path)") }
            whole.append(part: part)
        }
        whole.append(part: last)
        return whole
    }
}

extension [HistoryEntry] {
    /// Adds a part whose predecessors are places in the part.
    fileprivate mutating func append(part: [HistoryEntry]) {
        let start = count
        for var entry in part {
            entry.predecessor = entry.predecessor.map { start + $0 }
            append(entry)
        }
    }
}
