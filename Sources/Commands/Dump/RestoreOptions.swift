import Keyspace
import RESP

/// The arguments of `RESTORE` behind the payload. `IDLETIME` and `FREQ` are only checked: accesses are not tracked.
struct RestoreOptions {
    private(set) var replaces = false
    private var isAbsolute = false

    init(parsing request: borrowing Request) throws(CommandError) {
        var (hasIdleTime, hasFrequency) = (false, false)
        var index = 4
        while index < request.count {
            let word = request[index]
            index += 1
            if word.equalsIgnoringCase("replace") {
                replaces = true
            } else if word.equalsIgnoringCase("absttl") {
                isAbsolute = true
            } else if word.equalsIgnoringCase("idletime"), index < request.count, !hasFrequency {
                guard try request[index].integerArgument() >= 0 else {
                    throw CommandError("ERR Invalid IDLETIME value, must be >= 0")
                }
                hasIdleTime = true
                index += 1
            } else if word.equalsIgnoringCase("freq"), index < request.count, !hasIdleTime {
                guard try 0...255 ~= request[index].integerArgument() else {
                    throw CommandError("ERR Invalid FREQ value, must be >= 0 and <= 255")
                }
                hasFrequency = true
                index += 1
            } else {
                throw .syntax
            }
        }
    }

    /// The deadline that the argument `ttl` stands for; it may have passed.
    func deadline(_ ttl: Span<UInt8>, now: Int64) throws(CommandError) -> Int64 {
        let time = try ttl.integerArgument()
        guard time >= 0 else { throw CommandError("ERR Invalid TTL value, must be >= 0") }
        if time == 0 { return Keyspace.noDeadline }
        return try Expiration.deadline(
            time, .milliseconds, !isAbsolute, command: "restore", now: now)
    }
}
