import Primitives

/// What a stream has besides its trees, as bytes, and how many elements each tree has: with the elements it is all
/// that a copy or a snapshot needs.
///
/// ```
/// last ID, greatest deleted ID, entries ever added, entries, names of fields (see StreamNames),
/// seconds and count of idempotence, IDs of producers ever added, duplicates, IDs of producers,
/// groups, and for each, in the order of their names:
///     name, last ID, entries read + 1 or 0, pending entries,
///     consumers' numbers, and for each:
///         UInt8 0   it is free
///         UInt8 1   of a removed consumer whose pending entries are not all gone
///         UInt8 2   name, time it was seen, time it was active + 1 or 0
///         UInt8 3   the same as 1, of a work queue: others get them
/// and, if there is more, how many entries were ever scheduled, and how many are,
/// and, if there is still more,
///     most entries, longest age, UInt8 whether done entries go, UInt8 0 or 1 and from where on they are looked for, and the time,
///     and for each group UInt8 0, or 1 and what a work queue has,
/// and of a partition its number; or, from FeatureVersion.streamOptions on and only if there are such options,
///     1000, or 1001 plus the number of a partition,
///     events ever captured, UInt8 0, or 1 and the rule's prefix, classes of events and limit of values,
///     and for each work queue: the field of FAIR, UInt8 whether it is paused, the last lane, missed events,
///         UInt8 0, or 1 and from where on trimmed entries are looked for,
///     and, if it has one or more follows, the counted bytes of its CaptureInbox,
///     and, from FeatureVersion.clockCorrections on and if it has one, the counted bytes of its ClockCorrection
/// ```
///
/// Numbers and byte counts are short (see ``ShortNumber``); those that may be below 0 have their sign in the lowest
/// bit.
struct StreamHead {
    private(set) var bytes: [UInt8] = []

    init(of stream: borrowing Stream) {
        append(stream.lastID)
        append(stream.greatestDeletedID)
        bytes.append(short: stream.addedCount)
        bytes.append(short: UInt64(stream.count))
        bytes.append(shortCounted: stream.names.bytes.span)
        bytes.append(short: UInt64(stream.idempotence.seconds))
        bytes.append(short: UInt64(stream.idempotence.count))
        let counts = stream.producerCounts
        bytes.append(short: counts.added)
        bytes.append(short: counts.duplicates)
        bytes.append(short: UInt64(counts.kept))
        bytes.append(short: UInt64(stream.groupCount))
        for number in 0..<stream.groupCount { append(stream.parts.value[group: number]) }
        guard !stream.parts.isEmpty else { return }
        let hasSchedule = !stream.parts.value.schedule.isEmpty
        let hasSettings = stream.hasSettings
        guard hasSchedule || hasSettings else { return }
        bytes.append(short: hasSchedule ? stream.parts.value.schedule.value.addedCount : 0)
        bytes.append(short: UInt64(stream.scheduledCount))
        if hasSettings { appendSettings(of: stream) }
    }

    private mutating func append(_ id: StreamID) {
        bytes.append(short: id.milliseconds)
        bytes.append(short: id.sequence)
    }

    private mutating func append(_ id: StreamID?) {
        bytes.append(id == nil ? 0 : 1)
        if let id { append(id) }
    }

    private mutating func append(_ number: Int64?) {
        bytes.append(number == nil ? 0 : 1)
        if let number { bytes.append(short: ShortNumber.unsigned(number)) }
    }

    private mutating func append(_ group: borrowing StreamGroup) {
        bytes.append(shortCounted: group.name.span)
        append(group.lastID)
        append(group.entriesRead)
        bytes.append(short: UInt64(group.pendingEntries.count))
        bytes.append(short: UInt64(group.consumers.count))
        for number in 0..<group.consumers.count {
            if group.consumers[number].isEmpty {
                bytes.append(0)
            } else if group.consumers[number].value.isLeaving {
                bytes.append(group.consumers[number].value.givesBack ? 3 : 1)
            } else {
                bytes.append(2)
                bytes.append(shortCounted: group.consumers[number].value.name.span)
                let times = group.consumers[number].value.times
                bytes.append(short: ShortNumber.unsigned(times.seenTime))
                append(times.activeTime)
            }
        }
    }
}

