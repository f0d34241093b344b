import Commands
import EventLoop
import Glibc
import Keyspace
import Primitives
import RDB

/// What an RDB file holds, and what Martlet can't take of it.
package struct ImportSummary: Equatable, Sendable {
    /// Keys with one fault in common.
    package struct KeyGroup: Equatable, Sendable {
        package let reason: String
        package fileprivate(set) var count = 0
        /// The first few, each with the number of its database in the file.
        package fileprivate(set) var examples: [String] = []

        init(reason: String) { self.reason = reason }

        /// Counts keys without naming them.
        mutating func raiseCount(to total: Int) { count = max(count, total) }

        mutating func add(_ name: [UInt8], in database: UInt64) {
            count += 1
            if examples.count < 5 {
                examples.append("\(quoted(key: name)) in database \(database)")
            }
        }
    }

    /// How many keys there are of each type, by the databases that they go to.
    package fileprivate(set) var rows: [BackupSummary.Row] = []
    /// Keys that have expired, or are empty.
    package fileprivate(set) var endedCount = 0
    package fileprivate(set) var leftOut: [KeyGroup] = []
    package fileprivate(set) var libraries: [[UInt8]] = []
    /// Modules that have saved data which belongs to no key.
    package internal(set) var modules: [String] = []
    /// Whether the file is the base of an AOF, whose later writes are in other files.
    package fileprivate(set) var isAOFBase = false
    /// How many keys the source exempts from eviction.
    package internal(set) var exemptCount = 0
    /// What the replay of an AOF has left out.
    package internal(set) var notes: [String] = []

    package var keyCount: Int { rows.reduce(0) { $0 + $1.keyCount } }

    fileprivate mutating func leaveOut(_ name: [UInt8], in database: UInt64, _ reason: String) {
        let place = leftOut.firstIndex { $0.reason == reason } ?? leftOut.count
        if place == leftOut.count { leftOut.append(KeyGroup(reason: reason)) }
        leftOut[place].add(name, in: database)
    }
}

/// A key of an RDB file, made into a value of Martlet.
struct ImportedKey {
    let name: [UInt8]
    /// Its number in the file.
    let number: UInt64
    let database: DatabaseID
    /// What a snapshot holds of it.
    let pieces: [SnapshotPieces.Piece]
    /// See ``Keyspace/fingerprint(of:in:)``.
    let fingerprint: UInt64
    /// From then on the key may change by itself: it or a part of it expires.
    let changesAt: Int64
    /// When all of it has expired.
    let endsAt: Int64
    /// See ``Keyspace/outline(of:in:)``.
    let outline: UInt64?

    var byteCount: Int { pieces.reduce(0) { $0 + $1.records.count } }
}

/// Consecutive small keys of an RDB file.
struct ImportedBatch {
    let records: RecordBatch
    /// The database's number in the file.
    let number: UInt64
    let database: DatabaseID

    func fingerprint(of key: RecordBatch.Key) -> KeyFingerprint {
        let name = records.bytes.span.extracting(key.name)
        return KeyFingerprint(records.bytes, in: key.record, of: name, in: database)
    }

    func expand(_ key: RecordBatch.Key) -> ImportedKey {
        ImportedKey(
            name: Array(records.bytes[key.name]), number: number, database: database,
            pieces: pieces(of: records.bytes, in: key.record),
            fingerprint: fingerprint(of: key).contents, changesAt: key.deadline,
            endsAt: key.deadline, outline: nil)
    }
}

/// An RDB file, which is read once for each step of an import. Only one key or batch is in memory at a time.
final class ImportedFile {
    typealias BatchVisitor = (ImportedBatch, Int) throws(BackupFailure) -> Void

    /// How errors begin.
    private let name: String
    private let file: File?
    /// All of it, where there is no file.
    private var contents: [UInt8] = []
    private let byteCount: Int
    private var chunkByteCount = 1 << 20
    /// Larger values are split into several records, as in a snapshot. A record must fit into one write.
    var recordByteLimit = 16 << 10
    /// Converts the file's deadlines to the clock of the cluster that gets the keys.
    var correction = ClockCorrection.none
    /// Whether the commands of an AOF may follow.
    var isPreamble = false
    /// Where the last reading has ended.
    private(set) var endOffset = 0
    /// What the file lacks of the AOF that it was made from. Each summary includes it.
    var omissions = ImportSummary()

    init(named name: String, _ file: consuming File, byteCount: Int) {
        self.name = name
        self.file = consume file
        self.byteCount = byteCount
    }

