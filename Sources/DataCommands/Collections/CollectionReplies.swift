import Commands
import Keyspace
import Primitives
import RESP

/// Whether, and how, members are answered with their scores.
enum ScoreLayout {
    case without
    /// Member, score, member, score.
    case flat
    /// An array for each member and its score.
    case pairs

    /// The work of writing one member, beside its bytes.
    var work: Int { self == .without ? ExecutionContext.workOfReplyItem : 256 }

    /// What `WITHSCORES` asks for, if it is given.
    init(withScores: Bool, _ version: RESPVersion) {
        self = !withScores ? .without : version == .two ? .flat : .pairs
    }
}

extension ReplyWriter {
    /// With the digits of Redis 7.0; null for none.
    mutating func score(_ score: Double?) {
        if isDiscarding { return }
        guard let score else { return null() }
        if let whole = Int64(exactly: score), whole.magnitude < 1 << 53 {
            let text = DecimalText(whole)
            double(text.bytes)
        } else {
            let text = DoubleText.write(score)
            double(text.span)
        }
    }

    /// Begins an array of so many members.
    mutating func array(_ count: Int, _ layout: ScoreLayout) {
        array(layout == .flat ? 2 * count : count)
    }

    mutating func member(_ member: Span<UInt8>, _ score: Double, _ layout: ScoreLayout) {
        if layout == .pairs { array(2) }
        bulk(member)
        if layout != .without { self.score(score) }
    }

    /// Writes the elements at `positions`, from one end on, and nothing in front of them.
    mutating func each(
        of elements: Elements, at positions: Range<Int>, from end: End = .first,
        _ layout: ScoreLayout = .without
    ) {
        if isDiscarding { return }
        elements.forEach(at: positions, isReversed: end == .last) { element, score in
            member(element, score, layout)
            return !isTooLong
        }
    }
}

extension ExecutionContext {
    /// Announces and writes the elements at `positions`.
    @inline(__always)
    mutating func write(
        _ elements: Elements, at positions: Range<Int>, from end: End = .first,
        _ layout: ScoreLayout = .without, to reply: inout ReplyWriter
    ) throws(CommandError) {
        // One element is like a string that `GET` reads.
        guard positions.count > 1 else {
            let limit = reply.byteLimit
            if inlineWork < Self.inlineValueByteLimit {
                reply.byteLimit = min(limit, reply.buffer.count &+ Self.inlineValueByteLimit)
            }
            reply.each(of: elements, at: positions, from: end, layout)
            return try didReply(&reply, restoring: limit)
        }
        let limit = try willReply(&reply, work: positions.count &* layout.work)
        reply.each(of: elements, at: positions, from: end, layout)
        try didReply(&reply, restoring: limit)
    }
}
