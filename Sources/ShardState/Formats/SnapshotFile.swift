import Commands
import Journal
import Keyspace
import Primitives
import Topology

/// A replica's state as a file and on its way to a follower.
///
/// ```
/// UInt8   format (3)
/// UInt64  index of the last entry that the state holds
/// UInt16  feature version: what a build must know to go on from here
/// UInt32  checksum
/// blocks: UInt32 byte count, UInt32 checksum, bytes; the last one is empty
/// ```
///
/// A checksum is the CRC-32C of everything up to the end of its header or block, without the checksums; so
/// the last one covers the whole file. A shard's first block holds its slots (``ServedSlots``), the
/// requests that wait (``BlockedClientQueue``), the last token (UInt64), from feature version 15 on the ``ScriptClock`` (Int64),
/// the ``MessageOutbox`` and the ``RelayMarks``,
/// from feature version 2 on what has come of a long request (``RequestInParts``), from feature version 4 on its scripts
/// (``ScriptStore``), and from feature version 14 on ``SubscriberCounts``.
/// From feature version 15 on, a byte 2, the text of the ``SpreadRules`` and the ``KeyLedger`` may precede the counts, which begin with a 1,
/// and so may a byte 3 and the head of the ``CaptureOutbox``. Its items have blocks of their own.
/// From feature version 16 on, a byte 4 and ``ScriptClock/leadEnd`` may stand between those two, then a byte 6 and the
/// ``ShardDurability``, then a byte 7 and the ``RemovedKeysByDatabase``, and ``StagedValues`` have blocks.
/// From feature version 17 on, a byte 8, the ``ClockCorrection`` and ``ScriptClock/settledAt`` may follow those.
/// Each other block holds the number of a database (``DatabaseID``) and complete records of it (``SnapshotDecoder``); a
/// numbered database without keys has no block. The metadata has one block, with its state. Term, membership
/// and clock are in the WAL's record of the snapshot, and are sent with each chunk of it.
package enum SnapshotFile {
    static let format: UInt8 = 3
    package static let headerByteCount = 15
    static let blockHeaderByteCount = 8
    /// The first block may hold most of the largest transaction.
    static let maxBlockByteCount = 640 << 20
}

/// What a shard's first block holds. It ends early where the rest is empty.
package struct ShardHead: ~Copyable {
    /// `nil` until it is read.
    fileprivate var slots: ServedSlots?
    fileprivate var blockedClients = BlockedClientQueue()
    fileprivate var lastToken: UInt64 = 0
    fileprivate var scriptClock = ScriptClock()
    fileprivate var durability = ShardDurability()
    fileprivate var clockCorrection = ClockCorrection.none
    fileprivate var removedKeys = RemovedKeysByDatabase()
    fileprivate var outbox = MessageOutbox()
    fileprivate var relayMarks = RelayMarks()
    fileprivate var requestInParts = RequestInParts()
    fileprivate var scripts = ScriptStore()
    fileprivate var spreadRules = SpreadRules()
    fileprivate var ledger = KeyLedger()
    fileprivate var captureOutbox = CaptureOutbox()
    fileprivate var subscriberCounts = SubscriberCounts()

    fileprivate init() {}

    static let spreadRulesMark: UInt8 = 2
    static let capturesMark: UInt8 = 3
    static let clockLeadMark: UInt8 = 4
    static let shippedCommandsMark: UInt8 = 5
    static let durabilityMark: UInt8 = 6
    static let removedKeysMark: UInt8 = 7
    static let clockCorrectionMark: UInt8 = 8

    /// What a reader of backups needs.
    package static func read(
        in bytes: [UInt8], at block: Range<Int>, featureVersion: UInt16
    ) throws(DecodingFailure) -> (
        scripts: ScriptStore, correction: ClockCorrection, lastToken: UInt64
    ) {
        let head = try ShardHead(bytes, in: block, featureVersion: featureVersion)
        return (head.scripts, head.clockCorrection, head.lastToken)
    }

    fileprivate init(_ bytes: [UInt8], in block: Range<Int>, featureVersion: UInt16)
        throws(DecodingFailure)
    {
        var reader = ByteReader(bytes, in: block)
        slots = try ServedSlots(reading: &reader)
        if !reader.isAtEnd { blockedClients = try BlockedClientQueue(reading: &reader, of: bytes) }
        if !reader.isAtEnd { lastToken = try reader.read(UInt64.self, "last token") }
        if featureVersion >= FeatureVersion.scriptClock {
            let time = try reader.read(UInt64.self, "script clock")
            scriptClock = ScriptClock(lastLogged: Int64(bitPattern: time))
        }
        if featureVersion >= FeatureVersion.loggedMessages {
            outbox = try MessageOutbox(reading: &reader)
            relayMarks = try RelayMarks(reading: &reader)
        }
        if !reader.isAtEnd { requestInParts = try RequestInParts(reading: &reader) }
        if !reader.isAtEnd { scripts = try ScriptStore(reading: &reader) }
        if reader.skip(mark: Self.spreadRulesMark) {
            guard let rules = SpreadRules(text: try reader.readText("spread rules")) else {
                throw DecodingFailure(what: "spread rules", offset: reader.offset)
            }
            (spreadRules, ledger) = (rules, try KeyLedger(reading: &reader))
        }
        if reader.skip(mark: Self.clockLeadMark) {
            let leadEnd = try reader.read(Int64.self, "lead of the script clock")
            scriptClock = ScriptClock(lastLogged: scriptClock.lastLogged, leadEnd: leadEnd)
        }
        if reader.skip(mark: Self.durabilityMark) {
            durability = try ShardDurability(reading: &reader)
        }
        if reader.skip(mark: Self.removedKeysMark) {
            removedKeys = try RemovedKeysByDatabase(reading: &reader)
        }
        if reader.skip(mark: Self.clockCorrectionMark) {
            clockCorrection = try ClockCorrection(reading: &reader)
            scriptClock.settledAt = try reader.read(Int64.self, "settling time of the script clock")
        }
        if reader.skip(mark: Self.capturesMark) {
            captureOutbox = try CaptureOutbox(readingHead: &reader)
        }
        if !reader.isAtEnd { try subscriberCounts.update(reading: &reader) }
    }
}

