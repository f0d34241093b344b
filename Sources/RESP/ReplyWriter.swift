package import Primitives

/// The protocol a connection speaks: RESP2 until `HELLO 3`.
package enum RESPVersion: UInt8, Sendable {
    case two = 2
    case three = 3
}

/// Writes replies in either version of RESP, appending to ``bytes``.
///
/// Aggregates are written as their header; the caller then writes as many elements as it said.
package struct ReplyWriter: ~Copyable, Sendable {
    package var bytes: [UInt8]
    package var version: RESPVersion
    /// Whether replies are thrown away: a follower applies without a client to answer.
    package private(set) var isDiscarding: Bool
    /// The most bytes that ``bytes`` may have. Otherwise a short request could fill the memory by asking
    /// for one large value many times.
    package var byteLimit = Int.max
    /// Whether a string was left out, because ``bytes`` would have grown beyond ``byteLimit``. Then
    /// ``replaceTooLong(by:)`` must end the reply.
    package private(set) var isTooLong = false
    /// Where the reply begins in ``bytes``.
    package private(set) var replyStart = 0
    /// How many bytes of the reply are written.
    package var replyByteCount: Int { bytes.count - replyStart }
    /// Whether the reply is an error.
    package var isError: Bool { replyStart < bytes.count && bytes[replyStart] == UInt8(ascii: "-") }
    /// Whether errors are counted. Not for the parts that a client's request was split into: what the
    /// client is answered counts.
    package private(set) var countsErrors = true
    /// How many errors have been written.
    package private(set) var errorCount = 0
    /// ``errorCount`` by error code, such as `WRONGTYPE`, since ``resetErrorCounts()``.
    package private(set) var errorCounts = SortedMap<String, Int>()

    package init(version: RESPVersion = .two, isDiscarding: Bool = false) {
        bytes = []
        self.version = version
        self.isDiscarding = isDiscarding
    }

    /// Begins a reply. All that belongs to the one before is replaced, so that nothing has to be reset.
    package mutating func begin(
        version: RESPVersion, isDiscarding: Bool = false, countsErrors: Bool = true
    ) {
        self.version = version
        self.isDiscarding = isDiscarding
        self.countsErrors = countsErrors
        replyStart = bytes.count
        isTooLong = false
    }

    /// Begins the reply after others' replies, which are in ``bytes`` already.
    package mutating func beginReply() { replyStart = bytes.count }

    /// Begins an element of the reply that an error, if there is one, replaces without the elements before it.
    ///
    /// - Returns: Where the reply begins, for ``endElements(of:)``.
    package mutating func beginElement() -> Int {
        let start = replyStart
        replyStart = bytes.count
        return start
    }

    /// The last element of the reply that begins at `start` is written.
    package mutating func endElements(of start: Int) { replyStart = start }

    // MARK: Hot path

    package mutating func ok() {
        if isDiscarding { return }
        let reply: InlineArray<5, UInt8> = [0x2B, 0x4F, 0x4B, 0x0D, 0x0A]
        bytes.append(copying: reply.span)
    }

    /// What a command is answered after `MULTI`.
    package mutating func queued() {
        if isDiscarding { return }
        let reply: InlineArray<9, UInt8> = [0x2B, 0x51, 0x55, 0x45, 0x55, 0x45, 0x44, 0x0D, 0x0A]
        bytes.append(copying: reply.span)
    }

    package mutating func null() {
        if isDiscarding { return }
        if version == .two { minusOne("$") } else { nullOfThree() }
    }

    /// The null that stands for a missing array: `*-1` in RESP2.
    package mutating func nullArray() {
        if isDiscarding { return }
        if version == .two { minusOne("*") } else { nullOfThree() }
    }

    private mutating func minusOne(_ type: Unicode.Scalar) {
        let reply: InlineArray<5, UInt8> = [UInt8(ascii: type), 0x2D, 0x31, 0x0D, 0x0A]
        bytes.append(copying: reply.span)
    }

    private mutating func nullOfThree() {
        bytes.append(UInt8(ascii: "_"))
        endLine()
    }

    package mutating func integer(_ value: Int64) { header(":", value) }

    package mutating func integer(_ value: Int) { header(":", Int64(value)) }

    package mutating func bulk(_ value: Span<UInt8>) {
        if isDiscarding { return }
        guard bytes.count + value.count <= byteLimit else {
            isTooLong = true
            return
        }
        if value.count >= largeByteCount { makeRoom(for: value.count) }
        bytes.append(bulk: value)
    }

    /// Has a reply of several large values copied less often than an array that doubles its size: all of it would be moved
    /// in one turn. Memory that isn't written to costs nothing.
    private mutating func makeRoom(for byteCount: Int) {
        let needed = bytes.count + byteCount + 64
        guard bytes.count >= largeByteCount, needed > bytes.capacity else { return }
        bytes.reserveCapacity(max(2 * needed, min(8 * needed, needed + mostSpareByteCount)))
    }

    package mutating func bulk(_ value: [UInt8]) { bulk(value.span) }

    package mutating func bulk(_ text: String) { bulk([UInt8](text.utf8).span) }

    // MARK: Aggregates

    package mutating func array(_ count: Int) { header("*", Int64(count)) }

    /// The header of `count` pairs: a map in RESP3, an array twice as long in RESP2.
    package mutating func map(_ count: Int) {
        if version == .two { array(count * 2) } else { header("%", Int64(count)) }
    }

    package mutating func set(_ count: Int) {
        if version == .two { array(count) } else { header("~", Int64(count)) }
    }

    package mutating func push(_ count: Int) {
        if version == .two { array(count) } else { header(">", Int64(count)) }
    }

    // MARK: Other types

    /// A status such as `+PONG`.
    package mutating func simple(_ text: String) { line("+", text) }

    /// An error: `text` begins with its code, as in `ERR syntax error`. CR and LF become spaces.
    package mutating func error(_ text: String) {
        if isDiscarding { return }
        if countsErrors { countError(text) }
        bytes.append(UInt8(ascii: "-"))
        for byte in text.utf8 { bytes.append(byte == 0x0D || byte == 0x0A ? 0x20 : byte) }
        endLine()
    }

    private mutating func countError(_ text: String) {
        errorCount += 1
        let code = String(text.prefix { $0 != " " })
        if errorCounts.count < errorCodeLimit || errorCounts[code] != nil {
            errorCounts[code, default: 0] += 1
        }
    }

    package mutating func resetErrorCounts() { errorCounts.removeAll() }

    /// Removes what has been written of the reply.
    package mutating func dropReply() {
        bytes.removeSubrange(replyStart...)
        isTooLong = false
    }

    /// Replaces a reply that is too long by an error.
    package mutating func replaceTooLong(by text: String) {
        isTooLong = false
        // Gives back the memory: most replies are short.
        var kept: [UInt8] = []
        kept.append(copying: bytes.span.extracting(0..<replyStart))
        bytes = kept
        error(text)
    }

    /// A number that RESP2 writes as a bulk string; `text` is its shortest exact form.
    package mutating func double(_ text: String) { double([UInt8](text.utf8).span) }

    package mutating func double(_ text: Span<UInt8>) {
        if version == .two || isDiscarding { return bulk(text) }
        bytes.append(UInt8(ascii: ","))
        bytes.append(copying: text)
        endLine()
    }

    package mutating func boolean(_ value: Bool) {
        if version == .two { integer(value ? 1 : 0) } else { line("#", value ? "t" : "f") }
    }

    /// Text in a form that a program shows as it is; `format` is three letters, such as `txt`.
    package mutating func verbatim(_ text: String, format: String = "txt") {
        if version == .two { return bulk(text) }
        if isDiscarding { return }
        let body = [UInt8](text.utf8)
        header("=", Int64(body.count + 4))
        bytes.append(contentsOf: "\(format):".utf8)
        bytes.append(contentsOf: body)
        endLine()
    }

    /// Bytes that are a whole reply already.
    package mutating func raw(_ reply: [UInt8]) {
        if !isDiscarding { bytes.append(contentsOf: reply) }
    }

    /// The same without a copy, if nothing is written yet; `reply` is empty then.
    package mutating func raw(taking reply: inout [UInt8]) {
        guard bytes.isEmpty, !isDiscarding else { return raw(reply) }
        swap(&bytes, &reply)
    }

    /// The same for bytes that are borrowed.
    package mutating func raw(_ reply: Span<UInt8>) {
        if !isDiscarding { bytes.append(copying: reply) }
    }

    /// A whole reply that was made elsewhere, under the rules for one that is written here. Empty if there was no room for it.
    package mutating func relay(_ reply: Span<UInt8>) {
        if isDiscarding { return }
        guard !reply.isEmpty, bytes.count + reply.count <= byteLimit else {
            isTooLong = true
            return
        }
        if countsErrors, reply[0] == UInt8(ascii: "-") {
            let line = reply.extracting(1..<reply.count - 2).extracting(first: 64)
            countError(String(decoding: [UInt8](copying: line), as: UTF8.self))
        }
        bytes.append(copying: reply)
    }

    private mutating func line(_ type: Unicode.Scalar, _ text: String) {
        if isDiscarding { return }
        bytes.append(UInt8(ascii: type))
        bytes.append(contentsOf: text.utf8)
        endLine()
    }

    private mutating func header(_ type: Unicode.Scalar, _ value: Int64) {
        if !isDiscarding { bytes.append(header: type, value) }
    }

    private mutating func endLine() {
        bytes.append(0x0D)
        bytes.append(0x0A)
    }
}

