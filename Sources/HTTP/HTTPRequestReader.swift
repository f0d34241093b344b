/// Reads one request of HTTP/1.1 (RFC 9112), however its bytes are cut, and holds no more of it than the limits.
///
/// It accepts less than the RFC allows. A body needs a `Content-Length` (§6.3 lets a server insist on it),
/// and the fields that say where a request ends or where it comes from may appear once.
package struct HTTPRequestReader: Sendable {
    /// The most bytes of the request line and all fields together. Browsers send a host the cookies of all
    /// its ports.
    package static let headByteCountLimit = 16 << 10
    package static let bodyByteCountLimit = 4 << 10

    private enum Part {
        case requestLine
        case fields
        case body
        case end
    }

    /// What has been read of the request so far.
    package private(set) var request = HTTPRequest()
    private var part = Part.requestLine
    private var line: [UInt8] = []
    private var headByteCount = 0
    private var bodyByteCount: Int?

    package init() {}

    /// Whether any byte has arrived.
    package var hasBegun: Bool { headByteCount > 0 }

    /// Takes the next bytes.
    ///
    /// - Parameter bytes: What has arrived since the last call. Bytes after the request are dropped.
    /// - Returns: The request, once, when it is whole.
    /// - Throws: ``HTTPRefusal`` as soon as it can't become one that is served.
    package mutating func receive(_ bytes: Span<UInt8>) throws(HTTPRefusal) -> HTTPRequest? {
        for index in bytes.indices where part != .end {
            if part == .body {
                request.body.append(bytes[index])
            } else {
                try readHead(bytes[index])
            }
            if part == .body, request.body.count == bodyByteCount ?? 0 {
                part = .end
                return request
            }
        }
        return nil
    }

    private mutating func readHead(_ byte: UInt8) throws(HTTPRefusal) {
        headByteCount += 1
        guard headByteCount <= Self.headByteCountLimit else {
            throw HTTPRefusal(
                .headTooLarge,
                "the request line and the fields have more than \(Self.headByteCountLimit) bytes")
        }
        guard byte == UInt8(ascii: "\n") else {
            let isText = byte >= 0x20 && byte != 0x7F || byte == 0x09 || byte == 0x0D
            guard isText, line.last != 0x0D else {
                throw HTTPRefusal(
                    .badRequest,
                    "the request has control characters; expected HTTP/1.1, without TLS")
            }
            line.append(byte)
            return
        }
        if line.last == 0x0D { line.removeLast() }
        switch part {
        // An empty line before the request means nothing (§2.2).
        case .requestLine where line.isEmpty: break
        case .requestLine: try readRequestLine()
        case .fields where line.isEmpty: part = .body
        case .fields: try readField()
        case .body, .end: preconditionFailure("a line of the head behind its end")
        }
        line.removeAll(keepingCapacity: true)
    }

    private mutating func readRequestLine() throws(HTTPRefusal) {
        let words = line.split(separator: 0x20, omittingEmptySubsequences: false)
        guard words.count == 3, words.allSatisfy({ !$0.isEmpty }),
            words[2].starts(with: "HTTP/1.".utf8)
        else {
            throw HTTPRefusal(
                .badRequest, "expected \"METHOD /path HTTP/1.1\", found \(Self.quote(line))")
        }
        request.method = String(decoding: words[0], as: UTF8.self)
        request.path = String(
            decoding: words[1].prefix { $0 != UInt8(ascii: "?") }, as: UTF8.self)
        part = .fields
    }

    private mutating func readField() throws(HTTPRefusal) {
        // Other readers could understand a name with a space (§5.1) or a folded line (§5.2) differently.
        guard let colon = line.firstIndex(of: UInt8(ascii: ":")), colon > 0,
            line[..<colon].allSatisfy({ $0 > 0x20 })
        else {
            throw HTTPRefusal(.badRequest, "expected \"Name: value\", found \(Self.quote(line))")
        }
        let name = String(decoding: line[..<colon], as: UTF8.self).lowercased()
        let isSpace = { (byte: UInt8) in byte == 0x20 || byte == 0x09 }
        let value = line[(colon + 1)...].drop(while: isSpace)
        let end = value.lastIndex { !isSpace($0) }.map { $0 + 1 } ?? value.startIndex
        let text = String(decoding: value[..<end], as: UTF8.self)
        switch name {
        case "host": request.host = try Self.only(text, after: request.host, "Host")
        case "origin": request.origin = try Self.only(text, after: request.origin, "Origin")
        case "authorization":
            request.authorization = try Self.only(
                text, after: request.authorization, "Authorization")
        case "content-type":
            request.contentType = try Self.only(text, after: request.contentType, "Content-Type")
        case "content-length": try readLength(text)
        case "transfer-encoding":
            throw HTTPRefusal(
                .lengthRequired,
                "Transfer-Encoding \(HTTPRefusal.quote(text)) is not taken; send a Content-Length")
        default: break
        }
    }

    private mutating func readLength(_ text: String) throws(HTTPRefusal) {
        guard !text.isEmpty, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }),
            bodyByteCount == nil
        else {
            throw HTTPRefusal(
                .badRequest,
                "expected one Content-Length in digits, found \(HTTPRefusal.quote(text))")
        }
        // A number too large for `Int` is too large for the limit as well.
        guard let byteCount = Int(text), byteCount <= Self.bodyByteCountLimit else {
            throw HTTPRefusal(
                .contentTooLarge,
                "the body has \(text.prefix(20)) bytes, of at most \(Self.bodyByteCountLimit)")
        }
        bodyByteCount = byteCount
    }

    /// `value`, unless the field was there before: two readers could use different ones.
    private static func only(
        _ value: String, after former: String?, _ name: String
    ) throws(HTTPRefusal) -> String {
        guard former == nil else { throw HTTPRefusal(.badRequest, "\(name) stands there twice") }
        return value
    }

    private static func quote(_ line: [UInt8]) -> String {
        HTTPRefusal.quote(String(decoding: line, as: UTF8.self))
    }
}

/// One request, with those of its fields that this project looks at.
package struct HTTPRequest: Equatable, Sendable {
    package var method = ""
    /// As received, without the query.
    package var path = ""
    /// `Host`: the server that the client believes to ask.
    package var host: String?
    /// `Origin`: the web page that sends the request, if one does.
    package var origin: String?
    package var authorization: String?
    package var contentType: String?
    package var body: [UInt8] = []

    package init() {}
}

/// Why a request is not served.
package struct HTTPRefusal: Error, Equatable, Sendable {
    package var status: HTTPStatus
    /// For the client, and for the log.
    package var reason: String

    package init(_ status: HTTPStatus, _ reason: String) {
        self.status = status
        self.reason = reason
    }

    /// The beginning of `text`, quoted and escaped so that it is safe to show in a terminal.
    package static func quote(_ text: String) -> String {
        let begin = text.unicodeScalars.prefix(quotedCount).map { $0.escaped(asASCII: true) }
        return "\"\(begin.joined())\""
    }

    private static let quotedCount = 100
}