extension ByteReader {
    /// Reads the next byte if it is `mark`, which begins an optional part of a ``ShardHead``.
    mutating func skip(mark: UInt8) -> Bool {
        var rest = self
        guard !isAtEnd, (try? rest.read(UInt8.self, "mark")) == mark else { return false }
        self = rest
        return true
    }
}

/// Makes the bytes of a snapshot file, part by part.
package struct SnapshotFileWriter: Sendable {
    package private(set) var checksum: UInt32 = 0
    package private(set) var byteCount = 0

    package init() {}

    package mutating func header(index: LogIndex, featureVersion: UInt16 = FeatureVersion.first)
        -> [UInt8]
    {
        var bytes: [UInt8] = [SnapshotFile.format]
        bytes.append(littleEndian: index.rawValue)
        bytes.append(littleEndian: featureVersion)
        checksum = crc32c(bytes.span)
        bytes.append(littleEndian: checksum)
        byteCount = bytes.count
        return bytes
    }

    /// A block of `body`, which is not empty.
    package mutating func block(_ body: [UInt8]) -> [UInt8] {
        precondition(!body.isEmpty, "an empty block ends a snapshot")
        return seal(body)
    }

    /// What comes after the last block.
    package mutating func end() -> [UInt8] { seal([]) }

    private mutating func seal(_ body: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(SnapshotFile.blockHeaderByteCount + body.count)
        appendHeader(of: body, to: &bytes)
        bytes.append(contentsOf: body)
        return bytes
    }

    /// Appends what comes before the bytes of a block, which must follow: a long block isn't copied then.
    package mutating func appendHeader(of body: [UInt8], to bytes: inout [UInt8]) {
        var length: [UInt8] = []
        length.append(littleEndian: UInt32(body.count))
        checksum = crc32c(body.span, continuing: crc32c(length.span, continuing: checksum))
        bytes += length
        bytes.append(littleEndian: checksum)
        byteCount += SnapshotFile.blockHeaderByteCount + body.count
    }
}