extension Stream {
    /// Whether `STREAM.SET` has changed something, or it is a partition.
    fileprivate var hasSettings: Bool {
        if retention != StreamRetention() || parts.value.sweepStart != nil || partition != nil {
            return true
        }
        for number in 0..<groupCount where self[group: number].isQueue { return true }
        return hasOptions
    }

    /// Whether it has state that came with ``FeatureVersion/streamOptions``.
    var hasOptions: Bool {
        if parts.isEmpty { return false }
        if isCapturing || parts.value.capturedCount > 0 || inbox != nil { return true }
        if parts.value.clock != .none { return true }
        for number in 0..<groupCount
        where self[group: number].isQueue && self[group: number].queue.value.hasOptions {
            return true
        }
        return false
    }
}

extension WorkQueue {
    fileprivate var hasOptions: Bool {
        settings.isFair || settings.isPaused || rotation.lastLane != 0 || missedCount > 0
            || trimmedFrom != nil
    }
}

extension StreamHead {
    private mutating func appendSettings(of stream: borrowing Stream) {
        let retention = stream.retention
        bytes.append(short: UInt64(retention.mostEntries))
        bytes.append(short: UInt64(retention.longestAge))
        bytes.append(retention.removesDone ? 1 : 0)
        append(stream.parts.value.sweepStart)
        bytes.append(short: UInt64(stream.parts.value.sweepTime))
        for number in 0..<stream.groupCount {
            let isQueue = stream[group: number].isQueue
            bytes.append(isQueue ? 1 : 0)
            if isQueue { append(stream[group: number].queue.value) }
        }
        if stream.hasOptions { return appendOptions(of: stream) }
        if let partition = stream.partition { bytes.append(short: UInt64(partition)) }
    }

    private mutating func appendOptions(of stream: borrowing Stream) {
        bytes.append(short: UInt64(StreamSharding.partitionLimit + 1 + (stream.partition ?? -1)))
        bytes.append(short: UInt64(stream.parts.value.capturedCount))
        bytes.append(stream.capture == nil ? 0 : 1)
        if let rule = stream.capture {
            bytes.append(shortCounted: rule.prefix.span)
            bytes.append(short: UInt64(rule.eventClasses))
            bytes.append(short: UInt64(rule.valueByteLimit))
        }
        for number in 0..<stream.groupCount where stream[group: number].isQueue {
            appendOptions(of: stream[group: number].queue.value)
        }
        var clock: [UInt8] = []
        if stream.parts.value.clock != .none { stream.parts.value.clock.encode(into: &clock) }
        let inbox = stream.inbox?.encoded ?? []
        if !inbox.isEmpty || !clock.isEmpty { bytes.append(shortCounted: inbox.span) }
        if !clock.isEmpty { bytes.append(shortCounted: clock.span) }
    }

    private mutating func appendOptions(of queue: borrowing WorkQueue) {
        let settings = queue.settings
        bytes.append(shortCounted: settings.fairField.span)
        bytes.append(settings.isPaused ? 1 : 0)
        bytes.append(short: queue.rotation.lastLane)
        bytes.append(short: UInt64(queue.missedCount))
        append(queue.trimmedFrom)
    }

    private mutating func append(_ queue: borrowing WorkQueue) {
        let settings = queue.settings
        for number in [
            settings.acknowledgementTime, settings.firstBackoff, settings.longestBackoff,
            settings.mostDeliveries, settings.mostPending, settings.rate, settings.ratePeriod,
            settings.mostOfKey,
        ] {
            bytes.append(short: UInt64(number))
        }
        bytes.append(shortCounted: settings.keyField.span)
        bytes.append(short: UInt64(queue.present))
        bytes.append(short: UInt64(queue.resumption))
        bytes.append(shortCounted: queue.deliveries.encoded.span)
        bytes.append(queue.looksOn ? 1 : 0)
        append(queue.recheck?.next)
        if let recheck = queue.recheck { bytes.append(recheck.isOfPassedOver ? 1 : 0) }
    }
}

