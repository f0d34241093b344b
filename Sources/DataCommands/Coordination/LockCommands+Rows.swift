import Commands

/// The rows of the commands on locks.
extension LockCommands {
    static let rows: [Command] = [
        Command(
            "LOCK.ACQUIRE key owner PX ttl:integer [LIMIT n:integer] [BLOCK milliseconds]",
            "Takes a lock for some time and answers its token, or null if others hold it.",
            since: "0.1.0", group: .lock, complexity: "O(N) for N holders.",
            flags: [.write, .denyOOM, .fast, .blocking, .coordinates], keys: "RW access update",
            does: .write(.brief, .namedKeys, .change("lock.acquire", .module)),
            body: .write(acquire, peek: peekAcquire)),
        Command(
            "LOCK.GUARD key token:integer",
            "Checks that a token is that of a holder; in `MULTI`, else nothing is done.",
            since: "0.1.0", group: .lock, complexity: "O(N) for N holders.",
            flags: [.readonly, .condition], keys: "RO access",
            does: .read(.long, .namedKeys, .follower), body: .read(`guard`)),
        Command(
            "LOCK.INFO key", "Answers who holds a lock, and how many wait for it.",
            since: "0.1.0", group: .lock, complexity: "O(N) for N holders.",
            flags: [.readonly, .coordinates], keys: "RO access", tips: "nondeterministic_output",
            does: .read(.long, .namedKeys, .leader), body: .read(info)),
        Command(
            "LOCK.RELEASE key owner", "Gives a lock back.",
            since: "0.1.0", group: .lock, complexity: "O(N) for N holders.",
            flags: [.write, .fast],
            keys: "RW delete", does: .write(.brief, .namedKeys, .change("lock.release", .module)),
            body: .write(release, peek: peekRelease)),
        Command(
            "LOCK.RENEW key owner PX ttl:integer", "Keeps a lock for some time from now on.",
            since: "0.1.0", group: .lock, complexity: "O(N) for N holders.",
            flags: [.write, .fast],
            keys: "RW update", does: .write(.brief, .namedKeys, .change("lock.renew", .module)),
            body: .write(renew, peek: peekRenew)),
    ]
}
