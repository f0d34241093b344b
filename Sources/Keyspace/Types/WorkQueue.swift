/// What `STREAM.SET … GROUP` sets of a work queue. 0 turns a limit off.
package struct WorkQueueSettings: Equatable, Sendable {
    /// How long a consumer has an entry until it comes back without being acknowledged, in milliseconds.
    package var acknowledgementTime: Int64 = 30_000
    /// How long an entry waits that has come back for the first time, and how long at most.
    package var firstBackoff: Int64 = 1000
    package var longestBackoff: Int64 = 3_600_000
    /// After how many deliveries an entry that comes back is given up.
    package var mostDeliveries: Int64 = 16
    /// How many entries consumers may have at a time.
    package var mostPending: Int64 = 0
    /// How many deliveries there may be in any period of so many milliseconds.
    package var rate: Int64 = 0
    package var ratePeriod: Int64 = 0
    /// How many entries with the same value of this field may be under way at a time.
    package var mostOfKey: Int64 = 0
    package var keyField: [UInt8] = []
    /// The field whose values are served in rotation; empty: entries are served in their order.
    package var fairField: [UInt8] = []
    /// Whether no entry is delivered.
    package var isPaused = false

    package init() {}

    package var isFair: Bool { !fairField.isEmpty }

    /// How long an entry waits that has come back: each time twice as long, and up to an eighth more, which `seed`
    /// decides.
    func backoff(returnCount: Int, seed: UInt64) -> Int64 {
        guard firstBackoff > 0 else { return 0 }
        var wait = firstBackoff
        for _ in 1..<min(max(returnCount, 1), 64) where wait < longestBackoff { wait *= 2 }
        wait = min(wait, longestBackoff)
        return wait + Int64(seed % UInt64(wait / 8 + 1))
    }

    /// Stands for the value that an entry has of ``keyField``; 0 where nothing depends on it.
    @inline(__always)
    func keyHash(of entry: borrowing StreamEntry) -> UInt64 {
        mostOfKey > 0 ? Self.hash(of: keyField, in: entry) : 0
    }

    /// The entry's lane in the ``Rotation``; 0 unless the queue is fair. Entries without the field share one.
    @inline(__always)
    func lane(of entry: borrowing StreamEntry) -> UInt64 {
        isFair ? max(Self.hash(of: fairField, in: entry), Rotation.commonLane) : 0
    }

    @inline(never)
    private static func hash(of field: [UInt8], in entry: borrowing StreamEntry) -> UInt64 {
        var hash: UInt64 = 0
        entry.forEachField { name, value in
            if hash == 0, name.isSame(as: field.span) {
                hash = max(StreamFields.hash(of: name, value, seed: 0), 1)
            }
        }
        return hash
    }
}

/// What a group of consumers has besides when it is a work queue: the entries that nobody has at present.
///
/// Of the trees here a snapshot writes nothing: what they hold follows from the group's pending entries.
struct WorkQueue: ~Copyable {
    var settings = WorkQueueSettings()
    /// Entries that wait, by the time from which they may be given out, as ``PendingReference``.
    var waiting = BlockTree(blockByteCount: 1024)
    /// The same of those that were passed over, by what stands for their value.
    var passedOver = BlockTree(blockByteCount: 1024)
    /// The backlog of a fair queue.
    var rotation = Rotation()
    /// By what stands for a value, how many entries with it are under way: given out, or waiting.
    private var underWay = BlockTree(blockByteCount: 1024)
    /// How many entries are new: see ``PendingEntry/isNew``.
    private(set) var newCount = 0

    /// Up to this time entries may be given out.
    var present: Int64 = 1
    /// What was given out, where a rate is set.
    var deliveries = RateValue()
    /// When a consumer may be served that has found the rate used up.
    var resumption = Entry.noDeadline
    /// A consumer got nothing since too many entries were to be passed over at once: the next step goes on.
    var looksOn = false
    /// Which pending entries have yet to be looked at again since `PERKEY` was changed.
    var recheck: Recheck?
    /// From which ID on a fair queue may still list entries that were trimmed.
    var trimmedFrom: StreamID?
    /// How many events of a capture stream were trimmed before the group had acknowledged them.
    var missedCount: Int64 = 0

    /// First come those that are under way, then those that were passed over.
    struct Recheck: Equatable {
        var isOfPassedOver = false
        var next = StreamID.smallest
    }

    /// How many entries may be passed over before no new ones are read.
    static let mostPassedOver = 100_000

    /// Takes note of a pending entry that is added, or with -1 removed.
    mutating func count(_ entry: PendingEntry, _ change: Int) {
        if entry.isNew { newCount += change }
        guard entry.keyHash != 0, !entry.isPassedOver else { return }
        let count = underWayCount(entry.keyHash) + change
        let key = BlockTreeKey(entry.keyHash, 0)
        if count == 0 {
            underWay.remove(key)
        } else {
            var number = ShortNumbers()
            number.append(UInt64(count))
            underWay.set(key, to: number.span)
        }
    }

    private func underWayCount(_ keyHash: UInt64) -> Int {
        guard let bytes = underWay.find(BlockTreeKey(keyHash, 0)) else { return 0 }
        var offset = 0
        guard let count = ShortNumber.read(bytes, at: &offset) else {
            preconditionFailure("a count of entries under way is broken")
        }
        return Int(count)
    }

    /// Whether another entry with this value may be given out.
    func isFree(_ keyHash: UInt64) -> Bool {
        keyHash == 0 || settings.mostOfKey == 0 || underWayCount(keyHash) < settings.mostOfKey
    }

    /// How many entries the rate allows now.
    func room(now: Int64) -> Int {
        guard settings.rate > 0 else { return .max }
        let taken = deliveries.taken(ofPeriod: settings.ratePeriod, at: now)
        return Int(max(settings.rate - taken, 0))
    }

    mutating func noteDeliveries(_ count: Int, now: Int64) {
        guard settings.rate > 0, count > 0 else { return }
        deliveries.take(Int64(count), ofPeriod: settings.ratePeriod, at: now)
    }

    var byteCount: Int {
        waiting.byteCount + passedOver.byteCount + underWay.byteCount + rotation.byteCount
    }

    var memoryByteCount: Int {
        MemoryLayout<WorkQueue>.size + waiting.memoryByteCount + passedOver.memoryByteCount
            + underWay.memoryByteCount + rotation.memoryByteCount + settings.keyField.count
            + settings.fairField.count
    }

    /// Frees up to `limit` blocks of a queue that is used no more.
    ///
    /// - Returns: How many were freed; fewer than `limit` when none are left.
    mutating func freeSome(limit: Int) -> Int {
        var freed = waiting.freeSome(limit: limit)
        if freed < limit { freed += passedOver.freeSome(limit: limit - freed) }
        if freed < limit { freed += rotation.entries.freeSome(limit: limit - freed) }
        if freed < limit { freed += rotation.retries.freeSome(limit: limit - freed) }
        return freed < limit ? freed + underWay.freeSome(limit: limit - freed) : freed
    }
}