/// Builds a replica's state from the bytes of a snapshot file, as they come.
///
/// A class because its keyspace can't be copied and loops keep several.
package final class SnapshotFileReader {
    private var state: State
    private var blocks: SnapshotBlocks
    /// Whether the whole state has come.
    package private(set) var isComplete = false

    private struct State: ~Copyable {
        let kind: ReplicatedState.Kind
        var metadata: ClusterMetadata?
        var head = ShardHead()
        let hashSecret: UInt64
        let compactLimits: CompactLimits
        var keyspace: SnapshotDecoder
        /// The databases 0 to 15 that have come, by number.
        var numbered = SortedMap<Int, NumberedDatabaseReader>()

        /// Whether every database that has come is complete.
        var isComplete: Bool {
            keyspace.isComplete && numbered.values.allSatisfy { $0.decoder.isComplete }
        }
    }

    /// A class because its keyspace can't be copied.
    private final class NumberedDatabaseReader {
        var decoder: SnapshotDecoder

        init(hashSecret: UInt64, compactLimits: CompactLimits) {
            decoder = SnapshotDecoder(
                hashSecret: hashSecret, isWhole: true, compactLimits: compactLimits)
        }
    }

    /// - Parameters:
    ///   - kind: What the state is of.
    ///   - index: The index that the file must have.
    ///   - hashSecret: The cluster's.
    ///   - compactLimits: Up to which size hashes are made compact.
    package init(
        kind: ReplicatedState.Kind, index: LogIndex, hashSecret: UInt64,
        compactLimits: CompactLimits = CompactLimits()
    ) {
        blocks = SnapshotBlocks(index: index)
        state = State(
            kind: kind, hashSecret: hashSecret, compactLimits: compactLimits,
            keyspace: SnapshotDecoder(hashSecret: hashSecret, compactLimits: compactLimits))
    }

    /// See ``SnapshotBlocks/checksum``.
    package var checksum: UInt32 { blocks.checksum }

    /// Takes in the next bytes of the file.
    ///
    /// - Throws: ``DecodingFailure`` when they are not a snapshot's; the reader can't be used any more then.
    package func read(_ bytes: ArraySlice<UInt8>) throws(DecodingFailure) {
        blocks.append(bytes)
        while let block = try blocks.next() {
            if block.isEmpty {
                try end()
            } else {
                try take(blocks.pending, block)
            }
        }
    }

    private func take(_ bytes: [UInt8], _ block: Range<Int>) throws(DecodingFailure) {
        switch state.kind {
        case .metadata:
            guard state.metadata == nil else {
                throw DecodingFailure(what: "second state", offset: block.lowerBound)
            }
            state.metadata = try ClusterMetadata(decoding: Array(bytes[block]))
        case .shard where state.head.slots == nil:
            state.head = try ShardHead(bytes, in: block, featureVersion: blocks.featureVersion)
        case .shard where bytes[block.lowerBound] == CaptureOutbox.blockMark:
            var reader = ByteReader(bytes, in: block.dropFirst())
            try state.head.captureOutbox.readBlock(&reader)
        case .shard where bytes[block.lowerBound] == StagedValues.blockMark:
            try state.head.ledger.staged.readBlock(bytes, in: block)
        case .shard: try takeRecords(bytes, block)
        }
    }

    private func takeRecords(_ bytes: [UInt8], _ block: Range<Int>) throws(DecodingFailure) {
        guard let database = DatabaseID(rawValue: bytes[block.lowerBound]) else {
            throw DecodingFailure(what: "database", offset: block.lowerBound)
        }
        let records = block.lowerBound + 1..<block.upperBound
        guard let number = database.number else {
            return try state.keyspace.decode(bytes, in: records)
        }
        let reader =
            state.numbered[number]
            ?? NumberedDatabaseReader(
                hashSecret: state.hashSecret, compactLimits: state.compactLimits)
        state.numbered[number] = reader
        try reader.decoder.decode(bytes, in: records)
    }

    private func end() throws(DecodingFailure) {
        guard state.metadata != nil || state.isComplete else {
            throw DecodingFailure(what: "end of a snapshot", offset: 0)
        }
        isComplete = true
    }

    /// Replaces the machine's state by the one that was read; the file must be complete.
    package func finish(into machine: ReplicatedState) {
        precondition(isComplete, "half a snapshot is used")
        if let metadata = state.metadata { machine.metadata = metadata }
        if let slots = state.head.slots {
            (machine.slots, machine.spreadRules) = (slots, state.head.spreadRules)
            swap(&machine.blockedClients, &state.head.blockedClients)
            (machine.lastToken, machine.ledger) = (state.head.lastToken, state.head.ledger)
            (machine.scriptClock, machine.durability) = (
                state.head.scriptClock, state.head.durability
            )
            (machine.outbox, machine.relayMarks) = (state.head.outbox, state.head.relayMarks)
            machine.captureOutbox = exchange(&state.head.captureOutbox, with: CaptureOutbox())
            machine.featureVersion = blocks.featureVersion
            machine.requestInParts = state.head.requestInParts
            machine.scripts = state.head.scripts
            machine.subscriberCounts = state.head.subscriberCounts
            state.keyspace.finish(into: &machine.keyspace)
            for (number, database) in machine.numberedDatabases.enumerated() {
                if let reader = state.numbered[number] {
                    reader.decoder.finish(into: &database.keyspace)
                } else {
                    database.empty(hashSecret: state.hashSecret)
                }
            }
            machine.setRemovedKeys(state.head.removedKeys)
            machine.restore(state.head.clockCorrection)
            if machine.kind == .shard { machine.noteHiddenKeys() }
        }
    }

    /// Hands what was read to the machine, which frees it later, in slices.
    package func abandon(to machine: ReplicatedState) {
        machine.garbage.notePossible()
        state.keyspace.abandon(to: &machine.keyspace)
        for (number, reader) in state.numbered {
            reader.decoder.abandon(to: &machine.numberedDatabases[number].keyspace)
        }
    }
}

