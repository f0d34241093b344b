package import NodeProtocol
package import Primitives

/// How far a replica's log goes, and who votes there. Nodes compare these before shards go on without a majority.
package struct LogEnd: Equatable, Sendable {
    package var group: GroupID
    package var term: Term
    package var index: LogIndex
    package var configuration: Configuration

    package init(_ status: GroupStatus) {
        (group, term, index) = (status.group, status.lastTerm, status.lastIndex)
        configuration = status.configuration
    }

    /// Whether the other log is later, and has other voters.
    func isOutdated(by other: LogEnd) -> Bool {
        (term, index) < (other.term, other.index)
            && configuration.voters != other.configuration.voters
    }

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: group.rawValue)
        bytes.append(littleEndian: term.rawValue)
        bytes.append(littleEndian: index.rawValue)
        configuration.encode(into: &bytes)
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        group = GroupID(try reader.read(UInt32.self, "group"))
        term = try reader.readTerm("term")
        index = try reader.readIndex("last index")
        configuration = try Configuration(reading: &reader)
    }
}
