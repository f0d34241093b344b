import Journal
import Keyspace
import Node
import Primitives
import Topology

/// Input: choices, then a shard's slots and keys, or a directory.
enum SnapshotFuzz {
    static func run(_ input: inout FuzzInput) throws(Finding) {
        let choices = input.byte()
        if choices & 1 == 0 {
            let slots = input.piece()
            let keys = input.rest()
            try checkKeys(keys)
            let isSealed = choices & 2 == 0
            try start(
                from: file(
                    [slots, keys.isEmpty ? [] : [DatabaseID.sharded.rawValue] + keys],
                    isSealed: isSealed), of: LoopHarness.shard,
                isSound: isSealed && slots == Self.slots && read(keys, hashSecret: 1) != nil)
        } else {
            let body = input.rest()
            if let state = try? ClusterMetadata(decoding: body) {
                let again = try? ClusterMetadata(decoding: state.encode())
                try expect(again == state, "a directory is another one when written and read")
            }
            try start(from: file([body], isSealed: choices & 2 == 0), of: .metadata)
        }
    }

    /// What is read is written and read again as the same state.
    private static func checkKeys(_ bytes: [UInt8]) throws(Finding) {
        guard var keyspace = read(bytes, hashSecret: 1) else {
            return try checkPieces(bytes, hash: nil)
        }
        guard let other = read(write(&keyspace), hashSecret: 2) else {
            throw Finding("a snapshot can't be read again")
        }
        try expectEqual(other.stateHash(), keyspace.stateHash(), "the state hash")
        try checkPieces(bytes, hash: keyspace.stateHash())
    }

    /// What a snapshot holds can be restored key by key; what can't be leaves no trace.
    ///
    /// - Parameters:
    ///   - bytes: The records.
    ///   - hash: That of the state that they are; `nil` when they are none.
    /// - Throws: What doesn't hold.
    private static func checkPieces(_ bytes: [UInt8], hash: UInt64?) throws(Finding) {
        var keyspace = Keyspace(hashSecret: 3)
        var pieces = SnapshotPieces()
        var byteCount = 0
        guard let found = try? pieces.take(bytes, in: 0..<bytes.count) else {
            return try expect(hash == nil, "a snapshot can't be cut into keys")
        }
        for piece in found {
            if piece.isFirst { byteCount = 0 }
            let before = keyspace.stateHash()
            var place = keyspace.locate(piece.key.span, now: .min)
            let isTaken = try? keyspace.restore(
                piece.records, from: byteCount, isLast: piece.isLast, of: piece.key.span, at: &place
            )
            if isTaken != true {
                try expect(hash == nil, "a key of a snapshot can't be restored")
                try expectEqual(keyspace.stateHash(), before, "the state after a failure")
            }
            byteCount += piece.records.count
        }
        if let hash { try expectEqual(keyspace.stateHash(), hash, "the restored state") }
    }

    static func read(_ bytes: [UInt8], hashSecret: UInt64) -> Keyspace? {
        var decoder = SnapshotDecoder(hashSecret: hashSecret, isFromClient: true)
        guard (try? decoder.decode(bytes, in: 0..<bytes.count)) != nil, decoder.isComplete else {
            return nil
        }
        var keyspace = Keyspace(hashSecret: 0)
        decoder.finish(into: &keyspace)
        return keyspace
    }

    static func write(_ keyspace: inout Keyspace) -> [UInt8] {
        keyspace.beginSnapshot()
        while !keyspace.continueSnapshot(byteBudget: 256) {}
        return keyspace.takeSnapshotOutput()
    }

    /// A node starts from the snapshot, or refuses one that isn't sound; then it serves.
    private static func start(
        from file: [UInt8], of group: GroupID, isSound: Bool = false
    ) throws(Finding) {
        let harness = LoopHarness.formed(
            adding: [(.snapshot(group, index), file)],
            records: { recovered in
                recovered.filter { $0.group == group }.map {
                    .snapshot(
                        group,
                        SnapshotMetadata(
                            index: index, term: Term(1), configuration: $0.initialConfiguration,
                            stamp: 1_700_000_000_000))
                }
            })
        guard let harness else { return try expect(!isSound, "a sound snapshot is refused") }
        harness.elect(group)
        if isSound {
            try expect(
                harness.inspect(group)?.appliedIndex ?? .zero >= index,
                "a sound snapshot is not used")
        }
        guard harness.stopReason == nil else { return }
        let connection = harness.connect()
        for command in [
            "HELLO 3", "DBSIZE", "SCAN 0 COUNT 1000", "KEYS *", "GET a", "HGETALL h",
            "XINFO STREAM s FULL", "XREVRANGE s + -", "XPENDING s g", "XADD s * a b",
            "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER NODES", "SET a b", "FLUSHALL", "DBSIZE",
        ] {
            harness.receive(FuzzSeeds.request(command).span, on: connection)
        }
        for command in LoopHarness.formation.dropFirst() {
            harness.post(.proposeMetadata(command))
        }
        harness.advance(milliseconds: 50)
    }

