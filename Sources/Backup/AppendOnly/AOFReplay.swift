import Commands
import Keyspace
import Primitives
import RDB
import RESP

/// Runs the commands of an AOF on keyspaces in memory, and encodes the result as an RDB file.
///
/// Nothing expires here, because commands run at the time 0. A deadline that has long passed may have been extended or removed later in
/// the file, and Redis logs each expiry that did happen as a deletion. The import of the result drops what has expired by then.
final class AOFReplay {
    private final class Database {
        var decoder = SnapshotDecoder(hashSecret: .random(in: 0...UInt64.max), isWhole: true)
    }

    /// What a row of the command table needs.
    private enum Action {
        case write(WriteBody, AOFRewrite?)
        /// It stores the present time in a stream, whose key is this argument.
        case timedWrite(WriteBody, keyIndex: Int)
        case copy(WriteBody)
        case select, flushDatabase, flushAll, function, ignore, refuse
    }

    private static let frozenTime: Int64 = 0
    private static let unsupported = CommandError("ERR Martlet doesn't support it in an AOF")

    private let table = CommandTable.standard
    private let actions: [Action]
    private let present: Int64
    private var databases = (0..<DatabaseID.wholeCount).map { _ in Database() }
    private var selected = 0
    private var libraries = AOFLibraries()
    private var reply = ReplyWriter()
    /// Whether an idempotency ID of `XADD` was left out.
    private(set) var hasDroppedProducers = false

    /// `present` is the base of relative TTLs, and the time at which stream consumers were last seen.
    init(present: Int64) {
        self.present = present
        actions = table.rows.map(Self.action)
    }

    /// Adds the keys and functions of an RDB file or preamble, and returns its summary.
    func load(_ base: ImportedFile) throws(BackupFailure) -> ImportSummary {
        func decode(_ records: [UInt8], in number: UInt64) throws(BackupFailure) {
            do throws(DecodingFailure) {
                try databases[Int(number)].decoder.decode(records, in: records.indices)
            } catch {
                throw .badImport("the RDB part of the AOF has an invalid or repeated key")
            }
        }
        let summary = try base.read(zero: .whole(0), now: Self.frozenTime) {
            batch, _ throws(BackupFailure) in
            try decode(batch.records.bytes, in: batch.number)
        } _: { key, _ throws(BackupFailure) in
            for piece in key.pieces { try decode(piece.records, in: key.number) }
        }
        for text in summary.libraries { libraries.add(text) }
        return summary
    }

    /// Runs the commands in `range`, which must not end inside a transaction. Each file begins in database 0.
    func run(_ reader: AOFReader, in range: Range<Int>) throws(BackupFailure) {
        selected = 0
        let end = try reader.forEachCommand(in: range) { request, offset throws(BackupFailure) in
            do throws(CommandError) {
                try run(request)
            } catch {
                let reason =
                    error.text.hasPrefix("ERR ") ? error.text.dropFirst(4) : error.text[...]
                throw .badImport(
                    "\(reader.name) has the command \(quoted(key: request.copy(0))) at byte \(offset), which can't be replayed: "
                        + "\(reason). Start Redis on the AOF with aof-use-rdb-preamble yes, run BGREWRITEAOF, and try again"
                )
            }
        }
        guard end == range.upperBound else {
            throw .badImport("\(reader.name) changed while it was read")
        }
    }

    /// Hands the parts of the RDB file and their offsets to `write`, and returns its size. It frees the keys.
    func encode(to write: ([UInt8], Int) throws(BackupFailure) -> Void) throws(BackupFailure) -> Int
    {
        // The newest format holds all that Redis's commands can create.
        var encoder = RDBEncoder(format: .redis812, keepsDocuments: true)
        for number in databases.indices {
            let database = databases[number]
            databases[number] = Database()
            var (cursor, keyCount) = (ScanCursor?.some(.beginning), 0)
            while let start = cursor {
                var (keys, budget) = ([[UInt8]](), ScanBudget(keyCount: 256))
                cursor = database.decoder.keyspace.scan(
                    from: start, budget: &budget, filter: ScanFilter(), now: Self.frozenTime,
                    into: &keys)
                for key in keys {
                    var losses: [RDBLoss] = []
                    let place = database.decoder.keyspace.locate(key.span, now: Self.frozenTime)
                    _ = encoder.append(
                        key, at: place, in: &database.decoder.keyspace, database: number,
                        losses: &losses)
                    guard losses.isEmpty else {
                        throw .badImport(
                            "the AOF creates \(quoted(key: key)) with data that Redis has no type for"
                        )
                    }
                    if encoder.bufferedByteCount >= 1 << 20 { try encoder.flush(to: write) }
                }
                keyCount += keys.count
            }
            guard keyCount == database.decoder.keyspace.keyCount else {
                throw .badImport(
                    "the AOF has keys in database \(number) whose names Martlet reserves")
            }
        }
        encoder.end(libraries: libraries.payload)
        try encoder.flush(to: write)
        return encoder.flushedByteCount
    }

    private static func action(for command: Command) -> Action {
        switch command.fullName {
        case "select": return .select
        case "flushdb": return .flushDatabase
        case "flushall": return .flushAll
        case "multi", "exec", "ping", "publish", "spublish", "script|load", "script|flush":
            return .ignore
        case let name where name.hasPrefix("function|"): return .function
        default: break
        }
        guard !command.flags.contains(.coordinates) else { return .refuse }
        switch (command.body, command.fullName) {
        // Redis logs `PFCOUNT` for its cached result.
        case (.read, _): return .ignore
        case (.write(let body, _, _, _), "copy"): return .copy(body)
        case (.write(let body, _, _, _), "xclaim"), (.write(let body, _, _, _), "xautoclaim"):
            return .timedWrite(body, keyIndex: 1)
        case (.write(let body, _, _, _), "xgroup|createconsumer"):
            return .timedWrite(body, keyIndex: 2)
        case (.write(let body, _, _, _), let name): return .write(body, AOFRewrite(command: name))
        default: return .refuse
        }
    }

