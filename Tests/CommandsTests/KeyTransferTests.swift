import Expectations
import Keyspace
import Primitives
import Testing

@Suite("Transfers of keys") struct KeyTransferTests {
    private static let long = String(repeating: "x", count: 20_000)
    private static let pairs = (0..<600).map { "\($0) m\($0)" }.joined(separator: " ")

    /// Commands that make `k`. These values end within ten seconds, and a shift moves all their times.
    private static let timed = [
        ["SET k v PX 5000"],
        ["HSET k a 1 b 2", "HPEXPIRE k 3000 FIELDS 1 a", "HPEXPIRE k 5000 FIELDS 1 b"],
        ["SADDEX k PX 3000 MEMBERS 1 a", "SADDEX k PX 5000 MEMBERS 2 b 1"],
        ["RPUSH k a b", "PEXPIRE k 5000"],
        ["LOCK.ACQUIRE k one PX 5000 LIMIT 3", "LOCK.ACQUIRE k two PX 9000 LIMIT 3"],
        ["RATE.LIMIT k 5 1000"],
        ["CACHE.FETCH k 1000"],
    ]
    private static let values: [[String]] =
        timed + [
            ["SET k \(long)"], ["HSET k a 1"], ["HSET k a 1 b 2 c 3"],
            ["HSET k a \(long) \(pairs)"],
            ["RPUSH k \(long) \(pairs)"], ["SADD k 1 a"], ["SADD k \(pairs)"], ["ZADD k 1.5 a"],
            ["ZADD k \(pairs)"], ["XADD k * a \(long)"],
            [
                "STREAM.SET k GROUP g PERKEY user 1", "XADD k * user 1", "XADD k * user 2",
                "XADD k DELAY 30 * user 3", "XREADGROUP GROUP g c COUNT 1 STREAMS k >",
            ],
        ]

    @Test("a value replaces the target's, whatever the encodings", arguments: values.indices)
    func roundTrip(index: Int) throws {
        let source = CommandRunner(after: Self.values[index])
        var target = CommandRunner(after: ["CACHE.FETCH k 50"])
        target.keyspace.compactLimits = CompactLimits(fieldCount: 0)
        target.keyspace.version = 77
        try target.receive(source.encoded)
        expect(target.hash, equals: source.hash)
        expect(target.encoded, equals: source.encoded)
        expect(target.counts, equals: source.counts)
        expect(target.size, equals: source.size)
        expect(source.size, atLeast: source.encoded.count)
        expect(target.storedVersion, equals: 77)
    }

    @Test(
        "slices give the same value as one transfer", arguments: values.indices, [1, 5000, 1 << 20])
    func slices(index: Int, work: Int) throws {
        let source = CommandRunner(after: Self.values[index])
        guard source.maySlice else { return }
        var whole = CommandRunner(after: [])
        var sliced = CommandRunner(after: ["SET k old"])
        try whole.receive(source.encoded, shift: 77)
        var staged = StagedValue()
        for slice in try source.slices(work: work) {
            try require(staged.isContinued(by: slice))
            staged.append(slice)
            try staged.decode(for: sliced.keyspace)
        }
        expect(staged.isComplete(version: try require(source.storedVersion)))
        let before = sliced.hash
        sliced.keyspace.beginSnapshot()
        try sliced.receive(source.header, staged: &staged, shift: 77)
        expect(sliced.hash, equals: whole.hash)
        expect(sliced.encoded, equals: whole.encoded)
        expect(sliced.counts, equals: whole.counts)
        expect(try sliced.finishSnapshot(), equals: before)
    }

    @Test("replicas with different encodings cut the same slices", arguments: values.indices)
    func slicesOfReplicas(index: Int) throws {
        let source = CommandRunner(after: Self.values[index])
        guard source.maySlice else { return }
        var first = CommandRunner(after: [])
        var second = CommandRunner(after: [])
        second.keyspace.compactLimits = CompactLimits(fieldCount: 0)
        try first.receive(source.encoded)
        try second.receive(source.encoded)
        expect(
            try first.slices(work: 1).map(\.bytes), equals: try second.slices(work: 1).map(\.bytes))
    }

