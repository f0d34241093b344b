import Commands
import Keyspace
import Primitives

/// A stream that was read from RDB. Names and values are indices of ``RDBStrings``.
///
/// ```
/// stream   nodes, count of entries, last ID, [first ID, greatest deleted ID, entries ever added], groups, [producers]
/// node     an ID, and a listpack: entries, deleted entries, count of shared names, these names, 0, each entry
/// entry    flags, its ID less the node's, the values (or count, names and values), how many elements these were
/// ```
struct RDBStream {
    private struct Entry {
        let id: StreamID
        let fieldCount: Int
        let firstName: Int
        let firstValue: Int
        /// From one name or value to the next.
        let stride: Int
    }

    static let deletedFlag = 1
    static let sharedNamesFlag = 2

    private let hasCounts: Bool
    private var entries: [Entry] = []
    private var lastID = StreamID.smallest
    private var greatestDeletedID = StreamID.smallest
    private var addedCount = 0
    private var groups: [RDBStreamGroup] = []
    private var producers: RDBStreamProducers?

    /// With `recounts`, a stored length that disagrees with the entries is corrected instead of refused.
    init(_ type: RDBType, _ reader: inout RDBReader, _ strings: inout RDBStrings, recounts: Bool)
        throws(CommandError)
    {
        hasCounts = type.includes(.streamWithCounts)
        for _ in 0..<(try reader.count()) { try readNode(&reader, &strings) }
        guard try reader.length() == UInt64(entries.count) || recounts else { throw .badFormat }
        addedCount = entries.count
        lastID = try reader.id()
        if let last = entries.last, last.id > lastID { throw .badFormat }
        if hasCounts {
            // The first ID, which follows from the entries.
            _ = try reader.id()
            greatestDeletedID = try reader.id()
            let least = recounts ? 0 : entries.count
            addedCount = max(entries.count, try reader.length(in: least...Int.max))
        }
        for _ in 0..<(try reader.count()) {
            let group = try RDBStreamGroup(type, &reader, &strings)
            if let last = groups.last, !strings.precedes(last.name, group.name) { throw .badFormat }
            groups.append(group)
        }
        if type.includes(.streamWithProducers) {
            producers = try RDBStreamProducers(&reader, &strings)
        }
    }

    /// What it takes to fill a stream, where an entry takes 1. All else goes into three trees.
    var effort: Int {
        entries.count + 3 * groups.reduce(producers?.count ?? 0) { $0 + 1 + $1.elementCount }
    }

    /// Fills an empty stream.
    func fill(
        _ stream: inout Stream, _ strings: RDBStrings, now: Int64, _ correction: ClockCorrection
    ) throws(CommandError) {
        try producers?.add(to: &stream, strings, now: now, correction)
        for entry in entries {
            var fields = StreamFields()
            for field in 0..<entry.fieldCount {
                let step = field * entry.stride
                fields.append(strings[entry.firstName + step], strings[entry.firstValue + step])
            }
            stream.append(entry.id, fields)
        }
        stream.lastID = lastID
        stream.greatestDeletedID = greatestDeletedID
        stream.addedCount = UInt64(addedCount)
        let progress = StreamProgress(of: stream)
        for (number, group) in groups.enumerated() {
            stream.addGroup(
                strings[group.name], lastID: group.lastID,
                entriesRead: hasCounts ? group.entriesRead : progress.addedCount(upTo: group.lastID)
            )
            group.fill(&stream[group: number], strings, correction)
        }
    }

    private mutating func readNode(_ reader: inout RDBReader, _ strings: inout RDBStrings)
        throws(CommandError)
    {
        let key = try reader.string(into: &strings)
        let base = try Self.id(ofNode: strings[key])
        try reader.unpack(.listpack, into: &strings)
        var node = NodeCursor(rest: key + 1..<strings.count)
        let (liveCount, deletedCount) = (try node.count(strings), try node.count(strings))
        let names = try node.skip(node.count(strings))
        guard try node.number(strings) == 0 else { throw .badFormat }
        let nameByteCount = names.reduce(0) { $0 + strings[$1].count }
        let expectedCount = entries.count + liveCount
        for _ in 0..<liveCount + deletedCount {
            let start = node.rest.lowerBound
            let flags = try node.number(strings)
            let id = StreamID(
                base.milliseconds &+ UInt64(truncatingIfNeeded: try node.number(strings)),
                base.sequence &+ UInt64(truncatingIfNeeded: try node.number(strings)))
            let sharesNames = flags & Self.sharedNamesFlag != 0
            let fieldCount = sharesNames ? names.count : try node.count(strings)
            let stride = sharesNames ? 1 : 2
            let own = try node.skip(fieldCount * stride)
            guard 0...3 ~= flags, try node.number(strings) == own.upperBound - start else {
                throw .badFormat
            }
            if flags & Self.deletedFlag != 0 { continue }
            guard fieldCount > 0, id > entries.last?.id ?? .smallest else { throw .badFormat }
            // The stream may have to keep them for each entry.
            if sharesNames { try strings.charge(nameByteCount) }
            entries.append(
                Entry(
                    id: id, fieldCount: fieldCount,
                    firstName: (sharesNames ? names : own).lowerBound,
                    firstValue: own.lowerBound + stride - 1, stride: stride))
        }
        guard node.rest.isEmpty, entries.count == expectedCount else { throw .badFormat }
    }

    private static func id(ofNode key: Span<UInt8>) throws(CommandError) -> StreamID {
        guard key.count == 16 else { throw .badFormat }
        var reader = RDBReader(key)
        return try reader.rawID()
    }
}

/// Goes through the elements of a node's listpack.
private struct NodeCursor {
    var rest: Range<Int>

    mutating func skip(_ count: Int) throws(CommandError) -> Range<Int> {
        guard count <= rest.count else { throw .badFormat }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    mutating func number(_ strings: RDBStrings) throws(CommandError) -> Int {
        guard let index = rest.popFirst(), let number = strings[index].decimalInteger() else {
            throw .badFormat
        }
        return Int(number)
    }

    /// How many things follow, of which each takes an element at least.
    mutating func count(_ strings: RDBStrings) throws(CommandError) -> Int {
        let count = try number(strings)
        guard 0...rest.count ~= count else { throw .badFormat }
        return count
    }
}

extension RDBReader {
    mutating func id() throws(CommandError) -> StreamID { StreamID(try length(), try length()) }

    mutating func rawID() throws(CommandError) -> StreamID {
        StreamID(try bigEndian(8), try bigEndian(8))
    }
}