    private func run(_ request: borrowing Request) throws(CommandError) {
        guard let row = table.row(of: request) else { return try runUnlisted(request) }
        let arity = table.rows[row].arity
        guard arity < 0 ? request.count >= -arity : request.count == arity else {
            throw CommandError("ERR wrong number of arguments")
        }
        switch actions[row] {
        case .write(let body, let rewrite):
            guard
                let words = try rewrite?.apply(
                    to: request, now: present, dropsProducer: &hasDroppedProducers)
            else { return try execute(body, request, at: Self.frozenTime) }
            if !words.isEmpty { try run(words) }
        case .timedWrite(let body, let keyIndex):
            let deadline = exchangeDeadline(of: request[keyIndex], with: Keyspace.noDeadline)
            try execute(body, request, at: present)
            _ = exchangeDeadline(of: request[keyIndex], with: deadline)
        case .copy(let body):
            var (target, replaces) = (selected, false)
            for index in 3..<request.count {
                if request[index].equalsIgnoringCase("replace") { replaces = true }
                if request[index - 1].equalsIgnoringCase("db"), index > 3 {
                    target = try number(of: request[index])
                }
            }
            guard target != selected else { return try execute(body, request, at: Self.frozenTime) }
            _ = try copy(request[1], to: request[2], in: target, replaces: replaces)
        case .select: selected = try number(of: request[1])
        case .flushDatabase: databases[selected] = Database()
        case .flushAll: databases = databases.map { _ in Database() }
        case .function: try libraries.apply(request)
        case .ignore: break
        case .refuse: throw Self.unsupported
        }
    }

    /// Runs a command of Redis that Martlet doesn't serve.
    private func runUnlisted(_ request: borrowing Request) throws(CommandError) {
        switch String(decoding: request.copy(0), as: UTF8.self).lowercased() {
        case "swapdb" where request.count == 3:
            databases.swapAt(try number(of: request[1]), try number(of: request[2]))
        case "move" where request.count == 3:
            if try copy(request[1], to: request[1], in: number(of: request[2]), replaces: false) {
                var place = locate(request[1], in: selected)
                databases[selected].decoder.keyspace.remove(&place)
            }
        case "restore-asking":
            var words = [Array("restore".utf8)]
            for index in 1..<request.count { words.append(request.copy(index)) }
            try run(words)
        case "xidmprecord": hasDroppedProducers = true
        default: throw Self.unsupported
        }
    }

    private func run(_ words: [[UInt8]]) throws(CommandError) {
        var arguments: [Argument] = []
        var bytes: [UInt8] = []
        for word in words {
            arguments.append(Argument(offset: UInt32(bytes.count), byteCount: UInt32(word.count)))
            bytes += word
        }
        try run(Request(bytes: bytes.span, arguments: arguments.span))
    }

    /// Redis logs only commands that have succeeded, so an error means that the replay has diverged.
    private func execute(_ body: WriteBody, _ request: borrowing Request, at time: Int64)
        throws(CommandError)
    {
        let database = databases[selected]
        var context = ExecutionContext(
            now: time, featureVersion: FeatureVersion.newest, database: .whole(selected),
            slot: DatabaseID.whole(selected).slot)
        reply.buffer.truncate(to: 0)
        reply.begin(version: .two)
        try body(&database.decoder.keyspace, request, &context, &reply)
        if reply.isError {
            throw CommandError(String(decoding: reply.bytes.dropFirst().dropLast(2), as: UTF8.self))
        }
        while database.decoder.keyspace.hasGarbage {
            database.decoder.keyspace.freeSome(limit: 4096)
        }
    }

    private func locate(_ key: Span<UInt8>, in number: Int) -> Place {
        databases[number].decoder.keyspace.locate(key, now: Self.frozenTime)
    }

    private func exchangeDeadline(of key: Span<UInt8>, with deadline: Int64) -> Int64 {
        var place = locate(key, in: selected)
        let former = place.deadline
        if place.isPresent, former != deadline {
            databases[selected].decoder.keyspace.setDeadline(deadline, at: &place)
        }
        return former
    }

    /// Copies a key of the selected database, and returns whether it did.
    private func copy(_ key: Span<UInt8>, to name: Span<UInt8>, in target: Int, replaces: Bool)
        throws(CommandError) -> Bool
    {
        let source = locate(key, in: selected)
        var place = locate(name, in: target)
        guard source.isPresent, replaces || !place.isPresent else { return false }
        let bytes = databases[selected].decoder.keyspace.encodeForTransfer(at: source)
        databases[target].decoder.keyspace.remove(&place)
        do throws(DecodingFailure) {
            try databases[target].decoder.keyspace.receiveTransfer(
                bytes, as: name, shift: 0, now: Self.frozenTime)
        } catch {
            throw CommandError("ERR the value can't be copied to another database")
        }
        return true
    }

    private func number(of database: Span<UInt8>) throws(CommandError) -> Int {
        guard let number = database.decimalInteger(), 0..<Int64(databases.count) ~= number else {
            throw CommandError("ERR Martlet has only the databases 0 to \(databases.count - 1)")
        }
        return Int(number)
    }
}
