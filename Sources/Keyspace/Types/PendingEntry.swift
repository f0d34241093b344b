/// An entry that was given to a consumer and is not acknowledged.
package struct PendingEntry: Equatable, Sendable {
    /// The consumer's number; `nil` after `XNACK` gave the entry back.
    package var consumer: Int?
    /// In milliseconds since the epoch; 0 after `XNACK`, so that it counts as idle for long. In a ``WorkQueue`` an
    /// entry that nobody has may be given out from then on.
    package var deliveryTime: Int64
    package var deliveryCount: Int
    /// How often it has come back to its work queue.
    package var returnCount = 0
    /// Whether a work queue has taken it from a consumer, which may still be working on it and may yet give it back.
    package var hasLateWorker = false
    /// Stands for the value that `PERKEY` goes by; 0 where there is none.
    var keyHash: UInt64 = 0
    /// No consumer of the work queue has got it yet, since others with the same value came first.
    var isNew = false
    /// Its lane in a fair queue's ``Rotation``, while it is new or a due retry; otherwise 0.
    var lane: UInt64 = 0

    package init(consumer: Int?, deliveryTime: Int64, deliveryCount: Int) {
        self.consumer = consumer
        self.deliveryTime = deliveryTime
        self.deliveryCount = deliveryCount
    }

    /// Whether it waits in a work queue until it may be given out.
    package var isWaiting: Bool { consumer == nil && deliveryTime > 0 }
    /// Whether it waits in a work queue until another entry with the same value is done.
    var isPassedOver: Bool { isNew && deliveryTime == 0 && keyHash != 0 }
    /// Whether it waits for its lane's turn, and has not been checked against `PERKEY`.
    var isQueued: Bool { isNew && deliveryTime == 0 && keyHash == 0 }
    var isInRotation: Bool { lane != 0 && !isPassedOver }
    /// Whether it has come back, is due, and waits for its lane's turn.
    var isRetryInRotation: Bool { lane != 0 && !isNew }

    /// Names the present delivery. The delivery count alone would repeat after `XNACK … SILENT` or `RETRYCOUNT`, and
    /// ``returnCount`` alone after a claim. It has at most 14 digits, which Lua and JavaScript print exactly.
    package var deliveryToken: Int {
        returnCount % 100_000_000 * Self.tokensPerReturn + deliveryCount % Self.tokensPerReturn
    }
    private static var tokensPerReturn: Int { 1_000_000 }

    /// Whether `token` is the ``deliveryToken`` that the present holder was given.
    package func isDelivery(named token: Int) -> Bool {
        let present = deliveryToken
        guard hasLateWorker else { return token == present }
        // The late worker's plain `XNACK … SILENT` lowers the count without ending the delivery.
        return token >= present && token / Self.tokensPerReturn == present / Self.tokensPerReturn
    }
}

/// A pending entry as a group keeps it under its ID.
///
/// Four ``ShortNumber``s: the consumer's number and one, 0 for none; how long after the ID's time it was
/// delivered; how often; and ``order``. In a work queue two more unless both are 0: how often it has come back, doubled,
/// one more if it is new, and bit 49 if it has a late worker; and what stands for its value. Its lane follows, if it has one.
struct StoredPendingEntry {
    /// Every ``order`` is lower.
    static var orderLimit: UInt64 { 1 << 48 }
    private static var lateWorkerBit: UInt64 { 1 << 49 }

    var entry: PendingEntry
    /// Its place among those that were delivered at the same time.
    var order: UInt64

    init(entry: PendingEntry, order: UInt64) {
        self.entry = entry
        self.order = order
    }