    @Test func aSliceIsBoundedByItsWork() throws {
        let slices = try CommandRunner(after: ["ZADD k \(Self.pairs)"]).slices(work: 16_000)
        expect(slices.count, atLeast: 50)
        expect(try require(slices.map(\.work).max()), atMost: 18_000)
        expect(!StagedValue().isContinued(by: slices[1]))
    }

    @Test("opposite shifts restore a value", arguments: values.indices)
    func oppositeShifts(index: Int) throws {
        var runner = CommandRunner(after: Self.values[index])
        let before = runner.hash
        for shift: Int64 in [1234, -77, 77, -1234] {
            let bytes = runner.encoded
            runner.now += shift
            try runner.receive(bytes, shift: shift)
        }
        expect(runner.hash, equals: before)
        let far: Int64 = 1 << 50
        for shift in [far, -far, -far] { try runner.receive(runner.encoded, shift: shift) }
    }

    @Test("a shifted value equals one that was made later", arguments: timed.indices)
    func shift(index: Int) throws {
        // A multiple of the rate limit's bucket width.
        let shift: Int64 = 1600
        let later = CommandRunner(after: Self.timed[index], delay: shift)
        var target = CommandRunner(after: [], delay: shift)
        try target.receive(CommandRunner(after: Self.timed[index]).encoded, shift: shift)
        expect(target.hash, equals: later.hash)
    }

    @Test("a shift doesn't change when a rate limit frees up", arguments: [-23, -1, 1, 15, 1234])
    func rateLimit(shift: Int) throws {
        var source = CommandRunner(after: ["RATE.LIMIT k 5 1000"])
        var target = CommandRunner(after: [], delay: Int64(shift))
        try target.receive(source.encoded, shift: Int64(shift))
        for _ in 0..<40 {
            source.pass(70)
            target.pass(70)
            let (expected, reply) = (
                source.run("RATE.LIMIT k 5 1000"), target.run("RATE.LIMIT k 5 1000")
            )
            expect(reply, equals: expected)
        }
    }

    @Test("an expired value stays expired under a slower clock", arguments: timed.indices)
    func expired(index: Int) throws {
        var source = CommandRunner(after: Self.timed[index])
        source.now += 10_000
        var target = CommandRunner(after: [])
        try target.receive(source.encoded)
        expect(target.storedVersion != nil)
        target.pass(0)
        expectNil(target.storedVersion)
    }

    @Test("snapshots are not disturbed", arguments: values.indices, [0, 2])
    func duringSnapshot(index: Int, steps: Int) throws {
        var runner = CommandRunner(after: Self.values[index])
        let (before, bytes) = (runner.hash, runner.encoded)
        runner.keyspace.beginSnapshot()
        for _ in 0..<steps where runner.keyspace.isSnapshotUnderWay {
            _ = runner.keyspace.continueSnapshot(byteBudget: 1)
        }
        expect(runner.encoded, equals: bytes)
        try runner.receive(bytes, shift: 1600)
        let first = try runner.finishSnapshot()
        expect(first, equals: before)
        runner.keyspace.beginSnapshot()
        let second = try runner.finishSnapshot()
        expect(second, equals: runner.hash)
    }

    @Test("truncated or extended bytes change nothing", arguments: timed.indices)
    func corrupt(index: Int) {
        let bytes = CommandRunner(after: Self.timed[index]).encoded
        var target = CommandRunner(after: ["SET k old"])
        let before = target.hash
        for corrupt in bytes.indices.map({ Array(bytes[..<$0]) }) + [bytes + [0]] {
            let isAccepted = (try? target.receive(corrupt)) != nil
            expect(!isAccepted)
        }
        expect(target.hash, equals: before)
    }

