/// How long a stream knows what producers have added.
package struct StreamIdempotence: Equatable, Sendable {
    /// The most that can be set.
    package static let greatest = StreamIdempotence(seconds: 86400, count: 10000)

    package var seconds = 100
    /// For each producer.
    package var count = 100

    package init(seconds: Int = 100, count: Int = 100) {
        self.seconds = seconds
        self.count = count
    }
}

/// How many producers a stream knows, and IDs of theirs.
package struct StreamProducerCounts: Equatable, Sendable {
    package var producers = 0
    /// IDs that are kept.
    package var kept = 0
    /// IDs that were ever added.
    package var added: UInt64 = 0
    /// Entries that were not added, since they had been before.
    package var duplicates: UInt64 = 0
}

/// What producers have added with IDs of their own (`XADD … IDMP`), so that a second try adds nothing.
struct StreamProducers: ~Copyable {
    /// Each ``Kept`` with the number of its addition, which is the order of time, too.
    var kept = BlockTree(blockByteCount: Self.blockByteCount)
    /// Those numbers by the hash of producer and ID.
    private var index = BlockTree(blockByteCount: Self.blockByteCount)
    /// Those numbers by the hash of the producer: the first is the oldest.
    private var ofProducers = BlockTree(blockByteCount: Self.blockByteCount)
    private(set) var producerCount = 0
    /// Of the next addition.
    private(set) var nextNumber: UInt64 = 0
    /// Second tries that were recognized.
    private(set) var duplicateCount: UInt64 = 0

    private static let blockByteCount = 1024
    /// How many whose time is over go with each addition.
    private static let endedAtOnce = 16

    init() {}

    /// - Parameters: As ``nextNumber`` and ``duplicateCount`` have been.
    init(nextNumber: UInt64, duplicateCount: UInt64) {
        self.nextNumber = nextNumber
        self.duplicateCount = duplicateCount
    }

    private struct Kept: ~Escapable {
        let entryID: StreamID
        let time: Int64
        let producer: Span<UInt8>
        let id: Span<UInt8>

        /// `nil` when the bytes are none.
        @_lifetime(copy payload)
        init?(_ payload: Span<UInt8>) {
            var offset = 0
            guard let time = ShortNumber.read(payload, at: &offset),
                let milliseconds = ShortNumber.read(payload, at: &offset),
                let sequence = ShortNumber.read(payload, at: &offset),
                let producer = ShortNumber.readRange(payload, at: &offset)
            else { return nil }
            self.time = ShortNumber.signed(time)
            entryID = StreamID(milliseconds, sequence)
            self.producer = payload.extracting(producer)
            id = payload.extracting(offset...)
        }

        var hash: UInt64 { StreamProducers.hash(producer, id) }
        var producerHash: UInt64 { Entry.hash(of: producer, secret: 0) }
    }

    private static func hash(_ producer: Span<UInt8>, _ id: Span<UInt8>) -> UInt64 {
        Entry.hash(of: id, secret: Entry.hash(of: producer, secret: 0))
    }

    /// The entry that `producer` has added with `id`, while that is kept.
    mutating func entryID(
        from producer: Span<UInt8>, _ id: Span<UInt8>, now: Int64, _ limits: StreamIdempotence
    ) -> StreamID? {
        let hash = Self.hash(producer, id)
        var found: StreamID?
        index.forEach(in: BlockTreeKey(hash, 0)...BlockTreeKey(hash, .max)) { key, _ in
            guard let kept = kept(key.low) else { return false }
            if !limits.isOver(kept.time, now: now), kept.producer.isSame(as: producer),
                kept.id.isSame(as: id)
            {
                found = kept.entryID
            }
            return found == nil
        }
        if found != nil, duplicateCount < Int64.max { duplicateCount += 1 }
        return found
    }

    @_lifetime(borrow self)
    private func kept(_ number: UInt64) -> Kept? {
        guard let payload = kept.find(BlockTreeKey(number, 0)) else { return nil }
        return Kept(payload)
    }