    /// `nil` when the bytes are no pending entry.
    init?(_ payload: Span<UInt8>, _ id: StreamID) {
        var offset = 0
        guard let consumer = ShortNumber.read(payload, at: &offset), consumer <= UInt32.max,
            let delay = ShortNumber.read(payload, at: &offset),
            let count = ShortNumber.read(payload, at: &offset),
            let order = ShortNumber.read(payload, at: &offset), order < Self.orderLimit
        else { return nil }
        entry = PendingEntry(
            consumer: consumer == 0 ? nil : Int(consumer) - 1,
            deliveryTime: Int64(bitPattern: id.milliseconds) &+ ShortNumber.signed(delay),
            deliveryCount: Int(truncatingIfNeeded: count))
        self.order = order
        guard offset < payload.count else { return }
        guard let returns = ShortNumber.read(payload, at: &offset),
            let keyHash = ShortNumber.read(payload, at: &offset)
        else { return nil }
        entry.returnCount = Int((returns & ~Self.lateWorkerBit) >> 1)
        entry.hasLateWorker = returns & Self.lateWorkerBit != 0
        entry.isNew = returns & 1 == 1
        entry.keyHash = keyHash
        guard offset < payload.count else { return }
        guard entry.consumer == nil, entry.isNew ? count == 0 : entry.isWaiting,
            let lane = ShortNumber.read(payload, at: &offset), offset == payload.count
        else { return nil }
        entry.lane = lane
    }

    /// Whether all numbers in it are far from their ends, so that commands can go on from them.
    var isSafe: Bool {
        order < 1 << 47 && entry.returnCount < 1 << 47 && entry.deliveryCount >= 0
            && 0...StreamGroup.latestTime ~= entry.deliveryTime
    }

    /// Reads what a group has written.
    init(trusted payload: Span<UInt8>, _ id: StreamID) {
        guard let stored = Self(payload, id) else {
            preconditionFailure("the pending entry of \(id) is broken")
        }
        self = stored
    }

    func payload(_ id: StreamID) -> ShortNumbers {
        var numbers = ShortNumbers()
        numbers.append(entry.consumer.map { UInt64($0) + 1 } ?? 0)
        numbers.append(
            ShortNumber.unsigned(entry.deliveryTime &- Int64(bitPattern: id.milliseconds)))
        numbers.append(UInt64(truncatingIfNeeded: entry.deliveryCount))
        numbers.append(order)
        let returns =
            UInt64(entry.returnCount) << 1 | (entry.isNew ? 1 : 0)
            | (entry.hasLateWorker ? Self.lateWorkerBit : 0)
        if returns != 0 || entry.keyHash != 0 || entry.lane != 0 {
            numbers.append(returns)
            numbers.append(entry.keyHash)
            if entry.lane != 0 { numbers.append(entry.lane) }
        }
        return numbers
    }
}

/// What a group keeps under the time of a delivery.
///
/// Three ``ShortNumber``s: the consumer's number and one, 0 for none; how long before the delivery the ID's time
/// was; and the ID's sequence.
struct PendingReference {
    var id: StreamID
    var consumer: Int?

    init(id: StreamID, consumer: Int?) {
        self.id = id
        self.consumer = consumer
    }

    init(trusted payload: Span<UInt8>, _ deliveryTime: Int64) {
        var offset = 0
        guard let consumer = ShortNumber.read(payload, at: &offset),
            let delay = ShortNumber.read(payload, at: &offset),
            let sequence = ShortNumber.read(payload, at: &offset)
        else { preconditionFailure("a delivery at \(deliveryTime) is broken") }
        self.consumer = consumer == 0 ? nil : Int(consumer) - 1
        id = StreamID(
            UInt64(bitPattern: deliveryTime &- ShortNumber.signed(delay)), sequence)
    }

    static func hasConsumer(_ payload: Span<UInt8>) -> Bool { payload[0] != 0 }

    func payload(_ deliveryTime: Int64) -> ShortNumbers {
        var numbers = ShortNumbers()
        numbers.append(consumer.map { UInt64($0) + 1 } ?? 0)
        numbers.append(
            ShortNumber.unsigned(deliveryTime &- Int64(bitPattern: id.milliseconds)))
        numbers.append(id.sequence)
        return numbers
    }
}

extension BlockTreeKey {
    init(_ id: StreamID) { self.init(id.milliseconds, id.sequence) }
}

extension StreamID {
    init(_ key: BlockTreeKey) { self.init(key.high, key.low) }
}