extension [UInt8] {
    /// Appends `value` in decimal.
    package mutating func append(decimal value: Int64) {
        if 0...9 ~= value { return append(UInt8(ascii: "0") + UInt8(value)) }
        var text = InlineArray<23, UInt8>(repeating: 0)
        let first = write(decimal: value, to: &text, before: 23)
        append(copying: text.span.extracting(first..<23))
    }

    /// Appends a line with a number, such as `$3`, which begins a string of three bytes.
    package mutating func append(header type: Unicode.Scalar, _ value: Int64) {
        // Written from its end on, and appended at once.
        let (line, first) = headerLine(type, value)
        append(copying: line.span.extracting(first..<23))
    }

    /// Appends a string with its line in front, all at once.
    @inline(__always)
    package mutating func append(bulk value: Span<UInt8>) {
        guard value.count < 100_000 else {
            return append(longBulk: value)
        }
        // The line is made in a register: bytes that are stored one by one can't be loaded together at once.
        var (line, lineByteCount): (UInt64, Int) = (0x0A0D, 3)
        var rest = UInt32(truncatingIfNeeded: value.count)
        repeat {
            line = line << 8 | UInt64(0x30 &+ rest % 10)
            lineByteCount &+= 1
            rest /= 10
        } while rest > 0
        append(addingCapacity: value.count &+ 10) { output in
            output.append(littleEndian: line << 8 | UInt64(UInt8(ascii: "$")))
            output.removeLast(8 &- lineByteCount)
            output.append(copying: value)
            output.append(littleEndian: UInt16(0x0A0D))
        }
    }

