/// The answer to a request. The connection is closed after it.
package struct HTTPResponse: Equatable, Sendable {
    package var status: HTTPStatus
    package var contentType: String
    /// The methods that the path accepts, if the request had another one.
    package var allowedMethods: String?
    /// What a browser lets a page do (W3C: "Content Security Policy").
    package var securityPolicy: String?
    package var body: [UInt8]

    package init(
        _ status: HTTPStatus, contentType: String, allowedMethods: String? = nil,
        securityPolicy: String? = nil, body: [UInt8]
    ) {
        self.status = status
        self.contentType = contentType
        self.allowedMethods = allowedMethods
        self.securityPolicy = securityPolicy
        self.body = body
    }

    /// Writes the answer.
    ///
    /// - Parameter hasBody: False for the answer to `HEAD`, which only tells the body's length.
    /// - Returns: The bytes to send.
    package func encode(hasBody: Bool = true) -> [UInt8] {
        var head = "HTTP/1.1 \(status.rawValue) \(status.phrase)\r\n"
        head += "Content-Type: \(contentType)\r\nContent-Length: \(body.count)\r\n"
        if let allowedMethods { head += "Allow: \(allowedMethods)\r\n" }
        if status == .unauthorized {
            head += "WWW-Authenticate: Basic realm=\"Martlet\", charset=\"UTF-8\"\r\n"
        }
        if let securityPolicy {
            head += "Content-Security-Policy: \(securityPolicy)\r\n"
            head += "X-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n"
        }
        head += "Connection: close\r\n\r\n"
        return Array(head.utf8) + (hasBody ? body : [])
    }
}
