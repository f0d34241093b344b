import Commands
import Keyspace
import NodeProtocol
import Primitives
import Topology

/// Change capture on one shard (docs/internals/capture.md).
extension StateMachine {
    /// Must follow whatever may have given a database a capture rule.
    package func noteCaptures() {
        var found = CaptureUse.none
        func add(_ keyspace: borrowing Keyspace) {
            if keyspace.mayCapture { found = max(found, .events) }
            if keyspace.captures.wantsValues { found = .values }
        }
        add(keyspace)
        for database in numberedDatabases { add(database.keyspace) }
        if found != captureUse { captureUse = found }
    }

    /// Ends the rule that `BACKUP.WRITE` has restored at `key`, if it would miss events in this cluster.
    func checkRestoredCapture(at key: Span<UInt8>, _ context: borrowing ExecutionContext) {
        let (database, now) = (context.database, context.now)
        var isCapturing = false
        withKeyspace(of: database) { keyspace in
            guard !keyspace.captures.isEmpty, let rule = keyspace.captureRule(at: key) else {
                return
            }
            isCapturing = true
            let isSplit =
                database.isSharded
                ? !rule.sharesSlot(with: key)
                : database == SpreadRules.database
                    && spreadRules.prefix(separating: key, fromKeysBeginning: rule.prefix.span)
                        != nil
            if isSplit { keyspace.endCapture(at: key, now: now) }
        }
        if isCapturing { noteCaptures() }
    }

    /// Ends the rules whose keys or stream the spread rules are about to move. `martlet spread` refuses such a change, unless the two race.
    package func endSpreadCaptures(_ context: borrowing ExecutionContext) {
        let (version, now) = (UInt32(truncatingIfNeeded: context.index), context.now)
        withKeyspace(of: SpreadRules.database) { keyspace in
            for item in keyspace.captures.items
            where spreadRules.prefix(
                separating: item.stream.span, fromKeysBeginning: item.rule.prefix.span) != nil
            {
                keyspace.version = version
                keyspace.endCapture(at: item.stream.span, now: now)
            }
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
