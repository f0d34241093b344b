import Commands
import Keyspace
import Primitives
import RESP

/// Runs commands as a node does: the peek first, then the write; and checks what must hold of both.
struct CommandRunner: ~Copyable {
    var keyspace: Keyspace
    /// In milliseconds since the epoch.
    var now: Int64 = 1_700_000_000_000
    var version = RESPVersion.two
    /// Writes that a peek has answered.
    private(set) var peekedCount = 0
    /// What the last command has counted as its work.
    private(set) var lastWork = 0
    private var lastToken: UInt64 = 0
    var seed: UInt64 = 0
    var featureVersion = FeatureVersion.first
    var database = DatabaseID.sharded
    /// Whether keys that have expired are removed before each write.
    var expiresFirst = false

    init(hashSecret: UInt64 = 0x5EED, isWhole: Bool = false) {
        keyspace = Keyspace(hashSecret: hashSecret, isWhole: isWhole)
    }

    /// The reply to a line such as `SET k "a b"`, as its bytes.
    mutating func run(_ line: String) -> String {
        run(words: (try? Self.words(line)) ?? [])
    }

    /// The words of a line, quoted as in redis-cli.
    static func words(_ line: String) throws -> [[UInt8]] {
        let bytes = try InlineCommand.request(from: [UInt8](line.utf8).span)
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        return (0..<request.count).map { request.copy($0) }
    }

    mutating func run(words: [[UInt8]]) -> String {
        var bytes = [UInt8]("*\(words.count)\r\n".utf8)
        for word in words {
            bytes.append(contentsOf: "$\(word.count)\r\n".utf8)
            bytes.append(contentsOf: word)
            bytes.append(contentsOf: "\r\n".utf8)
        }
        var frame = RequestFrame()
        guard (try? RequestParser().parse(bytes.span, into: &frame)) != nil else {
            return "unreadable"
        }
        let request = Request(bytes: bytes.span, frame: frame)
        var reply = ReplyWriter(version: version)
        do throws(CommandError) {
            try execute(request, &reply)
        } catch {
            precondition(reply.bytes.isEmpty, "a reply before an error")
            reply.error(error.text)
        }
        return String(decoding: reply.bytes, as: UTF8.self)
    }

    /// Lets time pass, and does all that is due then.
    mutating func pass(_ milliseconds: Int64) {
        now += milliseconds
        keyspace.marksLateWorkers = featureVersion >= FeatureVersion.deliveryOwners
        var stepCount = 0
        while let due = keyspace.earliestDeadlineBound, due <= now {
            keyspace.expireStep(now: now, limit: 1000)
            stepCount += 1
            precondition(stepCount < 10_000, "there is always something due")
        }
    }

    private mutating func execute(
        _ request: borrowing Request, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        let table = CommandTable.standard
        guard let index = table.find(request[0]) else { throw UnknownCommand.error(for: request) }
        var command = table[index]
        if !command.subcommands.isEmpty, request.count > 1 {
            guard let subcommand = command.subcommand(request[1]) else {
                throw UnknownCommand.subcommandError(for: request, container: command.name)
            }
            command = subcommand
        }
        guard command.acceptsCount(request.count) else {
            throw .wrongArgumentCount(command.fullName)
        }
        var context = ExecutionContext(
            now: now, seed: seed, featureVersion: featureVersion, database: database)
        context.shard.lastToken = lastToken
        defer { (lastToken, lastWork) = (context.shard.lastToken, context.report.work) }
        switch command.body {
        case .read(let body): try body(keyspace, request, &context, &reply)
        case .write(let body, let peek, _, _):
            try write(body, peek, request, &context, &reply)
        case .script: reply.error("ERR the runner has no scripts")
        case .message: reply.error("ERR the runner has no channels")
        case .session(let session):
            guard session == .backupWrite, case .write(let body)? = command.wholeBody else {
                return try run(session, request, &reply)
            }
            try write(body, nil, request, &context, &reply)
        }
        precondition(!context.report.sawUncertainDeadline, "now and present are the same")
    }

    /// A peek's answer, and its errors, must be those of the write, which then changes nothing.
    private mutating func write(
        _ body: WriteBody, _ peek: PeekBody?, _ request: borrowing Request,
        _ context: inout ExecutionContext, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        keyspace.expireStep(now: now, limit: expiresFirst ? .max : 0)
        let before = keyspace.stateHash()
        let key = request.count > 1 ? request.copy(1) : []
        let others = keyspace.stateHash(without: key)
        keyspace.changes.removeAll()
        keyspace.changes.areHeard = true
        var peeked = ReplyWriter(version: version)
        var isFinal = false
        var failure: CommandError?
        if let peek {
            do throws(CommandError) {
                isFinal = try peek(keyspace, request, &context, &peeked)
            } catch {
                failure = error
            }
        }
        do throws(CommandError) {
            try body(&keyspace, request, &context, &reply)
        } catch {
            precondition(!isFinal, "a peek answered what the write refuses: \(error.text)")
            precondition(failure == nil || failure == error, "a peek refused otherwise")
            precondition(keyspace.stateHash() == before, "an error left a trace")
            throw error
        }
        checkChanges(since: before, others: others, of: key)
        precondition(failure == nil, "a peek refused what the write allows")
        if isFinal {
            peekedCount += 1
            precondition(peeked.bytes == reply.bytes, "a peek answered otherwise")
            // A write may remove keys that had expired, which nobody can see.
            precondition(
                expiresFirst ? keyspace.stateHash() == before : true,
                "final, but the write changes something")
        } else {
            precondition(peeked.bytes.isEmpty, "a peek wrote and was not final")
        }
    }

    /// Whatever a write has changed is among the keyspace's changes.
    private func checkChanges(since before: UInt64, others: UInt64, of key: [UInt8]) {
        guard !keyspace.changes.haveRemovedAll else { return }
        var changed: Set<[UInt8]> = []
        keyspace.changes.forEach { changed.insert([UInt8](copying: $1)) }
        precondition(!changed.isEmpty || keyspace.stateHash() == before, "a change is not told")
        precondition(
            !changed.isSubset(of: [key]) || keyspace.stateHash(without: key) == others,
            "a change of another key is not told")
    }

    private func run(
        _ session: SessionCommand, _ request: borrowing Request, _ reply: inout ReplyWriter
    ) throws(CommandError) {
        if session == .help {
            CommandReplies.help(request, from: CommandTable.standard, into: &reply)
        } else if session == .command {
            try CommandReplies.answer(request, from: CommandTable.standard, into: &reply)
        } else if session == .scan {
            let scan = try ScanRequest(parsing: request)
            var keys: [[UInt8]] = []
            var budget = ScanBudget(keyCount: scan.count)
            let next = keyspace.scan(
                from: scan.cursor, in: SlotID(0)...SlotID(16383), budget: &budget,
                filter: scan.filter, now: now, into: &keys)
            ScanRequest.answer(next: next, keys: keys, into: &reply)
        } else {
            reply.error("ERR the runner has no sessions")
        }
    }
}

/// The test asked for a command that isn't there.
struct NoSuchCommand: Error {}

extension CommandTable {
    func index(_ name: String) -> Int? {
        let bytes = [UInt8](name.utf8)
        return find(bytes.span)
    }

    func row(_ name: String) throws -> Command {
        guard let index = index(name) else { throw NoSuchCommand() }
        return self[index]
    }
}
