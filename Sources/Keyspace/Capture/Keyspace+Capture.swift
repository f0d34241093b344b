import Primitives

/// Streams that capture keyspace events. They are changed through the ordinary mutators, which provide snapshots and rollback.
extension Keyspace {
    /// Whether a write may have to be captured, now or after a rollback.
    package var mayCapture: Bool { !captures.isEmpty || undo != nil }

    /// Sets, replaces or removes a stream's rule. That of a stream with an inbox can't be rolled back.
    package mutating func setCapture(_ rule: CaptureRule?, of stream: StreamPlace) {
        precondition(rule == nil || self[stream].canCapture, "a stream that may refuse events")
        indexCapture(of: stream.entry, by: -1)
        self[stream].setCapture(rule)
        self[stream].parts.value.inbox?.revision += 1
        self[stream].parts.value.inbox?.isInstalled = false
        indexCapture(of: stream.entry, by: 1)
    }

    /// Lists the rule of a stream that enters the keyspace, or with -1 leaves it.
    @inline(never)
    mutating func indexCapture(of entry: Entry, by difference: Int) {
        guard entry.stream.isCapturing else { return }
        guard entry.stream.inbox == nil, let rule = entry.stream.capture else {
            return captures.list(relayedStream: entry.key, isListed: difference > 0)
        }
        if difference > 0 {
            captures.insert(rule, of: entry.key)
        } else {
            captures.remove(rule, of: entry.key)
        }
    }

    /// The rule of the stream at `key`, even if it has expired.
    package func captureRule(at key: Span<UInt8>) -> CaptureRule? {
        let place = locate(key, now: .min)
        return place.type == .stream ? self[findStream(at: place)].capture : nil
    }

    // MARK: Values

    /// The ``CapturedValue/size`` of a key; 0 if it is absent.
    package func capturedSize(at place: borrowing Place) -> Int {
        place.isPresent ? CapturedValue.size(of: presentEntry(place)) : 0
    }

    /// Copies the value of a key that is present, or has expired and is not removed yet.
    package func capturedValue(at place: borrowing Place, byteLimit: Int) -> CapturedValue? {
        check(place)
        guard let entry = place.entry, !entry.isLease else { return nil }
        return CapturedValue(
            of: entry, byteLimit: byteLimit, now: place.isPresent ? place.now : .min)
    }

    /// Appends the value of a present key to an event, like ``CapturedValue/append(to:byteLimit:)``.
    package func appendValue(
        at place: borrowing Place, to event: inout StreamFields, byteLimit: Int
    )
        -> Int
    {
        let entry = presentEntry(place)
        guard entry.type == .string, entry.valueByteCount <= byteLimit else {
            return CapturedValue(of: entry, byteLimit: byteLimit, now: place.now)
                .append(to: &event, byteLimit: byteLimit)
        }
        event.append(string: entry.value)
        return entry.valueByteCount
    }

    /// Adds to ``KeyChanges/lastValues`` a key that is about to expire, if a rule wants its value.
    ///
    /// - Returns: How many bytes were copied.
    @inline(never)
    mutating func keepLastValue(of entry: Entry) -> Int {
        guard changes.areHeard, let limit = captures.valueByteLimit(for: entry.key), limit > 0
        else { return 0 }
        let value = CapturedValue(of: entry, byteLimit: limit, now: .min)
        changes.lastValues.append(([UInt8](copying: entry.key), value))
        return value.size <= limit ? value.size : 0
    }

    /// Adds to ``KeyChanges/expiredElements`` the field or member of `entry` that is about to expire, if a rule wants values.
    ///
    /// - Returns: How many bytes were copied.
    @inline(never)
    mutating func keepEarliestElement(of entry: Entry) -> Int {
        guard changes.areHeard, entry.type == .hash || entry.type == .set,
            let limit = captures.valueByteLimit(for: entry.key), limit > 0
        else { return 0 }
        let key = [UInt8](copying: entry.key)
        let index = changes.expiredElements.partitionPoint { $0.key.lexicographicallyPrecedes(key) }
        if index == changes.expiredElements.count || changes.expiredElements[index].key != key {
            changes.expiredElements.insert((key, ExpiredElements(byteLimit: limit)), at: index)
        }
        if entry.type == .set {
            let member = entry.collection.deadlines.value.earliestMember
            return changes.expiredElements[index].elements.add(member.span, Span())
        }
        let field = entry.fields.earliestField
        return changes.expiredElements[index].elements.add(field.key, field.value)
    }

