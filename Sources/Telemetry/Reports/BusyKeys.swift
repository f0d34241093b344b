import Keyspace
import Primitives

/// The streams whose consumers have most to do, and the locks that most clients wait for: those of a loop, of a node, or
/// of the cluster.
package struct BusyKeys: Equatable, Sendable {
    package struct Name: Equatable, Sendable {
        package var database: DatabaseID
        /// Tells the key from others, though its end may be missing.
        package var hash: UInt64
        /// The beginning of the key; of a sharded stream, empty until it was found among the ``BusyKeys/shardedStreams``.
        package var key: [UInt8]

        package init(_ key: Span<UInt8>, in database: DatabaseID) {
            self.database = database
            hash = BlockedClientQueue.hash(of: key, in: database)
            self.key = Self.beginning(of: key)
        }

        /// That of a sharded stream, which each of its partitions knows.
        package init(
            _ origin: ShardedStreamOrigin, in database: DatabaseID = .sharded,
            key: Span<UInt8> = Span()
        ) {
            self.database = database
            let place =
                UInt64(database.rawValue) << 17 | UInt64(origin.slot) << 1
                | (origin.holdsDeadLetters ? 1 : 0)
            hash = SplitMix64.mix(SplitMix64.mix(place) ^ origin.incarnation)
            self.key = Self.beginning(of: key)
        }

        private static func beginning(of key: Span<UInt8>) -> [UInt8] {
            [UInt8](copying: key.extracting(..<min(key.count, StreamLoad.nameByteLimit)))
        }
    }

    package struct Stream: Equatable, Sendable {
        package var name: Name
        package var isSharded = false
        /// The beginning of the name of a group of consumers.
        package var group: [UInt8]
        /// See ``StreamLoad``.
        package var lag: Int
        package var pendingCount: Int
        package var deadLetterCount: Int

        package init(
            name: Name, isSharded: Bool = false, group: [UInt8], lag: Int, pendingCount: Int,
            deadLetterCount: Int
        ) {
            self.name = name
            self.isSharded = isSharded
            self.group = group
            self.lag = lag
            self.pendingCount = pendingCount
            self.deadLetterCount = deadLetterCount
        }

        package var burden: Int { lag + pendingCount + deadLetterCount }
    }

    package struct Lock: Equatable, Sendable {
        package var name: Name
        package var holderCount: Int
        /// Requests that wait for it.
        package var waitingCount: Int
        /// When the last holder's time ends, in milliseconds since 1970.
        package var end: Int64

        package init(name: Name, holderCount: Int, waitingCount: Int, end: Int64) {
            self.name = name
            self.holderCount = holderCount
            self.waitingCount = waitingCount
            self.end = end
        }
    }

    /// The worst first. A sharded stream may be there with several groups.
    package private(set) var streams: [Stream] = []
    package private(set) var locks: [Lock] = []
    /// Names for the sharded ones among ``streams``, here or on other nodes.
    package private(set) var shardedStreams: [Name] = []

    package static let limit = 20
    private static let nameLimit = 100

    package init() {}

    // MARK: Add

    package mutating func add(_ stream: Stream) {
        guard stream.burden > 0 else { return }
        streams.insert(stream, limit: Self.limit) {
            ($0.burden, $1.name.hash) > ($1.burden, $0.name.hash)
        }
    }

    package mutating func add(_ lock: Lock) {
        locks.insert(lock, limit: Self.limit) {
            ($0.waitingCount, $0.end, $1.name.hash) > ($1.waitingCount, $1.end, $0.name.hash)
        }
    }

    package mutating func add(shardedStream name: Name) {
        shardedStreams.insert(name, limit: Self.nameLimit) { $0.hash < $1.hash }
    }

    // MARK: Put together

    /// The worst of several loops.
    package init(ofLoops loops: [BusyKeys]) {
        var sums = StreamSums()
        for loop in loops {
            for stream in loop.streams { sums.add(stream) }
            for lock in loop.locks { add(lock) }
            for name in loop.shardedStreams { add(shardedStream: name) }
        }
        for stream in sums.streams { add(stream) }
    }

    /// The worst of several nodes, each with its name and the group that has most to do.
    ///
    /// When a shard has changed its leader, two nodes may tell of the same key for a moment.
    package init(ofCluster nodes: [BusyKeys]) {
        var sums = StreamSums()
        var names = SortedMap<UInt64, Name>()
        var locks = SortedMap<UInt64, Lock>()
        for node in nodes {
            for stream in node.streams { sums.add(stream) }
            for name in node.shardedStreams { names[name.hash] = name }
            for lock in node.locks
            where lock.waitingCount >= locks[lock.name.hash]?.waitingCount ?? 0 {
                locks[lock.name.hash] = lock
            }
        }
        for lock in locks.values { add(lock) }
        var worst = SortedMap<UInt64, Stream>()
        for stream in sums.streams where stream.burden > worst[stream.name.hash]?.burden ?? 0 {
            worst[stream.name.hash] = stream
        }
        for (hash, stream) in worst {
            var stream = stream
            if stream.isSharded, let name = names[hash] { stream.name = name }
            add(stream)
        }
    }
}

