import Commands
import Keyspace
import Primitives
import RESP

/// Some members of a sorted set that follow each other, as two arguments name them.
enum MemberRange {
    enum Kind { case rank, score, bytes }

    /// A place between two members.
    enum Bound {
        case start
        case end
        /// In front of the members with this score, or behind them.
        case score(Double, isBehind: Bool)
        case member([UInt8], isBehind: Bool)
    }

    case ranks(IndexRange)
    case between(Bound, Bound)

    init(_ kind: Kind, _ lower: Span<UInt8>, _ upper: Span<UInt8>) throws(CommandError) {
        switch kind {
        case .rank: self = .ranks(try IndexRange(lower, upper))
        case .score:
            self = .between(
                try Bound(score: lower, isUpper: false), try Bound(score: upper, isUpper: true))
        case .bytes:
            self = .between(
                try Bound(member: lower, isUpper: false), try Bound(member: upper, isUpper: true))
        }
    }

    func positions(in elements: Elements) -> Range<Int> {
        switch self {
        case .ranks(let range): return range.positions(among: elements.count)
        case .between(let lower, let upper):
            let start = lower.position(in: elements)
            return start..<max(start, upper.position(in: elements))
        }
    }
}

extension MemberRange.Bound {
    /// Reads `1.5`, `(1.5` or `-inf`.
    fileprivate init(score text: Span<UInt8>, isUpper: Bool) throws(CommandError) {
        let isExcluded = text.count > 0 && text[0] == UInt8(ascii: "(")
        let number = text.extracting(droppingFirst: isExcluded ? 1 : 0)
        var score = number.decimalInteger().map { Double($0) }
        if score == nil { score = DoubleText.read(number)?.value }
        guard let score, !score.isNaN else { throw CommandError("ERR min or max is not a float") }
        self = .score(score, isBehind: isExcluded != isUpper)
    }

    /// Reads `[a`, `(a`, `-` or `+`.
    fileprivate init(member text: Span<UInt8>, isUpper: Bool) throws(CommandError) {
        let rest = [UInt8](copying: text.extracting(droppingFirst: 1))
        switch text.count > 0 ? text[0] : 0 {
        case UInt8(ascii: "["): self = .member(rest, isBehind: isUpper)
        case UInt8(ascii: "("): self = .member(rest, isBehind: !isUpper)
        case UInt8(ascii: "-") where rest.isEmpty: self = .start
        case UInt8(ascii: "+") where rest.isEmpty: self = .end
        default: throw CommandError("ERR min or max not valid string range item")
        }
    }

    fileprivate func position(in elements: Elements) -> Int {
        switch self {
        case .start: 0
        case .end: elements.count
        case .score(let score, let isBehind): elements.count(below: score, orEqual: isBehind)
        case .member(let member, let isBehind):
            elements.count(below: member.span, orEqual: isBehind)
        }
    }
}

/// The arguments of `ZRANGE` and its like.
struct RangeQuery {
    private let range: MemberRange
    /// Where the reply begins.
    let end: End
    private(set) var withScores = false
    /// A negative count stands for all.
    private var limit = (offset: 0, count: -1)

    /// `form`: what the command's name says; then no option may say it.
    init(
        parsing request: borrowing Request, form: (MemberRange.Kind, End)? = nil,
        stores: Bool = false
    ) throws(CommandError) {
        let first = stores ? 3 : 2
        var (kind, end) = (form?.0, form?.1)
        var index = first + 2
        while index < request.count {
            let word = request[index]
            if !stores, word.equalsIgnoringCase("withscores") {
                withScores = true
            } else if index + 2 < request.count, word.equalsIgnoringCase("limit") {
                limit.offset = Int(try request[index + 1].integerArgument())
                limit.count = Int(try request[index + 2].integerArgument())
                index += 2
            } else if end == nil, word.equalsIgnoringCase("rev") {
                end = .last
            } else if kind == nil, word.equalsIgnoringCase("byscore") {
                kind = .score
            } else if kind == nil, word.equalsIgnoringCase("bylex") {
                kind = .bytes
            } else {
                throw .syntax
            }
            index += 1
        }
        let isByRank = kind ?? .rank == .rank
        if isByRank, limit.count != -1 {
            throw CommandError(
                "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or "
                    + "BYLEX")
        }
        if withScores, kind == .bytes {
            throw CommandError(
                "ERR syntax error, WITHSCORES not supported in combination with BYLEX")
        }
        let lower = end == .last && !isByRank ? 1 : 0
        range = try MemberRange(kind ?? .rank, request[first + lower], request[first + 1 - lower])
        self.end = end ?? .first
    }

    func positions(in elements: Elements) -> Range<Int> {
        let all = range.positions(in: elements)
        if case .ranks = range {
            return end == .first
                ? all : elements.count - all.upperBound..<elements.count - all.lowerBound
        }
        guard all.count > limit.offset, limit.offset >= 0 else { return 0..<0 }
        let rest = end == .first ? all.dropFirst(limit.offset) : all.dropLast(limit.offset)
        return limit.count < 0 ? rest : end.take(limit.count, of: rest)
    }
}
