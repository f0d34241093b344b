import Commands
import RESP

/// The arguments of `LOCK.ACQUIRE` and `LOCK.RENEW`.
struct LockArguments {
    /// For how long the owner holds the lock from now on, in milliseconds.
    private(set) var milliseconds: Int64 = 0
    /// How many holders, itself included, the owner can live with.
    private(set) var limit: UInt32 = 1
    /// How long to wait for the lock; 0: for ever, `nil`: not at all.
    private(set) var waitMilliseconds: Int64?

    private static let ownerByteLimit = 1 << 10
    /// The most holders that a lock can have at a time.
    private static let holderLimit: Int64 = 10_000

    init(parsing request: borrowing Request) throws(CommandError) {
        guard 1...Self.ownerByteLimit ~= request[2].count else {
            throw CommandError("ERR owner must have 1 to \(Self.ownerByteLimit) bytes")
        }
        var index = 3
        while index < request.count {
            guard index + 1 < request.count else { throw .syntax }
            let (word, value) = (request[index], request[index + 1])
            if word.equalsIgnoringCase("px") {
                milliseconds = try value.duration("PX")
            } else if word.equalsIgnoringCase("limit") {
                limit = UInt32(try value.number("LIMIT", in: 1...Self.holderLimit))
            } else if word.equalsIgnoringCase("block") {
                waitMilliseconds = try value.duration("BLOCK", from: 0)
            } else {
                throw .syntax
            }
            index += 2
        }
        guard milliseconds > 0 else { throw .syntax }
    }
}