/// Fills a stream with what a ``StreamHead`` says, and then with the elements of its trees in their order.
///
/// Whatever the bytes are, it fails or makes what a stream can be.
struct StreamFilling {
    /// How many elements are to come for each tree: entries, producers' IDs, pending entries of each group,
    /// scheduled entries.
    private var missing: [UInt64] = []
    private var tree = 0
    private let isFromClient: Bool
    private let featureVersion: UInt16

    /// - Parameters:
    ///   - head: The bytes of a ``StreamHead``.
    ///   - stream: An empty one.
    ///   - isFromClient: See ``SnapshotDecoder/isFromClient``.
    ///   - featureVersion: See ``SnapshotDecoder/featureVersion``.
    /// - Throws: What is wrong with the bytes.
    init(
        _ head: [UInt8], _ stream: inout Stream, isFromClient: Bool = false,
        featureVersion: UInt16 = FeatureVersion.newest
    ) throws(DecodingFailure) {
        (self.isFromClient, self.featureVersion) = (isFromClient, featureVersion)
        var reader = HeadReader(head, isFromClient: isFromClient)
        stream.lastID = try reader.id()
        stream.greatestDeletedID = try reader.id()
        stream.addedCount = try reader.count()
        let entryCount = try reader.count()
        guard !isFromClient || entryCount <= stream.addedCount else { throw reader.failure }
        missing.append(entryCount)
        let names = try reader.bytes()
        guard stream.restoreNames(names.span) else { throw reader.failure }
        let (seconds, count) = (try reader.number(), try reader.number())
        guard seconds <= Self.largestLimit, count <= Self.largestLimit else { throw reader.failure }
        let idempotence = StreamIdempotence(seconds: Int(seconds), count: Int(count))
        let (added, duplicates) = (try reader.count(), try reader.count())
        missing.append(try reader.count())
        guard !isFromClient || added <= Self.greatestNumber else { throw reader.failure }
        guard stream.restoreProducers(idempotence, added: added, duplicates: duplicates) else {
            throw reader.failure
        }
        for _ in 0..<(try reader.number()) { try addGroup(&reader, &stream) }
        guard !reader.isAtEnd else { return }
        let scheduledCount = try reader.count()
        guard !isFromClient || scheduledCount <= Self.greatestNumber else { throw reader.failure }
        if scheduledCount > 0 { stream.restoreSchedule(addedCount: scheduledCount) }
        missing.append(try reader.number())
        guard scheduledCount > 0 || missing.last == 0 else { throw reader.failure }
        guard !reader.isAtEnd else { return }
        try addRetention(&reader, &stream)
        for group in 0..<stream.groupCount where try reader.flag() {
            try addQueue(&reader, to: group, of: &stream)
        }
        guard !reader.isAtEnd else { return }
        let partition = try reader.number()
        let limit = UInt64(StreamSharding.partitionLimit)
        guard partition <= 2 * limit else { throw reader.failure }
        if partition != limit {
            stream.partition = Int(partition < limit ? partition : partition - limit - 1)
        }
        if partition >= limit { try addOptions(&reader, &stream) }
        try reader.end()
    }

