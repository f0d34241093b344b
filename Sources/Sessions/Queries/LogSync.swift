import Primitives

/// How far a replica's log goes, and how much of it is fsynced.
package struct LogSync: Sendable {
    /// Ordered as Raft orders logs in an election.
    package struct Position: Comparable, Sendable {
        package var term = Term.zero
        package var index = LogIndex.zero

        package init(term: Term = Term.zero, index: LogIndex = LogIndex.zero) {
            self.term = term
            self.index = index
        }

        package static func < (left: Self, right: Self) -> Bool {
            (left.term, left.index) < (right.term, right.index)
        }
    }

    package var group: GroupID
    package var replica: ReplicaID
    package var configuration: Configuration
    package var end: Position
    package var synced: Position

    package init(
        group: GroupID, replica: ReplicaID, configuration: Configuration, end: Position,
        synced: Position
    ) {
        self.group = group
        self.replica = replica
        self.configuration = configuration
        self.end = end
        self.synced = synced
    }
}

extension LogSync {
    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: group.rawValue)
        bytes.append(littleEndian: replica.rawValue)
        configuration.encode(into: &bytes)
        for position in [end, synced] {
            bytes.append(littleEndian: position.term.rawValue)
            bytes.append(littleEndian: position.index.rawValue)
        }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        group = GroupID(try reader.read(UInt32.self, "group"))
        replica = ReplicaID(try reader.read(UInt64.self, "replica"))
        configuration = try Configuration(reading: &reader)
        end = Position(term: try reader.readTerm("term"), index: try reader.readIndex("index"))
        synced = Position(term: try reader.readTerm("term"), index: try reader.readIndex("index"))
    }
}
