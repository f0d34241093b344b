import Primitives

/// What `CLIENT PAUSE` holds back.
package enum PauseKind: UInt8, Comparable, Sendable {
    /// Not a mode of the command: a script that is held unless it turns out to declare `no-writes`.
    case unknownScript = 0
    case writes = 1
    case all = 2

    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

/// A pause of a loop's clients.
package struct ClientPause: Sendable {
    package private(set) var kind: PauseKind?
    private(set) var end = Instant.zero

    /// The `SHUTDOWN SAVE` commands that hold back writes, independently of `CLIENT PAUSE` and `CLIENT UNPAUSE`.
    private var shutdownCount = 0

    package init() {}

    var isActive: Bool { kind != nil || shutdownCount > 0 }

    package mutating func beginShutdown() { shutdownCount += 1 }

    package mutating func abandonShutdown() {
        assert(shutdownCount > 0, "no shutdown has begun")
        shutdownCount -= 1
    }

    /// Begins a pause, or makes the present one longer or wider.
    package mutating func begin(_ kind: PauseKind, until end: Instant, now: Instant) {
        if now >= self.end { cancel() }
        self.kind = max(self.kind ?? kind, kind)
        self.end = max(self.end, end)
    }

    package mutating func cancel() { (kind, end) = (nil, .zero) }

    /// Whether the pause is of the kind `least`, or a wider one, and not over.
    package func holdsBack(_ least: PauseKind, now: Instant) -> Bool {
        if shutdownCount > 0, least <= .writes { return true }
        guard let kind, now < end else { return false }
        return kind >= least
    }
}
