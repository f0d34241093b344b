import Commands
import Keyspace
import RESP

/// The arguments of `RESTORE` behind the payload.
struct RestoreOptions {
    private(set) var replaces = false
    private var isAbsolute = false
    private var idleSeconds: Int64?
    private var frequency: UInt8?

    init(parsing request: borrowing Request) throws(CommandError) {
        var index = 4
        while index < request.count {
            let word = request[index]
            index += 1
            if word.equalsIgnoringCase("replace") {
                replaces = true
            } else if word.equalsIgnoringCase("absttl") {
                isAbsolute = true
            } else if word.equalsIgnoringCase("idletime"), index < request.count, frequency == nil {
                idleSeconds = try request[index].integerArgument()
                guard idleSeconds ?? 0 >= 0 else {
                    throw CommandError("ERR Invalid IDLETIME value, must be >= 0")
                }
                index += 1
            } else if word.equalsIgnoringCase("freq"), index < request.count, idleSeconds == nil {
                frequency = UInt8(exactly: try request[index].integerArgument())
                guard frequency != nil else {
                    throw CommandError("ERR Invalid FREQ value, must be >= 0 and <= 255")
                }
                index += 1
            } else {
                throw .syntax
            }
        }
    }

    func use(now: Int64) -> KeyUse {
        KeyUse(at: now, idleSeconds: idleSeconds ?? 0, frequency: frequency)
    }

    /// The deadline that the argument `ttl` stands for; it may have passed.
    func deadline(_ ttl: Span<UInt8>, now: Int64, correction: ClockCorrection) throws(CommandError)
        -> Int64
    {
        let time = try ttl.integerArgument()
        guard time >= 0 else { throw CommandError("ERR Invalid TTL value, must be >= 0") }
        if time == 0 { return Keyspace.noDeadline }
        return try Expiration.deadline(
            time, .milliseconds, !isAbsolute, command: "restore", now: now, correction: correction)
    }
}
