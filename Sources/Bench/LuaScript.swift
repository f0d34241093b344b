/// What users of Redis run, most of it where Martlet has a command too. Each is loaded by a load of its own before it is measured.
enum LuaScript: CaseIterable {
    /// Frees a lock that is still the caller's.
    case release
    /// Counts in windows that begin with their first request.
    case fixedWindow
    /// Counts in two windows, of which the older one counts less and less: nearly exact.
    case slidingWindow
    /// Calls a hundred commands.
    case loop

    var text: String {
        switch self {
        case .release:
            "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
        case .fixedWindow:
            "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end return n"
        case .slidingWindow:
            "local time = redis.call('TIME') "
                + "local now = time[1] * 1000 + math.floor(time[2] / 1000) "
                + "local window = math.floor(now / ARGV[1]) "
                + "local before = redis.call('GET', KEYS[1] .. window - 1) or 0 "
                + "local count = redis.call('GET', KEYS[1] .. window) or 0 "
                + "if before * (1 - now % ARGV[1] / ARGV[1]) + count + 1 > tonumber(ARGV[2]) then return 0 end "
                + "redis.call('INCR', KEYS[1] .. window) redis.call('PEXPIRE', KEYS[1] .. window, 2 * ARGV[1]) return 1"
        case .loop: "for i = 1, 100 do redis.call('SET', KEYS[1], ARGV[1]) end return 1"
        }
    }

    /// The SHA-1 of ``text``, as the server answers it.
    var name: String {
        switch self {
        case .release: "6fbe84d1140fd2047394924af9d845b83c070bec"
        case .fixedWindow: "48c498783e0713464295b58efbb06f20970fe481"
        case .slidingWindow: "4acf86ef97645fbd49a67054d6e7ecb64fcbf825"
        case .loop: "52925013a6a1048ae122151b040957d951a0d990"
        }
    }
}
