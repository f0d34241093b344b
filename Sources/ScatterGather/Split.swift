import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// A command that concerns several shards, and is done as subrequests to them.
///
/// The subrequests belong to a session without a socket. It is treated as a standalone client, and their
/// replies collect in its output.
package struct Split: Sendable {
    /// The session that carries the subrequests; or several, each with one that may wait: the first that is answered
    /// counts.
    package let sessions: [SessionReference]
    /// The client's reply.
    package let ticket: ReplyTicket
    package let rule: Rule
    /// The command's row in the ``DispatchTable``.
    package let row: Int
    /// Whether its session may serve another command afterwards.
    package var reusesSession = false

    package init(
        sessions: [SessionReference], ticket: ReplyTicket, rule: Rule, row: Int,
        reusesSession: Bool = false
    ) {
        self.sessions = sessions
        self.ticket = ticket
        self.rule = rule
        self.row = row
        self.reusesSession = reusesSession
    }

    /// How the command's reply is made from those of the subrequests.
    package enum Rule: Sendable {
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
        package var isWrite: Bool {
            switch self {
            case .allOK, .changes: true
            case .sum, .concatenation, .values, .oneOf, .page, .watch, .same, .partitions: false
            }
        }

        /// Whether it may take as long as it likes.
        package var mayWait: Bool {
            switch self {
            case .same: true
            case .partitions(let work): if case .awaitOne = work.step { true } else { false }
            default: false
            }
        }
    }
}

/// A command that must reach all shards, and how many there were when its subrequests were made.
package struct Coverage: Sendable {
    package let client: SessionReference
    /// The number of its reply.
    package let sequence: UInt64
    package let request: [UInt8]
    package var shardCount: Int

    package init(client: SessionReference, sequence: UInt64, request: [UInt8], shardCount: Int) {
        self.client = client
        self.sequence = sequence
        self.request = request
        self.shardCount = shardCount
    }
}

/// A part of a command that concerns one shard.
package struct Subrequest: Sendable {
    package var location: KeyLocation
    package var words: [[UInt8]]

    package init(location: KeyLocation, words: [[UInt8]]) {
        self.location = location
        self.words = words
    }
}

/// A command on a sharded stream.
package struct PartitionWork: Sendable {
    /// What the partitions were asked last.
    package var step: PartitionStep
    /// The client's request, and where the stream's own key is.
    package let request: [UInt8]
    package let location: KeyLocation
    package let keyIndex: Int
    /// How long the subrequests have taken on this loop.
    package var nanoseconds: UInt64 = 0

    package init(step: PartitionStep, request: [UInt8], location: KeyLocation, keyIndex: Int) {
        self.step = step
        self.request = request
        self.location = location
        self.keyIndex = keyIndex
    }

    /// What comes next.
    ///
    /// - Parameters:
    ///   - output: Of the session that was answered.
    ///   - place: Its place among those that were asked.
    ///   - now: The time.
    /// - Returns: The next step.
    package func next(_ output: [UInt8], from place: Int, now: Instant) -> PartitionStep {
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

extension Subrequest {
    package init(_ request: PartitionRequest) {
        self.init(location: KeyLocation(sharded: request.slot), words: request.words)
    }
}

extension SubrequestReplies {
    package func write(by rule: Split.Rule, into writer: inout ReplyWriter) {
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
}
