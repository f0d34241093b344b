import Primitives
import RESP

/// The requests that come next in a pipeline or an entry. They are parsed once: to prefetch their keys, and to run them.
///
/// `Note` is what else was found out about each.
package struct RequestsAhead<Note>: ~Copyable {
    private let addressOnly = OwnedAddressOnly()
    private var items: InlineArray<16, (parsed: ParsedRequest, note: Note)>
    /// The arguments of the requests, one request after the other, as far as there is room.
    private var arguments = InlineArray<128, Argument>(
        repeating: Argument(offset: 0, byteCount: 0))
    private var argumentCount = 0
    private var count = 0
    private var used = 0

    package static var argumentLimit: Int { 128 }

    /// - Parameter blank: Any note.
    @inline(__always)
    package init(blank: Note) { items = InlineArray(repeating: (ParsedRequest(), blank)) }

    /// Whether there is no room for another one.
    package var isFull: Bool { count == items.count }

    /// Whether ``next()`` has told of all.
    package var isUsedUp: Bool { used == count }

    package mutating func removeAll() { (count, used, argumentCount) = (0, 0, 0) }

    // MARK: Hot path

    /// Keeps the arguments of the request at the start of `bytes`, if it is a usual one and there is room.
    @inline(__always)
    package mutating func parse(_ bytes: Span<UInt8>, by parser: RequestParser) -> ParsedRequest {
        let first = argumentCount
        guard let found = parser.parse(usual: bytes, into: &arguments, from: first) else {
            return ParsedRequest()
        }
        return keep(found.argumentCount, byteCount: found.byteCount)
    }

    /// The same for one that is known to have `count` arguments, and where the first is.
    @inline(__always)
    package mutating func parse(
        _ bytes: Span<UInt8>, count: Int, name: Argument, by parser: RequestParser
    )
        -> ParsedRequest
    {
        let first = argumentCount
        guard
            let byteCount = parser.parse(
                usual: bytes, count: count, name: name, into: &arguments, from: first)
        else {
            return ParsedRequest()
        }
        return keep(count, byteCount: byteCount)
    }

    @inline(__always)
    private mutating func keep(_ count: Int, byteCount: Int) -> ParsedRequest {
        defer { argumentCount &+= count }
        return ParsedRequest(
            argumentCount: UInt16(truncatingIfNeeded: count),
            firstArgument: UInt16(truncatingIfNeeded: argumentCount),
            byteCount: UInt32(truncatingIfNeeded: byteCount))
    }

    /// The request at the start of `bytes`, which was kept.
    @_lifetime(copy bytes, borrow self) @inline(__always)
    package borrowing func request(_ parsed: ParsedRequest, in bytes: Span<UInt8>) -> Request {
        let first = Int(parsed.firstArgument)
        return Request(
            bytes: bytes.extracting(first: Int(parsed.byteCount)),
            arguments: arguments.span.extracting(first..<first + Int(parsed.argumentCount)))
    }

    @inline(__always)
    package mutating func append(_ parsed: ParsedRequest, _ note: Note) {
        items[count] = (parsed, note)
        count &+= 1
    }

    /// What ``next()`` will tell of after so many others.
    @inline(__always)
    package func peek(after others: Int = 0) -> (parsed: ParsedRequest, note: Note)? {
        used &+ others < count ? items[used &+ others] : nil
    }

    @inline(__always)
    package mutating func skip(_ number: Int) { used &+= number }

    /// Reverts ``next()``.
    package mutating func putBack() { used -= 1 }

    @inline(__always)
    package mutating func next() -> (parsed: ParsedRequest, note: Note)? {
        guard used < count else { return nil }
        defer { used &+= 1 }
        return items[used]
    }
}

/// Where ``RequestsAhead`` has the arguments of a request.
package struct ParsedRequest: Sendable {
    fileprivate var argumentCount: UInt16 = 0
    fileprivate var firstArgument: UInt16 = 0
    package fileprivate(set) var byteCount: UInt32 = 0

    /// If not, it is to be parsed again.
    package var isKept: Bool { argumentCount > 0 }

    package static var none: ParsedRequest { ParsedRequest() }
}

extension RequestsAhead<RequestHints> {
    @inline(always)
    package mutating func append(_ first: borrowing FirstRequest) {
        for index in 0..<first.argumentCount {
            arguments[argumentCount &+ index] = first.arguments[index]
        }
        append(keep(first.argumentCount, byteCount: first.byteCount), first.hints)
    }

    /// Appends a request that was parsed earlier, and returns whether there was room.
    package mutating func append(_ parsed: Span<Argument>, byteCount: Int, _ hints: RequestHints)
        -> Bool
    {
        guard !isFull, argumentCount + parsed.count <= arguments.count else { return false }
        for index in parsed.indices { arguments[argumentCount + index] = parsed[index] }
        append(keep(parsed.count, byteCount: byteCount), hints)
        return true
    }
}