    init(named name: String, contents: [UInt8]) {
        self.name = name
        file = nil
        self.contents = contents
        byteCount = contents.count
    }

    /// A compressed file is expanded in `directory`.
    init(_ path: String, chunkByteCount: Int = 1 << 20, spoolingIn directory: String = "/var/tmp")
        throws(BackupFailure)
    {
        // A named pipe would wait for its writer.
        var file = try onDisk { () throws(SystemError) in try File(path, O_RDONLY | O_NONBLOCK) }
        let beginning: [UInt8]
        do throws(SystemError) {
            beginning = try file.read(BackupWriter.beginning.count, at: 0)
        } catch {
            guard error.code == ESPIPE else { throw .file(error.description) }
            throw .refused("\(path) is a pipe. An import reads its file twice: save it first")
        }
        guard beginning != BackupWriter.beginning else {
            throw .badImport("\(path) is a backup of Martlet: 'martlet restore' takes it")
        }
        if CompressedFile.begins(beginning) {
            file = try CompressedFile.expand(file, named: path, in: directory)
        }
        byteCount = try onDisk { () throws(SystemError) in try file.byteCount() }
        name = path
        self.file = consume file
        self.chunkByteCount = chunkByteCount
    }

    /// Reads the whole file and checks it.
    ///
    /// - Parameters:
    ///   - zero: Where database 0 goes.
    ///   - now: What has expired by then is left out.
    ///   - visitBatch: If present, is given small keys instead of `visit`, which saves allocations for each.
    ///   - visit: Is given each key that Martlet takes, and how many percent of the file are read.
    /// - Returns: What the file holds.
    /// - Throws: ``BackupFailure/badImport(_:)``, or whatever `visit` throws.
    func read(
        zero: DatabaseID, now: Int64, visitBatch: BatchVisitor? = nil,
        _ visit: (ImportedKey, Int) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> ImportSummary {
        try read(
            zero: zero, now: now, RDBFile.Batching(valueByteLimit: recordByteLimit),
            visitBatch: visitBatch, visit)
    }

    /// The same without handing out keys. `report` is given the percentage.
    func check(zero: DatabaseID, now: Int64, report: @escaping (Int) -> Void) throws(BackupFailure)
        -> ImportSummary
    {
        try read(
            zero: zero, now: now, RDBFile.Batching(valueByteLimit: 4 << 20, omitsValues: true),
            visitBatch: { report($1) }, { report($1) })
    }

    private func read(
        zero: DatabaseID, now: Int64, _ batching: RDBFile.Batching, visitBatch: BatchVisitor?,
        _ visit: (ImportedKey, Int) throws(BackupFailure) -> Void
    ) throws(BackupFailure) -> ImportSummary {
        var summary = omissions
        var reader = try reading { () throws(RDBFile.Failure) in
            try RDBFile(chunkByteCount: chunkByteCount, batching: batching, source: bytes)
        }
        reader.isPreamble = isPreamble
        let secret = UInt64.random(in: 0...UInt64.max)
        while true {
            var keyspace = Keyspace(hashSecret: secret, isWhole: true)
            keyspace.clockCorrection = correction
            let item = try reading { () throws(RDBFile.Failure) in
                try reader.next(into: &keyspace, now: now)
            }
            let percent = reader.offset * 100 / max(byteCount, reader.offset)
            switch item {
            case nil:
                endOffset = reader.offset
                return summary
            case .aofBase: summary.isAOFBase = true
            case .evictionExemption: summary.exemptCount += 1
            case .library(let text): summary.libraries.append(text)
            case .moduleData(let name):
                if !summary.modules.contains(name) { summary.modules.append(name) }
            case .otherKey(let name, let number, let what):
                summary.leaveOut(name, in: number, "each holds \(what)")
            case .key(let name, let number):
                if let key = Self.take(name, in: number, zero: zero, &keyspace, &summary) {
                    try visit(key, percent)
                }
            case .keys(let records, let number, let expiredCount):
                let database = number == 0 ? zero : .whole(Int(number))
                let batch = ImportedBatch(records: records, number: number, database: database)
                summary.endedCount += expiredCount
                for type in ValueType.allCases {
                    let count = records.keys.count { $0.type == type }
                    if count > 0 { summary.rows.count(type.name, in: database, keyCount: count) }
                }
                if let visitBatch {
                    try visitBatch(batch, percent)
                } else {
                    for key in records.keys { try visit(batch.expand(key), percent) }
                }
            }
        }
    }

    /// Reads the keys after a first reading, which has found `summary`.
    func readAgain(
        _ summary: ImportSummary, zero: DatabaseID, now: Int64, visitBatch: BatchVisitor? = nil,
        _ visit: (ImportedKey, Int) throws(BackupFailure) -> Void
    ) throws(BackupFailure) {
        do throws(BackupFailure) {
            if try read(zero: zero, now: now, visitBatch: visitBatch, visit) == summary { return }
        } catch {
            guard case .badImport = error else { throw error }
        }
        throw .badImport(
            "\(name) no longer reads as it did when it was checked, and keys of it were written. "
                + "Remove them, and import a copy that nothing writes to")
    }

    private func bytes(_ count: Int, at offset: Int) throws(RDBFile.Failure) -> [UInt8] {
        do throws(SystemError) {
            return try file?.read(count, at: offset)
                ?? Array(contents.dropFirst(offset).prefix(count))
        } catch {
            throw RDBFile.Failure("can't be read: \(error.description)")
        }
    }

    /// Counts the key that `keyspace` has been given; `nil` if it is left out.
    private static func take(
        _ name: [UInt8], in number: UInt64, zero: DatabaseID, _ keyspace: inout Keyspace,
        _ summary: inout ImportSummary
    ) -> ImportedKey? {
        guard keyspace.keyCount > 0 else {
            summary.endedCount += 1
            return nil
        }
        let pieces = keyspace.snapshotPieces()
        let reason: String? =
            if number >= DatabaseID.wholeCount {
                "Martlet has only the databases 0 to \(DatabaseID.wholeCount - 1)"
            } else if PartitionKey.isOne(name.span) {
                "Martlet reserves such names for the partitions of its streams"
            } else if pieces.reduce(0, { $0 + $1.records.count }) > Keyspace.restoredByteLimit {
                "each holds \(RDBFile.tooLarge)"
            } else { nil }
        if let reason {
            summary.leaveOut(name, in: number, reason)
            return nil
        }
        let database = number == 0 ? zero : .whole(Int(number))
        summary.rows.count(pieces[0].type.name, in: database)
        return ImportedKey(
            name: name, number: number, database: database, pieces: pieces,
            fingerprint: keyspace.fingerprint(of: name, in: database),
            changesAt: keyspace.earliestDeadlineBound ?? .max,
            endsAt: keyspace.locate(name.span, now: .min).end,
            outline: keyspace.outline(of: name, in: database))
    }

    private func reading<Result>(
        _ body: () throws(RDBFile.Failure) -> Result
    ) throws(BackupFailure) -> Result {
        do throws(RDBFile.Failure) {
            return try body()
        } catch {
            let key = error.key.map { " (key \(quoted(key: $0)) in database \(error.database))" }
            throw .badImport("\(name) \(error.text)\(key ?? "")")
        }
    }
}

extension Keyspace {
    /// A hash of the name, the value and the deadlines of the only key, and of its database.
    func fingerprint(of key: [UInt8], in database: DatabaseID) -> UInt64 {
        // Unless it is told another, the hash leaves out the key without a name.
        stateHash(without: key + [0]) ^ Self.fingerprint(ofName: key, in: database)
    }