/// Streams, in which the partitions of a sharded one count together, group by group.
package struct StreamSums: Sendable {
    private var sums = SortedMap<UInt64, BusyKeys.Stream>()

    package init() {}

    package var streams: [BusyKeys.Stream] { sums.values }

    package mutating func add(_ stream: BusyKeys.Stream) {
        let key = BlockedClientQueue.hash(of: stream.group.span, in: .sharded) ^ stream.name.hash
        guard var sum = sums[key] else {
            if stream.burden > 0 { sums[key] = stream }
            return
        }
        if stream.isSharded {
            sum.lag += stream.lag
            sum.pendingCount += stream.pendingCount
            sum.deadLetterCount += stream.deadLetterCount
        } else if stream.burden > sum.burden {
            sum = stream
        }
        sums[key] = sum
    }
}

extension Array {
    /// Puts an element where it belongs in an array that is sorted, which keeps its first `limit` elements.
    fileprivate mutating func insert(
        _ element: Element, limit: Int, precedes: (Element, Element) -> Bool
    ) {
        if count == limit, let last, !precedes(element, last) { return }
        insert(element, at: firstIndex { precedes(element, $0) } ?? count)
        if count > limit { removeLast() }
    }
}

// MARK: On the way to other nodes

extension BusyKeys {
    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: UInt32(streams.count))
        for stream in streams {
            stream.name.encode(into: &bytes)
            bytes.append(stream.isSharded ? 1 : 0)
            bytes.append(sized: stream.group)
            bytes.append(littleEndian: UInt64(clamping: stream.lag))
            bytes.append(littleEndian: UInt64(clamping: stream.pendingCount))
            bytes.append(littleEndian: UInt64(clamping: stream.deadLetterCount))
        }
        bytes.append(littleEndian: UInt32(locks.count))
        for lock in locks {
            lock.name.encode(into: &bytes)
            bytes.append(littleEndian: UInt32(clamping: lock.holderCount))
            bytes.append(littleEndian: UInt32(clamping: lock.waitingCount))
            bytes.append(littleEndian: lock.end)
        }
        bytes.append(littleEndian: UInt32(shardedStreams.count))
        for name in shardedStreams { name.encode(into: &bytes) }
    }

    package init(reading reader: inout ByteReader) throws(DecodingFailure) {
        for _ in 0..<(try reader.read(UInt32.self, "streams")) {
            // No sum of what nodes tell can overflow.
            func count(_ what: String) throws(DecodingFailure) -> Int {
                min(Int(clamping: try reader.read(UInt64.self, what)), 1 << 48)
            }
            streams.append(
                Stream(
                    name: try Name(reading: &reader),
                    isSharded: try reader.read(UInt8.self, "kind of a stream") != 0,
                    group: try reader.readSized("group"), lag: try count("lag"),
                    pendingCount: try count("pending entries"),
                    deadLetterCount: try count("dead letters")))
        }
        for _ in 0..<(try reader.read(UInt32.self, "locks")) {
            locks.append(
                Lock(
                    name: try Name(reading: &reader),
                    holderCount: Int(try reader.read(UInt32.self, "holders")),
                    waitingCount: Int(try reader.read(UInt32.self, "waiting requests")),
                    end: try reader.read(Int64.self, "end of a lock")))
        }
        for _ in 0..<(try reader.read(UInt32.self, "sharded streams")) {
            shardedStreams.append(try Name(reading: &reader))
        }
    }
}

extension BusyKeys.Name {
    fileprivate func encode(into bytes: inout [UInt8]) {
        bytes.append(database.rawValue)
        bytes.append(littleEndian: hash)
        bytes.append(sized: key)
    }

    fileprivate init(reading reader: inout ByteReader) throws(DecodingFailure) {
        let start = reader.offset
        let number = try reader.read(UInt8.self, "database")
        guard let database = DatabaseID(rawValue: number) else {
            throw DecodingFailure(what: "database", offset: start)
        }
        self.database = database
        hash = try reader.read(UInt64.self, "hash of a key")
        key = try reader.readSized("key")
    }
}
