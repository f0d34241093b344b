import Keyspace
import RESP

/// The arguments of `STREAM.SET` behind the key. What isn't named stays as it is.
struct StreamSettings {
    private(set) var retention: StreamRetention
    /// Where the group is named that is to be a work queue.
    private(set) var groupIndex: Int?
    private(set) var queue = WorkQueueSettings()
    /// `PARTITIONS count BY field`: where it is, and what it says.
    private(set) var partitions: (index: Int, count: Int, field: [UInt8])?

    private static let nameByteLimit = 1 << 10
    private static let largest: Int64 = 1 << 53

    /// - Parameters:
    ///   - request: The request.
    ///   - retention: What is set at present.
    ///   - findQueue: The present settings of the group with a name; `nil` where it isn't a work queue.
    /// - Throws: What is wrong with the arguments.
    init(
        parsing request: borrowing Request, _ retention: StreamRetention,
        findQueue: (Span<UInt8>) -> WorkQueueSettings?
    ) throws(CommandError) {
        guard request.count > 2 else { throw .wrongArgumentCount("stream.set") }
        self.retention = retention
        var index = 2
        while index < request.count {
            if request[index].equalsIgnoringCase("group") {
                guard index + 1 < request.count, groupIndex == nil else { throw .syntax }
                let name = request[index + 1]
                guard 1...Self.nameByteLimit ~= name.count else {
                    throw CommandError(
                        "ERR the group's name must have 1 to \(Self.nameByteLimit) bytes")
                }
                groupIndex = index + 1
                queue = findQueue(name) ?? queue
                index += 2
            } else if request[index].equalsIgnoringCase("partitions") {
                try takePartitions(request, index)
                index += 4
            } else if let next = try takeOfStream(request, index) {
                index = next
            } else if let next = try takeOfGroup(request, index) {
                guard groupIndex != nil else {
                    let word = String(decoding: request.copy(index), as: UTF8.self)
                    throw CommandError("ERR \(word) is set of a group: GROUP comes before it")
                }
                index = next
            } else {
                throw .unrecognizedOption(request[index], of: "STREAM.SET")
            }
        }
    }

    private mutating func takePartitions(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) {
        guard partitions == nil, index + 3 < request.count,
            request[index + 2].equalsIgnoringCase("by")
        else { throw .syntax }
        let count = try request[index + 1].number(
            "PARTITIONS", in: 1...Int64(StreamSharding.partitionLimit))
        guard 1...Self.nameByteLimit ~= request[index + 3].count else {
            throw CommandError(
                "ERR the field of PARTITIONS must have 1 to \(Self.nameByteLimit) bytes")
        }
        partitions = (index, Int(count), request.copy(index + 3))
    }

    private mutating func takeOfStream(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Int? {
        let word = request[index]
        guard index + 1 < request.count else { return nil }
        let value = request[index + 1]
        if word.equalsIgnoringCase("maxlen") {
            retention.mostEntries = try value.number("MAXLEN", in: 0...Self.largest)
        } else if word.equalsIgnoringCase("maxage") {
            retention.longestAge = try value.duration("MAXAGE", from: 0)
        } else if word.equalsIgnoringCase("keep") {
            guard value.equalsIgnoringCase("all") || value.equalsIgnoringCase("unacked") else {
                throw CommandError("ERR KEEP must be ALL or UNACKED")
            }
            retention.removesDone = value.equalsIgnoringCase("unacked")
        } else {
            return nil
        }
        return index + 2
    }

    private mutating func takeOfGroup(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Int? {
        let word = request[index]
        guard index + 1 < request.count else { return nil }
        let value = request[index + 1]
        if word.equalsIgnoringCase("ackwait") {
            queue.acknowledgementTime = try value.duration("ACKWAIT", from: 0)
        } else if word.equalsIgnoringCase("maxdeliver") {
            queue.mostDeliveries = try value.number("MAXDELIVER", in: 0...Self.largest)
        } else if word.equalsIgnoringCase("maxpending") {
            queue.mostPending = try value.number("MAXPENDING", in: 0...Self.largest)
        } else {
            guard index + 2 < request.count else { return nil }
            return try takePair(word, value, request[index + 2]) ? index + 3 : nil
        }
        return index + 2
    }

    private mutating func takePair(
        _ word: Span<UInt8>, _ first: Span<UInt8>, _ second: Span<UInt8>
    ) throws(CommandError) -> Bool {
        if word.equalsIgnoringCase("backoff") {
            queue.firstBackoff = try first.duration("BACKOFF", from: 0)
            queue.longestBackoff = try second.duration(
                "the longest BACKOFF", from: queue.firstBackoff)
        } else if word.equalsIgnoringCase("rate") {
            queue.rate = try first.number("RATE", in: 0...Self.largest)
            queue.ratePeriod = try second.duration(
                "the period of RATE", from: queue.rate == 0 ? 0 : 1)
        } else if word.equalsIgnoringCase("perkey") {
            guard 1...Self.nameByteLimit ~= first.count else {
                throw CommandError(
                    "ERR the field of PERKEY must have 1 to \(Self.nameByteLimit) bytes")
            }
            queue.mostOfKey = try second.number("PERKEY", in: 0...Self.largest)
            queue.keyField = queue.mostOfKey == 0 ? [] : [UInt8](copying: first)
        } else {
            return false
        }
        return true
    }
}