    private static let index = LogIndex(1000)

    /// A snapshot's file (``SnapshotFile``) of these blocks.
    private static func file(_ blocks: [[UInt8]], isSealed: Bool) -> [UInt8] {
        var bytes: [UInt8] = [3]
        bytes.append(littleEndian: index.rawValue)
        bytes.append(littleEndian: UInt16(1))
        var checksum = crc32c(bytes.span)
        bytes.append(littleEndian: checksum)
        for block in blocks.filter({ !$0.isEmpty }) + [[]] {
            var byteCount: [UInt8] = []
            byteCount.append(littleEndian: UInt32(block.count))
            checksum = crc32c(block.span, continuing: crc32c(byteCount.span, continuing: checksum))
            if !isSealed { checksum ^= 1 }
            bytes += byteCount
            bytes.append(littleEndian: checksum)
            bytes += block
        }
        return bytes
    }

    /// What the shard's node serves.
    private static let slots: [UInt8] = {
        var slots: [UInt8] = []
        slots.append(littleEndian: UInt32(1))
        slots.append(littleEndian: UInt16(0))
        slots.append(littleEndian: UInt16(16382))
        slots.append(littleEndian: UInt64(4))
        return slots
    }()

    static var seeds: [[UInt8]] {
        let keyspaces = [0, 1, 3, 6].map { keys(count: $0) } + [3, 70].map { stream(count: $0) }
        var state = ClusterMetadata()
        let metadataStates = LoopHarness.formation.map { command in
            _ = state.apply(command)
            return [1] + state.encode()
        }
        return keyspaces.map { bytes in
            var input: [UInt8] = [0]
            input.append(piece: slots)
            return input + bytes
        } + metadataStates
    }

    /// A snapshot of a keyspace with this many keys.
    private static func keys(count: Int) -> [UInt8] {
        var keyspace = Keyspace(hashSecret: 1)
        for number in 0..<count {
            let key = [UInt8("key\(number)".utf8.count)] + [UInt8]("key\(number)".utf8)
            var place = keyspace.locate(key.span, now: 0)
            if number % 2 == 0 {
                let value = [UInt8](repeating: 0x31, count: number * 7)
                keyspace.setString(
                    value.span, of: key.span, at: &place, deadline: Keyspace.noDeadline)
            } else {
                for field in 0..<number {
                    let name = [UInt8(field)]
                    _ = keyspace.setField(name.span, to: key.span, of: key.span, at: &place)
                }
            }
            if number % 3 == 0 { keyspace.setDeadline(1_700_000_100_000, at: &place) }
        }
        return write(&keyspace)
    }

    /// A snapshot of a stream with this many entries, a group, and an entry that was to be added once.
    private static func stream(count: Int) -> [UInt8] {
        var keyspace = Keyspace(hashSecret: 1)
        let (key, name) = ([UInt8]("s".utf8), [UInt8]("g".utf8))
        var place = keyspace.locate(key.span, now: 0)
        keyspace.addStream(key.span, at: &place)
        let stream = keyspace.findStream(at: place)
        keyspace[stream].addGroup(name.span, lastID: .smallest, entriesRead: 0)
        for _ in 0..<2 {
            let consumer = [UInt8(0x30 + keyspace[stream][group: 0].consumerCount)]
            _ = keyspace[stream][group: 0].addConsumer(consumer.span, now: 1000)
        }
        for number in 1...count {
            var fields = StreamFields()
            fields.append(name.span, key.span)
            if number % 3 == 0 { fields.append(key.span, name.span) }
            let id = StreamID(UInt64(number), 0)
            keyspace[stream].append(id, fields)
            keyspace[stream][group: 0].setPending(
                id,
                PendingEntry(consumer: number % 2, deliveryTime: 1000, deliveryCount: 1))
        }
        if count % 2 == 0 {
            keyspace[stream][group: 0].setQueue(WorkQueueSettings())
            keyspace[stream][group: 0].giveBack(StreamID(1, 0), deliveryCount: 1, now: 1000)
        }
        keyspace[stream].keep(StreamID(1, 0), from: key.span, name.span, now: 1000)
        return write(&keyspace)
    }
}