extension SnapshotFile {
    /// Checks the file that the WAL has a record of.
    ///
    /// - Throws: ``DecodingFailure`` or `DiskFailure` when it is corrupt, ``LoopStartFailure`` when a later release wrote it.
    package static func verify(
        _ metadata: SnapshotMetadata, of group: GroupID, on disk: some WALDisk,
        chunkByteCount: Int
    ) throws -> StoredSnapshot {
        let file = WALFile.snapshot(group, metadata.index)
        var blocks = SnapshotBlocks(index: metadata.index)
        var (byteCount, end) = (0, 0)
        var failure: (any Error)?
        try disk.scan(file, byteCount: max(headerByteCount, chunkByteCount)) { chunk in
            if byteCount == 0, isNewer(chunk) {
                failure = LoopStartFailure.newerSnapshot(group, file.name)
            }
            byteCount += chunk.count
            guard failure == nil else { return }
            blocks.append(chunk[...])
            let start = byteCount - blocks.pending.count
            do throws(DecodingFailure) {
                while let block = try blocks.next() { end = start + block.upperBound }
            } catch {
                failure = DecodingFailure(what: error.what, offset: start + error.offset)
            }
        }
        if let failure { throw failure }
        guard blocks.isComplete, end == byteCount else {
            throw DecodingFailure(what: "end of a snapshot", offset: end)
        }
        return StoredSnapshot(metadata: metadata, byteCount: byteCount, checksum: blocks.checksum)
    }

    /// Whether a later version of Martlet wrote the file: it is not corrupt, and must not be replaced. The
    /// header stays as it is in every format, so that a corrupt one can be told from a later one.
    static func isNewer(_ bytes: [UInt8]) -> Bool {
        guard bytes.count >= headerByteCount else { return false }
        var reader = ByteReader(bytes, in: 9..<headerByteCount)
        guard let featureVersion = try? reader.read(UInt16.self, "apply level"),
            let checksum = try? reader.read(UInt32.self, "snapshot checksum"),
            checksum == crc32c(bytes.span.extracting(0..<11))
        else { return false }
        return bytes[0] > format || featureVersion > FeatureVersion.newest
    }

    static func checkHeader(
        of bytes: [UInt8], expecting index: LogIndex
    ) throws(DecodingFailure) -> (featureVersion: UInt16, checksum: UInt32) {
        var reader = ByteReader(bytes)
        guard try reader.read(UInt8.self, "snapshot format") == format else {
            throw DecodingFailure(what: "snapshot format", offset: 0)
        }
        guard LogIndex(try reader.read(UInt64.self, "snapshot index")) == index else {
            throw DecodingFailure(what: "snapshot index", offset: 1)
        }
        let featureVersion = try reader.read(UInt16.self, "apply level")
        let checksum = crc32c(bytes.span.extracting(0..<reader.offset))
        guard try reader.read(UInt32.self, "snapshot checksum") == checksum else {
            throw DecodingFailure(what: "snapshot checksum", offset: reader.offset - 4)
        }
        guard featureVersion <= FeatureVersion.newest else {
            throw DecodingFailure(
                what: "apply level \(featureVersion), which this build lacks", offset: 9)
        }
        return (featureVersion, checksum)
    }

    /// The bytes of the block at `offset`; `nil` while the block is not complete.
    package static func block(
        of bytes: [UInt8], at offset: Int, checksum: inout UInt32
    ) throws(DecodingFailure) -> Range<Int>? {
        let start = offset + blockHeaderByteCount
        guard start <= bytes.count else { return nil }
        var reader = ByteReader(bytes, in: offset..<start)
        let byteCount = Int(try reader.read(UInt32.self, "block length"))
        let expected = try reader.read(UInt32.self, "block checksum")
        guard byteCount <= maxBlockByteCount else {
            throw DecodingFailure(what: "block length", offset: offset)
        }
        guard start + byteCount <= bytes.count else { return nil }
        let span = bytes.span
        let found = crc32c(
            span.extracting(start..<start + byteCount),
            continuing: crc32c(span.extracting(offset..<offset + 4), continuing: checksum))
        guard found == expected else {
            throw DecodingFailure(what: "block checksum", offset: offset)
        }
        checksum = found
        return start..<start + byteCount
    }
}
