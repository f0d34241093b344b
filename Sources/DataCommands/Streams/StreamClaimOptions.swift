import Commands
import Keyspace
import RESP

/// The arguments of `XCLAIM` behind the consumer.
struct StreamClaimOptions {
    /// For how long entries must be pending, in milliseconds.
    let idleTime: Int64
    /// Where the IDs are.
    let ids: Range<Int>
    /// When the entries count as delivered.
    private(set) var deliveryTime: Int64
    /// How often they count as delivered, if that is given.
    private(set) var deliveryCount: Int?
    /// Whether entries become pending that weren't.
    private(set) var isForced = false
    private(set) var justIDs = false
    /// The group has read up to this one, if that is more than it had.
    private(set) var lastID = StreamID.smallest
    private(set) var owner = DeliveryOwner.any

    init(
        parsing request: borrowing Request, now: Int64, correction: ClockCorrection,
        featureVersion: UInt16
    )
        throws(CommandError)
    {
        guard let idleTime = request[4].decimalInteger() else { throw .invalid("min-idle-time") }
        self.idleTime = max(idleTime, 0)
        var index = 5
        while index < request.count, StreamID(request[index]) != nil { index += 1 }
        ids = 5..<index
        deliveryTime = now
        while index < request.count {
            index = try takeOption(request, index, now, correction, featureVersion)
        }
        // Those of a client whose clock is ahead count as now.
        if !(0...now ~= deliveryTime) { deliveryTime = now }
    }

    private mutating func takeOption(
        _ request: borrowing Request, _ index: Int, _ now: Int64, _ correction: ClockCorrection,
        _ featureVersion: UInt16
    ) throws(CommandError) -> Int {
        let word = request[index]
        if word.equalsIgnoringCase("force") {
            isForced = true
            return index + 1
        }
        if word.equalsIgnoringCase("justid") {
            justIDs = true
            return index + 1
        }
        guard index + 1 < request.count else { throw .unrecognizedOption(word, of: "XCLAIM") }
        let value = request[index + 1]
        if word.equalsIgnoringCase("idle") {
            guard let time = value.decimalInteger() else { throw .invalid("IDLE option") }
            deliveryTime = now &- time
        } else if word.equalsIgnoringCase("time") {
            guard let time = value.decimalInteger() else { throw .invalid("TIME option") }
            deliveryTime = time < 0 ? time : max(0, correction.stamp(of: time))
        } else if word.equalsIgnoringCase("retrycount") {
            guard let count = value.decimalInteger() else { throw .invalid("RETRYCOUNT option") }
            deliveryCount = count < 0 ? nil : Int(count)
        } else if word.equalsIgnoringCase("lastid") {
            lastID = try StreamID(argument: value)
        } else if let named = try DeliveryOwner.parse(
            request, at: index, featureVersion: featureVersion)
        {
            owner = named
            return index + named.wordCount
        } else {
            throw .unrecognizedOption(word, of: "XCLAIM")
        }
        return index + 2
    }
}

/// The arguments of `XAUTOCLAIM` behind the consumer.
struct StreamWalkOptions {
    /// For how long entries must be pending, in milliseconds.
    let idleTime: Int64
    let start: StreamID
    /// The most entries that are claimed or found to be gone.
    private(set) var count = 100
    private(set) var justIDs = false

    init(parsing request: borrowing Request) throws(CommandError) {
        guard let idleTime = request[4].decimalInteger() else {
            throw .invalid("min-idle-time", of: "XAUTOCLAIM")
        }
        self.idleTime = max(idleTime, 0)
        start = try StreamID.start(of: request[5])
        var index = 6
        while index < request.count {
            if request[index].equalsIgnoringCase("count"), index + 1 < request.count {
                guard let count = request[index + 1].decimalInteger(),
                    1...Int64.max / 16 ~= count
                else { throw CommandError("ERR COUNT must be > 0") }
                self.count = Int(count)
                index += 2
            } else if request[index].equalsIgnoringCase("justid") {
                justIDs = true
                index += 1
            } else {
                throw .syntax
            }
        }
    }
}

extension CommandError {
    fileprivate static func invalid(
        _ argument: String, of command: String = "XCLAIM"
    ) -> CommandError {
        CommandError("ERR Invalid \(argument) argument for \(command)")
    }
}
