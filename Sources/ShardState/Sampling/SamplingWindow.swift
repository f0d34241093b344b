import Keyspace
import Lua
import Primitives
import Telemetry

/// One observer's samples on one event loop.
///
/// Each combination of usage, command and number of keys has its own reservoir, so frequent requests don't displace rare ones.
struct SamplingWindow {
    private struct Progress {
        /// `nil` once the scan is complete.
        var cursor: UInt64? = 0
        var visitedCount = 0
    }

    private static let reservoirSize = 64
    /// Between two polls. Beyond it, a reservoir gets only one place.
    private static let requestLimit = 1024
    private static let storedKeyLimit = 4096
    private static let scriptLimit = 4096
    private static let keysPerTick = 1000
    /// A scan reports about this many keys by count and as many by size, but at least one in `weightLimit`.
    private static let scanSampleSize = 10_000
    private static let weightLimit = 100

    private(set) var polledAt: Instant
    private var strata = SortedMap<Int, KeySamples.Stratum>()
    private var requestCount = 0
    private var refusable = RefusableRequests()
    /// Both by the shard's first slot.
    private var parts = SortedMap<UInt16, KeySamples.Scan>()
    private var scans = SortedMap<UInt16, Progress>()
    private var storedKeyCount = 0
    private var scriptReader = CachedScriptReader()
    private var cachedCalls: [KeySamples.CachedCall] = []
    private var ranScripts = SortedMap<ScriptID, Bool>()
    private var generator: SeededGenerator

    init(seed: UInt64, now: Instant) {
        generator = SeededGenerator(seed: seed)
        polledAt = now
    }

    func hasBegunScan(of slots: ClosedRange<UInt16>) -> Bool { scans[slots.lowerBound] != nil }

    /// The index of the unfinished shard with the fewest visited keys, unless the next poll has enough to take.
    func nextToScan(among shards: [ClosedRange<UInt16>]) -> Int? {
        guard storedKeyCount < Self.storedKeyLimit else { return nil }
        let all = shards.map { scans[$0.lowerBound] ?? Progress() }
        return all.indices.filter { all[$0].cursor != nil }.min {
            all[$0].visitedCount < all[$1].visitedCount
        }
    }

    /// Counts a request, and calls `keys` only if it enters the sample.
    mutating func add(
        _ usage: KeySamples.Usage, row: Int, command: String, keyCount: Int,
        keys: () -> (names: [[UInt8]], width: Int)
    ) {
        let group = keyCount >= SpreadCosts.costlyKeyCount ? 5 : min(keyCount, 4)
        let id = row << 8 | Int(usage.rawValue) << 4 | group
        let (index, isFound) = strata.position(of: id)
        if !isFound { strata[id] = KeySamples.Stratum(usage: usage, command: command) }
        strata[valueAt: index].count += 1
        let size = strata[valueAt: index].requests.count
        if size == 0 || size < Self.reservoirSize && requestCount < Self.requestLimit {
            requestCount += 1
            let (names, width) = keys()
            strata[valueAt: index].requests.append(names)
            strata[valueAt: index].widths.append(width)
        } else {
            let place = generator.below(strata[valueAt: index].count)
            guard place < size else { return }
            let (names, width) = keys()
            strata[valueAt: index].requests[place] = names
            strata[valueAt: index].widths[place] = width
        }
    }

    mutating func add(_ requests: RefusableRequests) { refusable.add(requests) }

    mutating func noteRun(of script: ScriptID) {
        if ranScripts.count < Self.scriptLimit { ranScripts[script] = true }
    }

    mutating func addCached(_ sources: [(source: LuaSource, library: String?)]) {
        scriptReader.add(sources)
    }

    /// Reads the next cached scripts, unless the next poll has enough to take.
    mutating func continueScripts() {
        if cachedCalls.count < Self.scriptLimit { cachedCalls += scriptReader.readNext() }
    }

    var hasUnreadScripts: Bool { !scriptReader.isDone }

    /// Visits the next keys. A key's chance to be reported grows with its size, so no large one is passed over.
    mutating func continueScan(of keyspace: borrowing Keyspace, slots: ClosedRange<UInt16>) {
        let progress = scans[slots.lowerBound] ?? Progress()
        guard let start = progress.cursor else { return }
        var part = parts[slots.lowerBound].take() ?? KeySamples.Scan()
        (part.slots, part.offset) = (slots, progress.visitedCount - part.visitedCount)
        storedKeyCount -= part.keys.count
        // The shards other than the home shard share one sample.
        let sampleSize =
            slots.lowerBound == 0
            ? Self.scanSampleSize
            : max(Self.weightLimit, Self.scanSampleSize * slots.count / SlotID.count)
        (part.keyCount, part.byteCount) = (keyspace.keyCount, keyspace.memoryByteCount)
        let usualWeight = min(part.keyCount / sampleSize, Self.weightLimit)
        let largeByteCount = part.byteCount / sampleSize
        var generator = generator.split()
        let cursor = keyspace.measureKeys(from: start, limit: Self.keysPerTick) {
            key, byteCount, isCollection in
            part.visitedCount += 1
            let weight = max(1, min(usualWeight, largeByteCount / max(1, byteCount)))
            guard generator.below(weight) == 0 else { return }
            part.keys.append(
                KeySamples.StoredKey(
                    name: KeySamples.name(of: key), byteCount: byteCount, weight: weight,
                    isCollection: isCollection))
        }
        scans[slots.lowerBound] = Progress(
            cursor: cursor, visitedCount: part.offset + part.visitedCount)
        part.isLast = cursor == nil
        storedKeyCount += part.keys.count
        parts[slots.lowerBound] = part
    }

    mutating func take(now: Instant) -> KeySamples {
        var samples = KeySamples()
        (samples.strata, samples.scans) = (strata.values + refusable.strata, parts.values)
        samples.cachedCalls = exchange(&cachedCalls, with: [])
        samples.ranScripts = ranScripts.keys.map(\.digits)
        ranScripts.removeAll()
        refusable = RefusableRequests()
        parts.removeAll()
        strata.removeAll()
        (requestCount, storedKeyCount, polledAt) = (0, 0, now)
        return samples
    }
}
