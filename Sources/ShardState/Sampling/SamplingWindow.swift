import Keyspace
import Primitives
import Telemetry

/// One observer's samples on one event loop.
///
/// Each combination of usage, command and number of keys has its own reservoir, so frequent requests don't displace rare ones.
struct SamplingWindow {
    private static let reservoirSize = 64
    /// Between two polls. Beyond it, a reservoir gets only one place.
    private static let requestLimit = 1024
    private static let storedKeyLimit = 4096
    private static let keysPerTick = 1000
    /// A scan reports about this many keys by count and as many by size, but at least one in `weightLimit`.
    private static let scanSampleSize = 10_000
    private static let weightLimit = 100

    private(set) var polledAt: Instant
    private var strata = SortedMap<Int, KeySamples.Stratum>()
    private var requestCount = 0
    private var scan: KeySamples.Scan?
    /// `nil` once the scan is complete.
    private var cursor: UInt64? = 0
    private var visitedCount = 0
    private var generator: SeededGenerator

    init(seed: UInt64, now: Instant) {
        generator = SeededGenerator(seed: seed)
        polledAt = now
    }

    var hasBegunScan: Bool { cursor != 0 }

    /// Counts a request, and calls `keys` only if it enters the sample.
    mutating func add(
        _ usage: KeySamples.Usage, row: Int, command: String, keyCount: Int, keys: () -> SampledKeys
    ) {
        let id = row << 8 | Int(usage.rawValue) << 4 | min(keyCount, 4)
        let (index, isFound) = strata.position(of: id)
        if !isFound { strata[id] = KeySamples.Stratum(usage: usage, command: command) }
        strata[valueAt: index].count += 1
        let size = strata[valueAt: index].requests.count
        if size == 0 || size < Self.reservoirSize && requestCount < Self.requestLimit {
            requestCount += 1
            strata[valueAt: index].requests.append(keys().names)
        } else {
            let place = generator.below(strata[valueAt: index].count)
            if place < size { strata[valueAt: index].requests[place] = keys().names }
        }
    }

    /// Visits the next keys. A key's chance to be reported grows with its size, so no large one is passed over.
    mutating func continueScan(of keyspace: borrowing Keyspace) {
        guard let start = cursor, scan?.keys.count ?? 0 < Self.storedKeyLimit else { return }
        var part = scan.take() ?? KeySamples.Scan()
        part.offset = visitedCount - part.visitedCount
        (part.keyCount, part.byteCount) = (keyspace.keyCount, keyspace.memoryByteCount)
        let usualWeight = min(part.keyCount / Self.scanSampleSize, Self.weightLimit)
        let largeByteCount = part.byteCount / Self.scanSampleSize
        var generator = generator.split()
        cursor = keyspace.measureKeys(from: start, limit: Self.keysPerTick) {
            key, byteCount, isCollection in
            part.visitedCount += 1
            let weight = max(1, min(usualWeight, largeByteCount / max(1, byteCount)))
            guard generator.below(weight) == 0 else { return }
            part.keys.append(
                KeySamples.StoredKey(
                    name: KeySamples.name(of: key), byteCount: byteCount, weight: weight,
                    isCollection: isCollection))
        }
        visitedCount = part.offset + part.visitedCount
        part.isLast = cursor == nil
        scan = part
    }

    mutating func take(now: Instant) -> KeySamples {
        var samples = KeySamples()
        (samples.strata, samples.scan) = (strata.values, scan.take())
        strata.removeAll()
        (requestCount, polledAt) = (0, now)
        return samples
    }
}
