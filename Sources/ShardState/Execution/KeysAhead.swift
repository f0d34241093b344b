import Keyspace
import Primitives

/// As many keys as are worth prefetching together.
package struct KeysAhead: ~Copyable {
    private let addressOnly = OwnedAddressOnly()
    private var keys = InlineArray<16, KeyAhead>(repeating: KeyAhead())
    private var count = 0

    @inline(always)
    package init() {}

    var isFull: Bool { count == keys.count }

    mutating func removeAll() { count = 0 }

    @inline(__always)
    package mutating func append(_ key: KeyAhead) {
        keys[count] = key
        // Without a replica that serves the key, there is nothing to load.
        if key.hash != 0 { count &+= 1 }
    }

    /// Takes the steps behind the first.
    package func prefetch() {
        guard count > 0 else { return }
        var entries = InlineArray<16, EntryAhead>(repeating: EntryAhead())
        var buckets = InlineArray<16, BucketAhead>(repeating: BucketAhead())
        for index in 0..<count { buckets[index] = keys[index].prefetchBucket() }
        for index in 0..<count { entries[index] = keys[index].prefetchEntry(in: buckets[index]) }
        for index in 0..<count { entries[index].prefetchEnd() }
    }

    /// Takes the steps that streams need besides.
    package func prefetchStreams() {
        var streams = InlineArray<16, EntryAhead>(repeating: EntryAhead())
        var streamCount = 0
        // Often a client does several things with one stream.
        for index in 0..<count where index == 0 || keys[index].hash != keys[index - 1].hash {
            streams[streamCount] = keys[index].stream
            streamCount &+= 1
        }
        var (step, hasMore) = (0, true)
        while hasMore {
            hasMore = false
            for index in 0..<streamCount where streams[index].prefetchStream(step: step) {
                hasMore = true
            }
            step += 1
        }
    }
}
