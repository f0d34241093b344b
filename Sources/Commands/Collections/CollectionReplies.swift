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
