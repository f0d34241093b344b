import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Topology

/// Connects a shard's keyspaces with its ``CaptureOutbox`` (docs/internals/capture.md).
extension ReplicatedState {
    /// Only these can have keys on several shards.
    package static var relayingDatabases: [DatabaseID] { [.sharded, SpreadRules.database] }

    /// The shard's name in an ``OutboxPosition``.
    package var firstSlot: SlotID { slots.ranges.first?.first ?? SlotID(0) }

    /// Whether a page of a move's scan must wait. The first waits until the destinations have the rules. The last waits for the events of
    /// keys that are gone: such a key may next be created on another shard, and no loan would order its events.
    package func capturesDelayScan(at cursor: UInt64) -> Bool {
        guard cursor != 0 else {
            return relayedStreams(in: SpreadRules.database).contains { !$0.inbox.isInstalled }
        }
        return cursor >= Self.drainCursor
            && captureOutbox.hasSpreadEvents(through: cursor - Self.drainCursor)
    }

    /// Added to an outbox number, it is the cursor of a scan's last page, which has no keys.
    static var drainCursor: UInt64 { 1 << 63 }

    /// This shard's streams whose rules the other shards must have.
    package func relayedStreams(in database: DatabaseID) -> [(
        rule: RelayedRule, inbox: CaptureInbox
    )] {
        var found: [(rule: RelayedRule, inbox: CaptureInbox)] = []
        withKeyspace(of: database) { keyspace in
            found = keyspace.captures.relayedStreams.compactMap {
                keyspace.relay(at: $0.span, now: .min)
            }
        }
        return found
    }

    /// Must follow whatever may have given a database a capture rule.
    package func noteCaptures() {
        var (found, relays) = (CaptureUse.none, !captureOutbox.isEmpty)
        func add(_ keyspace: borrowing Keyspace) {
            if keyspace.mayCapture { found = max(found, .events) }
            if keyspace.captures.wantsValues { found = .values }
            if !keyspace.captures.relayedStreams.isEmpty { relays = true }
        }
        add(keyspace)
        for database in numberedDatabases { add(database.keyspace) }
        if found != captureUse { captureUse = found }
        relaysCaptures = relays
    }

    /// Must follow each change of the outbox's rules, and each replacement of a keyspace.
    func indexOutbox() {
        for database in Self.relayingDatabases where kind == .shard {
            let items = captureOutbox.indexItems(of: database)
            withKeyspace(of: database) { $0.setQueuedCaptures(items) }
        }
        noteCaptures()
    }

    func adopt(_ rule: RelayedRule, in database: DatabaseID, now: Int64) {
        if captureOutbox.adopt(rule, in: database, now: now) { indexOutbox() }
    }

    /// Numbers a new term's events by its clock, so that they pass every barrier that names a lost one.
    ///
    /// `isForced`: the term began with a forced recovery, which may have undone writes whose events consumers have read.
    package func beginCaptureTerm(isForced: Bool, _ context: borrowing ExecutionContext) {
        let (index, now) = (context.index, context.now)
        if !captureOutbox.isEmpty { captureOutbox.advance(to: now) }
        guard isForced, kind == .shard, featureVersion >= FeatureVersion.captureGaps else { return }
        garbage.notePossible()
        for database in [DatabaseID.sharded] + numberedDatabases.indices.map({ .whole($0) }) {
            withKeyspace(of: database) { keyspace in
                let direct = keyspace.captures.items.filter { $0.queue == nil }.map(\.stream)
                for key in direct + keyspace.captures.relayedStreams {
                    let place = keyspace.locate(key.span, now: now)
                    guard place.type == .stream else { continue }
                    keyspace.version = UInt32(truncatingIfNeeded: index)
                    keyspace.changes.areHeard = false
                    let stream = keyspace.findStream(at: place)
                    keyspace.skipSequence(of: stream, now: now)
                    if keyspace[stream].inbox == nil { keyspace.appendGap(to: stream, now: now) }
                }
            }
        }
        // Relayed streams get the event from every recovered shard, their own included.
        for queue in captureOutbox.queues.indices {
            guard let prefix = captureOutbox.queues[queue].rule.rule?.prefix else { continue }
            let fields = StreamFields(
                event: CaptureRule.gapEvent.bytes, key: prefix.span, sequence: Span())
            captureOutbox.append(.event(fields.encoded), to: queue, now: now)
        }
    }