    @inline(never)
    private mutating func append(longBulk value: Span<UInt8>) {
        let (line, first) = headerLine("$", Int64(value.count))
        append(addingCapacity: 23 - first + value.count + 2) { output in
            output.append(copying: line.span.extracting(first..<23))
            output.append(copying: value)
            output.append(littleEndian: UInt16(0x0A0D))
        }
    }
}

/// A line with a number, written from its end on, and where it begins.
@inline(__always)
private func headerLine(
    _ type: Unicode.Scalar, _ value: Int64
) -> (line: InlineArray<23, UInt8>, first: Int) {
    var line = InlineArray<23, UInt8>(repeating: 0x0A)
    line[21] = 0x0D
    let first = write(decimal: value, to: &line, before: 21) - 1
    line[first] = UInt8(ascii: type)
    return (line, first)
}

/// Writes `value` in decimal so that it ends before `end`.
///
/// - Returns: Where it begins.
private func write(
    decimal value: Int64, to text: inout InlineArray<23, UInt8>, before end: Int
) -> Int {
    var first = end
    var rest = value.magnitude
    repeat {
        let (quotient, digit) = rest.quotientAndRemainder(dividingBy: 10)
        first -= 1
        text[first] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: digit)
        rest = quotient
    } while rest > 0
    guard value < 0 else { return first }
    text[first - 1] = UInt8(ascii: "-")
    return first - 1
}

/// How many different error codes are counted.
private let errorCodeLimit = 128

/// A value from this size on is large: growing the reply for it takes long.
private let largeByteCount = 1 << 20
private let mostSpareByteCount = 256 << 20
