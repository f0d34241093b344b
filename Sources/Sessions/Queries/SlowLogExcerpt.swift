import NodeProtocol
import Primitives
import ShardState

/// The newest entries of one or more slow logs.
package struct SlowLogExcerpt: Sendable {
    package private(set) var entries: [SlowEntry] = []
    /// How many entries these logs have had since their nodes started.
    private var loggedCount: Int

    package init(_ log: SlowLog, count: Int) {
        entries = Array(log.entries.suffix(count))
        loggedCount = Int(log.nextNumber)
    }

    package mutating func add(_ other: Self) {
        entries += other.entries
        loggedCount += other.loggedCount
    }

    /// The newest entries first.
    package func newest(count: Int) -> ArraySlice<SlowEntry> {
        entries.sorted { ($0.wallNanoseconds, $0.id) > ($1.wallNanoseconds, $1.id) }.prefix(count)
    }

    /// The same, numbered consecutively as if one server had logged them all.
    package func merged(count: Int) -> [SlowEntry] {
        var newest = Array(newest(count: count))
        for position in newest.indices {
            newest[position].id = UInt64(clamping: loggedCount - 1 - position)
        }
        return newest
    }

    // MARK: Wire format

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt64(loggedCount))
        for entry in merged(count: .max) where bytes.count < QueryResult.byteLimit {
            bytes.append(littleEndian: entry.id)
            bytes.append(littleEndian: entry.wallNanoseconds)
            bytes.append(littleEndian: entry.microseconds)
            bytes.append(UInt8(entry.arguments.count))
            for argument in entry.arguments { bytes.append(sized: argument) }
            bytes.append(sized: entry.address)
            bytes.append(sized: Array(entry.name.prefix(QueryResult.byteLimit / 2)))
            bytes.append(entry.origin == nil ? 0 : 1)
            guard let origin = entry.origin else { continue }
            bytes.append(littleEndian: origin.incarnation)
            bytes.append(littleEndian: origin.connection.index)
            bytes.append(littleEndian: origin.connection.generation)
        }
    }

    /// Reads to the end.
    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        loggedCount = try reader.readQuantity("entry count")
        while !reader.isAtEnd {
            var entry = SlowEntry(
                id: try reader.read(UInt64.self, "entry ID"),
                wallNanoseconds: try reader.read(Int64.self, "time"),
                microseconds: try reader.read(Int64.self, "duration"), arguments: [], address: "",
                name: [])
            for _ in 0..<(try reader.read(UInt8.self, "argument count")) {
                entry.arguments.append(try reader.readSized("argument"))
            }
            entry.address = try reader.readText("address")
            entry.name = try reader.readSized("client name")
            if try reader.read(UInt8.self, "origin") != 0 {
                entry.origin = SlowEntry.Origin(
                    incarnation: try reader.read(UInt64.self, "incarnation"),
                    connection: ConnectionID(
                        index: try reader.read(UInt32.self, "connection"),
                        generation: try reader.read(UInt32.self, "generation")))
            }
            entries.append(entry)
        }
    }
}
