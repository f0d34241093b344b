import Commands
import Expectations
import Keyspace
import Primitives
import Search
import Testing
import Workloads

@Suite("Search commands") struct SearchCommandTests {
    private func makeRunner(_ lines: String...) -> SuspendingRunner {
        var runner = SuspendingRunner()
        (runner.context.featureVersion, runner.checksState) = (FeatureVersion.search, false)
        for line in lines { runner.run(line) }
        return runner
    }

    private func snapshot(of keyspace: inout Keyspace) -> [UInt8] {
        keyspace.beginSnapshot()
        while !keyspace.continueSnapshot(byteBudget: 1 << 20) {}
        return keyspace.takeSnapshotOutput()
    }

    private func run(_ words: [String], on runner: inout SuspendingRunner, inlineWork: Int = .max)
        throws -> Reply
    {
        var reader = ReplyReader()
        let arguments = words.dropFirst().map { Array($0.utf8) }
        reader.feed(runner.run(words[0], arguments, inlineWork: inlineWork).reply)
        return try require(try reader.next())
    }

    @Test(
        "a search equals a scan after writes, expiry, rollbacks, snapshots and partial builds",
        arguments: 0..<4 as Range<UInt64>)
    func model(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var runner = makeRunner()
        var (isRecording, foundCount, suspendedCount) = (false, 0, 0)
        // Other keys make a build take many steps.
        for number in 0..<200 { runner.run("SET other\(number) x") }
        for _ in 0..<3000 {
            switch random.below(100) {
            case ..<50: _ = try run(IndexedWrites.ofKey(&random), on: &runner)
            case ..<58: _ = try run(IndexedWrites.ofIndex(&random), on: &runner)
            case ..<62 where isRecording:
                if random.chance(percent: 20) { runner.run("FLUSHDB") }
                runner.keyspace.rollBack()
                isRecording = false
            case ..<62:
                runner.keyspace.beginUndo()
                isRecording = true
            case ..<70 where !isRecording:
                runner.keyspace.updateIndexes(work: 1 << random.below(14), builds: true)
            case ..<78 where !isRecording:
                runner.context.now += Int64(random.below(8))
                runner.keyspace.expireStep(now: runner.context.now, limit: random.below(3))
                runner.keyspace.freeSome(limit: 2)
            case 78 where !isRecording:
                let records = snapshot(of: &runner.keyspace)
                var decoder = SnapshotDecoder(hashSecret: 1, isWhole: true)
                try decoder.decode(records, in: 0..<records.count)
                decoder.finish(into: &runner.keyspace)
            default:
                let search = DrawnSearch(of: random.choice(of: DrawnSearch.Index.all), &random)
                var replies: [Reply] = []
                for words in search.commands {
                    let inlineWork = words == search.search ? 1 << random.below(20) : .max
                    replies.append(try run(words, on: &runner, inlineWork: inlineWork))
                    if runner.wasSuspended { suspendedCount += 1 }
                }
                try require(search.fault(in: replies) == nil)
                if !replies[1].words.isEmpty { foundCount += 1 }
            }
        }
        if isRecording { runner.keyspace.commitUndo() }
        expect(foundCount > 100 && suspendedCount > 100)
    }

    @Test("the bytes of a definition in a snapshot never change") func golden() {
        var runner = makeRunner("FT.CREATE i SCHEMA t TAG")
        let hex = snapshot(of: &runner.keyspace).map { hexadecimal(UInt64($0), digitCount: 2) }
        let expected = [
            "01", "0c", "0f000000", "7b00007d02feff", "ce5af20f032d022c", "1c000000", "01",
            "0100000069",
            "06000000534348454d41", "0100000074", "03000000544147", "08", "0100000000000000",
        ]
        expect(hex.joined(), equals: expected.joined())
    }

