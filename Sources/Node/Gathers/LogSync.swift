import Primitives

/// How far a replica's log goes, and how much of it is fsynced.
package struct LogSync: Sendable {
    /// Ordered as Raft orders logs in an election.
    struct Position: Comparable, Sendable {
        var term = Term.zero
        var index = LogIndex.zero

        static func < (left: Self, right: Self) -> Bool {
            (left.term, left.index) < (right.term, right.index)
        }
    }

    var group: GroupID
    var replica: ReplicaID
    var configuration: Configuration
    var end: Position
    var synced: Position
}

extension LogSync {
    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: group.rawValue)
        bytes.append(littleEndian: replica.rawValue)
        configuration.encode(into: &bytes)
        for position in [end, synced] {
            bytes.append(littleEndian: position.term.rawValue)
            bytes.append(littleEndian: position.index.rawValue)
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        group = GroupID(try reader.read(UInt32.self, "group"))
        replica = ReplicaID(try reader.read(UInt64.self, "replica"))
        configuration = try Configuration(reading: &reader)
        end = Position(term: try reader.readTerm("term"), index: try reader.readIndex("index"))
        synced = Position(term: try reader.readTerm("term"), index: try reader.readIndex("index"))
    }
}
