/// The prefixes that libraries put before a session ID, token or other identifier in a key's name.
package enum IdentifierPrefixes {
    package static let all: [[UInt8]] = [
        "django.contrib.sessions.cached_db", "django.contrib.sessions.cache", "celery-task-meta-",
        "celery-taskset-meta-", "_kombu.binding.", "sf_s", "PHPREDIS_SESSION:", "sess:", "session:",
        "sessions:", "token:", "tokens:",
    ].map { Array($0.utf8) }

    /// Where the first of them ends in `name`.
    package static func end(in name: [UInt8]) -> Int? {
        all.compactMap { name.firstRange(of: $0)?.upperBound }.min()
    }
}
