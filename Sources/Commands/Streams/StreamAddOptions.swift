import Keyspace
import RESP

/// The arguments of `XADD` and `XTRIM` behind the key: options, and of `XADD` the ID.
package struct StreamAddOptions {
    package enum Command {
        case xadd
        case xtrim
    }

    /// The ID of a new entry, as the request has it.
    package enum NewID {
        /// `*`
        case automatic
        /// `ms-*`
        case ofTime(UInt64)
        case given(StreamID)

        var isAutomatic: Bool {
            if case .automatic = self { true } else { false }
        }

        /// The ID, which must be greater than the stream's last one and leave room for the scheduled entries: if one is
        /// due that isn't in the stream yet, the clock stands still for new IDs until it is.
        package func next(in stream: borrowing Stream, now: Int64) throws(CommandError) -> StreamID
        {
            guard isAutomatic || !stream.isCapturing else {
                throw .notOfCaptureStreams("an explicit ID")
            }
            let last = stream.lastID
            guard let following = last.next else {
                throw CommandError(
                    "ERR The stream has exhausted the last possible ID, unable to add more items")
            }
            var id: StreamID
            switch self {
            case .automatic:
                id = stream.nextID(now: now) ?? following
            case .ofTime(let time):
                let isNext = time == last.milliseconds && last.sequence < .max
                id = isNext ? following : StreamID(time, 0)
            case .given(let given): id = given
            }
            guard id > last else {
                throw CommandError(
                    "ERR The ID specified in XADD is equal or smaller than the target stream "
                        + "top item")
            }
            try stream.checkLeavesSchedule(id)
            return id
        }
    }

    package private(set) var trimming = StreamTrimming()
    package private(set) var createsStream = true
    /// Where the producer is named, whose entry is to be added once only.
    package private(set) var producerIndex: Int?
    /// `IDMPAUTO`: the entry's fields tell whether it was added before, and not an ID behind the producer.
    private var isKnownByFields = false
    package private(set) var id = NewID.automatic
    /// When the entry is to enter the stream; `nil`: at once.
    private var due: EntryTime?
    /// Where the ID is; the fields come behind it.
    private(set) var idIndex = 2
    private var removalLimit: Int64?
    private var hasReferences = false

    package init(
        parsing request: borrowing Request, _ command: Command, nodeSize: StreamNodeSize = .standard
    ) throws(CommandError) {
        // The usual request has no options.
        if command == .xadd, request[2].is("*") {
            try checkEntry(request)
            return
        }
        while idIndex < request.count {
            if command == .xadd, request[idIndex].is("*") { break }
            guard let next = try takeOption(request, idIndex, command) else {
                guard command == .xadd else { throw .syntax }
                id = try Self.newID(request[idIndex])
                break
            }
            idIndex = next
        }
        trimming.nodeSize = nodeSize
        try checkTrimming(command)
        if command == .xadd { try checkEntry(request) }
    }

    package var hasTime: Bool { due != nil }

    /// When the entry enters the stream, on the stream's clock; `nil`: now.
    package func due(from present: ScheduleTime) -> Int64? {
        switch due {
        case nil: nil
        case .after(let milliseconds): present.time(after: milliseconds)
        case .at(let time): present.time(at: time)
        }
    }

    /// Whether entries may have to go.
    package var trims: Bool {
        if case .none = trimming.limit { false } else { true }
    }

    /// Where the names of the fields are, each with its value behind it.
    package func fieldIndices(of request: borrowing Request) -> StrideTo<Int> {
        stride(from: idIndex + 1, to: request.count, by: 2)
    }

    private func checkEntry(_ request: borrowing Request) throws(CommandError) {
        if producerIndex != nil, !id.isAutomatic {
            throw CommandError(
                "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs")
        }
        if due != nil, !id.isAutomatic {
            throw CommandError(
                "ERR syntax error, DELAY/AT can be used only with auto-generated IDs")
        }
        let count = request.count - idIndex - 1
        guard count >= 2, count % 2 == 0 else { throw .wrongArgumentCount("xadd") }
        if case .given(.smallest) = id {
            throw CommandError("ERR The ID specified in XADD must be greater than 0-0")
        }
    }

    /// What the producer's other entries are told from this one by.
    package func idempotentID(of request: borrowing Request) -> [UInt8] {
        guard let producerIndex else { return [] }
        guard isKnownByFields else { return request.copy(producerIndex + 1) }
        // Sums, since the order of the fields doesn't matter.
        var (first, second): (UInt64, UInt64) = (0, 0)
        for index in fieldIndices(of: request) {
            first &+= StreamFields.hash(of: request[index], request[index + 1], seed: 0)
            second &+= StreamFields.hash(of: request[index], request[index + 1], seed: 1)
        }
        return (0..<16).map {
            UInt8(truncatingIfNeeded: ($0 < 8 ? first : second) >> (UInt64($0 % 8) * 8))
        }
    }

    private static func newID(_ text: Span<UInt8>) throws(CommandError) -> NewID {
        let count = text.count
        guard count > 2, text[count - 1] == UInt8(ascii: "*"), text[count - 2] == UInt8(ascii: "-")
        else { return .given(try StreamID(argument: text)) }
        // Without the `-*`, there must be no other number.
        guard let time = StreamID(text.extracting(0..<count - 2), sequence: 0),
            StreamID(text.extracting(0..<count - 2), sequence: 1) != time
        else { throw .invalidStreamID }
        return .ofTime(time.milliseconds)
    }

    // MARK: Options

    /// Takes the option at `index`.
    ///
    /// - Returns: Where the next argument is; `nil` when there is no option at `index`.
    private mutating func takeOption(
        _ request: borrowing Request, _ index: Int, _ command: Command
    ) throws(CommandError) -> Int? {
        let word = request[index]
        let followingCount = request.count - index - 1
        if followingCount > 0 {
            if word.isKeyword("maxlen") {
                return try takeLimit(request, index + 1) { text throws(CommandError) in
                    let count = try text.integerArgument()
                    guard count >= 0 else {
                        throw CommandError("ERR The MAXLEN argument must be >= 0.")
                    }
                    return .count(Int(count))
                }
            }
            if word.isKeyword("minid") {
                return try takeLimit(request, index + 1) { text throws(CommandError) in
                    .id(try StreamID(argument: text))
                }
            }
            if word.isKeyword("limit") {
                let limit = try request[index + 1].integerArgument()
                guard limit >= 0 else { throw CommandError("ERR The LIMIT argument must be >= 0.") }
                removalLimit = limit
                return index + 2
            }
            if command == .xadd, let time = try EntryTime(request[index], request[index + 1]) {
                guard due == nil else {
                    throw CommandError("ERR syntax error, DELAY/AT specified multiple times")
                }
                due = time
                return index + 2
            }
        }
        if !hasReferences, let references = StreamReferences(word) {
            trimming.references = references
            hasReferences = true
            return index + 1
        }
        guard command == .xadd else { return nil }
        if word.equalsIgnoringCase("nomkstream") {
            createsStream = false
            return index + 1
        }
        return try takeIdempotence(request, index)
    }

    /// Takes `[=|~] threshold`.
    private mutating func takeLimit(
        _ request: borrowing Request, _ index: Int,
        _ parse: (Span<UInt8>) throws(CommandError) -> StreamTrimming.Limit
    ) throws(CommandError) -> Int {
        guard case .none = trimming.limit else {
            throw CommandError(
                "ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
        }
        var index = index
        if index + 1 < request.count, request[index].is("~") || request[index].is("=") {
            trimming.isApproximate = request[index].is("~")
            index += 1
        }
        trimming.limit = try parse(request[index])
        return index + 1
    }

    private mutating func takeIdempotence(
        _ request: borrowing Request, _ index: Int
    ) throws(CommandError) -> Int? {
        let isGiven = request[index].equalsIgnoringCase("idmp")
        guard isGiven || request[index].equalsIgnoringCase("idmpauto") else { return nil }
        let end = index + (isGiven ? 3 : 2)
        guard end <= request.count else { return nil }
        guard producerIndex == nil else {
            throw CommandError("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
        }
        let name = isGiven ? "IDMP" : "IDMPAUTO"
        guard request[index + 1].count > 0 else {
            throw CommandError("ERR syntax error, \(name) requires a non-empty producer ID")
        }
        guard !isGiven || request[index + 2].count > 0 else {
            throw CommandError("ERR syntax error, IDMP requires a non-empty idempotent ID")
        }
        producerIndex = index + 1
        isKnownByFields = !isGiven
        return end
    }

    /// Checks what belongs together, and sets how many entries may go.
    private mutating func checkTrimming(_ command: Command) throws(CommandError) {
        if case .none = trimming.limit {
            if let removalLimit, removalLimit != 0 {
                throw CommandError(
                    "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
            }
            guard command == .xadd else {
                throw CommandError(
                    "ERR syntax error, XTRIM must be called with a trimming strategy")
            }
        }
        guard let removalLimit else {
            if trimming.isApproximate { trimming.mostRemoved = trimming.nodeSize.removalLimit }
            return
        }
        guard trimming.isApproximate else {
            throw CommandError(
                "ERR syntax error, LIMIT cannot be used without the special ~ option")
        }
        trimming.mostRemoved = removalLimit == 0 ? nil : Int(removalLimit)
    }
}