    private func addOptions(
        _ reader: inout HeadReader, _ stream: inout Stream
    ) throws(DecodingFailure) {
        stream.makeParts()
        stream.parts.value.watchesEntries = true
        stream.parts.value.capturedCount = try reader.setting()
        if try reader.flag() {
            let prefix = try reader.bytes()
            guard let eventClasses = UInt16(exactly: try reader.number()),
                case let valueByteLimit = try reader.number(),
                valueByteLimit <= CaptureRule.largestValueByteLimit,
                !isFromClient || stream.canCapture && missing.last == 0
            else { throw reader.failure }
            stream.parts.value.capture = CaptureRule(
                prefix: prefix, eventClasses: eventClasses, valueByteLimit: Int(valueByteLimit))
        }
        for group in 0..<stream.groupCount where stream[group: group].isQueue {
            let (field, isPaused) = (try reader.bytes(), try reader.flag())
            let (lane, missedCount) = (try reader.number(), try reader.setting())
            let trimmedFrom = try reader.flag() ? try reader.id() : nil
            stream[group: group].queue.value.settings.fairField = field
            stream[group: group].queue.value.settings.isPaused = isPaused
            stream[group: group].queue.value.rotation.noteTurn(of: lane)
            stream[group: group].queue.value.missedCount = missedCount
            stream[group: group].queue.value.trimmedFrom = trimmedFrom
        }
        if !reader.isAtEnd, case let inbox = try reader.bytes(), !inbox.isEmpty || reader.isAtEnd {
            stream.parts.value.inbox = try CaptureInbox(decoding: inbox)
        }
        if !reader.isAtEnd {
            var clock = ByteReader(try reader.bytes())
            stream.parts.value.clock = try ClockCorrection(reading: &clock)
            guard featureVersion >= FeatureVersion.clockCorrections, clock.isAtEnd,
                stream.parts.value.clock != .none
            else { throw reader.failure }
        }
        guard stream.hasOptions else { throw reader.failure }
    }

    /// Of seconds and of IDs for each producer.
    private static let largestLimit: UInt64 = 1 << 32
    /// Of what gets a number that no other has had. So many are left that no stream can use them up.
    private static let greatestNumber: UInt64 = 1 << 60

    private func addRetention(
        _ reader: inout HeadReader, _ stream: inout Stream
    ) throws(DecodingFailure) {
        var retention = StreamRetention()
        retention.mostEntries = try reader.setting()
        retention.longestAge = try reader.setting()
        retention.removesDone = try reader.flag()
        let sweepStart = try reader.flag() ? try reader.id() : nil
        let sweepTime = try reader.time()
        stream.restoreRetention(retention, sweepStart: sweepStart, sweepTime: sweepTime)
    }

    private func settings(
        _ reader: inout HeadReader
    ) throws(DecodingFailure) -> WorkQueueSettings {
        var settings = WorkQueueSettings()
        settings.acknowledgementTime = try reader.setting()
        settings.firstBackoff = try reader.setting()
        settings.longestBackoff = try reader.setting()
        settings.mostDeliveries = try reader.setting()
        settings.mostPending = try reader.setting()
        settings.rate = try reader.setting()
        settings.ratePeriod = try reader.setting()
        guard !isFromClient || settings.rate == 0 || settings.ratePeriod > 0 else {
            throw reader.failure
        }
        settings.mostOfKey = try reader.setting()
        settings.keyField = try reader.bytes()
        return settings
    }

    private func addQueue(
        _ reader: inout HeadReader, to group: Int, of stream: inout Stream
    ) throws(DecodingFailure) {
        let settings = try settings(&reader)
        let (present, resumption) = (try reader.time(), try reader.anyTime())
        let rate = try reader.bytes()
        guard let deliveries = RateValue(reading: rate.span), present > 0 else {
            throw reader.failure
        }
        let looksOn = try reader.flag()
        var recheck: WorkQueue.Recheck?
        if try reader.flag() {
            let next = try reader.id()
            recheck = WorkQueue.Recheck(isOfPassedOver: try reader.flag(), next: next)
        }
        var queue = WorkQueue()
        queue.settings = settings
        queue.present = present
        queue.resumption = resumption
        queue.deliveries = deliveries
        queue.looksOn = looksOn
        queue.recheck = recheck
        stream.restoreQueue(of: group, queue)
    }