    @Test("a suspended key expires only after it is resumed", arguments: timed.indices)
    func suspension(index: Int) {
        var runner = CommandRunner(after: Self.timed[index])
        let before = runner.hash
        let key = CommandRunner.key
        for _ in 0..<2 { runner.keyspace.suspendExpiry(of: key.span) }
        runner.pass(10_000)
        expect(runner.hash, equals: before)
        expect(runner.counts.min(), equals: 0)
        for _ in 0..<2 { runner.keyspace.resumeExpiry(of: key.span) }
        runner.pass(0)
        expectNil(runner.storedVersion)
    }

    /// The table is being resized at 780 keys.
    @Test("each key is in its segment only", arguments: [0, 3, 780], [0, 3, 12])
    func segments(keyCount: Int, bits: Int) {
        var keyspace = Keyspace(hashSecret: 1, isWhole: true)
        var expected: [[UInt8]: [Int]] = [:]
        for number in 0..<keyCount {
            let key = Array(String(number).utf8)
            var place = keyspace.locate(key.span, now: 0)
            keyspace.setString(key.span, of: key.span, at: &place, deadline: 1)
            if key.count != 2 { expected[key] = [Int(place.hash >> (64 - bits))] }
        }
        var found: [[UInt8]: [Int]] = [:]
        for segment in 0..<1 << bits {
            keyspace.forEachEntry(
                inSegment: segment, bits: bits, where: { $0.count != 2 },
                { key, _, _ in found[[UInt8](copying: key), default: []].append(segment) })
        }
        expect(found, equals: expected)
    }
}

extension CommandRunner {
    fileprivate static let key = Array("k".utf8)

    fileprivate init(after commands: [String], delay: Int64 = 0) {
        self.init(isWhole: true)
        featureVersion = FeatureVersion.newest
        // Tokens follow the clock. One from the future makes the next ones independent of `delay`.
        now += 60_000
        _ = run("CACHE.FETCH other 1000")
        keyspace.removeAll()
        now += delay - 60_000
        for command in commands {
            let reply = run(command)
            expect(reply.first, differsFrom: "-", "\(reply)")
        }
    }

    private func place() -> Place {
        let key = Self.key
        return keyspace.locate(key.span, now: now)
    }

    fileprivate var hash: UInt64 { keyspace.stateHash() }
    fileprivate var encoded: [UInt8] { keyspace.encodeForTransfer(at: place()) }
    fileprivate var size: Int { keyspace.transferredByteCount(at: place()) }
    fileprivate var storedVersion: UInt32? { keyspace.storedVersion(at: place()) }
    fileprivate var counts: [Int] {
        [
            keyspace.shownKeyCount, keyspace.expiringKeyCount,
            keyspace.evictableCount(by: .volatileTTL),
        ]
    }

    fileprivate var maySlice: Bool { keyspace.maySlice(at: place()) }
    fileprivate var header: [UInt8] { keyspace.encodeTransferHeader(at: place()) }

    fileprivate func slices(work: Int) throws -> [ValueSlice] {
        var slices: [ValueSlice] = []
        while let position = slices.isEmpty ? .start : slices[slices.count - 1].next {
            let bytes = keyspace.encodeSlice(at: place(), from: position, work: work)
            slices.append(try ValueSlice(decoding: try require(bytes)))
        }
        return slices
    }

    fileprivate mutating func receive(_ header: [UInt8], staged: inout StagedValue, shift: Int64)
        throws
    {
        let key = Self.key
        try keyspace.receiveTransfer(header, staged: &staged, as: key.span, shift: shift, now: now)
    }

    fileprivate mutating func receive(_ bytes: [UInt8], shift: Int64 = 0) throws {
        let key = Self.key
        try keyspace.receiveTransfer(bytes, as: key.span, shift: shift, now: now)
    }

    /// Returns the state hash of the snapshot's contents.
    fileprivate mutating func finishSnapshot() throws -> UInt64 {
        while keyspace.isSnapshotUnderWay { _ = keyspace.continueSnapshot(byteBudget: 1 << 20) }
        let bytes = keyspace.takeSnapshotOutput()
        var decoder = SnapshotDecoder(hashSecret: 1, isWhole: true)
        try decoder.decode(bytes, in: 0..<bytes.count)
        return decoder.keyspace.stateHash()
    }
}