    // MARK: Events

    /// The first fields of the next event of a capture stream. Those of a value may follow.
    package func fields(ofEvent name: Span<UInt8>, key: Span<UInt8>, in stream: StreamPlace)
        -> StreamFields
    {
        let sequence = DecimalText(self[stream].parts.value.capturedCount + 1)
        return StreamFields(event: name, key: key, sequence: sequence.bytes)
    }

    /// Appends the next event to a capture stream.
    package mutating func append(event: consuming StreamFields, to stream: StreamPlace, now: Int64)
    {
        let time = self[stream].clock(under: clockCorrection).wallTime(of: now)
        self[stream].appendEvent(event, now: time)
    }

    // MARK: Gaps

    /// Appends the event `capture-gap`, if the stream has a rule.
    package mutating func appendGap(to stream: StreamPlace, now: Int64) {
        guard let rule = self[stream].capture else { return }
        let fields = fields(ofEvent: CaptureRule.gapEvent.bytes, key: rule.prefix.span, in: stream)
        append(event: fields, to: stream, now: now)
    }

    /// Raises `seq` to the time in microseconds, above the numbers that a lost later state of the stream has used. A consumer
    /// that drops repeated numbers would otherwise drop new events.
    ///
    /// The stream must have a rule, or have had one.
    package mutating func skipSequence(of stream: StreamPlace, now: Int64) {
        // This keeps it below 2^53, the limit of snapshots and of JavaScript.
        let floor = min(max(0, now), 1 << 42) * 1000
        let count = self[stream].parts.value.capturedCount
        self[stream].parts.value.capturedCount = max(count, floor)
    }
}

extension Stream {
    package var capture: CaptureRule? { parts.isEmpty ? nil : parts.value.capture }
    package var inbox: CaptureInbox? { parts.isEmpty ? nil : parts.value.inbox }

    /// Whether it has a rule, or some shard may still have its former one.
    package var isCapturing: Bool {
        !parts.isEmpty && (parts.value.capture != nil || parts.value.inbox?.isInstalled == false)
    }

    var hasCaptured: Bool { !parts.isEmpty && parts.value.capturedCount > 0 }

    /// Whether it may be a capture stream from an RDB file or a `DUMP` payload, which keep the events but not the last `seq`.
    package var mayHaveLostSequence: Bool {
        guard capture == nil, !hasCaptured, addedCount > 0 else { return false }
        guard let last = lastEntryID else { return true }
        var names: [[UInt8]] = []
        forEachEntry(in: last...last) { _, entry in
            entry.forEachField { name, _ in
                if names.count < 3 { names.append([UInt8](copying: name)) }
            }
            return false
        }
        return names == ["event", "key", "seq"].map { Array($0.utf8) }
    }

    /// Whether there will always be an ID for the next event. Commands keep that true of a capture stream.
    package var canCapture: Bool {
        scheduledCount == 0 && partition == nil && lastID.milliseconds < 1 << 62
    }

    fileprivate mutating func setCapture(_ rule: CaptureRule?) {
        makeParts()
        if let undo, let former = capture {
            undo.value.record(
                .replacedCapture(
                    eventClasses: former.eventClasses, valueByteLimit: former.valueByteLimit),
                former.prefix.span)
        } else {
            undo?.value.record(.addedCapture)
        }
        (parts.value.capture, parts.value.watchesEntries) = (rule, true)
    }

    fileprivate mutating func appendEvent(_ fields: consuming StreamFields, now: Int64) {
        guard let id = nextID(now: now) else { preconditionFailure("no ID after \(lastID)") }
        parts.value.capturedCount += 1
        append(id, fields)
    }
}
