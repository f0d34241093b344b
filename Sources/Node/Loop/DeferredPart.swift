import Primitives
import Sessions

/// This event loop's part of a query or scan, which is retried every turn until its shards are ready.
struct DeferredPart {
    enum Kind {
        case keyCount(UInt64)
        case flush(UInt64)
        case scan(ScanWalk)
        /// A query about a slot whose shard is busy.
        case query(UInt64, NodeQuery)
    }

    let kind: Kind
    let since: Instant
    let ticket: ReadTicket
}
