import Commands
import Keyspace
import Primitives
import RESP

/// A command that concerns several shards, and is done as subrequests to them.
///
/// The subrequests belong to a session without a socket. It is treated as a standalone client, and their
/// replies collect in its output.
struct Split: Sendable {
    /// The session that carries the subrequests; or several, each with one that may wait: the first that is answered
    /// counts.
    let sessions: [SessionReference]
    /// The client's reply.
    let ticket: ReplyTicket
    let rule: Rule
    /// The command's row in the ``DispatchTable``.
    let row: Int
    /// Whether its session may serve another command afterwards.
    var reusesSession = false

    /// How the command's reply is made from those of the subrequests.
    enum Rule: Sendable {
        /// `OK`, if every subrequest succeeded.
        case allOK
        /// The sum of the replies, which say how much was changed.
        case changes
        /// The sum of the replies, which say how much was found.
        case sum
        /// Arrays, one behind the other.
        case concatenation
        /// One array of the values of all keys. For each value of the replies: its position in that array.
        case values([Int])
        /// One key of all shards, as for `RANDOMKEY`: each shard says how many keys it has and names one, and
        /// each key has the same chance.
        case oneOf(SeededGenerator)
        /// A page of `SCAN`, from the shard that has these slots.
        case page(ClosedRange<SlotID>)
        /// `OK`: the connection watches these keys from now on.
        case watch([[UInt8]], at: KeyLocation)
        /// The only reply, as it is.
        case same
        /// The partitions of a sharded stream are asked, until the command has its reply.
        case partitions(PartitionWork)

        /// Whether subrequests that are done stay done when others fail.
        var isWrite: Bool {
            switch self {
            case .allOK, .changes: true
            case .sum, .concatenation, .values, .oneOf, .page, .watch, .same, .partitions: false
            }
        }

        /// Whether it may take as long as it likes.
        var mayWait: Bool {
            switch self {
            case .same: true
            case .partitions(let work): if case .awaitOne = work.step { true } else { false }
            default: false
            }
        }
    }
}

/// A command that must reach all shards, and how many there were when its subrequests were made.
struct Coverage: Sendable {
    let client: SessionReference
    /// The number of its reply.
    let sequence: UInt64
    let request: [UInt8]
    var shardCount: Int
}

/// A part of a command that concerns one shard.
struct Subrequest: Sendable {
    var location: KeyLocation
    var words: [[UInt8]]
}

/// A command on a sharded stream.
struct PartitionWork: Sendable {
    /// What the partitions were asked last.
    var step: PartitionStep
    /// The client's request, and where the stream's own key is.
    let request: [UInt8]
    let location: KeyLocation
    let keyIndex: Int
    /// How long the subrequests have taken on this loop.
    var nanoseconds: UInt64 = 0

    /// What comes next.
    ///
    /// - Parameters:
    ///   - output: Of the session that was answered.
    ///   - place: Its place among those that were asked.
    ///   - now: The time.
    /// - Returns: The next step.
    func next(_ output: [UInt8], from place: Int, now: Instant) -> PartitionStep {
        var replies: [Reply] = []
        var position = 0
        while position < output.count {
            guard let reply = try? ReplyDecoder.decode(output.span, at: &position) else {
                preconditionFailure("a reply at \(position) of a subrequest can't be read")
            }
            replies.append(reply)
        }
        return switch step {
        case .ask(_, let then): then(replies, now.wholeMilliseconds)
        case .awaitOne(_, let then): then(place, replies.first ?? .null, now.wholeMilliseconds)
        case .answer, .end, .pass, .startAgain: step
        }
    }
}

/// The replies in the output of a split's session.
struct SubrequestReplies {
    private let output: [UInt8]
    /// Where each is, in order.
    private let replies: [Range<Int>]

    /// - Parameter output: Whole replies.
    init(_ output: [UInt8]) {
        self.output = output
        var start = 0
        var replies: [Range<Int>] = []
        replies.reserveCapacity(16)
        while start < output.count {
            let end = Self.end(of: output, at: start)
            replies.append(start..<end)
            start = end
        }
        self.replies = replies
    }

    /// The error that the command is answered with; `nil` if every subrequest succeeded. Some subrequests of
    /// a write may be done though others failed.
    func error(isWrite: Bool) -> String? {
        let errors = replies.filter { output[$0.lowerBound] == UInt8(ascii: "-") }
        guard let first = errors.first else { return nil }
        let isUncertain = errors.contains { output[$0].starts(with: "-UNCERTAIN".utf8) }
        guard isWrite, isUncertain || errors.count < replies.count else {
            return String(
                decoding: output[first.lowerBound + 1..<first.upperBound - 2], as: UTF8.self)
        }
        return CommandError.partlyDone.text
    }

    /// The sum of replies that are numbers.
    var sum: Int64 { replies.reduce(0) { $0 + Int64(Self.number(of: output, at: $1.lowerBound)) } }

    var count: Int { replies.count }

    /// Whether their session has met no failure, and holds no large buffers.
    var areSmallSuccesses: Bool {
        replies.count <= 256 && output.count <= 64 << 10 && error(isWrite: false) == nil
    }

