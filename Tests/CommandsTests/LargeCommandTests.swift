import Commands
import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Large commands") struct LargeCommandTests {
    @Test("element limits hold up to level 10 only") func featureVersions() {
        var runner = SuspendingRunner()
        runner.run("ZADD z", numberedWords(1000) { "\($0) m\($0)" })
        runner.run("RPUSH l", numberedWords(1000) { _ in "1" })
        runner.run("SETRANGE v1 70000 x")
        runner.run("HSET h f v")
        let cases = [
            (
                "ZUNIONSTORE d 175" + String(repeating: " z", count: 175),
                "-ERR the command would work on 175000", ":1000"
            ),
            ("SORT l GET v* STORE d", "-ERR SORT would work on more than 64 MiB", ":1000"),
            ("HRANDFIELD h -1048576", "-ERR value is out of range", "*1048576"),
        ]
        for (line, refusal, result) in cases {
            for (featureVersion, expected) in [
                (FeatureVersion.longCommands - 1, refusal), (FeatureVersion.longCommands, result),
            ] {
                runner.context.featureVersion = featureVersion
                let reply = String(
                    decoding: runner.run(line).reply.prefix(expected.count), as: UTF8.self)
                expect(reply, equals: expected)
            }
        }
    }

    @Test("admission and accounting are within a factor of two of the memory that is used")
    func estimates() {
        var runner = SuspendingRunner()
        runner.run("ZADD a", numberedWords(4000) { "\($0) member:\($0)" })
        runner.run("ZADD b", numberedWords(4000) { "\($0) other:\($0)" })
        runner.run("HSET h", numberedWords(8000) { "field:\($0) value" })
        runner.run("RPUSH l", numberedWords(4000) { "element:\($0)" })
        let payload = runner.dump("h")
        for line in [
            "ZUNIONSTORE d1 30" + String(repeating: " a", count: 30), "ZUNIONSTORE d2 3 a b a",
            "ZDIFFSTORE d3 2 a b", "ZINTERSTORE d4 2 a a",
            "COPY a d5", "COPY h d6", "COPY l d7", "SORT l ALPHA STORE d8", "RESTORE d9 0",
        ] {
            let before = runner.keyspace.byteCount
            let made = runner.run(line, line.hasPrefix("RESTORE") ? [payload] : []).madeByteCount
            let (used, weight) = (runner.keyspace.byteCount - before, runner.weight)
            let range = used / 2...used * 2
            expect(
                used > 0 && range.contains(made) && range.contains(weight),
                "\(line): \(used), \(made), \(weight)")
        }
    }

    @Test("a short request can't allocate without bound") func expansion() {
        var runner = SuspendingRunner()
        runner.run("RPUSH l", numberedWords(1000) { _ in "1" })
        runner.run("SETRANGE v1 10000000 x")
        runner.run("SADD s a")
        for (line, expected) in [
            ("SORT l GET v* STORE d", "-OOM"), ("SRANDMEMBER s -1000000000000", "-ERR"),
            ("LCS v1 v1", "-ERR"),
        ] {
            let reply = runner.run(line).text
            expect(reply.hasPrefix(expected), "\(line)")
        }
    }

    @Test("a compressed payload is weighed and suspended by what it expands to") func compressed() {
        // A string of one literal byte and 2,000 LZF references of 264 bytes.
        var payload: [UInt8] = [0, 0xC3]
        for length: UInt32 in [6002, 528_001] {
            payload.append(0x80)
            payload.append(littleEndian: length.byteSwapped)
        }
        payload += [0, 120]
        for _ in 0..<2000 { payload += [0xE0, 255, 0] }
        payload += [10, 0]
        let checksum = crc64(payload.span)
        payload.append(littleEndian: checksum)
        var runner = SuspendingRunner()
        let outcome = runner.run("RESTORE k 0", [payload], inlineWork: 1 << 20)
        let (wasSuspended, weight) = (runner.wasSuspended, runner.weight)
        expect(outcome.text == "+OK\r\n" && wasSuspended && weight > 500_000)
    }

    @Test("a transaction may copy any existing value, but not multiply its own copies")
    func transaction() throws {
        var context = ExecutionContext(now: 1, featureVersion: FeatureVersion.longCommands)
        for _ in 0..<2 { try context.willMake(4 << 30) }
        context.madeBeforeTransaction = context.madeByteCount
        try context.willMake(100)
        try context.willMake(4 << 30)
        context.madeBeforeTransaction = context.madeByteCount
        for doubling in 20...28 { try context.willMake(1 << doubling) }
        #expect(throws: CommandError.self) { try context.willMake(1 << 29) }
        context.scriptTerms.memoryLimit = 1 << 30
        try context.willMake(1 << 29)
    }
}