    private mutating func addGroup(
        _ reader: inout HeadReader, _ stream: inout Stream
    ) throws(DecodingFailure) {
        let name = try reader.bytes()
        guard stream.findGroup(name.span) == nil else { throw reader.failure }
        let (lastID, entriesRead) = (try reader.id(), try reader.optionalNumber(upTo: .max))
        stream.addGroup(name.span, lastID: lastID, entriesRead: entriesRead)
        guard let group = stream.findGroup(name.span) else { throw reader.failure }
        missing.append(try reader.number())
        for _ in 0..<(try reader.number()) {
            switch try reader.byte() {
            case 0: stream[group: group].restoreFreeNumber()
            case 1: stream[group: group].restoreLeavingConsumer(givesBack: false)
            case 3: stream[group: group].restoreLeavingConsumer(givesBack: true)
            case 2:
                let name = try reader.bytes()
                let seenTime = ShortNumber.signed(try reader.number())
                guard !isFromClient || 0...StreamGroup.latestTime ~= seenTime else {
                    throw reader.failure
                }
                let times = StreamConsumer(
                    seenTime: seenTime,
                    activeTime: try reader.optionalNumber(upTo: StreamGroup.latestTime))
                guard stream[group: group].restoreConsumer(name.span, times) else {
                    throw reader.failure
                }
            default: throw reader.failure
            }
        }
    }

    /// Adds the next element; returns whether that can be.
    mutating func add(
        _ key: BlockTreeKey, _ payload: Span<UInt8>, to stream: inout Stream
    ) -> Bool {
        while tree < missing.count, missing[tree] == 0 { tree += 1 }
        guard tree < missing.count else { return false }
        missing[tree] -= 1
        return stream.restore(
            key, payload, tree: tree, isFromClient: isFromClient, featureVersion: featureVersion)
    }

    /// Whether all elements have come.
    var isComplete: Bool { missing[tree...].allSatisfy { $0 == 0 } }
}

private struct HeadReader {
    private let head: [UInt8]
    private var reader: ByteReader
    private let isFromClient: Bool

    init(_ head: [UInt8], isFromClient: Bool) {
        self.head = head
        self.isFromClient = isFromClient
        reader = ByteReader(head)
    }

    private static let what = "head of a stream"

    var failure: DecodingFailure { DecodingFailure(what: Self.what, offset: reader.offset) }

    mutating func byte() throws(DecodingFailure) -> UInt8 {
        try reader.read(UInt8.self, Self.what)
    }

    mutating func number() throws(DecodingFailure) -> UInt64 {
        try ShortNumber.read(&reader, Self.what)
    }

    /// How many there are, or were.
    mutating func count() throws(DecodingFailure) -> UInt64 {
        let number = try number()
        guard !isFromClient || number <= UInt64(Int64.max) else { throw failure }
        return number
    }

    mutating func flag() throws(DecodingFailure) -> Bool {
        switch try byte() {
        case 0: false
        case 1: true
        default: throw failure
        }
    }

    /// A number that a command may set.
    mutating func setting() throws(DecodingFailure) -> Int64 {
        let number = try number()
        guard number <= UInt64(RateValue.greatestNumber) else { throw failure }
        return Int64(number)
    }

    mutating func time() throws(DecodingFailure) -> Int64 {
        let time = try anyTime()
        guard !isFromClient || time <= StreamGroup.latestTime else { throw failure }
        return time
    }

    /// A time, or the highest number for none.
    mutating func anyTime() throws(DecodingFailure) -> Int64 {
        guard let time = Int64(exactly: try number()) else { throw failure }
        return time
    }

    /// A number from 0 to `limit`, if there is one.
    mutating func optionalNumber(upTo limit: Int64) throws(DecodingFailure) -> Int64? {
        guard try flag() else { return nil }
        let number = ShortNumber.signed(try number())
        guard !isFromClient || 0...limit ~= number else { throw failure }
        return number
    }

    mutating func id() throws(DecodingFailure) -> StreamID {
        StreamID(try number(), try number())
    }

    mutating func bytes() throws(DecodingFailure) -> [UInt8] {
        Array(head[try ShortNumber.readRange(&reader, Self.what)])
    }

    var isAtEnd: Bool { reader.isAtEnd }

    func end() throws(DecodingFailure) { try reader.expectEnd(Self.what) }
}