    /// Refuses a script's `STREAM.SET` if it would capture values that the user may not read.
    @inline(never)
    func checkCaptureAccess(
        _ request: borrowing Request, by permissions: UserPermissions,
        _ context: borrowing ExecutionContext
    ) throws(CommandError) {
        guard context.featureVersion >= FeatureVersion.capturePermissions else { return }
        let (key, now) = (request.copy(1), context.now)
        var present: CaptureRule?
        withKeyspace(of: context.database) { keyspace in
            let place = keyspace.locate(key.span, now: now)
            if place.type == .stream { present = keyspace[keyspace.findStream(at: place)].capture }
        }
        let settings = try? StreamSettings(parsing: request, StreamRetention(), capture: present) {
            _ in nil
        }
        if let settings, settings.capture != present {
            try permissions.check(setting: settings.capture)
        }
    }

    // MARK: Rules that need a relay

    /// Must follow a command that may have set or restored the rule of the stream at `key`.
    func noteCapture(at key: Span<UInt8>, _ context: borrowing ExecutionContext) {
        let (database, now) = (context.database, context.now)
        let id = SplitMix64.mix(context.seed ^ SplitMix64.mix(context.index)) | 1
        relayIfSeparated(key, in: database, id: id, now: now)
        noteCaptures()
    }

    /// Must follow new spread rules, which may separate streams from their keys.
    package func relaySpreadCaptures(_ context: borrowing ExecutionContext) {
        let database = numberedDatabases[0]
        database.keyspace.version = UInt32(truncatingIfNeeded: context.index)
        for item in database.keyspace.captures.items where item.queue == nil {
            let id = SplitMix64.mix(context.seed ^ Keyspace.hash(of: item.stream.span)) | 1
            relayIfSeparated(item.stream.span, in: SpreadRules.database, id: id, now: context.now)
        }
        noteCaptures()
    }

    /// This shard adopts the rule in the same step, so it misses no event. Its leader then installs it on the others.
    private func relayIfSeparated(
        _ key: Span<UInt8>, in database: DatabaseID, id: UInt64, now: Int64
    ) {
        var relayed: RelayedRule?
        withKeyspace(of: database) { keyspace in
            let place = keyspace.locate(key, now: now)
            guard place.type == .stream else { return }
            let stream = keyspace.findStream(at: place)
            if let rule = keyspace[stream].capture, keyspace[stream].inbox?.id ?? 0 == 0 {
                if Self.relayingDatabases.contains(database),
                    keyspace[stream].inbox?.wasRelayed == true
                        || separates(key, from: rule, in: database)
                {
                    keyspace.beginRelay(to: stream, id: id)
                } else if keyspace[stream].inbox != nil {
                    keyspace.endRelay(to: stream, now: now)
                }
            }
            if keyspace[stream].isCapturing { relayed = keyspace.relay(at: key, now: now)?.rule }
        }
        if let relayed { adopt(relayed, in: database, now: now) }
    }

    private func separates(_ stream: Span<UInt8>, from rule: CaptureRule, in database: DatabaseID)
        -> Bool
    {
        database.isSharded
            ? !rule.sharesSlot(with: stream)
            : spreadRules.prefix(separating: stream, fromKeysBeginning: rule.prefix.span) != nil
    }

    // MARK: Events

    func enqueue(_ events: [ChangeCapture.Queued], now: Int64) {
        for (queue, event) in events { captureOutbox.append(.event(event), to: queue, now: now) }
    }

    /// What must accompany spread keys that leave this shard.
    func captureHandovers(for keys: [[UInt8]]) -> [CaptureHandover] {
        captureOutbox.queues.compactMap {
            $0.database.isSharded
                ? nil
                : CaptureHandover(
                    $0, of: firstSlot, inheritedNumber: captureOutbox.inheritedNumber, for: keys)
        }
    }

    func receive(_ handovers: [CaptureHandover], now: Int64) {
        for handover in handovers {
            adopt(handover.rule, in: SpreadRules.database, now: now)
            guard let barrier = handover.barrier, barrier.source != firstSlot,
                fault != .loanWithoutBarrier,
                let index = captureOutbox.index(
                    of: QueueName(handover.rule, in: SpreadRules.database))
            else { continue }
            captureOutbox.append(.barrier(barrier), to: index, now: now)
        }
    }

    /// The events of a write as they are captured; they differ only under a planted bug.
    func captured(_ events: [KeyEvents.Event]) -> [KeyEvents.Event] {
        fault == .capturedEventLost ? events.filter { $0.name != "expired" } : events
    }
}

/// What the capture rules of a shard may copy.
package enum CaptureUse: Comparable, Sendable {
    case none
    case events
    case values
}
