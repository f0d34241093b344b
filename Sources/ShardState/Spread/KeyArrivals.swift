import Keyspace
import Primitives

/// The former versions of the keys that have recently moved to a shard, so that a `WATCH` outlasts the move. Replicated.
///
/// A key is found by its 64-bit hash and by the version that it got on arrival, which no later write gives it. A key that has been
/// dropped from here counts as changed.
///
/// Invariants: batches are sorted by index and their keys by hash, and their total weight is within the limit.
struct KeyArrivals {
    struct Arrival {
        let key: [UInt8]
        let version: UInt32
        let origin: ForeignVersion
    }

    /// The keys of one parcel.
    private struct Batch {
        /// The log index that their version here stands for.
        let index: UInt64
        let sourceIndex: UInt64
        let time: Int64
        var keys: [(hash: UInt64, sourceVersion: UInt32)] = []

        /// Its memory, in units of one key's 16 bytes.
        var weight: Int { keys.count + 8 }
    }

    private static let weightLimit = 1 << 17
    private static let retentionMilliseconds: Int64 = 300_000

    private var batches: [Batch] = []
    private var weight = 0

    init() {}

    /// Where a key's value came from, unless it was written here. `last` is the shard's log index.
    ///
    /// - Complexity: O(log keys).
    func origin(of key: Span<UInt8>, version: UInt32, last: UInt64) -> ForeignVersion? {
        let (index, hash) = (Self.index(of: version, last: last), Keyspace.hash(of: key))
        let first = batches.partitionPoint(by: { $0.index < index })
        for batch in batches[first...].prefix(while: { $0.index == index }) {
            let position = batch.keys.partitionPoint(by: { $0.hash < hash })
            guard position < batch.keys.count, batch.keys[position].hash == hash else { continue }
            return ForeignVersion(
                version: batch.keys[position].sourceVersion, index: batch.sourceIndex)
        }
        return nil
    }

    mutating func add(_ arrivals: [Arrival], last: UInt64, now: Int64) {
        var added: [Batch] = []
        for arrival in arrivals {
            let (key, origin) = (arrival.key, arrival.origin)
            let index = Self.index(of: arrival.version, last: last)
            let known = added.lastIndex { $0.index == index && $0.sourceIndex == origin.index }
            if known == nil {
                added.append(Batch(index: index, sourceIndex: origin.index, time: now))
            }
            let (position, hash) = (known ?? added.count - 1, Keyspace.hash(of: key.span))
            added[position].keys.append((hash, origin.version))
        }
        for var batch in added {
            batch.keys = batch.keys.sorted { $0.hash < $1.hash }
            insert(batch)
        }
        trim(now: now)
    }

    /// Drops the oldest batches, by age and by weight.
    mutating func trim(now: Int64) {
        var count = 0
        while count < batches.count,
            weight > Self.weightLimit || batches[count].time < now - Self.retentionMilliseconds
        {
            weight -= batches[count].weight
            count += 1
        }
        if count > 0 { batches.removeFirst(count) }
        assert(batches.isEmpty == (weight == 0), "\(batches.count) batches weigh \(weight)")
    }

    private mutating func insert(_ batch: Batch) {
        batches.insert(batch, at: batches.partitionPoint(by: { $0.index <= batch.index }))
        weight += batch.weight
    }

    /// The latest index up to `last` that has the version's 32 bits.
    private static func index(of version: UInt32, last: UInt64) -> UInt64 {
        last &- UInt64(UInt32(truncatingIfNeeded: last) &- version)
    }

    // MARK: Format

    func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(batches.count))
        for batch in batches {
            bytes.append(littleEndian: batch.index)
            bytes.append(littleEndian: batch.sourceIndex)
            bytes.append(littleEndian: batch.time)
            bytes.append(littleEndian: UInt32(batch.keys.count))
            for key in batch.keys {
                bytes.append(littleEndian: key.hash)
                bytes.append(littleEndian: key.sourceVersion)
            }
        }
    }

    init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "count of arrivals")) {
            var batch = Batch(
                index: try reader.read(UInt64.self, "index"),
                sourceIndex: try reader.read(UInt64.self, "foreign index"),
                time: try reader.read(Int64.self, "time"))
            for _ in 0..<(try reader.read(UInt32.self, "count of arrived keys")) {
                let hash = try reader.read(UInt64.self, "hash")
                batch.keys.append((hash, try reader.read(UInt32.self, "foreign version")))
            }
            insert(batch)
        }
    }
}
