import Commands

/// Arguments that the commands on lists, sets and sorted sets share.
extension Span<UInt8> {
    /// An integer whose sign may be turned.
    func signedCount() throws(CommandError) -> Int {
        let number = try integerArgument()
        guard number > .min else {
            throw CommandError(
                "ERR value is out of range, value must between \(-Int64.max) and \(Int64.max)")
        }
        return Int(number)
    }
}

/// `start stop`, both included; negative ones count from the end.
struct IndexRange {
    private let start: Int
    private let stop: Int

    init(_ start: Span<UInt8>, _ stop: Span<UInt8>) throws(CommandError) {
        self.start = Int(try start.integerArgument())
        self.stop = Int(try stop.integerArgument())
    }

    /// Those that there are among `count` elements.
    func positions(among count: Int) -> Range<Int> {
        let first = max(start < 0 ? start + count : start, 0)
        let last = min(stop < 0 ? stop + count : stop, count - 1)
        return first <= last ? first..<last + 1 : 0..<0
    }
}

/// One of the two ends of a list or sorted set.
enum End {
    case first
    case last

    /// Reads `LEFT` or `RIGHT`; for a sorted set, `MIN` or `MAX`.
    init(_ word: Span<UInt8>, ofList: Bool = true) throws(CommandError) {
        if word.equalsIgnoringCase(ofList ? "left" : "min") {
            self = .first
        } else if word.equalsIgnoringCase(ofList ? "right" : "max") {
            self = .last
        } else {
            throw .syntax
        }
    }

    /// Up to `count` of `positions`, from this end.
    func take(_ count: Int, of positions: Range<Int>) -> Range<Int> {
        let count = min(count, positions.count)
        return self == .first
            ? positions.lowerBound..<positions.lowerBound + count
            : positions.upperBound - count..<positions.upperBound
    }
}

extension CommandError {
    static let noCount = CommandError("ERR count should be greater than 0")
    static let noKeyCount = CommandError("ERR numkeys should be greater than 0")
    static let negativeLimit = CommandError("ERR LIMIT can't be negative")
}
