import Primitives

/// What the replicas of a shard tell each other of memory: the body of a ``FrameType/memory`` frame. Any may be lost.
package struct MemoryNotice: Equatable, Sendable {
    package enum Content: Equatable, Sendable {
        /// To the leader: after the entry `index`, the sender's node needs so many bytes of a database.
        case ask(DatabaseID, byteCount: Int, index: LogIndex)
        /// To the leader: the sender's node can have no more free bytes than these, whatever is evicted.
        case obtainable(Int)
        /// From the leader: a write of so many bytes waits for room; 0: none does any more.
        case want(Int)
        /// From the leader: the ``RequestPace``, and the uses of some keys (``Keyspace/writeUses(from:keyCount:during:into:)``).
        case uses(DatabaseID, turnaround: Int, endsRound: Bool, records: [UInt8])
        /// To all: what the sender's rules let go.
        case consent(EvictionConsent)
        /// To all, from ``FeatureVersion/longCommands`` on: the sender's ``ScriptHeadroom``.
        case scriptHeadroom(Int)
        /// To the leader, from ``FeatureVersion/followerReads`` on: how many reads the sender has served, and the hashes of their keys.
        case reads(DatabaseID, count: Int, hashes: [UInt8])
        /// From the leader, from ``FeatureVersion/scriptAdmission`` on: a script of that entry needs a grant.
        case reserve(LogIndex)
        /// The answer: the most that the sender's node can grant.
        case offer(ScriptGrant)
        /// From the leader to a follower that lags, from ``FeatureVersion/shardSizes`` on: the shard's memory after the entry `index`.
        case size(Int, index: LogIndex)
        /// To all, from ``FeatureVersion/queueReserve`` on: the room in the reserve of the sender's node. A closed one is
        /// reported from ``FeatureVersion/namelessReserve`` on.
        case queueReserve(QueueReserve.Room)
    }

    package var group: GroupID
    package var content: Content

    package init(_ content: Content, of group: GroupID) {
        self.group = group
        self.content = content
    }

    package func encode() -> [UInt8] {
        var bytes: [UInt8] = []
        func begin(kind: UInt8, _ number: Int) {
            bytes.append(littleEndian: group.rawValue)
            bytes.append(kind)
            bytes.append(littleEndian: UInt64(number))
        }
        switch content {
        case .ask(let database, let byteCount, let index):
            begin(kind: 1, byteCount)
            bytes.append(database.rawValue)
            bytes.append(littleEndian: index.rawValue)
        case .obtainable(let byteCount): begin(kind: 2, byteCount)
        case .want(let byteCount): begin(kind: 3, byteCount)
        case .uses(let database, let turnaround, let endsRound, let records):
            begin(kind: 4, turnaround)
            bytes += [database.rawValue, endsRound ? 1 : 0]
            bytes.append(sized: records)
        case .consent(let consent): begin(kind: 5, consent.rawValue)
        case .scriptHeadroom(let byteCount): begin(kind: 6, byteCount)
        case .reads(let database, let count, let hashes):
            begin(kind: 7, count)
            bytes.append(database.rawValue)
            bytes.append(sized: hashes)
        case .reserve(let index):
            begin(kind: 8, 0)
            bytes.append(littleEndian: index.rawValue)
        case .offer(let grant):
            begin(kind: 9, 0)
            grant.encode(into: &bytes)
        case .size(let byteCount, let index):
            begin(kind: 10, byteCount)
            bytes.append(littleEndian: index.rawValue)
        case .queueReserve(let room):
            begin(kind: room.isOpen ? 11 : 12, room.inFirstHalf)
            bytes.append(littleEndian: UInt64(room.inWhole))
        }
        return bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        group = GroupID(try reader.read(UInt32.self, "group"))
        let kind = try reader.read(UInt8.self, "kind of notice")
        let number = try reader.readQuantity("number of a notice")
        switch kind {
        case 1:
            content = .ask(
                try Self.database(&reader), byteCount: number,
                index: LogIndex(try reader.read(UInt64.self, "index")))
        case 2: content = .obtainable(number)
        case 3: content = .want(number)
        case 4:
            content = .uses(
                try Self.database(&reader), turnaround: number,
                endsRound: try reader.read(UInt8.self, "end of a round") != 0,
                records: try reader.readSized("uses"))
        case 5: content = .consent(EvictionConsent(rawValue: number))
        case 6: content = .scriptHeadroom(number)
        case 7 where number <= UInt32.max:
            content = .reads(
                try Self.database(&reader), count: number,
                hashes: try reader.readSized("key hashes"))
        case 8 where number == 0:
            content = .reserve(LogIndex(try reader.read(UInt64.self, "index")))
        case 9 where number == 0: content = .offer(try ScriptGrant(reading: &reader))
        case 10: content = .size(number, index: LogIndex(try reader.read(UInt64.self, "index")))
        case 11, 12:
            content = .queueReserve(
                QueueReserve.Room(
                    inFirstHalf: number, inWhole: try reader.readQuantity("room of a reserve"),
                    isOpen: kind == 11))
        default: throw DecodingFailure(what: "kind of notice", offset: 4)
        }
        try reader.expectEnd("end of a notice")
    }

    private static func database(_ reader: inout ByteReader) throws(DecodingFailure) -> DatabaseID {
        let offset = reader.offset
        guard let database = DatabaseID(rawValue: try reader.read(UInt8.self, "database")) else {
            throw DecodingFailure(what: "database", offset: offset)
        }
        return database
    }
}
