import Commands
import Keyspace
import Primitives
import RESP

/// A whole database that runs commands the way a script or a client would, and reports their counted work.
final class ScriptReplica {
    struct Reply: Equatable {
        let text: String
        let work: Int

        /// All bulk strings. The tests use none that looks like a RESP header.
        var strings: [String] {
            text.utf8.split { $0 == 13 || $0 == 10 }
                .filter { $0.first != UInt8(ascii: "*") && $0.first != UInt8(ascii: "$") }
                .map { String(decoding: $0, as: UTF8.self) }
        }
    }

    /// The secret is that of `Keyspace.hash(of:)`, so that tests can find colliding names.
    var keyspace = Keyspace(hashSecret: 0, isWhole: true)
    var context = ExecutionContext(now: 1000, featureVersion: FeatureVersion.longCommands)

    init(compactCount: Int = 128) {
        var limits = CompactLimits(fieldCount: compactCount)
        limits.integerCount = compactCount
        limits.set = .init(count: compactCount)
        limits.sortedSet = .init(count: compactCount)
        keyspace.compactLimits = limits
    }

    @discardableResult
    func run(_ line: String, inScript: Bool = true) throws -> Reply {
        let words = line.utf8.split(separator: 32)
        var bytes = Array("*\(words.count)\r\n".utf8)
        for word in words {
            bytes.append(contentsOf: "$\(word.count)\r\n\(Substring(word))\r\n".utf8)
        }
        var frame = RequestFrame()
        _ = try RequestParser().parse(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        var command = try CommandTable.standard.row(String(Substring(words[0])))
        if request.count > 1, let subcommand = command.subcommand(request[1]) {
            command = subcommand
        }
        var context = context
        var reply = ReplyWriter(version: .two)
        if inScript, let body = ScriptWalks.body(of: command) {
            try body(keyspace, request, &context, &reply)
        } else if case .read(let body)? = command.wholeBody {
            try body(keyspace, request, &context, &reply)
        } else if case .read(let body) = command.body {
            try body(keyspace, request, &context, &reply)
        } else if case .write(let body, _, _, _) = command.body {
            try body(&keyspace, request, &context, &reply)
        } else {
            throw NoSuchCommand()
        }
        return Reply(
            text: String(decoding: reply.bytes, as: UTF8.self), work: context.report.commonWork)
    }

    /// Another replica, restored from a snapshot of this one.
    func restored() throws -> ScriptReplica {
        keyspace.beginSnapshot()
        while !keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        let bytes = keyspace.takeSnapshotOutput()
        var decoder = SnapshotDecoder(hashSecret: 0, isWhole: true)
        try decoder.decode(bytes, in: 0..<bytes.count)
        let replica = ScriptReplica()
        decoder.finish(into: &replica.keyspace)
        replica.context = context
        return replica
    }
}
