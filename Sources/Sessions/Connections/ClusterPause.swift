import Primitives

/// An event loop's replica of the cluster-wide `CLIENT PAUSE`.
///
/// Versions order pauses and their cancellation. Paused nodes and proxies keep announcing the pause, so a peer that has missed it
/// catches up, and one that has missed its cancellation is corrected. No clock is shared: notices carry the remaining time.
///
/// Invariants:
/// - A hold lapses by itself, so a failed coordinator blocks no client for long.
/// - Apart from the coordinator's own notice, a version takes effect once, so announcements never prolong a pause.
/// - A cancelled version never takes effect again.
package struct ClusterPause: Sendable {
    /// How long a hold lasts unless it is renewed.
    package static let holdMilliseconds = 3000

    private var holds = SortedMap<UInt64, ClientPause>()
    private var pause = ClientPause()
    private var begunVersion: UInt64 = 0
    private var cancelledVersion: UInt64 = 0

    package init() {}

    /// Whether there is a pause or a hold that ``removeExpired(now:)`` has not removed.
    package var isActive: Bool { pause.kind != nil || !holds.isEmpty }

    package var version: UInt64 { max(begunVersion, cancelledVersion) }

    /// A version above this one. The wall clock lets it exceed those that only an unreachable peer remembers.
    package static func version(after known: UInt64, now: Moment) -> UInt64 {
        max(known + 1, UInt64(clamping: now.wallMilliseconds))
    }

    /// Whether a pause or hold is of the kind `least`, or a wider one.
    package func holdsBack(_ least: PauseKind, now: Instant) -> Bool {
        pause.holdsBack(least, now: now) || holds.values.contains { $0.holdsBack(least, now: now) }
    }

    package mutating func apply(_ notice: PauseNotice, now: Instant) {
        switch notice {
        case .hold(let id, let kind):
            holds[id, default: ClientPause()].begin(
                kind, until: now.advanced(milliseconds: Self.holdMilliseconds), now: now)
        case .begin(let hold, let version, let kind, let milliseconds):
            let isNew = holds[hold] != nil || version > begunVersion
            holds[hold] = nil
            guard isNew, version > cancelledVersion, milliseconds > 0 else { return }
            begunVersion = max(begunVersion, version)
            pause.begin(kind, until: now.advanced(milliseconds: milliseconds), now: now)
        case .unpause(let version):
            cancelledVersion = max(self.version, version)
            holds.removeAll()
            pause.cancel()
        case .cancelled(let version):
            cancelledVersion = max(cancelledVersion, version)
            if version >= begunVersion { pause.cancel() }
        }
        assert(pause.kind == nil || begunVersion > cancelledVersion, "a cancelled pause continues")
    }

    package mutating func removeExpired(now: Instant) {
        holds.removeAll { _, hold in !hold.holdsBack(.writes, now: now) }
        if !pause.holdsBack(.writes, now: now) { pause.cancel() }
    }

    /// What a peer needs to join the pause; `nil` without one.
    package func announcement(now: Instant) -> PauseNotice? {
        guard let kind = pause.kind, now < pause.end else { return nil }
        return .begin(
            hold: 0, version: begunVersion, kind,
            milliseconds: pause.end.milliseconds(since: now) + 1)
    }

    /// The notice for a peer that announces a cancelled pause.
    package func correction(of notice: PauseNotice) -> PauseNotice? {
        guard case .begin(_, let version, _, 1...) = notice, version <= cancelledVersion else {
            return nil
        }
        return .cancelled(version: cancelledVersion)
    }
}
