import Expectations
import HTTP
import Testing

@Suite("An HTTP request") struct HTTPRequestReaderTests {
    private static let post =
        "POST /departures?a=b HTTP/1.1\r\nHOST:\t[::1]:7080 \r\nOrigin: http://a\nX-Other: 1\r\n"
        + "Content-Type: application/json\r\nContent-Length: 4\r\n\r\n{\r\n}"

    private func read(
        _ text: String, pieceByteCount: Int = .max
    ) throws(HTTPRefusal) -> HTTPRequest? {
        var reader = HTTPRequestReader()
        var rest = Array(text.utf8)[...]
        while !rest.isEmpty {
            let piece = Array(rest.prefix(pieceByteCount))
            rest = rest.dropFirst(pieceByteCount)
            if let request = try reader.receive(piece.span) { return request }
        }
        return nil
    }

    @Test("is read the same however it is cut", arguments: [1, 2, 7, 1000])
    func pieces(byteCount: Int) throws {
        var expected = HTTPRequest()
        expected.method = "POST"
        expected.path = "/departures"
        expected.host = "[::1]:7080"
        expected.origin = "http://a"
        expected.contentType = "application/json"
        expected.body = Array("{\r\n}".utf8)
        try expect(read(Self.post, pieceByteCount: byteCount), equals: expected)
        try expectNil(read(String(Self.post.dropLast()), pieceByteCount: byteCount))
        try expect(
            read("\r\nGET / HTTP/1.0\n\nGET", pieceByteCount: byteCount)?.method, equals: "GET")
    }

    @Test(
        "is refused where two readers could understand it differently",
        arguments: [
            ("GET /\r\n", .badRequest), ("GET  / HTTP/1.1\r\n", .badRequest),
            ("PRI * HTTP/2.0\r\n", .badRequest), ("\u{16}\u{03}\u{01}", .badRequest),
            ("GET / HTTP/1.1\r\nHost : a\r\n", .badRequest),
            ("GET / HTTP/1.1\r\nHost: a\r\n b\r\n", .badRequest),
            ("GET / HTTP/1.1\r\nHost: a\rb\r\n", .badRequest),
            ("GET / HTTP/1.1\r\nHost: a\r\nhost: b\r\n", .badRequest),
            ("GET / HTTP/1.1\r\nContent-Length: 0\r\nContent-Length: 5\r\n", .badRequest),
            ("GET / HTTP/1.1\r\nContent-Length: +5\r\n", .badRequest),
            ("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n", .lengthRequired),
        ] as [(String, HTTPStatus)])
    func malformed(text: String, status: HTTPStatus) {
        let refusal = #expect(throws: HTTPRefusal.self) { try read(text) }
        expect(refusal?.status, equals: status)
    }

    @Test(
        "may have a head of 16 KiB, be it one line or many, and no byte more",
        arguments: ["GET /", "GET / HTTP/1.1\r\na: ", "GET / HTTP/1.1\r\n"], [1, 4096])
    func headLimit(begin: String, pieceByteCount: Int) throws {
        let isOfLines = begin.utf8.last == 0x0A
        let end = begin == "GET /" ? " HTTP/1.1\r\n\r\n" : isOfLines ? "\r\n" : "\r\n\r\n"
        func head(_ byteCount: Int) -> String {
            let room = byteCount - begin.utf8.count - end.utf8.count
            let lines = isOfLines ? String(repeating: "b:c\n", count: room / 4 - 1) : ""
            let last = room - lines.utf8.count
            let filler = String(repeating: "x", count: isOfLines ? last - 3 : last)
            return begin + lines + filler + (isOfLines ? ":\r\n" : "") + end
        }
        let limit = HTTPRequestReader.headByteCountLimit
        expect(head(limit).utf8.count, equals: limit)
        try expect(read(head(limit), pieceByteCount: pieceByteCount)?.method, equals: "GET")
        let refusal = #expect(throws: HTTPRefusal.self) {
            try read(head(limit + 1), pieceByteCount: pieceByteCount)
        }
        expect(refusal?.status, equals: .headTooLarge)
    }

    @Test("may have a body of 4 KiB, and a longer one is refused before it is sent")
    func bodyLimit() throws {
        func head(_ length: String) -> String { "POST / HTTP/1.1\r\nContent-Length: \(length)\r\n" }
        let limit = HTTPRequestReader.bodyByteCountLimit
        let body = String(repeating: "x", count: limit)
        try expect(read(head("\(limit)") + "\r\n" + body)?.body.count, equals: limit)
        for length in ["\(limit + 1)", "10000000000", "99999999999999999999999999"] {
            let refusal = #expect(throws: HTTPRefusal.self) { try read(head(length)) }
            expect(refusal?.status, equals: .contentTooLarge)
        }
    }

    @Test("is answered with its length, and HEAD with nothing else")
    func response() {
        var response = HTTPResponse(.methodNotAllowed, contentType: "text/plain", body: [0x61])
        response.allowedMethods = "GET"
        let head =
            "HTTP/1.1 405 Method Not Allowed\r\nContent-Type: text/plain\r\nContent-Length: 1\r\n"
            + "Allow: GET\r\nConnection: close\r\n\r\n"
        expect(String(decoding: response.encode(), as: UTF8.self), equals: head + "a")
        expect(String(decoding: response.encode(hasBody: false), as: UTF8.self), equals: head)
    }
}