    @Test("a document too large for the event loop is indexed by the next search") func deferred() {
        var runner = makeRunner("FT.CREATE i ON JSON SCHEMA $.t AS t TAG", #"JSON.SET k $ {"t":1}"#)
        runner.keyspace.updateIndexes(work: 1 << 20, builds: true)
        let padding = String(repeating: "x", count: 5 << 20)
        runner.run("JSON.SET k $", [Array(#"{"padding":"\#(padding)","t":"new"}"#.utf8)])
        let work = runner.keyspace.updateIndexes(work: 1 << 20, builds: true)
        let unindexedCount = runner.keyspace.unindexedCount
        expect(work < 4096 && unindexedCount == 0)
        for suspends in [true, false] {
            let reply = runner.run("FT.SEARCH i @t:{new} NOCONTENT", inlineWork: 1 << 20).text
            let wasSuspended = runner.wasSuspended
            expect(reply == "*2\r\n:1\r\n$1\r\nk\r\n" && wasSuspended == suspends)
        }
    }

    @Test(
        "an index's memory is counted, and returns with its keys or itself",
        arguments: ["DEL", "FT.DROPINDEX i", "FT.DROPINDEX i DD", "FLUSHDB"])
    func memory(removal: String) {
        var runner = makeRunner("FT.CREATE i SCHEMA t TAG n NUMERIC")
        var plain = makeRunner()
        let definitionByteCount = runner.keyspace.memoryByteCount
        for number in 0..<500 {
            let line = "HSET k\(number % 300) t a,b\(number) n \(number)"
            (_, _) = (runner.run(line), plain.run(line))
            runner.keyspace.updateIndexes(work: .max, builds: true)
        }
        let extra = runner.keyspace.memoryByteCount - plain.keyspace.memoryByteCount
        expect(extra, above: 300 * 3 * 16)
        runner.run(removal, removal == "DEL" ? numberedWords(300) { "k\($0)" } : [])
        runner.keyspace.updateIndexes(work: .max, builds: true)
        while runner.keyspace.hasGarbage { runner.keyspace.freeSome(limit: 3) }
        let keys = removal == "FT.DROPINDEX i" ? plain.keyspace.memoryByteCount : 0
        let (left, garbage) = (runner.keyspace.memoryByteCount, runner.keyspace.garbageByteCount)
        expect(left == (removal == "DEL" ? definitionByteCount : keys) && garbage == 0)
    }

    @Test(
        "a selective search costs the same among more keys",
        arguments: ["@t:{id7}", "@n:[5 9]", "@t:{all} @n:[5 9] -@t:{id6}", "@t:{id7} | @n:[1 1]"])
    func selectivity(query: String) {
        var runner = makeRunner("FT.CREATE i SCHEMA t TAG n NUMERIC")
        var outcomes: [SuspendingRunner.Outcome] = []
        for numbers in [0..<200, 200..<3000] {
            for number in numbers { runner.run("HSET k\(number) t all,id\(number) n \(number)") }
            outcomes.append(runner.run("FT.SEARCH i '\(query)' DIALECT 2"))
        }
        let scan = runner.run("FT.SEARCH i -@t:{all}")
        expect(outcomes[0] == outcomes[1] && outcomes[0].text.contains("all,id7"))
        expect(scan.commonWork, above: 4 * outcomes[1].commonWork)
    }

    @Test("a result that a passed deadline may change is uncertain") func uncertainDeadline() {
        var runner = makeRunner("FT.CREATE i SCHEMA t TAG", "HSET k t a", "PEXPIRE k 10")
        for (elapsed, expected) in [(9, false), (10, true)] {
            runner.context.present = runner.context.now + Int64(elapsed)
            runner.run("FT.SEARCH i @t:{a} NOCONTENT")
            let isUncertain = runner.context.report.sawUncertainDeadline
            expect(isUncertain, equals: expected)
        }
    }

    @Test("a hash past the limit of values is hidden, and found as soon as a large field expires")
    func recovery() {
        var runner = makeRunner("FT.CREATE i SCHEMA a TAG b TAG")
        // Other keys make the plan read postings.
        for number in 0..<100 { runner.run("HSET other\(number) b other") }
        let large = [UInt8](repeating: 0x78, count: SearchLimits.recordByteCount - 100)
        runner.run("HSET k b \(String(repeating: "y", count: 200)),wanted a", [large])
        runner.run("HPEXPIRE k 10 FIELDS 1 a")
        var replies: [String] = []
        for elapsed: Int64 in [0, 10] {
            runner.context.now += elapsed
            replies.append(runner.run("FT.SEARCH i @b:{wanted} NOCONTENT").text)
        }
        expect(replies, equals: ["*1\r\n:0\r\n", "*2\r\n:1\r\n$1\r\nk\r\n"])
    }

    @Test("the indexes of a database have a limited number of prefixes") func prefixLimit() {
        var runner = makeRunner()
        let prefixes = (0..<1000).map { "p\($0)" }.joined(separator: " ")
        for number in 0..<SearchLimits.totalPrefixCount / 1000 {
            runner.run("FT.CREATE i\(number) PREFIX 1000 \(prefixes) SCHEMA t TAG")
        }
        let replies = ["FT.CREATE j SCHEMA t TAG", "FT.DROPINDEX i0", "FT.CREATE j SCHEMA t TAG"]
            .map { runner.run($0).text }
        let refusal = "-ERR the indexes of a database may have 20000 prefixes in all\r\n"
        expect(replies, equals: [refusal, "+OK\r\n", "+OK\r\n"])
    }

    @Test("a database has a limited number of indexes and aliases") func nameLimit() {
        var runner = makeRunner("FT.CREATE i SCHEMA t TAG")
        for number in 1..<SearchLimits.nameCount {
            runner.run("FT.ALIASADD j\(100_000 + number) i")
        }
        let lines = ["FT.CREATE k SCHEMA t TAG", "FT.ALIASADD k i", "FT.ALIASUPDATE j100001 i"]
        let replies = (lines + ["FT.ALTER i SCHEMA ADD n NUMERIC"]).map { runner.run($0).text }
        let refusal = "-ERR a database may have 10000 indexes and aliases\r\n"
        expect(replies, equals: [refusal, refusal, "+OK\r\n", "+OK\r\n"])
    }

    @Test("replies change with feature version 16", arguments: [false, true])
    func featureVersions(isNew: Bool) {
        var runner = makeRunner(
            "FT.CREATE i ON JSON SCHEMA $.t AS t TAG", #"JSON.SET k $ '{"t":null}'"#)
        if isNew { runner.context.featureVersion = FeatureVersion.searchCompatibility }
        let found = runner.run("FT.SEARCH i * RETURN 2 t $.none").text
        expect(
            found,
            equals: "*3\r\n:1\r\n$1\r\nk\r\n" + (isNew ? "*2\r\n$1\r\nt\r\n$-1\r\n" : "*0\r\n"))
        let info = runner.run("FT.INFO i").text
        expect(info.hasPrefix(isNew ? "*52\r\n" : "*22\r\n"))
        expect(info.contains("+num_docs\r\n:1\r\n+num_records\r\n"), equals: !isNew)
    }

    @Test("a query that is too long is refused before it is copied or moved to a worker thread")
    func longQuery() {
        var runner = makeRunner("FT.CREATE i SCHEMA t TAG")
        runner.context.featureVersion = FeatureVersion.searchCompatibility
        let query = [UInt8](repeating: 0x20, count: SearchLimits.queryByteCount + 1)
        let outcome = runner.run("FT.SEARCH i", [query], inlineWork: 1024)
        let wasSuspended = runner.wasSuspended
        expect(outcome.text, equals: "-ERR the query exceeds 16 MiB\r\n")
        expect(outcome.commonWork == 0 && !wasSuspended)
    }

    @Test("AND is refused where it is not a stop word", arguments: ["0", "1 the", "2 the And"])
    func stopWords(list: String) {
        var runner = makeRunner("FT.CREATE i STOPWORDS \(list) SCHEMA t TAG")
        runner.context.featureVersion = FeatureVersion.searchCompatibility
        let reply = runner.run("FT.SEARCH i '@t:{a} AND @t:{b}'").text
        expect(reply.hasPrefix(list.hasSuffix("And") ? "*1" : "-ERR Syntax error"))
    }

    @Test("an index keeps the meaning that its paths had when it was defined") func pathLevels()
        throws
    {
        let schema = "ON JSON SCHEMA $[?(@.state!=1)].id AS id TAG"
        var runner = makeRunner("FT.CREATE old \(schema)", #"JSON.SET k $ '[{"id":"a"}]'"#)
        let refusal = runner.run(#"FT.CREATE r ON JSON SCHEMA '$[?(@=~"a")]' TAG"#).text
        expect(refusal.contains("regular expression filters"))
        runner.context.featureVersion = FeatureVersion.pathFilters
        runner.run("FT.CREATE new \(schema)")
        for _ in 0..<2 {
            let counts = ["old", "new"].map { runner.run("FT.SEARCH \($0) @id:{a} LIMIT 0 0").text }
            expect(counts, equals: ["*1\r\n:0\r\n", "*1\r\n:1\r\n"])
            let records = snapshot(of: &runner.keyspace)
            var decoder = SnapshotDecoder(hashSecret: 1, isWhole: true)
            try decoder.decode(records, in: 0..<records.count)
            decoder.finish(into: &runner.keyspace)
        }
    }

    @Test("an index whose paths need feature version 16 can't be restored below it")
    func restoredPaths() {
        var source = makeRunner()
        source.context.featureVersion = FeatureVersion.pathFilters
        source.run("FT.CREATE i ON JSON SCHEMA $[?(@!=1)] TAG")
        // A record is two bytes and the key behind its length. The last nine bytes end the snapshot.
        let records = Array(snapshot(of: &source.keyspace).dropLast(9))
        let key = Array(records[6..<6 + Int(records[2])])
        for featureVersion in [FeatureVersion.search, FeatureVersion.pathFilters] {
            var target = makeRunner()
            var place = target.keyspace.locate(key.span, now: 0)
            let result = try? target.keyspace.restore(
                records, of: key.span, at: &place, featureVersion: featureVersion)
            expect(result == true, equals: featureVersion == FeatureVersion.pathFilters)
        }
    }

    @Test("the sharded keyspace has no indexes") func sharded() {
        var runner = CommandRunner()
        let reply = runner.run("FT.CREATE i SCHEMA t TAG")
        expect(reply.hasPrefix("-ERR search indexes need a database on one shard"))
    }
}
