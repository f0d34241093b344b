import Commands
import Keyspace
import Primitives
import RESP

/// Input: the payload of `RESTORE` without its checksum, which is added so that corruption gets past it.
enum DumpFuzz {
    private static let ok = [UInt8]("+OK\r\n".utf8)

    static func run(_ input: inout FuzzInput) throws(Finding) {
        let payload = input.rest()
        var compact = Keyspace(hashSecret: 1, isWhole: true)
        var spread = Keyspace(hashSecret: 2, isWhole: true)
        spread.compactLimits = CompactLimits(fieldCount: 0, itemByteCount: 0)
        perform("SET k former", on: &compact)
        let before = compact.stateHash()
        let reply = restore(payload, in: &compact)
        try expectEqual(restore(payload, in: &spread), reply, "the replies of two replicas")
        guard reply == ok else {
            return try expectEqual(compact.stateHash(), before, "the state after an error")
        }
        try expectEqual(spread.stateHash(), compact.stateHash(), "the states of two replicas")

        // That decoder refuses what no command could have made.
        guard let copy = SnapshotFuzz.read(SnapshotFuzz.write(&compact), hashSecret: 3) else {
            throw Finding("a snapshot of what was restored can't be read")
        }
        try expectEqual(copy.stateHash(), compact.stateHash(), "the state of a snapshot")

        // All fields of a hash may have expired.
        guard compact.keyCount > 0 else { return }
        let dumped = dump(&compact)
        try expectEqual(restore(dumped, in: &spread), ok, "the reply to what DUMP has answered")
        try expectEqual(dump(&spread), dumped, "the second dump")
    }

    /// What Martlet writes. The corpus has the packed forms of Redis and Valkey.
    static var seeds: [[UInt8]] {
        let stream = [
            "XADD k 1-1 a 1", "XADD k 2-0 b x c -5000", "XGROUP CREATE k g 0",
            "XREADGROUP GROUP g c STREAMS k >",
        ]
        let scripts = [
            ["SET k 300"], ["RPUSH k a 1 a"], ["SADD k a 70000"], ["ZADD k 1.5 a -inf b"],
            ["HSET k a 1 b x"], ["HSET k a 1 b x", "HEXPIRE k 100 FIELDS 1 a"], stream,
            [#"JSON.SET k $ {"a":[1,"b"]}"#],
            ["SADD k a 1", "SEXPIRE k 100 MEMBERS 1 a"],
            stream + ["XNACK k g FAIL IDS 1 1-1", "XADD k IDMP p i * a 2"],
        ]
        return scripts.map { script in
            var keyspace = Keyspace(hashSecret: 1, isWhole: true)
            for line in script { perform(line, on: &keyspace) }
            return dump(&keyspace)
        }
    }

    private static func restore(_ payload: [UInt8], in keyspace: inout Keyspace) -> [UInt8] {
        var sealed = payload
        sealed.append(littleEndian: crc64(payload.span))
        return perform("RESTORE k 0", [sealed, [UInt8]("REPLACE".utf8)], on: &keyspace)
    }

    /// The payload without its checksum.
    private static func dump(_ keyspace: inout Keyspace) -> [UInt8] {
        Array(perform("DUMP k", on: &keyspace).drop { $0 != 0x0A }.dropFirst().dropLast(8 + 2))
    }

    /// Runs the words of `line` and `more` as a command; returns the reply.
    @discardableResult
    private static func perform(
        _ line: String, _ more: [[UInt8]] = [], on keyspace: inout Keyspace
    ) -> [UInt8] {
        let bytes = FuzzSeeds.request(FuzzSeeds.words(of: [UInt8](line.utf8)) + more)
        var frame = RequestFrame()
        _ = try? RequestParser().parse(bytes.span, into: &frame)
        let request = Request(bytes: bytes.span, frame: frame)
        guard let row = CommandTable.standard.find(request[0]) else {
            preconditionFailure("no command: \(line)")
        }
        let command = CommandTable.standard[row]
        var context = ExecutionContext(
            now: 1_700_000_000_000, featureVersion: FeatureVersion.newest)
        var reply = ReplyWriter()
        do throws(CommandError) {
            switch (command.subcommand(request[1]) ?? command).body {
            case .read(let body): try body(keyspace, request, &context, &reply)
            case .write(let body, _, _, _): try body(&keyspace, request, &context, &reply)
            case .session, .script, .message: preconditionFailure("a command of the node: \(line)")
            }
        } catch {
            reply.error(error.text)
        }
        return reply.bytes
    }
}
