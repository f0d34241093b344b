import Primitives

/// Capture streams whose events arrive from the shards' outboxes. None of these changes can be rolled back.
extension Keyspace {
    /// Replaces the rules whose events go to the shard's outbox.
    package mutating func setQueuedCaptures(_ items: [CaptureIndex.Item]) {
        captures.setQueued(items)
    }

    /// The rule and inbox of the stream at `key`, if it has an inbox.
    package func relay(at key: Span<UInt8>, now: Int64) -> (rule: RelayedRule, inbox: CaptureInbox)?
    {
        let place = locate(key, now: now)
        guard place.type == .stream, case let stream = findStream(at: place),
            let inbox = self[stream].inbox
        else { return nil }
        let rule = RelayedRule(
            stream: [UInt8](copying: key), id: inbox.id, revision: inbox.revision,
            rule: self[stream].capture)
        return (rule, inbox)
    }

    /// Gives a capture stream a new inbox. From here on, it receives no event directly.
    package mutating func beginRelay(to stream: StreamPlace, id: UInt64) {
        precondition(id != 0 && self[stream].capture != nil, "a relay without an ID or a rule")
        setInbox(CaptureInbox(id: id, hasGap: self[stream].inbox != nil), of: stream)
    }

    /// Disconnects a restored stream from its original's outboxes and `seq` numbers. If it has a rule, its relay must then begin or
    /// end, which reports the gap.
    package mutating func noteRestore(of stream: StreamPlace, now: Int64, featureVersion: UInt16) {
        let (wasRelayed, hasRule) = (self[stream].inbox != nil, self[stream].capture != nil)
        let reportsGaps = featureVersion >= FeatureVersion.captureGaps
        if reportsGaps, hasRule || self[stream].hasCaptured { skipSequence(of: stream, now: now) }
        guard wasRelayed || reportsGaps && hasRule else { return }
        setInbox(hasRule ? .restored(wasRelayed: wasRelayed) : nil, of: stream)
    }

    /// Lets a restored stream receive its events directly, in a database that is on one shard.
    package mutating func endRelay(to stream: StreamPlace, now: Int64) {
        noteInstalled(stream, hasGap: true, now: now)
        setInbox(nil, of: stream)
    }

    /// Records that every shard has the rule. After a gap, the event `capture-gap` says that later writes are captured again.
    package mutating func noteInstalled(_ stream: StreamPlace, hasGap: Bool, now: Int64) {
        guard var inbox = self[stream].inbox else { preconditionFailure("a stream without inbox") }
        if hasGap || inbox.hasGap { appendGap(to: stream, now: now) }
        (inbox.isInstalled, inbox.hasGap) = (true, false)
        setInbox(inbox, of: stream)
    }

    package mutating func setMark(_ mark: UInt64, of source: SlotID, in stream: StreamPlace) {
        self[stream].parts.value.inbox?.marks[source] = mark
    }

    /// Appends an event that is ``StreamFields/encoded``, with the stream's next `seq`.
    package mutating func append(relayed event: Span<UInt8>, to stream: StreamPlace, now: Int64) {
        var offset = 0
        func next() -> (name: Range<Int>, value: Range<Int>)? {
            guard let name = ShortNumber.readRange(event, at: &offset),
                let value = ShortNumber.readRange(event, at: &offset)
            else { return nil }
            return (name, value)
        }
        guard let name = next()?.value, let key = next()?.value, next() != nil else { return }
        var fields = fields(ofEvent: event.extracting(name), key: event.extracting(key), in: stream)
        while let (name, value) = next() {
            fields.append(event.extracting(name), event.extracting(value))
        }
        append(event: fields, to: stream, now: now)
    }

    /// Whether more events can't enlarge the stream by much: it is short, or each one displaces another.
    package func staysSmall(_ stream: StreamPlace) -> Bool {
        let limit = self[stream].retention.mostEntries
        return self[stream].byteCount < 4 << 20 || limit > 0 && self[stream].count >= limit
    }

    private mutating func setInbox(_ inbox: CaptureInbox?, of stream: StreamPlace) {
        indexCapture(of: stream.entry, by: -1)
        self[stream].parts.value.inbox = inbox
        indexCapture(of: stream.entry, by: 1)
    }
}
