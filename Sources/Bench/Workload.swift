/// What a load is made of: one command, or a few that belong together.
package enum Workload: String, CaseIterable, Codable, Sendable {
    case ping
    case set
    /// `SET`s, and `WAITAOF 1 1 0` behind each pipeline: for a Redis or Valkey with a replica.
    case setWaitAOF = "set-waitaof"
    /// The same, but `WAITAOF` waits for the pipeline's replies.
    case setThenWaitAOF = "set-then-waitaof"
    case get
    case incr
    case hset
    case hget
    /// All fields of a hash of ten.
    case hgetall
    /// Ten fields of a hash.
    case hset10
    case xadd
    /// All entries of a stream of a hundred.
    case xrange
    /// `XREADGROUP` and `XACK` of ten entries; `XGROUP SETID` first, so that they are new again.
    case xreadgroup
    /// A stream of a hundred entries with a group, in place of what was there.
    case xadd100
    /// A transaction with four `SET`s.
    case multi
    /// A lock that is taken and given back.
    case lock
    /// The same as redis-py's `Lock` does it, but without `NX`: two clients may draw the same key.
    case lockScript = "lock-script"
    /// `RATE.LIMIT`, which always allows.
    case rate
    /// The same by scripts.
    case windowScript = "window-script"
    case slidingScript = "sliding-script"
    /// A script with a hundred `SET`s.
    case loopScript = "loop-script"
    /// Loads the scripts.
    case scripts
    case lpush
    /// `RPOP` and `LPUSH` on a list of a hundred.
    case rpop
    /// All elements of such a list.
    case lrange
    /// `SADD` and `SREM` on a set of a hundred.
    case sadd
    case sismember
    /// `ZADD` and `ZREM` in the middle of a sorted set of a hundred.
    case zadd
    /// All members of such a sorted set, and ten of them.
    case zrange
    case zrangebyscore
    /// A list, set or sorted set of a hundred, in place of what was there.
    case list100
    case set100
    case zset100

    /// Which keys it works on. Each type has its own, so that one server can serve all loads.
    var keyPrefix: String {
        switch self {
        case .ping, .set, .setWaitAOF, .setThenWaitAOF, .get: "key:"
        case .incr: "ctr:"
        case .hset, .hget: "hsh:"
        case .hgetall, .hset10: "ten:"
        case .xadd: "add:"
        case .xrange, .xreadgroup, .xadd100: "str:"
        case .multi: "mul:"
        case .lock, .lockScript, .loopScript, .scripts: "lck:"
        case .rate, .windowScript, .slidingScript: "lim:"
        case .lpush: "psh:"
        case .rpop, .lrange, .list100: "lst:"
        case .sadd, .sismember, .set100: "set:"
        case .zadd, .zrange, .zrangebyscore, .zset100: "srt:"
        }
    }

    /// The load that must write every key first, so that each reply is known.
    package var filler: Workload? {
        switch self {
        case .get: .set
        case .hget: .hset
        case .hgetall: .hset10
        case .xrange, .xreadgroup: .xadd100
        case .lockScript, .windowScript, .slidingScript, .loopScript: .scripts
        case .rpop, .lrange: .list100
        case .sadd, .sismember: .set100
        case .zadd, .zrange, .zrangebyscore: .zset100
        case .ping, .set, .setWaitAOF, .setThenWaitAOF, .incr, .hset, .hset10, .xadd, .xadd100,
            .multi, .lock, .rate,
            .scripts,
            .lpush, .list100, .set100, .zset100:
            nil
        }
    }

    /// The requests for one key, with ``KeyTemplate``'s marks where its digits and its value stand.
    func requests(valueByteCount: Int) -> [[String]] {
        let key = keyPrefix + KeyTemplate.digits
        let value = KeyTemplate.value(byteCount: valueByteCount)
        return switch self {
        case .ping: [["PING"]]
        case .set, .setWaitAOF, .setThenWaitAOF: [["SET", key, value]]
        case .get: [["GET", key]]
        case .incr: [["INCR", key]]
        case .hset: [["HSET", key, "field", value]]
        case .hget: [["HGET", key, "field"]]
        case .hgetall: [["HGETALL", key]]
        case .hset10: [["HSET", key] + Self.fields(value)]
        case .xadd: [["XADD", key, "*", "field", value]]
        case .xrange: [["XRANGE", key, "-", "+", "COUNT", "100"]]
        case .xreadgroup:
            [
                ["XGROUP", "SETID", key, "group", "0"],
                ["XREADGROUP", "GROUP", "group", "one", "COUNT", "10", "STREAMS", key, ">"],
                ["XACK", key, "group"] + (1...10).map { "1-\($0)" },
            ]
        case .xadd100:
            [["SET", key, ""], ["DEL", key]]
                + (1...100).map { ["XADD", key, "1-\($0)", "field", value] }
                + [["XGROUP", "CREATE", key, "group", "0"]]
        case .multi:
            [["MULTI"]] + (0..<4).map { ["SET", "{\(key)}\($0)", value] } + [["EXEC"]]
        case .lock:
            [
                ["LOCK.ACQUIRE", key, Self.owner, "PX", "30000"],
                ["LOCK.RELEASE", key, Self.owner],
            ]
        case .lockScript:
            [
                ["SET", key, Self.owner, "PX", "30000"],
                ["EVALSHA", LuaScript.release.name, "1", key, Self.owner],
            ]
        case .rate: [["RATE.LIMIT", key, "1000000000", "60000"]]
        case .windowScript: [["EVALSHA", LuaScript.fixedWindow.name, "1", key, "60000"]]
        case .slidingScript:
            [["EVALSHA", LuaScript.slidingWindow.name, "1", key, "60000", "1000000000"]]
        case .loopScript: [["EVALSHA", LuaScript.loop.name, "1", key, value]]
        case .scripts: LuaScript.allCases.map { ["SCRIPT", "LOAD", $0.text] }
        case .lpush: [["LPUSH", key, value]]
        case .rpop: [["RPOP", key], ["LPUSH", key, value]]
        case .lrange: [["LRANGE", key, "0", "99"]]
        case .sadd: [["SADD", key, "member:new"], ["SREM", key, "member:new"]]
        case .sismember: [["SISMEMBER", key, Self.members[42]]]
        case .zadd: [["ZADD", key, "50", "member:new"], ["ZREM", key, "member:new"]]
        case .zrange: [["ZRANGE", key, "0", "99"]]
        case .zrangebyscore: [["ZRANGEBYSCORE", key, "45", "54"]]
        case .list100: Self.renewing(key, by: "RPUSH", Array(repeating: value, count: 100))
        case .set100: Self.renewing(key, by: "SADD", Self.members)
        case .zset100:
            Self.renewing(key, by: "ZADD", (0..<100).flatMap { ["\($0)", Self.members[$0]] })
        }
    }

    /// What follows each pipeline. Its requests count when that is answered.
    var confirmation: [String]? {
        self == .setWaitAOF || self == .setThenWaitAOF ? ["WAITAOF", "1", "1", "0"] : nil
    }

    private static let members = (100..<200).map { "member:\($0)" }

    private static func renewing(_ key: String, by command: String, _ words: [String]) -> [[String]]
    {
        [["SET", key, ""], ["DEL", key], [command, key] + words]
    }

    /// As long as the random name that an owner of a lock has.
    private static let owner = "0123456789abcdef0123456789abcdef"

    /// What the replies must be, with the same marks; where they vary, ``variable`` says what follows.
    func replies(valueByteCount: Int) -> String {
        let key = keyPrefix + KeyTemplate.digits
        let value = KeyTemplate.value(byteCount: valueByteCount)
        return switch self {
        case .ping: "+PONG\r\n"
        case .set, .setWaitAOF, .setThenWaitAOF: "+OK\r\n"
        case .get, .hget: Self.bulk(value)
        case .hgetall: "*20\r\n" + Self.fields(value).map(Self.bulk).joined()
        case .incr, .hset, .hset10, .lpush: ":"
        case .xadd: "$"
        case .xrange: Self.entries(100, value)
        case .xreadgroup:
            "+OK\r\n*1\r\n*2\r\n" + Self.bulk(key) + Self.entries(10, value) + ":10\r\n"
        case .xadd100:
            "+OK\r\n:1\r\n" + (1...100).map { Self.bulk("1-\($0)") }.joined() + "+OK\r\n"
        case .multi:
            "+OK\r\n" + String(repeating: "+QUEUED\r\n", count: 4) + "*4\r\n"
                + String(repeating: "+OK\r\n", count: 4)
        case .lock, .windowScript: ":"
        case .lockScript: "+OK\r\n:"
        case .rate: "*4\r\n:1\r\n:"
        case .slidingScript, .loopScript, .sismember: ":1\r\n"
        case .scripts: LuaScript.allCases.map { Self.bulk($0.name) }.joined()
        case .rpop: Self.bulk(value) + ":100\r\n"
        case .lrange: "*100\r\n" + String(repeating: Self.bulk(value), count: 100)
        case .sadd, .zadd: ":1\r\n:1\r\n"
        case .zrange: "*100\r\n" + Self.members.map(Self.bulk).joined()
        case .zrangebyscore: "*10\r\n" + Self.members[45...54].map(Self.bulk).joined()
        case .list100, .set100, .zset100: "+OK\r\n:1\r\n:100\r\n"
        }
    }

    /// What of a reply isn't known beforehand.
    enum Variable {
        /// A number in this range.
        case number(ClosedRange<Int>)
        /// So many numbers, each a reply or an element.
        case numbers(Int)
        /// An entry's ID, with its length before it.
        case entryID
    }

    var variable: Variable? {
        switch self {
        case .incr, .lpush: .number(1...Int.max)
        case .hset: .number(0...1)
        case .hset10: .number(0...10)
        case .xadd: .entryID
        case .lock: .numbers(2)
        case .rate: .numbers(3)
        case .windowScript: .number(1...Int.max)
        case .lockScript: .number(0...1)
        case .ping, .set, .setWaitAOF, .setThenWaitAOF, .get, .hget, .hgetall, .xrange, .xreadgroup,
            .xadd100,
            .multi,
            .slidingScript, .loopScript, .scripts, .rpop, .lrange, .sadd, .sismember, .zadd,
            .zrange,
            .zrangebyscore, .list100, .set100, .zset100:
            nil
        }
    }

    private static func fields(_ value: String) -> [String] {
        (0..<10).flatMap { ["field\($0)", value] }
    }

    private static func bulk(_ text: String) -> String { "$\(text.utf8.count)\r\n\(text)\r\n" }

    private static func entries(_ count: Int, _ value: String) -> String {
        let fields = "*2\r\n" + bulk("field") + bulk(value)
        return "*\(count)\r\n" + (1...count).map { "*2\r\n" + bulk("1-\($0)") + fields }.joined()
    }
}