    /// The same of a stream without what its consumers have done; `nil` for other types.
    func outline(of key: [UInt8], in database: DatabaseID) -> UInt64? {
        let place = locate(key.span, now: .min)
        guard place.type == .stream else { return nil }
        let stream = findStream(at: place)
        let id = self[stream].lastID
        return [id.milliseconds, id.sequence, UInt64(self[stream].count)]
            .reduce(Self.fingerprint(ofName: key, in: database)) { SplitMix64.mix($0 ^ $1) }
    }

    /// The same whatever the key holds.
    static func fingerprint(ofName key: [UInt8], in database: DatabaseID) -> UInt64 {
        fingerprint(ofName: key.span, in: database)
    }

    static func fingerprint(ofName key: Span<UInt8>, in database: DatabaseID) -> UInt64 {
        hash(of: key) ^ SplitMix64.mix(UInt64(database.rawValue))
    }

    fileprivate mutating func snapshotPieces() -> [SnapshotPieces.Piece] {
        beginSnapshot()
        while !continueSnapshot(byteBudget: 1 << 30) {}
        let records = takeSnapshotOutput()
        return pieces(of: records, in: records.indices)
    }
}

private func pieces(of records: [UInt8], in range: Range<Int>) -> [SnapshotPieces.Piece] {
    var cutter = SnapshotPieces()
    do {
        return try cutter.take(records, in: range)
    } catch {
        preconditionFailure("a snapshot that was just written has no readable \(error.what)")
    }
}
