import Keyspace
import Primitives
import RESP

/// The arguments of `XREAD` and `XREADGROUP`.
package struct StreamReadOptions {
    package enum Command {
        case xread
        case xreadgroup

        /// Where the keys are, as the command's row says it too. The options must end there: so the command
        /// never reads other keys than those by which the request came here.
        var keys: KeyPositions {
            self == .xread ? Self.xreadKeys : Self.xreadgroupKeys
        }

        private static let xreadKeys = KeyPositions(behind: "streams", first: 2)
        private static let xreadgroupKeys = KeyPositions(behind: "streams", first: 5)
    }

    /// The most entries of each stream.
    package private(set) var count = Int.max
    /// `MAXCOUNT` and `MAXSIZE`: the most entries and bytes of all streams together.
    private(set) var totalCount = Int.max
    private(set) var totalByteCount = Int.max
    /// How long to wait while there is nothing; 0: for ever, `nil`: not at all.
    package private(set) var waitMilliseconds: Int64?
    /// Where `BLOCK` is; of several the last one counts.
    private(set) var blockIndices: [Int] = []
    /// `CLAIM`: how long entries must be pending before they are taken from other consumers.
    package private(set) var claimedIdleTime: Int64?
    /// `NOACK`: entries don't become pending.
    package private(set) var needsNoAcknowledgement = false
    /// `WITHDELIVERY`: each entry ends with its delivery count and ``PendingEntry/deliveryToken``.
    package private(set) var namesDeliveries = false
    /// Where the group's name is; the consumer's is behind it.
    package private(set) var groupIndex = 0
    /// Where the keys are; the IDs are behind them, one for each.
    package private(set) var keys = 0..<0
    private let command: Command
    private let featureVersion: UInt16
    private var knowsTotals: Bool { featureVersion >= FeatureVersion.batchCommands }

    package init(
        parsing request: borrowing Request, _ command: Command,
        featureVersion: UInt16 = FeatureVersion.newest
    )
        throws(CommandError)
    {
        (self.command, self.featureVersion) = (command, featureVersion)
        var index = 1
        while keys.isEmpty {
            guard index < request.count else { throw .syntax }
            index = try takeOption(request, index)
        }
        if command == .xreadgroup, groupIndex == 0 {
            throw CommandError("ERR Missing GROUP option for XREADGROUP")
        }
        guard count <= totalCount || count == .max else {
            throw CommandError("ERR MAXCOUNT must be greater than or equal to COUNT")
        }
        if namesDeliveries, needsNoAcknowledgement {
            throw CommandError("ERR WITHDELIVERY can't be used with NOACK")
        }
        count = min(count, totalCount)
    }

    package var hasTotals: Bool { totalCount < .max || totalByteCount < .max }

    package var budget: StreamReadBudget {
        StreamReadBudget(
            count: totalCount, byteCount: totalByteCount,
            extraIntegerCount: (claimedIdleTime == nil ? 0 : 2) + (namesDeliveries ? 2 : 0))
    }

    /// Where the ID of the stream is whose key is at `index`.
    package func idIndex(ofKey index: Int) -> Int { index + keys.count }

    /// Takes the option at `index`; returns where the next one is.
    private mutating func takeOption(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Int {
        let word = request[index]
        let followingCount = request.count - index - 1
        if word.isKeyword("noack") {
            guard command == .xreadgroup else { throw .onlyForGroups("NOACK") }
            needsNoAcknowledgement = true
            return index + 1
        }
        guard followingCount > 0 else { throw .syntax }
        if word.isKeyword("streams") {
            try takeKeys(request, behind: index)
        } else if word.isKeyword("count") {
            let count = try request[index + 1].integerArgument()
            self.count = count > 0 ? Int(count) : .max
        } else if word.isKeyword("block") {
            blockIndices.append(index)
            waitMilliseconds = try Self.waitMilliseconds(request[index + 1])
        } else if word.isKeyword("claim") {
            guard command == .xreadgroup else { throw .onlyForGroups("CLAIM") }
            claimedIdleTime = try Self.idleTime(request[index + 1])
        } else if word.isKeyword("group"), followingCount > 1 {
            guard command == .xreadgroup else { throw .onlyForGroups("GROUP") }
            groupIndex = index + 1
            return index + 3
        } else if knowsTotals, word.equalsIgnoringCase("maxcount") {
            totalCount = try request[index + 1].integer(from: 1, else: .notPositive("MAXCOUNT"))
        } else if knowsTotals, word.equalsIgnoringCase("maxsize") {
            totalByteCount = try request[index + 1].integer(from: 1, else: .notPositive("MAXSIZE"))
        } else if command == .xreadgroup, featureVersion >= FeatureVersion.deliveryOwners,
            word.equalsIgnoringCase("withdelivery")
        {
            namesDeliveries = true
            return index + 1
        } else {
            throw .syntax
        }
        return index + 2
    }

    private mutating func takeKeys(
        _ request: borrowing Request, behind index: Int
    ) throws(CommandError) {
        guard (request.count - index) % 2 == 1 else {
            throw CommandError(
                "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be "
                    + "specified.")
        }
        guard let range = command.keys.range(in: request, after: 0), range.lowerBound == index + 1
        else { throw .syntax }
        keys = range
    }

    private static func waitMilliseconds(_ text: Span<UInt8>) throws(CommandError) -> Int64 {
        guard let milliseconds = text.decimalInteger() else {
            throw CommandError("ERR timeout is not an integer or out of range")
        }
        guard milliseconds >= 0 else { throw CommandError("ERR timeout is negative") }
        return milliseconds
    }

    private static func idleTime(_ text: Span<UInt8>) throws(CommandError) -> Int64 {
        guard let milliseconds = text.decimalInteger() else {
            throw CommandError("ERR min-idle-time is not an integer or out of range")
        }
        guard milliseconds >= 0 else {
            throw CommandError("ERR min-idle-time must be a positive integer")
        }
        return milliseconds
    }
}

extension CommandError {
    fileprivate static func notPositive(_ option: String) -> CommandError {
        CommandError("ERR \(option) must be a positive integer")
    }

    fileprivate static func onlyForGroups(_ option: String) -> CommandError {
        CommandError(
            "ERR The \(option) option is only supported by XREADGROUP. You called XREAD instead.")
    }
}

extension Request {
    /// Reads `[COUNT count]`, which may be there more than once.
    package func countOption(from start: Int) throws(CommandError) -> Int {
        var limit = Int.max
        var index = start
        while index < count {
            guard self[index].equalsIgnoringCase("count"), index + 1 < count else {
                throw .syntax
            }
            limit = Int(max(try self[index + 1].integerArgument(), 0))
            index += 2
        }
        return limit
    }
}
