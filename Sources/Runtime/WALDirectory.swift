import EventLoop
import Glibc
package import Journal
import Synchronization

/// The files of one WAL: read at start-up, then changed as its requests say. They are in one directory,
/// except for the WAL's head, which is beside it.
///
/// Sendable: requests are performed by one thread at a time (the disk thread, or the loop while the
/// disk thread has nothing to do), and what changes is only touched under the lock.
package final class WALDirectory: WALDisk, @unchecked Sendable {
    /// Segments that are kept open: the one that is written and those just before it.
    private static let openLimit = 4
    private static let writebackByteCount = 1 << 20
    private static let zeroPage = [UInt8](repeating: 0, count: 4096)

    private final class OpenSegment {
        let number: UInt64
        let file: File
        /// What was written since the system was last asked to begin writing to disk.
        var unwritten = 0..<0
        /// Of a segment that this process has begun, while each write is synced.
        var appender: DirectAppender?
        /// Of such a segment, after its first write that isn't synced: the end of the last page that was written.
        var cachedEnd: Int?

        init(number: UInt64, path: String) throws(SystemError) {
            self.number = number
            file = try File(path, O_RDWR)
        }
    }

    package let path: String
    private let zeros: SegmentZeros
    private let shortage: DescriptorShortage
    /// Set if removed files go to the ``Archive``.
    private let archiveFailed: (@Sendable (String) -> Void)?
    private let remover = FileRemover()
    private let lock = Lock()
    /// The first failure. After it nothing is written: a later sync that succeeds would prove nothing.
    private var failure: DiskOutcome?
    private let writeRefusal = Atomic<Int32>(0)
    /// The latest last.
    private var open: [OpenSegment] = []
    /// Only for ``sync(segment:)``, whose calls don't overlap.
    private var lastSynced: OpenSegment?
    /// The segment that is being made, or was last.
    private var maker: SegmentMaker?
    /// The first segment that this process has made or recycled. In older ones, what lies behind a write may be evidence.
    private var firstOwnNumber = UInt64.max
    private var segmentMade: @Sendable (DiskOutcome) -> Void = { _ in }

    package init(
        path: String, zeros: SegmentZeros = .written,
        shortage: DescriptorShortage = DescriptorShortage(),
        archiveFailed: (@Sendable (String) -> Void)? = nil
    ) {
        self.archiveFailed = archiveFailed
        self.path = path
        self.zeros = zeros
        self.shortage = shortage
    }

    /// Sets what is called with the outcome of each new segment, on a thread of its own.
    package func whenSegmentMade(_ body: @escaping @Sendable (DiskOutcome) -> Void) {
        lock.withLock { segmentMade = body }
    }

    /// Waits until no segment is being made.
    package func finish() {
        let last = lock.withLock {
            let last = maker
            maker = nil
            return last
        }
        last?.join()
    }

    private func path(of file: WALFile) -> String {
        if case .head = file { Self.headPath(path) } else { path + "/" + file.name }
    }

    /// Where the head of the WAL in the directory at `path` is.
    static func headPath(_ path: String) -> String { path + "." + WALFile.head.name }

    package func files() throws(DiskFailure) -> [WALFile] {
        do throws(SystemError) {
            let hasHead = try FileSystem.exists(path(of: .head))
            return try FileSystem.names(in: path).compactMap { WALFile(name: $0) }
                .filter { $0 != .head } + (hasHead ? [.head] : [])
        } catch {
            throw DiskFailure(error)
        }
    }

    package func read(_ file: WALFile) throws(DiskFailure) -> [UInt8] {
        do throws(SystemError) {
            return try FileSystem.read(path(of: file))
        } catch {
            throw DiskFailure(error)
        }
    }

    package func read(_ file: WALFile, into bytes: inout [UInt8]) throws(DiskFailure) {
        do throws(SystemError) {
            try FileSystem.read(path(of: file), into: &bytes)
        } catch {
            throw DiskFailure(error)
        }
    }

    package func scan(_ file: WALFile, byteCount: Int, _ body: ([UInt8]) -> Void)
        throws(DiskFailure)
    {
        do throws(SystemError) {
            let opened = try File(path(of: file), O_RDONLY)
            let total = try opened.byteCount()
            for offset in stride(from: 0, to: total, by: byteCount) {
                body(try opened.read(min(byteCount, total - offset), at: offset))
            }
        } catch {
            throw DiskFailure(error)
        }
    }

    package func beginning(
        of file: WALFile, byteCount: Int
    ) throws(DiskFailure) -> FileBeginning {
        do throws(SystemError) {
            let opened = try File(path(of: file), O_RDONLY)
            return FileBeginning(
                bytes: try opened.read(byteCount, at: 0), fileByteCount: try opened.byteCount())
        } catch {
            throw DiskFailure(error)
        }
    }

    package func hasAllBlocks(_ file: WALFile) -> Bool {
        (try? File(path(of: file), O_RDONLY).hasAllBlocks()) ?? false
    }

    /// Why there is no room for the write that ``perform(_:)`` tries again and again: an error number of the system. 0 when
    /// there is, or nothing is written.
    ///
    /// A segment has its blocks, and most file systems write to them. ZFS and btrfs always write to new ones.
    package var refusalOfWrite: Int32 { writeRefusal.load(ordering: .relaxed) }

    /// Carries out a request. Blocks, except for a new segment, which is only begun.
    package func perform(_ request: DiskRequest) -> DiskOutcome {
        // One segment at a time: the last has ended, or is about to.
        if case .createSegment = request { finish() }
        defer { writeRefusal.store(0, ordering: .relaxed) }
        while true {
            do throws(SystemError) {
                return try shortage.waiting { () throws(SystemError) in try attempt(request) }
            } catch {
                if error.isFull {
                    writeRefusal.store(error.code, ordering: .relaxed)
                    if shortage.pause() { continue }
                }
                // The node ends. What was asked for after this must not be done either.
                let outcome = DiskOutcome.failed(code: error.code, operation: error.operation)
                lock.withLock { failure = failure ?? outcome }
                return outcome
            }
        }
    }

    /// The same for a thread that must not wait for a file descriptor, or for room.
    ///
    /// - Returns: `nil` when it would have to: then the request is still to be performed.
    package func performAtOnce(_ request: DiskRequest) -> DiskOutcome? { try? attempt(request) }

    /// Syncs a segment while other requests are performed. It has its own descriptor, because each reports a writeback error only once.
    package func sync(_ request: SegmentSync) -> DiskOutcome {
        request.bytes.isEmpty ? sync(segment: request.segment) : writeCopy(request)
    }

    /// Takes the lock only to fail, because the write that this one overlaps holds it.
    private func writeCopy(_ request: SegmentSync) -> DiskOutcome {
        var isWritten = false
        do throws(SystemError) {
            let file = try File(path(of: .segment(request.segment)), O_WRONLY)
            try file.overwriteBlocks(with: request.bytes.span, at: request.offset)
            isWritten = true
            try file.syncData()
            return .done
        } catch {
            guard isWritten || !error.isFull && !error.isOutOfDescriptors else {
                return .full(code: error.code, operation: error.operation)
            }
            return lock.withLock { fail(error) }
        }
    }

    private func sync(segment number: UInt64) -> DiskOutcome {
        do throws(SystemError) {
            try shortage.waiting { () throws(SystemError) in
                if lastSynced?.number != number {
                    lastSynced = nil
                    lastSynced = try OpenSegment(number: number, path: path(of: .segment(number)))
                }
                try lastSynced?.file.syncData()
            }
            // Another fsync may have got the error before the descriptor was opened.
            return lock.withLock { failure ?? .done }
        } catch {
            return lock.withLock { fail(error) }
        }
    }

    /// - Throws: Only that there is no file descriptor, or no room for a write or a name. The request can be tried again
    ///   then.
    private func attempt(_ request: DiskRequest) throws(SystemError) -> DiskOutcome {
        try lock.withLock { () throws(SystemError) in
            if let failure { return failure }
            do throws(SystemError) {
                try write(request)
            } catch {
                // Unlike a sync, it can be done again: nothing relies on its bytes yet.
                if error.isOutOfDescriptors || error.isFull { throw error }
                return fail(error)
            }
            do throws(SystemError) {
                try execute(request)
                return .done
            } catch {
                if error.isOutOfDescriptors { throw error }
                switch request {
                // The directory needs another block for the new name.
                case .recycleSegment where error.isFull: throw error
                case .writeHead where error.isFull:
                    return .full(code: error.code, operation: error.operation)
                default: return fail(error)
                }
            }
        }
    }

    private func fail(_ error: SystemError) -> DiskOutcome {
        let outcome = DiskOutcome.failed(code: error.code, operation: error.operation)
        failure = outcome
        // Warns the next start. It need not be synced: after a reboot it isn't needed.
        _ = try? File(path(of: .suspect), O_WRONLY | O_CREAT)
        return outcome
    }

    /// Puts the bytes of a write into its file, where they don't count before ``execute(_:)``.
    private func write(_ request: DiskRequest) throws(SystemError) {
        guard case .write(let number, let offset, let bytes, let sync) = request else { return }
        let segment = try segment(number)
        if offset == 0, zeros == .written, number >= firstOwnNumber {
            segment.appender = DirectAppender()
        }
        if !sync, segment.appender != nil {
            segment.appender?.finish(segment.file)
            segment.appender = nil
            segment.cachedEnd = offset
        }
        if segment.cachedEnd != nil {
            try cacheLastPage(of: offset..<offset + bytes.count, segment)
        }
        if try segment.appender?.write(bytes.span, at: offset, to: segment.file) == nil {
            try segment.file.write(bytes, at: offset)
        }
    }

    /// Fills the page in which a write will end. The kernel would otherwise read it from the disk, because the segment's zeros
    /// bypassed the page cache.
    private func cacheLastPage(of range: Range<Int>, _ segment: OpenSegment) throws(SystemError) {
        let start = (range.upperBound - 1) / Self.zeroPage.count * Self.zeroPage.count
        let end = start + Self.zeroPage.count
        guard start >= max(range.lowerBound, segment.cachedEnd ?? 0),
            try end <= segment.file.byteCount()
        else { return }
        try segment.file.write(Self.zeroPage, at: start)
        segment.cachedEnd = end
    }

    /// Each request gets its file descriptors before it changes anything that can't be changed twice.
    private func execute(_ request: DiskRequest) throws(SystemError) {
        switch request {
        case .createSegment(let number, let byteCount):
            firstOwnNumber = min(firstOwnNumber, number)
            maker = try SegmentMaker(
                number: number, byteCount: byteCount, zeros: zeros, path: path
            ) { self.made($0) }
        case .recycleSegment(let old, let new):
            try FileSystem.renameDurably(path(of: .segment(old)), to: path(of: .segment(new)))
            firstOwnNumber = min(firstOwnNumber, new)
            open.removeAll { $0.number == old }
        case .write(let number, let offset, let bytes, let sync):
            let segment = try segment(number)
            if sync {
                try segment.file.syncData()
                segment.unwritten = 0..<0
            } else {
                let isNext = segment.unwritten.upperBound == offset
                let start = isNext ? segment.unwritten.lowerBound : offset
                segment.unwritten = start..<offset + bytes.count
            }
        case .sync(let number): try segment(number).file.syncData()
        case .trim(let number, let offset):
            let segment = try segment(number)
            let byteCount = try segment.file.byteCount()
            // The blocks can be used again only once it is on disk that they are free.
            if offset < byteCount, segment.file.release(offset..<byteCount) {
                try segment.file.sync()
            }
        case .writeHead(let bytes): try FileSystem.exchange(path(of: .head), with: bytes)
        case .remove(let file):
            if case .segment(let number) = file {
                open.removeAll { $0.number == number }
            }
            if try !archive(file) { try remover.remove(path(of: file)) }
        }
    }

    /// A failure leaves a gap in the history rather than stop the node.
    private func archive(_ file: WALFile) throws(SystemError) -> Bool {
        guard let archiveFailed else { return false }
        do throws(SystemError) {
            return try Archive.keep(file, of: path)
        } catch {
            if error.isOutOfDescriptors { throw error }
            archiveFailed("journal.retention is not met: \(file) can't be archived: \(error)")
            return false
        }
    }

    /// Whether so much was written that ``startWriteback()`` should be called.
    package var isWritebackDue: Bool {
        lock.withLock { open.last.map { $0.unwritten.count >= Self.writebackByteCount } ?? false }
    }

    /// Asks the system to begin writing to disk what is in the page cache. Otherwise the next
    /// sync, and the writes after it, would wait for all of it. Blocks while the disk's queue is
    /// full.
    package func startWriteback() {
        lock.withLock {
            guard let segment = open.last else { return }
            segment.file.beginWriting(segment.unwritten)
            segment.unwritten = segment.unwritten.upperBound..<segment.unwritten.upperBound
        }
    }

    /// On the maker's thread.
    private func made(_ error: SystemError?) {
        var outcome = DiskOutcome.done
        if let error {
            let canRetry = error.isFull || error.isOutOfDescriptors
            if error.isOutOfDescriptors { shortage.note(error, now: SystemClock.now().boot) }
            outcome =
                canRetry
                ? .full(code: error.code, operation: error.operation)
                : lock.withLock { fail(error) }
        }
        lock.withLock { segmentMade }(outcome)
    }

    private func segment(_ number: UInt64) throws(SystemError) -> OpenSegment {
        if let last = open.last, last.number == number { return last }
        if let place = open.firstIndex(where: { $0.number == number }) {
            let segment = open.remove(at: place)
            open.append(segment)
            return segment
        }
        let segment = try OpenSegment(number: number, path: path(of: .segment(number)))
        if open.count == Self.openLimit { open.removeFirst() }
        open.append(segment)
        return segment
    }
}

extension DiskFailure {
    fileprivate init(_ error: SystemError) {
        self.init(operation: error.operation, code: error.code, isDamage: error.isDamage)
    }
}
