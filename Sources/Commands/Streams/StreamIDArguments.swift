import Keyspace
import RESP

/// How commands read IDs of streams' entries (Redis: `streamGenericParseIDOrReply`).
extension StreamID {
    /// Reads `ms-seq`, or `ms` alone, which `sequence` completes.
    ///
    /// - Throws: The error to answer.
    package init(argument text: Span<UInt8>, sequence: UInt64 = 0) throws(CommandError) {
        guard let id = StreamID(text, sequence: sequence) else { throw .invalidStreamID }
        self = id
    }

    /// The same; `nil` when `text` is no ID.
    package init?(_ text: Span<UInt8>, sequence: UInt64 = 0) {
        guard text.count <= Self.textByteLimit else { return nil }
        var dash = 0
        while dash < text.count, text[dash] != UInt8(ascii: "-") { dash += 1 }
        guard let milliseconds = text.extracting(0..<dash).idNumber() else { return nil }
        guard dash < text.count else {
            self.init(milliseconds, sequence)
            return
        }
        guard let sequence = text.extracting(dash + 1..<text.count).idNumber() else { return nil }
        self.init(milliseconds, sequence)
    }

    /// A longer text is no ID, whatever zeros it begins with.
    private static let textByteLimit = 127

    // MARK: Ranges

    /// The first ID of a range: `-`, `+`, an ID, or one behind `(`, which is not in the range itself.
    package static func start(of text: Span<UInt8>) throws(CommandError) -> StreamID {
        guard isOpen(text) else { return try bound(text, sequence: 0) }
        guard let next = try StreamID(argument: text.extracting(1...)).next else {
            throw CommandError("ERR invalid start ID for the interval")
        }
        return next
    }

    /// The last ID of a range, as ``start(of:)``.
    package static func end(of text: Span<UInt8>) throws(CommandError) -> StreamID {
        guard isOpen(text) else { return try bound(text, sequence: .max) }
        let id = try StreamID(argument: text.extracting(1...), sequence: .max)
        guard let previous = id.previous else {
            throw CommandError("ERR invalid end ID for the interval")
        }
        return previous
    }

    private static func isOpen(_ text: Span<UInt8>) -> Bool {
        text.count > 1 && text[0] == UInt8(ascii: "(")
    }

    /// An ID, or `-` for the smallest, or `+` for the largest.
    package static func bound(_ text: Span<UInt8>, sequence: UInt64) throws(CommandError)
        -> StreamID
    {
        if text.is("-") { return smallest }
        if text.is("+") { return largest }
        return try StreamID(argument: text, sequence: sequence)
    }
}

extension Span<UInt8> {
    /// Whether this is one character only.
    package func `is`(_ character: Unicode.Scalar) -> Bool {
        count == 1 && self[0] == UInt8(ascii: character)
    }

    /// One of the two numbers of an ID, in decimal; zeros and a `+` may come first.
    fileprivate func idNumber() -> UInt64? {
        let start = count > 1 && self[0] == UInt8(ascii: "+") ? 1 : 0
        guard start < count else { return nil }
        var number: UInt64 = 0
        for index in start..<count {
            let digit = self[index] &- UInt8(ascii: "0")
            guard digit <= 9 else { return nil }
            // Up to 19 digits can't overflow.
            if count < 20 {
                number = number &* 10 &+ UInt64(digit)
                continue
            }
            let (product, overflow) = number.multipliedReportingOverflow(by: 10)
            let (sum, carry) = product.addingReportingOverflow(UInt64(digit))
            guard !overflow, !carry else { return nil }
            number = sum
        }
        return number
    }
}

extension CommandError {
    static let invalidStreamID = CommandError(
        "ERR Invalid stream ID specified as stream command argument")
}

extension Request {
    /// Checks that all arguments of `range` are IDs, so that a command can read them one by one while it
    /// changes something.
    package func checkStreamIDs(_ range: Range<Int>) throws(CommandError) {
        for index in range { _ = try StreamID(argument: self[index]) }
    }

    /// An argument that ``checkStreamIDs(_:)`` has looked at.
    package func streamID(_ index: Int) -> StreamID {
        guard let id = StreamID(self[index]) else {
            preconditionFailure("argument \(index) is no ID, and was not checked")
        }
        return id
    }
}
