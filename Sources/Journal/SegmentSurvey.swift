import Primitives

/// What the segment files are, before any record is read.
struct SegmentSurvey {
    struct File {
        let sequence: UInt64
        /// 0 when the file can't be read.
        var byteCount = 0
        /// The header as it was written. If it is corrupt and there are intact batches, it has only what
        /// these tell: the id.
        var header: SegmentHeader?
        /// What is wrong with the header, or with the whole file.
        var corruption: Quarantine?
        /// Whether the first batch is intact.
        var isWhole = false
        /// Whether a batch proves that the segment's first bytes were on disk before it was written.
        var isProven = false
        /// Whether there is a second batch: it is never written before the WAL's head is.
        var provesHead = false

        var name: WALFile { .segment(sequence) }
        var hasIntactHeader: Bool { header != nil && corruption == nil }
    }

    /// By sequence number.
    private(set) var files: [File] = []

    /// - Parameters:
    ///   - names: The directory's files.
    ///   - segments: Those of the directory; the ones that must be are loaded.
    /// - Throws: ``WALError/newerFormat(file:found:supported:)``.
    init<Disk: WALDisk>(
        _ names: [WALFile], in segments: inout SegmentFiles<Disk>
    ) throws(WALError) {
        let hasHead = names.contains(.head)
        for name in names.sorted() {
            guard case .segment(let sequence) = name else { continue }
            var file = File(sequence: sequence)
            if hasHead, let beginning = Self.beginning(of: sequence, in: segments),
                file.settle(by: beginning)
            {
                files.append(file)
                continue
            }
            do {
                try segments.load(sequence)
            } catch {
                file.corruption = Quarantine(unreadable: name, error)
            }
            if file.corruption == nil { try file.look(at: segments.bytes, hasHead: hasHead) }
            files.append(file)
        }
    }

    /// The first bytes of a segment: as many as its first batch, if that is intact, takes.
    private static func beginning<Disk: WALDisk>(
        of sequence: UInt64, in segments: SegmentFiles<Disk>
    ) -> FileBeginning? {
        let beginning = segments.beginning(
            of: sequence, byteCount: WALLimits.surveyedByteCount)
        guard let beginning,
            let first = BatchHeader(at: SegmentHeader.byteCount, of: beginning.bytes),
            first.end > beginning.bytes.count, first.end <= beginning.fileByteCount
        else { return beginning }
        return segments.beginning(of: sequence, byteCount: first.end)
    }

    /// Whether a head must have been written.
    var provesHead: Bool { files.contains(where: \.provesHead) }

    // MARK: Chain

    /// A segment to read.
    struct Link {
        let sequence: UInt64
        let header: SegmentHeader
        let byteCount: Int
        /// Where it ends, when a later one says so.
        let end: Int?
        /// Whether its first batch is known to have been on disk.
        let isProven: Bool
        /// Otherwise ``header`` was reconstructed from the batches, and the file's original length is unknown.
        let hasIntactHeader: Bool
    }

    /// The segments that make up the WAL.
    struct Chain {
        /// Oldest first.
        var links: [Link] = []
        /// What came after the last of them and can't be read any more.
        var lost: [Quarantine] = []
        /// Why the segment before the first of them is missing. It may simply have been removed.
        var gap: Quarantine?
        /// All that is certainly corruption, `lost` included.
        var corruptions: [Quarantine] = []
        /// 0 when no intact header is there.
        var walID: UInt64 = 0

        fileprivate mutating func lose(_ corruption: Quarantine) {
            lost.append(corruption)
            corruptions.append(corruption)
        }
    }

    /// A segment that must have been begun.
    private struct Place {
        var sequence: UInt64
        var id: UInt64?
        var end: Int?
        var isProven: Bool
    }

    /// From the newest segment back, each header names the one before, up to one that is gone.
    ///
    /// - Throws: ``WALError/foreignSegment(file:found:expected:)`` or
    ///   ``WALError/inconsistent(file:offset:group:what:)``.
    func chain(_ head: WALHead?) throws(WALError) -> Chain {
        var chain = Chain()
        chain.walID = head?.walID ?? 0
        var next = newest(head)
        while let place = next { next = try add(place, to: &chain) }
        chain.links.reverse()
        return chain
    }

    private func newest(_ head: WALHead?) -> Place? {
        let newest = files.last { file in
            // A segment is proven only after the head has named it. What looks like a proof in a recycled
            // file that was not begun yet may be a value that a client has stored.
            file.hasIntactHeader || file.isProven && file.sequence <= head?.sequence ?? .max
        }
        if let head, head.sequence > 0,
            head.sequence >= newest?.sequence ?? 0 || comesAfter(newest, head)
        {
            return Place(sequence: head.sequence, isProven: true)
        }
        guard let newest else { return nil }
        if newest.isWhole || newest.isProven {
            return Place(sequence: newest.sequence, isProven: newest.isProven)
        }
        return newest.header?.previous.map(Self.place)
    }

    /// Whether the segment that the head names was begun after another one with a higher number: releases up to the one of
    /// d4810a9 did so when their disk had been full.
    private func comesAfter(_ other: File?, _ head: WALHead) -> Bool {
        var link = files.first { $0.sequence == head.sequence && $0.hasIntactHeader }?.header?
            .previous
        var seen: [UInt64] = []
        while let previous = link, let other, !seen.contains(previous.sequence) {
            if previous.sequence == other.sequence { return previous.id == other.header?.id }
            seen.append(previous.sequence)
            link =
                files.first { $0.sequence == previous.sequence && $0.header?.id == previous.id }?
                .header?.previous
        }
        return false
    }

