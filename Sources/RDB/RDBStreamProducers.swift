import Commands
import Keyspace

/// What an ``RDBStream`` has for `XADD … IDMP`.
///
/// ```
/// seconds, most IDs of a producer, producers, IDs ever added, duplicates
/// producer   name, its IDs, each with the ID of its entry
/// ```
struct RDBStreamProducers {
    private let limits: StreamIdempotence
    private var kept: [(producer: Int, id: Int, entry: StreamID)] = []
    private let addedCount: Int
    private let duplicateCount: Int

    init(_ reader: inout RDBReader, _ strings: inout RDBStrings) throws(CommandError) {
        limits = StreamIdempotence(
            seconds: try reader.length(in: 1...StreamIdempotence.greatest.seconds),
            count: try reader.length(in: 1...StreamIdempotence.greatest.count))
        for _ in 0..<(try reader.count()) {
            let producer = try reader.string(into: &strings)
            let nameByteCount = strings[producer].count
            for _ in 0..<(try reader.length(in: 0...limits.count)) {
                let id = try reader.string(into: &strings)
                guard nameByteCount > 0, !strings[id].isEmpty else { throw .badFormat }
                // The stream keeps the name with each ID.
                try strings.charge(nameByteCount + 32)
                kept.append((producer, id, try reader.id()))
            }
        }
        // Each further ID needs a number of its own: enough must be left.
        addedCount = max(try reader.length(in: 0...1 << 59), kept.count)
        duplicateCount = try reader.length(in: 0...(addedCount == 0 ? 0 : Int.max))
    }

    var count: Int { kept.count }

    /// Adds those whose time isn't over to a stream that has none.
    func add(
        to stream: inout Stream, _ strings: RDBStrings, now: Int64, _ correction: ClockCorrection
    ) throws(CommandError) {
        if limits != stream.idempotence { stream.setIdempotence(limits) }
        guard addedCount > 0 else { return }
        func time(of entry: StreamID) -> Int64 {
            min(correction.stamp(of: Int64(clamping: entry.milliseconds)), now)
        }
        let live = kept.filter { !limits.isOver(time(of: $0.entry), now: now) }
        stream.setProducerCounts(
            added: UInt64(addedCount - live.count), duplicates: UInt64(duplicateCount))
        for (producer, id, entry) in live.sorted(by: { $0.entry < $1.entry }) {
            guard stream.entryID(from: strings[producer], strings[id], now: now) == nil else {
                throw .badFormat
            }
            stream.keep(entry, from: strings[producer], strings[id], now: time(of: entry))
        }
        // Fewer are kept if a producer was there twice, with too many together.
        guard stream.producerCounts.kept == live.count else { throw .badFormat }
    }
}
