import Primitives

/// The protocol a connection speaks: RESP2 until `HELLO 3`.
package enum RESPVersion: UInt8, Sendable {
    case two = 2
    case three = 3
}

/// Writes replies in either version of RESP, appending to ``buffer``.
///
/// Aggregates are written as their header; the caller then writes as many elements as it said.
package struct ReplyWriter: ~Copyable, Sendable {
    package var buffer = ByteBuffer()
    package var version: RESPVersion
    /// Whether replies are thrown away: a follower applies without a client to answer.
    package private(set) var isDiscarding: Bool
    /// The most bytes that ``buffer`` may have. Otherwise a short request could fill the memory by asking
    /// for one large value many times.
    package var byteLimit = Int.max
    /// Whether a string was left out, because ``buffer`` would have grown beyond ``byteLimit``. Then
    /// ``replaceTooLong(by:)`` must end the reply.
    package private(set) var isTooLong = false
    /// Where the reply begins in ``buffer``.
    package private(set) var replyStart = 0
    /// How many bytes of the reply are written.
    package var replyByteCount: Int { buffer.count - replyStart }
    /// Whether the reply is an error.
    package var isError: Bool {
        replyStart < buffer.count && buffer[replyStart] == UInt8(ascii: "-")
    }
    /// The first bytes of that error: enough for its code.
    package var errorBeginning: String {
        let start = buffer.span.extracting((replyStart + 1)...).extracting(first: 12)
        return String(decoding: [UInt8](copying: start), as: UTF8.self)
    }
    /// Whether errors are counted. Not for the parts that a client's request was split into: what the
    /// client is answered counts.
    package private(set) var countsErrors = true
    /// The errors that have been counted since ``begin(version:isDiscarding:countsErrors:)``, and where they are in ``buffer``.
    private var replyErrors: [(offset: Int, code: String)] = []
    /// How many errors have been written, and not dropped.
    package private(set) var errorCount = 0
    /// ``errorCount`` by error code, such as `WRONGTYPE`, since ``resetErrorCounts()``.
    package private(set) var errorCounts = SortedMap<String, Int>()

    package init(version: RESPVersion = .two, isDiscarding: Bool = false) {
        self.version = version
        self.isDiscarding = isDiscarding
    }

    /// A copy of all that is written.
    package var bytes: [UInt8] { [UInt8](copying: buffer.span) }

    /// Begins a reply. All that belongs to the one before is replaced, so that nothing has to be reset.
    package mutating func begin(
        version: RESPVersion, isDiscarding: Bool = false, countsErrors: Bool = true
    ) {
        self.version = version
        self.isDiscarding = isDiscarding
        self.countsErrors = countsErrors
        if !replyErrors.isEmpty { settleErrors() }
        replyStart = buffer.count
        isTooLong = false
    }

    /// Begins the reply after others' replies, which are in ``buffer`` already.
    package mutating func beginReply() { replyStart = buffer.count }

    /// Begins an element of the reply that an error, if there is one, replaces without the elements before it.
    ///
    /// - Returns: Where the reply begins, for ``endElements(of:)``.
    package mutating func beginElement() -> Int {
        let start = replyStart
        replyStart = buffer.count
        return start
    }

    /// The last element of the reply that begins at `start` is written.
    package mutating func endElements(of start: Int) { replyStart = start }

    // MARK: Hot path

    @inline(__always)
    package mutating func ok() {
        if !isDiscarding { buffer.append(5, of: 0x0A_0D4B_4F2B) }
    }

    /// What a command is answered after `MULTI`.
    package mutating func queued() {
        if isDiscarding { return }
        let reply: InlineArray<9, UInt8> = [0x2B, 0x51, 0x55, 0x45, 0x55, 0x45, 0x44, 0x0D, 0x0A]
        buffer.append(copying: reply.span)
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
        buffer.append(5, of: 0x0A_0D31_2D00 | UInt64(UInt8(ascii: type)))
    }

    private mutating func nullOfThree() {
        buffer.append(UInt8(ascii: "_"))
        endLine()
    }

    package mutating func integer(_ value: Int64) { header(":", value) }

    package mutating func integer(_ value: Int) { header(":", Int64(value)) }

    package mutating func bulk(_ value: Span<UInt8>) {
        if isDiscarding { return }
        guard buffer.count + value.count <= byteLimit else {
            isTooLong = true
            return
        }
        if value.count >= largeByteCount { makeRoom(for: value.count) }
        buffer.append(bulk: value)
    }

    /// Has a reply of several large values copied less often than an array that doubles its size: all of it would be moved
    /// in one turn. Memory that isn't written to costs nothing.
    @inline(never)
    private mutating func makeRoom(for byteCount: Int) {
        let needed = buffer.count + byteCount + 64
        guard buffer.count >= largeByteCount, needed > buffer.capacity else { return }
        buffer.reserveCapacity(max(2 * needed, min(8 * needed, needed + mostSpareByteCount)))
    }

    /// A bulk string of `value` in square brackets, without an intermediate copy.
    package mutating func bulk(bracketing value: Span<UInt8>) {
        if isDiscarding { return }
        guard buffer.count + value.count + 2 <= byteLimit else {
            isTooLong = true
            return
        }
        header("$", Int64(value.count + 2))
        // `[`, the value, and `]` with CR and LF.
        buffer.append(ShortBytes(0x5B, count: 1), value, ShortBytes(0x0A_0D5D, count: 3))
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
        buffer.append(UInt8(ascii: "-"))
        for byte in text.utf8 { buffer.append(byte == 0x0D || byte == 0x0A ? 0x20 : byte) }
        endLine()
    }

    private mutating func countError(_ text: String) {
        errorCount += 1
        let code = String(text.prefix { $0 != " " })
        if errorCounts.count < errorCodeLimit || errorCounts[code] != nil {
            errorCounts[code, default: 0] += 1
        }
        replyErrors.append((buffer.count, code))
    }

    /// The reply's errors stay counted, and the memory for undoing that is freed.
    @inline(never)
    private mutating func settleErrors() { replyErrors = [] }

    @inline(never)
    private mutating func uncountErrors() {
        while let (offset, code) = replyErrors.last, offset >= replyStart {
            replyErrors.removeLast()
            errorCount -= 1
            if let count = errorCounts[code] { errorCounts[code] = count > 1 ? count - 1 : nil }
        }
    }

    package mutating func resetErrorCounts() { errorCounts.removeAll() }

    /// Removes what has been written of the reply. Its errors no longer count, since no client gets them.
    package mutating func dropReply() {
        if !replyErrors.isEmpty { uncountErrors() }
        buffer.truncate(to: replyStart)
        isTooLong = false
    }

    /// Removes the reply, and hands it out. A large one that is alone in ``buffer`` isn't copied.
    package mutating func takeReply() -> [UInt8] {
        if !replyErrors.isEmpty { settleErrors() }
        defer { dropReply() }
        return replyStart == 0 && buffer.count >= largeByteCount
            ? buffer.take() : [UInt8](copying: buffer.span.extracting(replyStart...))
    }

    /// Replaces a reply that is too long by an error.
    package mutating func replaceTooLong(by text: String) {
        isTooLong = false
        // Gives back the memory: most replies are short.
        buffer = ByteBuffer([UInt8](copying: buffer.span.extracting(0..<replyStart)))
        error(text)
    }

    /// A number that RESP2 writes as a bulk string; `text` is its shortest exact form.
    package mutating func double(_ text: String) { double([UInt8](text.utf8).span) }

    package mutating func double(_ text: Span<UInt8>) {
        if version == .two || isDiscarding { return bulk(text) }
        buffer.append(UInt8(ascii: ","))
        buffer.append(copying: text)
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
        buffer.append(copying: [UInt8]("\(format):".utf8).span)
        buffer.append(copying: body.span)
        endLine()
    }

    /// Bytes that are a whole reply already.
    package mutating func raw(_ reply: [UInt8]) {
        raw(reply.span)
    }

    /// The same without a copy, if nothing is written yet; `reply` is empty then.
    package mutating func raw(taking reply: inout [UInt8]) {
        guard buffer.isEmpty, !isDiscarding else { return raw(reply) }
        buffer.adopt(&reply)
    }

    /// The same for bytes that are borrowed.
    package mutating func raw(_ reply: Span<UInt8>) {
        if !isDiscarding { buffer.append(copying: reply) }
    }

    /// A whole reply that was made elsewhere, under the rules for one that is written here. Empty if there was no room for it.
    package mutating func relay(_ reply: Span<UInt8>) {
        if isDiscarding { return }
        guard !reply.isEmpty, buffer.count + reply.count <= byteLimit else {
            isTooLong = true
            return
        }
        if countsErrors, reply[0] == UInt8(ascii: "-") {
            let line = reply.extracting(1..<reply.count - 2).extracting(first: 64)
            countError(String(decoding: [UInt8](copying: line), as: UTF8.self))
        }
        buffer.append(copying: reply)
    }

    private mutating func line(_ type: Unicode.Scalar, _ text: String) {
        if isDiscarding { return }
        buffer.append(UInt8(ascii: type))
        buffer.append(copying: text.utf8.span)
        endLine()
    }

    private mutating func header(_ type: Unicode.Scalar, _ value: Int64) {
        if !isDiscarding { buffer.append(header: type, value) }
    }

    @inline(__always)
    private mutating func endLine() { buffer.append(2, of: 0x0A0D) }
}

/// How many different error codes are counted.
private let errorCodeLimit = 128

/// A value from this size on is large: growing the reply for it takes long.
private let largeByteCount = 1 << 20
private let mostSpareByteCount = 256 << 20
