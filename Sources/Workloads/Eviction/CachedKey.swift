/// A key of ``CacheWorkload``: how it is written and read, and what clients saw of it.
struct CachedKey: Sendable {
    enum Form: Sendable {
        case string
        case hash
        case list
        case set
        case sortedSet
        /// The lease of a `CACHE.FETCH` that is never filled.
        case lease
        /// The reply of a transaction with `ONCE`.
        case once
    }

    /// A time to live that outlasts every run.
    static let longLifeMilliseconds = 3_600_000

    let name: String
    let form: Form
    /// Of its value, about.
    let byteCount: Int
    let lifeMilliseconds: Int?
    var history: CachedKeyHistory
    private var lastVersion = 0

    init(name: String, form: Form, byteCount: Int, lifeMilliseconds: Int?, mustStay: Bool) {
        self.name = name
        self.form = form
        self.byteCount = byteCount
        self.lifeMilliseconds = lifeMilliseconds
        history = CachedKeyHistory(mustStay: mustStay)
    }

    /// The command that reads it; `nil` if it is only looked at by trying to write it again.
    var read: [String]? {
        switch form {
        case .string: ["GET", name]
        case .hash: ["HVALS", name]
        case .list: ["LRANGE", name, "0", "-1"]
        case .set: ["SMEMBERS", name]
        case .sortedSet: ["ZRANGE", name, "0", "-1"]
        case .lease, .once: nil
        }
    }

    /// The next version, and the commands that write it when they are done as one.
    mutating func nextWrite() -> (version: Int, commands: [[String]]) {
        lastVersion = read == nil ? 1 : lastVersion + 1
        let elements = elements(of: lastVersion)
        let numbered = elements.enumerated().flatMap { ["\($0.offset)", $0.element] }
        let life = lifeMilliseconds.map { ["\($0)"] } ?? []
        let expiry = life.map { ["PEXPIRE", name, $0] }
        let commands: [[String]] =
            switch form {
            case .string: [["SET", name, elements[0]] + life.flatMap { ["PX", $0] }]
            case .hash: [["HSET", name] + numbered] + expiry
            case .list: [["DEL", name], ["RPUSH", name] + elements] + expiry
            case .set: [["DEL", name], ["SADD", name] + elements] + expiry
            case .sortedSet: [["DEL", name], ["ZADD", name] + numbered] + expiry
            case .lease: [["CACHE.FETCH", name] + life]
            case .once: [["ONCE", name, "PX"] + life, ["XADD", name + "s", "0-*", "f", "v"]]
            }
        return (lastVersion, commands)
    }

    /// The version that the reply to a read shows; `nil` if it is no whole value of this key.
    func version(in reply: Reply) -> Int? {
        var found: [String?] = [reply.text]
        if case .array(let elements) = reply { found = elements.map(\.text) }
        if reply == .null || found.isEmpty { return CachedKeyHistory.absent }
        guard let version = found[0].flatMap({ Int($0.prefix { $0 != ":" }) }) else { return nil }
        let isWhole = found.compactMap { $0 }.sorted() == elements(of: version).sorted()
        return isWhole ? version : nil
    }

    /// The version that a write has found, if its reply tells.
    func version(foundByWrite reply: Reply) -> Int? {
        switch form {
        case .string, .hash, .list, .set, .sortedSet: return nil
        case .lease: return reply.token == nil ? 1 : CachedKeyHistory.absent
        case .once:
            // The entry's ID counts how often the transaction was done.
            guard case .array(let replies) = reply else { return nil }
            return replies.last?.text.flatMap { Int($0.dropFirst(2)) }
        }
    }

    private func elements(of version: Int) -> [String] {
        let count = form == .string ? 1 : 4
        let padding = String(repeating: "x", count: byteCount / count)
        return (0..<count).map { "\(version):\($0)" + padding }
    }
}
