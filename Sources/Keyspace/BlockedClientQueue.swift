import Primitives

/// Requests that wait until one of their keys changes, such as `XREADGROUP … BLOCK`, in the order in which they
/// came.
///
/// Each has a number that no other request of the queue gets. Replicas with the same history have the same
/// requests under the same numbers. Who waits for the reply is known only where the request came from, and is
/// no part of the state.
package struct BlockedClientQueue: ~Copyable {
    package struct BlockedClient: Equatable, Sendable {
        package var database: DatabaseID
        package var slot: SlotID
        /// Requests of one line want the same of a key: while the first can't be served, the others can't either.
        package var line: UInt64
        package var request: [UInt8]
        package var tag: RequestTag

        package init(
            database: DatabaseID, slot: SlotID, line: UInt64 = 0, request: [UInt8],
            tag: RequestTag = .none
        ) {
            self.database = database
            self.slot = slot
            self.line = line
            self.request = request
            self.tag = tag
        }
    }

    /// Where a reply goes, in the caller's encoding.
    package typealias Client = (session: UInt64, sequence: UInt64, version: UInt8)

    private struct Record {
        let number: UInt64
        /// `nil` once it is removed.
        var blockedClient: BlockedClient?
        var keys: SmallArray<UInt64>
        var client: Client?
    }

    /// In the order of their numbers. Removed ones stay until they are the majority.
    private var records: [Record] = []
    package private(set) var count = 0
    /// By the hash of a key that is waited for, and the line.
    private var lines = BlockTree()
    /// By ``place(_:of:)``, and the number.
    private var numbersByLine = BlockTree()
    /// The hashes of ``lines``, to learn quickly that nobody waits for a key.
    private var keys = HashFilter()
    private var nextNumber: UInt64 = 1
    /// The last requests that were dropped, by number: see ``wasDropped(_:)``.
    private var dropped = BlockTree()

    package init() {}

    package var isEmpty: Bool { count == 0 }

    /// What stands for a key in the queue. Two keys may have the same: then a request is tried once too often.
    package static func hash(of key: Span<UInt8>, in database: DatabaseID) -> UInt64 {
        Entry.hash(of: key, secret: UInt64(database.rawValue))
    }

    // MARK: Change

    /// Adds a request behind all others.
    ///
    /// - Parameters:
    ///   - blockedClient: The request.
    ///   - keys: The hashes of the keys that it waits for.
    /// - Returns: Its number.
    package mutating func add(_ blockedClient: BlockedClient, keys: SmallArray<UInt64>) -> UInt64 {
        let number = nextNumber
        nextNumber += 1
        insert(blockedClient, keys: keys, number: number)
        return number
    }

    private mutating func insert(
        _ blockedClient: BlockedClient, keys: SmallArray<UInt64>, number: UInt64
    ) {
        for key in keys {
            let place = Self.place(blockedClient.line, of: key)
            numbersByLine.set(BlockTreeKey(place, number), to: Span<UInt8>())
            if lines.has(BlockTreeKey(key, blockedClient.line)) { continue }
            lines.set(BlockTreeKey(key, blockedClient.line), to: Span<UInt8>())
            if self.keys.isFull { renewFilter() }
            self.keys.insert(key)
        }
        records.append(Record(number: number, blockedClient: blockedClient, keys: keys))
        count += 1
    }

    /// What stands for a line of a key.
    private static func place(_ line: UInt64, of key: UInt64) -> UInt64 {
        SplitMix64.mix(key ^ SplitMix64.mix(line))
    }

    private mutating func renewFilter() {
        var filter = HashFilter(capacity: 2 * lines.count)
        lines.forEach(in: .first ... .last) { key, _ in
            filter.insert(key.high)
            return true
        }
        keys = filter
    }

    package mutating func remove(_ number: UInt64) {
        guard let index = index(of: number), let line = records[index].blockedClient.take()?.line
        else {
            return
        }
        for key in exchange(&records[index].keys, with: SmallArray()) {
            let place = Self.place(line, of: key)
            numbersByLine.remove(BlockTreeKey(place, number))
            if next(in: place, after: 0) == nil { lines.remove(BlockTreeKey(key, line)) }
        }
        count -= 1
        if records.count > 2 * count + 16 { compact() }
    }

    private mutating func compact() {
        // Requests usually leave in order, and then none has to be swapped.
        var first = 0
        while first < records.count, case .none = records[first].blockedClient { first += 1 }
        records.removeFirst(first)
        if records.count > count { records.removeAll { $0.blockedClient == nil } }
        if records.capacity > 8 * count + 256 { records = records.map { $0 } }
    }

    /// Removes a request that nothing has served or answered, and will not.
    package mutating func drop(_ number: UInt64) {
        guard has(number) else { return }
        remove(number)
        dropped.set(BlockTreeKey(0, number), to: Span<UInt8>())
        if dropped.count > droppedLimit { dropped.removeFirst(1) }
    }

    /// Whether a request of this number was certainly not served. It is no part of the state: a replica that got
    /// the state from another one may not know.
    package func wasDropped(_ number: UInt64) -> Bool {
        dropped.find(BlockTreeKey(0, number)) != nil
    }

    /// Removes all requests. Numbers go on from where they were.
    package mutating func removeAll() {
        let next = nextNumber
        self = BlockedClientQueue()
        nextNumber = next
    }

    /// An empty queue for a shard that has split off. Numbers go on, and it knows which requests were dropped here.
    package func heir() -> BlockedClientQueue {
        var heir = BlockedClientQueue()
        heir.nextNumber = nextNumber
        dropped.forEach(in: .first ... .last) { key, _ in
            heir.dropped.set(key, to: Span<UInt8>())
            return true
        }
        return heir
    }

    // MARK: Look up

    package func has(_ number: UInt64) -> Bool { index(of: number) != nil }

    package subscript(number: UInt64) -> BlockedClient? {
        index(of: number).flatMap { records[$0].blockedClient }
    }

    /// - Complexity: O(1) if no later number is missing from ``records``, else O(log n).
    private func index(of number: UInt64) -> Int? {
        guard number < nextNumber else { return nil }
        var low = records.count - Int(min(nextNumber - number, UInt64(records.count)))
        var high = records.count
        while low < high, records[low].number != number {
            let middle = (low + high) / 2
            if records[middle].number < number { low = middle + 1 } else { high = middle }
        }
        guard low < records.count, records[low].number == number,
            case .some = records[low].blockedClient
        else { return nil }
        return low
    }

    /// Calls `visit` with each request's number and encoding, the oldest first.
    private func forEachEncoded(_ visit: (UInt64, Span<UInt8>) -> Void) {
        var bytes: [UInt8] = []
        for record in records {
            guard let blockedClient = record.blockedClient else { continue }
            bytes.removeAll(keepingCapacity: true)
            bytes.append(
                blockedClient.database.rawValue | (blockedClient.tag.isSet ? taggedBit : 0))
            if blockedClient.tag.isSet { blockedClient.tag.encode(into: &bytes) }
            bytes.append(littleEndian: blockedClient.slot.rawValue)
            bytes.append(littleEndian: blockedClient.line)
            bytes.append(littleEndian: UInt32(record.keys.count))
            for key in record.keys { bytes.append(littleEndian: key) }
            bytes.append(contentsOf: blockedClient.request)
            visit(record.number, bytes.span)
        }
    }

    private static func decode(
        _ bytes: [UInt8], in range: Range<Int>
    ) throws(DecodingFailure) -> (blockedClient: BlockedClient, keys: SmallArray<UInt64>) {
        var reader = ByteReader(bytes, in: range)
        let first = try reader.read(UInt8.self, "database of a waiter")
        let database = DatabaseID(rawValue: first & ~taggedBit)
        var tag = RequestTag.none
        if first & taggedBit != 0 {
            let place = try reader.skip(RequestTag.byteCount, "tag of a waiter")
            tag = RequestTag(in: bytes.span, at: place.lowerBound)
        }
        let slot = SlotID(try reader.read(UInt16.self, "slot of a waiter"))
        let line = try reader.read(UInt64.self, "line of a waiter")
        let keyCount = try reader.read(UInt32.self, "count of keys of a waiter")
        guard let database, slot.rawValue < SlotID.count, Int(keyCount) <= range.count / 8 else {
            throw DecodingFailure(what: "waiter", offset: range.lowerBound)
        }
        var keys = SmallArray<UInt64>()
        for _ in 0..<keyCount { keys.append(try reader.read(UInt64.self, "key of a waiter")) }
        let request = Array(bytes[reader.offset..<range.upperBound])
        return (
            BlockedClient(database: database, slot: slot, line: line, request: request, tag: tag),
            keys
        )
    }

    /// Whether a request may wait for a key: `false` is certain.
    package func mayWait(for key: UInt64) -> Bool { keys.mayContain(key) }

    /// The numbers of all requests, the oldest first.
    package var numbers: [UInt64] {
        records.compactMap { $0.blockedClient == nil ? nil : $0.number }
    }

    /// The lines of requests that wait for a key; each is known to ``next(in:after:)``.
    package func lines(waitingFor key: UInt64) -> SmallArray<UInt64> {
        var places = SmallArray<UInt64>()
        lines.forEach(in: BlockTreeKey(key, 0)...BlockTreeKey(key, .max)) { line, _ in
            places.append(Self.place(line.low, of: key))
            return true
        }
        return places
    }

    /// The oldest request of a line with a higher number than `number`.
    package func next(in line: UInt64, after number: UInt64) -> UInt64? {
        guard let key = numbersByLine.firstKey(notBefore: BlockTreeKey(line, number + 1)) else {
            return nil
        }
        return key.high == line ? key.low : nil
    }

    /// How many requests wait for a key, as `line` of it, and have a lower number than `number`.
    package func count(in line: UInt64 = 0, waitingFor key: UInt64, before number: UInt64 = .max)
        -> Int
    {
        guard mayWait(for: key) else { return 0 }
        let place = Self.place(line, of: key)
        return numbersByLine.position(of: BlockTreeKey(place, number))
            - numbersByLine.position(of: BlockTreeKey(place, 0))
    }

    // MARK: Who waits

    /// Keeps what is needed to answer a request.
    package mutating func setClient(_ client: Client?, of number: UInt64) {
        if let index = index(of: number) { records[index].client = client }
    }

    package mutating func forgetClient(of number: UInt64) { setClient(nil, of: number) }

    /// What ``setClient(_:of:)`` was given; `nil` when the request came from another replica.
    package func client(of number: UInt64) -> Client? {
        index(of: number).flatMap { records[$0].client }
    }

    // MARK: State

    package func encode(into bytes: inout [UInt8]) {
        bytes.append(littleEndian: nextNumber)
        bytes.append(littleEndian: UInt32(count))
        forEachEncoded { number, payload in
            bytes.append(littleEndian: number)
            bytes.append(counted: payload)
        }
    }

    package init(reading reader: inout ByteReader, of bytes: [UInt8]) throws(DecodingFailure) {
        nextNumber = try reader.read(UInt64.self, "number of the next waiter")
        var last: UInt64 = 0
        for _ in 0..<(try reader.read(UInt32.self, "count of waiters")) {
            let start = reader.offset
            let number = try reader.read(UInt64.self, "number of a waiter")
            guard number > last, number < nextNumber else {
                throw DecodingFailure(what: "number of a waiter", offset: start)
            }
            last = number
            let byteCount = try reader.read(UInt32.self, "length of a waiter")
            let range = try reader.skip(Int(byteCount), "waiter")
            let (blockedClient, keys) = try Self.decode(bytes, in: range)
            insert(blockedClient, keys: keys, number: number)
        }
    }

    /// 0 when nothing has ever waited.
    package func stateHash() -> UInt64 {
        guard nextNumber > 1 else { return 0 }
        var hash = mixed(nextNumber)
        forEachEncoded { number, payload in
            hash = mixed(Entry.hash(of: payload, secret: hash ^ number))
        }
        return hash
    }
}

/// How many dropped requests are remembered; each takes some ten bytes.
private let droppedLimit = 100_000
/// Set in the database byte of an encoded blocked client if a ``RequestTag`` follows it.
private var taggedBit: UInt8 { 128 }
