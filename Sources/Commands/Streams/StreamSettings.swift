import Keyspace
import Primitives
import RESP

/// The arguments of `STREAM.SET` behind the key. What isn't named stays as it is.
package struct StreamSettings {
    package private(set) var retention: StreamRetention
    /// Where the group is named that is to be a work queue.
    package private(set) var groupIndex: Int?
    package private(set) var queue = WorkQueueSettings()
    /// `PARTITIONS count BY field`: where it is, and what it says.
    package private(set) var partitions: (index: Int, count: Int, field: [UInt8])?

    package private(set) var capture: CaptureRule?
    /// Where the prefix of `CAPTURE` is.
    package private(set) var prefixIndex: Int?
    /// Whether the request has `CAPTURE` or `NOCAPTURE`.
    package private(set) var namesCapture = false
    /// Whether the request has an option of ``FeatureVersion/streamOptions``.
    package private(set) var hasOptions = false

    private static let nameByteLimit = 1 << 10
    private static let largest: Int64 = 1 << 53

    /// - Parameters:
    ///   - request: The request.
    ///   - retention: What is set at present.
    ///   - capture: The present rule.
    ///   - featureVersion: Options of a higher feature version are unknown, as they are to an older release.
    ///   - findQueue: The present settings of the group with a name; `nil` where it isn't a work queue.
    /// - Throws: What is wrong with the arguments.
    package init(
        parsing request: borrowing Request, _ retention: StreamRetention,
        capture: CaptureRule? = nil, featureVersion: UInt16 = FeatureVersion.newest,
        findQueue: (Span<UInt8>) -> WorkQueueSettings?
    ) throws(CommandError) {
        guard request.count > 2 else { throw .wrongArgumentCount("stream.set") }
        (self.retention, self.capture) = (retention, capture)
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
                guard groupIndex != nil else { throw .beforeGroup(request[index]) }
                index = next
            } else if featureVersion >= FeatureVersion.streamOptions,
                let next = try takeCapture(request, index)
            {
                (index, hasOptions, namesCapture) = (next, true, true)
            } else if featureVersion >= FeatureVersion.streamOptions,
                let next = try takeOrder(request, index)
            {
                guard groupIndex != nil else {
                    throw CommandError("ERR FAIR, NOFAIR, PAUSE and RESUME must follow GROUP name")
                }
                (index, hasOptions) = (next, true)
            } else {
                throw .unrecognizedOption(request[index], of: "STREAM.SET")
            }
        }
        guard prefixIndex == nil || partitions == nil else { throw .shardedCapture }
    }

    /// Where the prefix is that a `STREAM.SET` asks to capture.
    static func prefixIndex(in request: borrowing Request) -> Int? {
        (try? Self(parsing: request, StreamRetention()) { _ in nil })?.prefixIndex
    }

    private mutating func takeCapture(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Int? {
        let word = request[index]
        if word.equalsIgnoringCase("nocapture") {
            guard prefixIndex == nil else { throw .syntax }
            capture = nil
            return index + 1
        }
        guard index + 1 < request.count else {
            if word.equalsIgnoringCase("capture") {
                throw CommandError("ERR CAPTURE needs a prefix")
            }
            return nil
        }
        let value = request[index + 1]
        if word.equalsIgnoringCase("capture") {
            guard prefixIndex == nil else {
                throw CommandError("ERR a stream captures one prefix: use a stream for each")
            }
            try setPrefix(request.copy(index + 1))
            prefixIndex = index + 1
            return index + 2
        }
        let isEvents = word.equalsIgnoringCase("events")
        guard isEvents || word.equalsIgnoringCase("values") else { return nil }
        // Permissions are checked for the prefix in the request.
        guard prefixIndex != nil else {
            throw CommandError("ERR \(isEvents ? "EVENTS" : "VALUES") must follow CAPTURE prefix")
        }
        if isEvents {
            let letters = String(decoding: request.copy(index + 1), as: UTF8.self)
            capture?.eventClasses = try EventClasses(captured: letters).rawValue
        } else {
            capture?.valueByteLimit = Int(
                try value.number("VALUES", in: 0...Int64(CaptureRule.largestValueByteLimit)))
        }
        return index + 2
    }

    private mutating func setPrefix(_ prefix: [UInt8]) throws(CommandError) {
        guard prefix.count <= Self.nameByteLimit else {
            throw CommandError(
                "ERR the prefix of CAPTURE must have at most \(Self.nameByteLimit) bytes")
        }
        guard prefix.last != UInt8(ascii: "*") else {
            throw CommandError("ERR CAPTURE takes a prefix, not a pattern: leave out the '*'")
        }
        capture = CaptureRule(
            prefix: prefix, eventClasses: capture?.eventClasses ?? EventClasses("A").rawValue,
            valueByteLimit: capture?.valueByteLimit ?? 0)
    }

    /// Takes `FAIR`, `NOFAIR`, `PAUSE` or `RESUME`.
    private mutating func takeOrder(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Int? {
        let word = request[index]
        if word.equalsIgnoringCase("fair"), index + 1 < request.count {
            guard 1...Self.nameByteLimit ~= request[index + 1].count else {
                throw CommandError(
                    "ERR the field of FAIR must have 1 to \(Self.nameByteLimit) bytes")
            }
            queue.fairField = request.copy(index + 1)
            return index + 2
        }
        if word.equalsIgnoringCase("nofair") {
            queue.fairField = []
        } else if word.equalsIgnoringCase("pause") || word.equalsIgnoringCase("resume") {
            queue.isPaused = word.equalsIgnoringCase("pause")
        } else {
            return nil
        }
        return index + 1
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

extension Request {
    /// The prefix that this `STREAM.SET` asks to capture.
    package var capturedPrefix: [UInt8]? { StreamSettings.prefixIndex(in: self).map { copy($0) } }

    /// Whether this `STREAM.SET` has an option of ``FeatureVersion/streamOptions``.
    package var hasStreamOptions: Bool {
        (try? StreamSettings(parsing: self, StreamRetention()) { _ in nil })?.hasOptions == true
    }

    /// Whether this `STREAM.SET` has `CAPTURE` or `NOCAPTURE`.
    package var namesCapture: Bool {
        (try? StreamSettings(parsing: self, StreamRetention()) { _ in nil })?.namesCapture == true
    }
}

extension CommandError {
    static let shardedCapture = CommandError("ERR a sharded stream can't capture events")

    /// The refusal of what could leave a capture stream without an ID for its next event.
    package static func notOfCaptureStreams(_ subject: String) -> CommandError {
        CommandError("ERR \(subject) can't be used with a stream that captures events")
    }

    fileprivate static func beforeGroup(_ option: Span<UInt8>) -> CommandError {
        let word = String(decoding: [UInt8](copying: option), as: UTF8.self)
        return CommandError("ERR \(word) is set of a group: GROUP comes before it")
    }
}
