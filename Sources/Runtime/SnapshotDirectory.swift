import EventLoop
import Glibc
package import Journal
import Primitives

/// The snapshot files of one WAL's directory, as a thread of their own writes and reads them.
///
/// Sendable: only that thread calls it.
package final class SnapshotDirectory: @unchecked Sendable {
    /// The state of a file that is being written.
    private struct Unfinished {
        let group: GroupID
        let index: LogIndex
        var byteCount = 0
        var syncedByteCount = 0
        /// Why bytes may be missing that were written before the file was closed for a while.
        var failure: SystemError?
    }

    /// A file that is being written, or read.
    private final class OpenFile {
        let group: GroupID
        let index: LogIndex
        let file: File

        init(_ group: GroupID, _ index: LogIndex, _ path: String, _ flags: Int32)
            throws(SystemError)
        {
            self.group = group
            self.index = index
            file = try File(path, flags)
        }
    }

    /// How much is written to disk at a time, and how much before it is synced: with more, the log's syncs would wait longer.
    private static let partByteCount = 128 << 10
    private static let unsyncedByteCount = 1 << 20
    /// Files that are kept open to be read on, or to be written on.
    private static let openLimit = 4
    /// To read across a gap of this size is cheaper than another system call.
    private static let gapByteCount = 4096

    private let path: String
    private let reserve: SnapshotReserveFile
    private let shortage: DescriptorShortage
    private var unfinished: [Unfinished] = []
    /// The latest last.
    private var written: [OpenFile] = []
    /// They stay readable when their names are gone; the latest last.
    private var read: [OpenFile] = []
    /// The first one; nothing is done after it.
    private var failure: SnapshotOutcome?

    package init(path: String, shortage: DescriptorShortage = DescriptorShortage()) {
        self.path = path
        self.shortage = shortage
        reserve = SnapshotReserveFile(path: path + "/snapshot.reserve")
    }

    private func path(of file: WALFile) -> String { path + "/" + file.name }

    /// Carries out a request. Blocks.
    package func perform(_ request: SnapshotRequest) -> SnapshotOutcome {
        if let failure { return failure }
        do throws(SystemError) {
            return try shortage.waiting { () throws(SystemError) in try execute(request) }
        } catch  where error.isFull {
            drop(request)
            return .full(code: error.code, operation: error.operation)
        } catch {
            let outcome = SnapshotOutcome.failed(code: error.code, operation: error.operation)
            failure = outcome
            return outcome
        }
    }

    /// Each request gets its file descriptors before it changes anything that can't be changed twice.
    private func execute(_ request: SnapshotRequest) throws(SystemError) -> SnapshotOutcome {
        switch request {
        case .begin(let group, let index):
            close(group, index)
            _ = try makingRoom(for: 0) { () throws(SystemError) in
                try openToWrite(group, index, O_CREAT | O_TRUNC)
            }
            unfinished.append(Unfinished(group: group, index: index))
        case .append(let group, let index, let bytes):
            // A snapshot that was given up meanwhile takes no more.
            guard let place = place(of: group, index) else { break }
            let open = try fileToWrite(group, index)
            // A block has whole values, which may be large.
            var done = 0
            while done < bytes.count {
                let part = done..<min(done + Self.partByteCount, bytes.count)
                try append(bytes.span.extracting(part), to: open.file, &unfinished[place])
                done = part.upperBound
            }
        case .finish(let group, let index):
            guard place(of: group, index) != nil else { break }
            try fileToWrite(group, index).file.sync()
            try FileSystem.renameDurably(
                path(of: .partialSnapshot(group, index)), to: path(of: .snapshot(group, index)))
            close(group, index)
        case .discard(let group, let index):
            close(group, index)
            try FileSystem.remove(path(of: .partialSnapshot(group, index)))
        case .reserve(let byteCount):
            let kept = reserve.change(to: byteCount)
            let isFull =
                (try? FileSystem.freeByteCount(at: path)).map { $0 < byteCount - kept } ?? false
            return .reserved(
                byteCount: isFull && closeReadFiles() ? reserve.change(to: byteCount) : kept)
        case .giveReserve(let byteCount):
            return .reserved(byteCount: reserve.makeRoom(for: byteCount))
        case .read(let group, let index, let offset, let byteCount):
            return .bytes(try bytes(of: group, index, offset: offset, byteCount: byteCount))
        case .readLog(let range): return .bytes(bytes(at: range))
        case .load(let file, let ranges): return .bytes(try bytes(of: file, at: ranges))
        }
        return .done
    }

    private func append(
        _ bytes: Span<UInt8>, to file: borrowing File, _ state: inout Unfinished
    ) throws(SystemError) {
        let range = state.byteCount..<state.byteCount + bytes.count
        try makingRoom(for: bytes.count) { () throws(SystemError) in
            try file.write(bytes, at: range.lowerBound)
        }
        file.writeOut(range)
        state.byteCount = range.upperBound
        guard state.byteCount - state.syncedByteCount >= Self.unsyncedByteCount else { return }
        try file.syncData()
        state.syncedByteCount = state.byteCount
    }

    /// Removes the unfinished file that there is no room for.
    private func drop(_ request: SnapshotRequest) {
        switch request {
        case .begin(let group, let index), .append(let group, let index, _),
            .finish(let group, let index):
            close(group, index)
            _ = try? FileSystem.remove(path(of: .partialSnapshot(group, index)))
        case .discard, .reserve, .giveReserve, .read, .readLog, .load: break
        }
    }

    /// Tries again as long as there is no room and some of the reserve is left to free. Only for what can
    /// be done twice: never for a sync, after which nobody knows which bytes are still to be written.
    private func makingRoom<Result: ~Copyable>(
        for byteCount: Int, _ body: () throws(SystemError) -> Result
    ) throws(SystemError) -> Result {
        while true {
            do throws(SystemError) {
                return try body()
            } catch {
                guard error.isFull, reserve.give(byteCount) || closeReadFiles() else { throw error }
            }
        }
    }

    // MARK: Writing

    private func place(of group: GroupID, _ index: LogIndex) -> Int? {
        unfinished.firstIndex { $0.group == group && $0.index == index }
    }

    private func fileToWrite(
        _ group: GroupID, _ index: LogIndex
    ) throws(SystemError) -> OpenFile {
        if let place = written.firstIndex(where: { $0.group == group && $0.index == index }) {
            let open = written.remove(at: place)
            written.append(open)
            return open
        }
        if let place = place(of: group, index), let failure = unfinished[place].failure {
            throw failure
        }
        return try openToWrite(group, index, 0)
    }

    /// Closes another file if too many are open: snapshots of all shards may arrive at the same time.
    private func openToWrite(
        _ group: GroupID, _ index: LogIndex, _ flags: Int32
    ) throws(SystemError) -> OpenFile {
        if written.count == Self.openLimit {
            let oldest = written.removeFirst()
            do throws(SystemError) {
                // Whoever opens the file again might not be told of an earlier error.
                try oldest.file.syncData()
            } catch {
                if let place = place(of: oldest.group, oldest.index) {
                    unfinished[place].failure = error
                }
            }
        }
        let open = try OpenFile(
            group, index, path(of: .partialSnapshot(group, index)), O_WRONLY | flags)
        written.append(open)
        return open
    }

    private func close(_ group: GroupID, _ index: LogIndex) {
        written.removeAll { $0.group == group && $0.index == index }
        unfinished.removeAll { $0.group == group && $0.index == index }
    }

    // MARK: Reading

    /// Frees the space of replaced snapshots that are still being sent, whose readers must start over.
    ///
    /// - Returns: Whether any file was open.
    private func closeReadFiles() -> Bool {
        defer { read.removeAll() }
        return !read.isEmpty
    }

    private func bytes(of name: WALFile, at ranges: [Range<Int>]) throws(SystemError)
        -> [UInt8]?
    {
        let file: File
        do throws(SystemError) {
            file = try File(path(of: name), O_RDONLY)
        } catch {
            guard error.code == ENOENT else { throw error }
            return nil
        }
        if ranges.count == 1 { return try file.read(ranges[0].count, at: ranges[0].lowerBound) }
        var joined: [UInt8] = []
        joined.reserveCapacity(ranges.reduce(0) { $0 + $1.count })
        var rest = ranges[...]
        while let start = rest.first?.lowerBound {
            var end = start
            let near = rest.prefix { range in
                guard (0...Self.gapByteCount).contains(range.lowerBound - end),
                    end - start < Self.partByteCount
                else { return false }
                end = range.upperBound
                return true
            }
            let bytes = try file.read(end - start, at: start)
            for range in near {
                joined += bytes.dropFirst(range.lowerBound - start).prefix(range.count)
            }
            rest = rest.dropFirst(near.count)
        }
        return joined
    }

    private func bytes(at range: SegmentRange) -> [UInt8]? {
        try? shortage.waiting { () throws(SystemError) in
            try File(path(of: .segment(range.segment)), O_RDONLY)
                .read(range.bytes.count, at: range.bytes.lowerBound)
        }
    }

    private func bytes(
        of group: GroupID, _ index: LogIndex, offset: Int, byteCount: Int
    ) throws(SystemError) -> [UInt8]? {
        let open: OpenFile
        if let place = read.firstIndex(where: { $0.group == group && $0.index == index }) {
            open = read.remove(at: place)
        } else {
            do throws(SystemError) {
                open = try OpenFile(group, index, path(of: .snapshot(group, index)), O_RDONLY)
            } catch {
                // The disk thread removes superseded snapshots at any time.
                guard error.code == ENOENT else { throw error }
                return nil
            }
        }
        let bytes = try open.file.read(byteCount, at: offset)
        // After its last bytes a file is closed; a further read opens it again.
        if try offset + byteCount < open.file.byteCount() {
            if read.count == Self.openLimit { read.removeFirst() }
            read.append(open)
        }
        return bytes
    }
}