    private static func place(_ link: SegmentLink) -> Place {
        Place(sequence: link.sequence, id: link.id, end: link.end, isProven: true)
    }

    /// - Returns: The one before, if it may be there.
    private func add(_ place: Place, to chain: inout Chain) throws(WALError) -> Place? {
        let file = files.first { $0.sequence == place.sequence }
        guard let file, let header = file.header,
            place.id == nil || header.id == place.id || file.hasIntactHeader
        else {
            let reason =
                file.map { $0.corruption ?? $0.missingBeginning } ?? .init(gone: place.sequence)
            if chain.links.isEmpty {
                chain.lose(reason)
                return files.last { $0.sequence < place.sequence && $0.header != nil }
                    .map { Place(sequence: $0.sequence, isProven: false) }
            }
            chain.gap = reason
            if file != nil { chain.corruptions.append(reason) }
            return nil
        }
        guard place.id == nil || header.id == place.id else {
            throw .inconsistent(
                file: file.name, offset: 0, group: nil,
                what: "a later segment names it by another id")
        }
        chain.links.append(
            Link(
                sequence: file.sequence, header: header, byteCount: file.byteCount,
                end: place.end, isProven: place.isProven, hasIntactHeader: file.hasIntactHeader))
        if let corruption = file.corruption {
            chain.gap = corruption
            chain.corruptions.append(corruption)
            return nil
        }
        if chain.walID == 0 { chain.walID = header.walID }
        guard header.walID == chain.walID else {
            throw .foreignSegment(
                file: file.name, found: header.walID, expected: chain.walID)
        }
        guard let previous = header.previous else { return nil }
        guard !chain.links.contains(where: { $0.sequence == previous.sequence }) else {
            throw .inconsistent(
                file: file.name, offset: 0, group: nil,
                what:
                    "it names segment \(previous.sequence) as the one before, which comes after it")
        }
        return Self.place(previous)
    }
}

extension SegmentSurvey.File {
    /// What is wrong with a file that holds nothing of its segment although it should.
    fileprivate var missingBeginning: Quarantine {
        Quarantine(
            file: name, byteCount: byteCount, what: "no beginning in a segment that was begun")
    }

    /// Uses only the beginning of the file, if that is enough: when the WAL's head is there, a segment
    /// with an intact header and first batch needs no further look.
    ///
    /// - Returns: Whether it was enough.
    fileprivate mutating func settle(by beginning: FileBeginning) -> Bool {
        guard case .valid(let found) = SegmentHeader.read(from: beginning.bytes),
            found.sequence == sequence, Self.isWhole(found, beginning.bytes)
        else { return false }
        byteCount = beginning.fileByteCount
        header = found
        isWhole = true
        return true
    }

    /// Whether the first batch is intact.
    private static func isWhole(_ header: SegmentHeader, _ bytes: [UInt8]) -> Bool {
        let reader = BatchReader(bytes: bytes, sequence: header.sequence, segmentID: header.id)
        return
            (try? reader.batch(at: SegmentHeader.byteCount, limit: bytes.count, number: nil)) != nil
    }

    /// - Parameters:
    ///   - bytes: The whole file.
    ///   - hasHead: Whether the WAL's head is there.
    /// - Throws: ``WALError/newerFormat(file:found:supported:)``.
    fileprivate mutating func look(at bytes: [UInt8], hasHead: Bool) throws(WALError) {
        byteCount = bytes.count
        switch SegmentHeader.read(from: bytes) {
        case .newer(let version):
            throw .newerFormat(file: name, found: version, supported: SegmentHeader.version)
        // A recycled file keeps its old header until it is begun.
        case .valid(let found) where found.sequence == sequence: header = found
        case .valid: lookBehindHeader(of: bytes, "another segment's header")
        case .invalid: lookBehindHeader(of: bytes, "a bad segment header")
        }
        guard let header else { return }
        isWhole = Self.isWhole(header, bytes)
        if isWhole && hasHead { return }
        let reader = BatchReader(bytes: bytes, sequence: sequence, segmentID: header.id)
        let later = reader.headers(after: SegmentHeader.byteCount)
        provesHead = !later.isEmpty
        if later.contains(where: { $0.syncedThrough > SegmentHeader.byteCount }) { isProven = true }
    }

    /// Finds out what the batches say of the segment.
    private mutating func lookBehindHeader(of bytes: [UInt8], _ what: String) {
        let batches = BatchReader.headers(in: bytes, sequence: sequence)
        guard let first = batches.first else { return }
        corruption = Quarantine(
            file: name, byteCount: min(bytes.count, SegmentHeader.byteCount), what: what)
        isProven = batches.contains { $0.syncedThrough > 0 }
        // Whether the segment was written in periodic mode is no longer known.
        header = SegmentHeader(
            durability: .periodic, walID: 0, sequence: sequence, id: first.segmentID,
            segmentByteCount: bytes.count)
    }
}

extension Quarantine {
    init(unreadable file: WALFile, _ failure: DiskFailure) {
        self.init(file: file, what: "\(failure.operation) failed with error \(failure.code)")
    }

    fileprivate init(gone sequence: UInt64) {
        self.init(file: .segment(sequence), what: "the segment is gone")
    }
}
