import Primitives
import RESP

/// Arguments that the commands on lists, sets and sorted sets share.
extension Span<UInt8> {
    /// An integer from `least` on; `error` is what is said of anything else.
    func integer(from least: Int, else error: CommandError) throws(CommandError) -> Int {
        guard let number = decimalInteger(), number >= least else { throw error }
        return Int(number)
    }

    /// An integer whose sign may be turned.
    func signedCount() throws(CommandError) -> Int {
        let number = try integerArgument()
        guard number > .min else {
            throw CommandError(
                "ERR value is out of range, value must between \(-Int64.max) and \(Int64.max)")
        }
        return Int(number)
    }

    /// A score or a weight: infinite ones too, but none that only becomes infinite or 0 by rounding.
    func score(else error: CommandError = .notFloat) throws(CommandError) -> Double {
        if let number = decimalInteger() { return Double(number) }
        guard count > 0, self[0] > UInt8(ascii: " "), let read = DoubleText.read(self),
            !read.value.isNaN, !(read.isOutOfRange && (read.value == 0 || read.value.isInfinite))
        else { throw error }
        return read.value
    }

    /// A time-out in seconds, as milliseconds; 0 stands for none.
    func timeout() throws(CommandError) -> Int64 {
        let seconds = try score(else: CommandError("ERR timeout is not a float or out of range"))
        let milliseconds = (seconds * 1000).rounded(.up)
        guard milliseconds >= 0 else { throw CommandError("ERR timeout is negative") }
        guard milliseconds < 0x1p62 else { throw CommandError("ERR timeout is out of range") }
        return Int64(milliseconds)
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
    static let notPositive = CommandError("ERR value is out of range, must be positive")
    static let noCount = CommandError("ERR count should be greater than 0")
    static let noKeyCount = CommandError("ERR numkeys should be greater than 0")
    static let negativeLimit = CommandError("ERR LIMIT can't be negative")
}
