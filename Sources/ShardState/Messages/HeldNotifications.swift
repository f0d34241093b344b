import Commands
import Keyspace
import Primitives

/// Keyspace events and invalidations that the ``Audience`` can't get yet: their script may still be rolled back, or they arise on
/// a worker thread. All are of one request, and so of one database.
struct HeldNotifications {
    /// More would stall the event loop on release.
    private static let limit = 200_000

    private var events: [KeyEvents.Event] = []
    private var changes = KeyChanges()
    private var changeCount = 0
    private var loanNotices: [(key: [UInt8], notice: LoanNotice, loan: UInt64)] = []
    private var dependencies: [FeedDependency] = []
    private var announcesPosition = false

    /// A position for ``dropEvents(from:)``.
    var eventCount: Int { events.count }

    mutating func add(_ more: [KeyEvents.Event], of classes: EventClasses) {
        for event in more where events.count <= Self.limit && classes.contains(event.eventClass) {
            events.append(event)
        }
    }

    mutating func add(_ more: KeyChanges) {
        more.forEach { _, _ in changeCount += 1 }
        if changeCount <= Self.limit { changes.append(more) }
    }

    mutating func add(loanNotices more: [(key: [UInt8], notice: LoanNotice)], of loan: UInt64) {
        changeCount += more.count
        if changeCount <= Self.limit { loanNotices += more.map { ($0.key, $0.notice, loan) } }
    }

    mutating func add(_ more: [FeedDependency]) { dependencies += more }

    mutating func announcePosition() { announcesPosition = true }

    /// Forgets the events of an aborted script. Its invalidations are harmless.
    mutating func dropEvents(from position: Int) { events.removeLast(events.count - position) }

    /// Past the limit, subscribers are disconnected and tracking clients drop their whole caches.
    func release(
        to audience: inout Audience, in database: DatabaseID, work: inout Int
    ) {
        for dependency in dependencies { audience.tell(dependency) }
        if announcesPosition { audience.announcePosition() }
        if events.count > Self.limit {
            audience.tellLostEvents()
        } else {
            audience.tell(events, in: database, work: &work)
        }
        if changeCount > Self.limit {
            audience.tellFlush(of: database)
        } else {
            audience.note(changes, in: database)
            for (key, notice, loan) in loanNotices { audience.tell(notice, of: key, by: loan) }
        }
    }
}
