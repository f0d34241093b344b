import Commands
import Expectations
import Keyspace
import Primitives
import RESP
import Testing

/// Runs commands as a node with a worker thread does: a suspended command is run again without an inline limit.
struct SuspendingRunner: ~Copyable {
    /// What replicas must agree on.
    struct Outcome: Equatable {
        var reply: [UInt8]
        var commonWork: Int
        var madeByteCount: Int
        var lastToken: UInt64

        var text: String { String(decoding: reply, as: UTF8.self) }
    }

    var keyspace = Keyspace(hashSecret: 1, isWhole: true)
    var context = ExecutionContext(
        now: 1_700_000_000_000, featureVersion: FeatureVersion.longCommands, database: .whole(0))
    var checksState = true
    private(set) var wasSuspended = false
    /// What admission would have estimated for the last write.
    private(set) var weight = 0

    @discardableResult
    mutating func run(_ line: String, _ more: [[UInt8]] = [], inlineWork: Int = .max) -> Outcome {
        let words = ((try? CommandRunner.words(line)) ?? [[]]) + more
        var bytes = [UInt8]("*\(words.count)\r\n".utf8)
        for word in words {
            bytes += "$\(word.count)\r\n".utf8
            bytes += word
            bytes += [13, 10]
        }
        var frame = RequestFrame()
        _ = try? RequestParser(limits: .unlimited).parse(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        let before = checksState && inlineWork < .max ? keyspace.stateHash() : nil
        let token = context.shard.lastToken
        let first = attempt(request, inlineWork: inlineWork)
        wasSuspended = context.report.isSuspended
        guard wasSuspended else { return first }
        let after = checksState ? keyspace.stateHash() : nil
        expect(after, equals: before, "\(line)")
        let untouched = Outcome(
            reply: Array("-ERR the command was suspended\r\n".utf8), commonWork: 0,
            madeByteCount: 0, lastToken: token)
        expect(first, equals: untouched, "\(line)")
        context.report.isSuspended = false
        return attempt(request, inlineWork: .max)
    }

    private mutating func attempt(_ request: borrowing Request, inlineWork: Int) -> Outcome {
        context.begin(in: context.database, slot: SlotID(0), seed: 7)
        context.inlineWork = inlineWork
        let madeBefore = context.madeByteCount
        var reply = ReplyWriter()
        do throws(CommandError) {
            try execute(request, &reply)
        } catch {
            reply.dropReply()
            reply.error(error.text)
        }
        precondition(reply.byteLimit == .max && !reply.isTooLong, "the reply is still metered")
        return Outcome(
            reply: reply.bytes, commonWork: context.report.commonWork,
            madeByteCount: context.madeByteCount - madeBefore, lastToken: context.shard.lastToken)
    }

    private mutating func execute(_ request: borrowing Request, _ reply: inout ReplyWriter)
        throws(CommandError)
    {
        guard request.count > 0, let index = CommandTable.standard.find(request[0]) else {
            throw .syntax
        }
        var command = CommandTable.standard[index]
        if request.count > 1, let subcommand = command.subcommand(request[1]) {
            command = subcommand
        }
        guard command.acceptsCount(request.count) else { throw .syntax }
        if case .read(let body) = command.body {
            try body(keyspace, request, &context, &reply)
        } else if case .write(let body, _, _, let weigh) = command.body {
            var admission = context
            admission.inlineWork = .max
            weight = weigh?(keyspace, request, &admission) ?? 0
            try body(&keyspace, request, &context, &reply)
        } else if case .read(let body)? = command.wholeBody {
            try body(keyspace, request, &context, &reply)
        } else if case .write(let body)? = command.wholeBody {
            try body(&keyspace, request, &context, &reply)
        }
    }

    /// The payload that `DUMP` answers.
    mutating func dump(_ key: String) -> [UInt8] {
        Array(run("DUMP \(key)").reply.drop { $0 != 10 }.dropFirst().dropLast(2))
    }
}

/// The words of `count` short texts.
func numberedWords(_ count: Int, _ text: (Int) -> String) -> [[UInt8]] {
    (0..<count).flatMap { Array(text($0).utf8).split(separator: 32).map { Array($0) } }
}
