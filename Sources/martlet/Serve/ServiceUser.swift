import Glibc

/// The account that will probably run the node, when root runs `serve --check`.
struct ServiceUser {
    private let name: String
    private let user: uid_t
    private let group: gid_t

    /// The owner of the data directory or, before that exists, the package's account. Returns `nil` for root, and unless root asks.
    init?(dataDirectory: String) {
        guard geteuid() == 0 else { return nil }
        var facts = stat()
        let exists = unsafe stat(dataDirectory, &facts) == 0
        guard let entry = unsafe (exists ? getpwuid(facts.st_uid) : getpwnam("martlet"))?.pointee,
            unsafe entry.pw_uid != 0
        else { return nil }
        (name, user, group) = unsafe (String(cString: entry.pw_name), entry.pw_uid, entry.pw_gid)
    }

    /// Runs `readFiles` as this user, and describes its failure. The process keeps the user's groups.
    func warnings(from readFiles: () throws -> Void) -> [String] {
        guard unsafe initgroups(name, group) == 0, setegid(group) == 0, seteuid(user) == 0 else {
            return []
        }
        defer { _ = seteuid(0) }
        do {
            try readFiles()
            return []
        } catch {
            return ["the node would not start as the user \(name): \(error)"]
        }
    }
}
