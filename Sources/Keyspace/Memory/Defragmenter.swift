/// Reallocates the surviving keys after a mass deletion, so that the holes between them coalesce and can hold larger values.
///
/// glibc allocates by best fit: copies fill the smallest holes, and each freed original joins its neighbors. A pass starts
/// when the key count has halved, which amortizes to about one move per removed key. Only addresses change, so replicas
/// need not agree on when it runs.
struct Defragmenter {
    /// Fewer survivors pin too little memory to matter.
    private static let minimumKeyCount = 256
    /// Larger blocks leave holes that are already useful.
    private static let blockByteLimit = 4096
    /// Copying this many bytes costs about as much as visiting a key.
    private static let bytesPerUnit = 512
    private static let bucketsPerStep = 64

    /// The highest key count since the last pass started.
    private var peakKeyCount = 0
    /// A table that is resized during a pass may have keys skipped or moved twice. Both are harmless.
    private var cursor: (table: Int, bucket: Int)?

    init() {}

    var isActive: Bool { cursor != nil }

    /// Called with the key count before each removal.
    @inline(__always) mutating func noteRemoval(keyCount: Int) {
        if keyCount > peakKeyCount {
            peakKeyCount = keyCount
        } else if keyCount <= peakKeyCount >> 1 {
            peakKeyCount = keyCount
            cursor = keyCount >= Self.minimumKeyCount ? (0, 0) : nil
        }
    }

    /// Moves about `limit` keys, and returns how many.
    mutating func step(
        tables: inout SlotTables, expiries: inout KeyDeadlines, secret: UInt64, limit: Int
    ) -> Int {
        var budget = limit
        var found: [Entry] = []
        // Freed at the end: the allocator's thread cache would hand each original out for the next copy.
        var originals: [Entry] = []
        while budget > 0, let (table, bucket) = cursor {
            let bucketCount = tables[table].bucketCount
            let end = min(bucket + Self.bucketsPerStep, bucketCount)
            tables[table].forEach(ofBuckets: min(bucket, end)..<end) { entry in
                entry.prefetch()
                found.append(entry)
            }
            // A snapshot in progress has the address of a held entry.
            for entry in found where !entry.isHeld && entry.blockByteCount <= Self.blockByteLimit {
                let (copy, hash) = (Self.copy(of: entry), entry.hash(secret: secret))
                tables[table].replace(entry, with: copy, hash: hash)
                expiries.replace(entry, with: copy, hash: hash)
                originals.append(entry)
                budget -= entry.blockByteCount / Self.bytesPerUnit
            }
            budget -= 1 + found.count
            found.removeAll(keepingCapacity: true)
            if end < bucketCount {
                cursor = (table, end)
            } else {
                cursor = table + 1 < tables.count ? (table + 1, 0) : nil
            }
        }
        for entry in originals { entry.deallocate(hasLinks: false) }
        return originals.count
    }

    /// A bitwise copy, which takes over the elements of a spread value.
    private static func copy(of entry: Entry) -> Entry {
        let block = UnsafeMutableRawPointer.allocate(byteCount: entry.blockByteCount, alignment: 16)
        unsafe block.copyMemory(from: entry.base, byteCount: entry.blockByteCount)
        return unsafe Entry(base: block)
    }
}