    mutating func keep(
        _ entryID: StreamID, from producer: Span<UInt8>, _ id: Span<UInt8>, now: Int64,
        _ limits: StreamIdempotence, undo: UndoRecorder?
    ) {
        for _ in 0..<Self.endedAtOnce where kept.count > 0 {
            let oldest = kept.key(at: 0).high
            guard let time = kept(oldest)?.time, limits.isOver(time, now: now) else { break }
            remove(oldest, undo: undo)
        }
        var payload: [UInt8] = []
        payload.reserveCapacity(producer.count + id.count + 24)
        payload.append(short: ShortNumber.unsigned(now))
        payload.append(short: entryID.milliseconds)
        payload.append(short: entryID.sequence)
        payload.append(shortCounted: producer)
        payload.append(copying: id)
        undo?.value.record(.addedProducerID(nextNumber))
        add(nextNumber, payload.span)
        nextNumber += 1
        let hash = Entry.hash(of: producer, secret: 0)
        while count(ofProducer: hash) > limits.count {
            let position = ofProducers.position(of: BlockTreeKey(hash, 0))
            remove(ofProducers.key(at: position).low, undo: undo)
        }
    }

    private func count(ofProducer hash: UInt64) -> Int {
        let first = ofProducers.position(of: BlockTreeKey(hash, 0))
        guard hash < .max else { return ofProducers.count - first }
        return ofProducers.position(of: BlockTreeKey(hash + 1, 0)) - first
    }

    /// Adds what has a number that is free.
    mutating func add(_ number: UInt64, _ payload: Span<UInt8>) {
        guard let added = Kept(payload) else {
            preconditionFailure("the ID of a producer is broken")
        }
        let (hash, producerHash) = (added.hash, added.producerHash)
        if count(ofProducer: producerHash) == 0 { producerCount += 1 }
        index.set(BlockTreeKey(hash, number), to: Span())
        ofProducers.set(BlockTreeKey(producerHash, number), to: Span())
        kept.set(BlockTreeKey(number, 0), to: payload)
    }

    /// Adds what a snapshot has of an ID; returns whether that can be.
    mutating func restore(_ number: UInt64, _ payload: Span<UInt8>) -> Bool {
        guard number < nextNumber, kept(number) == nil, Kept(payload) != nil else { return false }
        add(number, payload)
        return true
    }

    private func hashes(ofKept number: UInt64) -> (id: UInt64, producer: UInt64) {
        guard let kept = kept(number) else {
            preconditionFailure("the ID of a producer is broken")
        }
        return (kept.hash, kept.producerHash)
    }

    mutating func restoreCounts(added: UInt64, duplicates: UInt64) {
        (nextNumber, duplicateCount) = (added, duplicates)
    }

    mutating func remove(_ number: UInt64, undo: UndoRecorder?) {
        if let undo, let payload = kept.find(BlockTreeKey(number, 0)) {
            undo.value.record(.removedProducerID(number), payload)
        }
        let (hash, producerHash) = hashes(ofKept: number)
        index.remove(BlockTreeKey(hash, number))
        ofProducers.remove(BlockTreeKey(producerHash, number))
        kept.remove(BlockTreeKey(number, 0))
        if count(ofProducer: producerHash) == 0 { producerCount -= 1 }
    }

    // MARK: All of it

    /// See ``Stream/forEachProducerID(now:_:)``.
    func forEach(
        now: Int64, _ limits: StreamIdempotence,
        _ visit: (Span<UInt8>, Span<UInt8>, StreamID) -> Void
    ) {
        ofProducers.forEach(in: .first ... .last) { key, _ in
            guard let kept = kept(key.low) else { return false }
            if !limits.isOver(kept.time, now: now) { visit(kept.producer, kept.id, kept.entryID) }
            return true
        }
    }

    /// What knows of no ID, but how many there have been.
    func makeSuccessor() -> StreamProducers {
        StreamProducers(nextNumber: nextNumber, duplicateCount: duplicateCount)
    }

    var counts: StreamProducerCounts {
        StreamProducerCounts(
            producers: producerCount, kept: kept.count, added: nextNumber,
            duplicates: duplicateCount)
    }

    var byteCount: Int { kept.byteCount + index.byteCount + ofProducers.byteCount }

    var memoryByteCount: Int {
        MemoryLayout<StreamProducers>.size + kept.memoryByteCount + index.memoryByteCount
            + ofProducers.memoryByteCount
    }

    /// Frees up to `limit` blocks of what is used no more.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        var freed = kept.freeSome(limit: limit)
        if freed < limit { freed += index.freeSome(limit: limit - freed) }
        if freed < limit { freed += ofProducers.freeSome(limit: limit - freed) }
        return freed
    }
}

extension StreamIdempotence {
    /// Whether what was added at `time` is forgotten.
    package func isOver(_ time: Int64, now: Int64) -> Bool {
        now &- time >= Int64(seconds) * 1000
    }
}