    /// Draws one of several replies. They come in pairs of a number and a reply: the number is the chance of
    /// the reply. `nil` when all replies are null.
    func draw(from generator: inout SeededGenerator) -> [UInt8]? {
        var drawn: Range<Int>?
        var total = 0
        for index in stride(from: 0, to: replies.count - 1, by: 2)
        where !Self.isNull(output, at: replies[index + 1].lowerBound) {
            let weight = max(1, Self.number(of: output, at: replies[index].lowerBound))
            total += weight
            if generator.below(total) < weight { drawn = replies[index + 1] }
        }
        return drawn.map { [UInt8](output[$0]) }
    }

    /// The elements of all arrays together: how many there are, and their bytes.
    var elements: (count: Int, bytes: [UInt8]) {
        var count = 0
        var bytes: [UInt8] = []
        for reply in replies {
            count += Self.number(of: output, at: reply.lowerBound)
            bytes.append(
                contentsOf: output[Self.body(of: output, at: reply.lowerBound)..<reply.upperBound])
        }
        return (count, bytes)
    }

    /// The elements of all arrays, at the positions that `order` gives them.
    func elements(inOrder order: [Int]) -> [UInt8] {
        var ranges = [Range<Int>](repeating: 0..<0, count: order.count)
        var targets = order.makeIterator()
        for reply in replies {
            var start = Self.body(of: output, at: reply.lowerBound)
            while start < reply.upperBound, let target = targets.next() {
                let end = Self.end(of: output, at: start)
                ranges[target] = start..<end
                start = end
            }
        }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(output.count)
        for range in ranges { bytes.append(copying: output.span.extracting(range)) }
        return bytes
    }

    /// The cursor of the only reply, a page of `SCAN`, and the array behind it.
    var page: (cursor: UInt64, keys: [UInt8]) {
        let start = Self.body(of: output, at: 0)
        let end = Self.end(of: output, at: start)
        let digits = output[Self.body(of: output, at: start)..<end - 2]
        return (UInt64(String(decoding: digits, as: UTF8.self)) ?? 0, [UInt8](output[end...]))
    }

    /// The bytes of the only reply, a string.
    var string: [UInt8] { [UInt8](output[Self.body(of: output, at: 0)..<output.count - 2]) }

    // MARK: The command's reply

    func write(by rule: Split.Rule, into writer: inout ReplyWriter) {
        if case .same = rule { return writer.raw(output) }
        if let error = error(isWrite: rule.isWrite) { return writer.error(error) }
        switch rule {
        case .allOK, .watch, .same, .partitions: writer.ok()
        case .changes, .sum: writer.integer(sum)
        case .concatenation:
            let elements = elements
            writer.array(elements.count)
            writer.raw(elements.bytes)
        case .values(let order):
            writer.array(order.count)
            writer.raw(elements(inOrder: order))
        case .oneOf(var generator):
            guard let drawn = draw(from: &generator) else { return writer.null() }
            writer.raw(drawn)
        case .page(let slots):
            let page = page
            var next = page.cursor
            if next == 0 || ScanCursor(rawValue: next).slot > slots.upperBound {
                let slot = Int(slots.upperBound.rawValue) + 1
                next = slot < SlotID.count ? ScanCursor(slot: SlotID(UInt16(slot))).rawValue : 0
            }
            writer.array(2)
            writer.bulk(String(next))
            writer.raw(page.keys)
        }
    }

    // MARK: Replies, as this node writes them

    static func number(of output: [UInt8], at start: Int) -> Int {
        Int(
            output.span.extracting(start + 1..<body(of: output, at: start) - 2).decimalInteger()
                ?? 0)
    }

    private static func isNull(_ output: [UInt8], at start: Int) -> Bool {
        output[start] == UInt8(ascii: "_")
            || output[start] == UInt8(ascii: "$") && number(of: output, at: start) < 0
    }

    /// Where the bytes behind the first line of the reply at `start` begin.
    static func body(of output: [UInt8], at start: Int) -> Int {
        var end = start
        while output[end] != UInt8(ascii: "\n") { end += 1 }
        return end + 1
    }

    /// Where the reply at `start` ends.
    static func end(of output: [UInt8], at start: Int) -> Int {
        let rest = body(of: output, at: start)
        switch output[start] {
        case UInt8(ascii: "$"), UInt8(ascii: "="):
            let byteCount = number(of: output, at: start)
            return byteCount < 0 ? rest : rest + byteCount + 2
        case UInt8(ascii: "*"), UInt8(ascii: "~"):
            let count = max(0, number(of: output, at: start))
            return (0..<count).reduce(rest) { end, _ in Self.end(of: output, at: end) }
        case UInt8(ascii: "%"):
            let count = 2 * number(of: output, at: start)
            return (0..<count).reduce(rest) { end, _ in Self.end(of: output, at: end) }
        default: return rest
        }
    }
}

extension Subrequest {
    init(_ request: PartitionRequest) {
        self.init(location: KeyLocation(sharded: request.slot), words: request.words)
    }
}
