import Commands
import Keyspace
import Primitives

/// A group of an ``RDBStream``.
///
/// ```
/// group      name, last ID, [entries read], pending entries, consumers, [IDs that XNACK gave back]
/// pending    ID, time of the last delivery, count of deliveries; in the order of their IDs
/// consumer   name, time it was seen, [time it was active], its IDs; in the order of their names
/// ```
struct RDBStreamGroup {
    let name: Int
    let lastID: StreamID
    private(set) var entriesRead: Int64?
    private var pending: [(id: StreamID, entry: PendingEntry, isAssigned: Bool)] = []
    private var consumers: [(name: Int, times: StreamConsumer)] = []
    /// Indices of the pending entries without a consumer, in the order in which they are given out again.
    private var returned: [Int] = []

    /// What a group, a consumer and a pending entry count for against the limit of the value's size.
    private static let elementByteCount = 128

    init(_ type: RDBType, _ reader: inout RDBReader, _ strings: inout RDBStrings)
        throws(CommandError)
    {
        try strings.charge(Self.elementByteCount)
        name = try reader.string(into: &strings)
        lastID = try reader.id()
        if type.includes(.streamWithCounts) {
            let count = Int64(bitPattern: try reader.length())
            guard count >= -1 else { throw .badFormat }
            entriesRead = count == -1 ? nil : count
        }
        for _ in 0..<(try reader.count()) {
            try strings.charge(Self.elementByteCount)
            let id = try reader.rawID()
            guard id > pending.last?.id ?? .smallest else { throw .badFormat }
            let entry = PendingEntry(
                consumer: nil, deliveryTime: try Self.time(reader.signed(8)),
                deliveryCount: try reader.length(in: 0...Int.max))
            pending.append((id, entry, false))
        }
        for _ in 0..<(try reader.count()) { try readConsumer(type, &reader, &strings) }
        if type.includes(.streamWithReturnedEntries) {
            for _ in 0..<(try reader.count()) {
                let index = try assign(reader.rawID())
                pending[index].entry.deliveryTime = 0
                returned.append(index)
            }
        }
        guard pending.allSatisfy({ $0.isAssigned }) else { throw .badFormat }
    }

    var elementCount: Int { pending.count + consumers.count }

    /// Fills a new group, which numbers its consumers from 0 on.
    func fill(_ group: inout StreamGroup, _ strings: RDBStrings, _ correction: ClockCorrection) {
        for (name, wall) in consumers {
            let times = StreamConsumer(
                seenTime: correction.positiveStamp(of: wall.seenTime),
                activeTime: wall.activeTime.map(correction.positiveStamp))
            let number = group.addConsumer(strings[name], now: times.seenTime)
            group[consumer: number] = times
        }
        for index in returned { group.setPending(pending[index].id, pending[index].entry) }
        for (id, var entry, _) in pending where entry.consumer != nil {
            entry.deliveryTime = correction.positiveStamp(of: entry.deliveryTime)
            group.setPending(id, entry)
        }
    }

    private mutating func readConsumer(
        _ type: RDBType, _ reader: inout RDBReader, _ strings: inout RDBStrings
    ) throws(CommandError) {
        try strings.charge(Self.elementByteCount)
        let name = try reader.string(into: &strings)
        if let last = consumers.last, !strings.precedes(last.name, name) { throw .badFormat }
        let seen = try Self.time(reader.signed(8))
        let active = type.includes(.streamWithActiveTimes) ? try reader.signed(8) : seen
        for _ in 0..<(try reader.count()) {
            let index = try assign(reader.rawID())
            pending[index].entry.consumer = consumers.count
        }
        let activeTime = active == -1 ? nil : try Self.time(active)
        consumers.append((name, StreamConsumer(seenTime: seen, activeTime: activeTime)))
    }

    /// The index of a pending entry; each is named exactly once, by a consumer or as given back.
    private mutating func assign(_ id: StreamID) throws(CommandError) -> Int {
        let index = pending.partitionPoint { $0.id < id }
        guard index < pending.count, pending[index].id == id, !pending[index].isAssigned else {
            throw .badFormat
        }
        pending[index].isAssigned = true
        return index
    }

    private static func time(_ number: Int64) throws(CommandError) -> Int64 {
        guard 0...StreamGroup.latestTime ~= number else { throw .badFormat }
        return number
    }
}
