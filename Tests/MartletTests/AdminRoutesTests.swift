import Expectations
import Foundation
import HTTP
import Primitives
import Testing

@testable import Admin
@testable import martlet

@Suite("The admin listener") struct AdminRoutesTests {
    private let routes = AdminRoutes(
        source: { FixedStatus(fixed: sampleReport()) },
        names: ListenerNames([
            Address(host: "Node1.example.org", port: 7080), Address(host: "10.0.0.1", port: 7000),
        ]))

    private func request(
        _ method: String = "POST", _ path: String = "/departures", host: String?,
        origin: String? = nil, type: String? = "application/json"
    ) -> HTTPRequest {
        var request = HTTPRequest()
        request.method = method
        request.path = path
        request.host = host
        request.origin = origin
        request.contentType = type
        request.body = Array("{\"node\":\"0000000000000001\"}".utf8)
        return request
    }

    /// The status of an answer or a refusal.
    private func status(_ request: HTTPRequest) async -> HTTPStatus {
        do throws(HTTPRefusal) {
            return try await routes.answer(request).status
        } catch {
            return error.status
        }
    }

    @Test(
        "obeys who asks by number, by localhost or by the node's name, at any port",
        arguments: [
            "127.0.0.1:7080", "127.0.0.1", "localhost:9999", "LocalHost.", "a.localhost:1",
            "[::1]:7080", "[2001:db8::1]", "192.168.1.5:32768", "10.0.0.1:7080",
            "node1.example.org", "NODE1.example.org.:443",
        ])
    func own(host: String) async {
        await expect(status(request(host: host)), equals: .accepted)
        await expect(status(request("GET", "/topology", host: host)), equals: .ok)
    }

    @Test(
        "refuses who asks by a name that isn't the node's",
        arguments: [
            "evil.example:7080", "node1.example.org.evil.example", "localhost.evil.example",
            "127.0.0.1.evil.example:7080", "xlocalhost", "node2.example.org", "::1", "", "a:b",
            nil,
        ])
    func foreign(host: String?) async {
        await expect(status(request(host: host)), equals: .forbidden)
        await expect(status(request("GET", "/topology", host: host)), equals: .forbidden)
    }

    @Test(
        "answers probes and Prometheus by any name", arguments: ["/livez", "/readyz", "/metrics"])
    func probes(path: String) async {
        let expected = await status(request("GET", path, host: "127.0.0.1"))
        expect(expected, equals: (path == "/readyz" ? .unavailable : .ok))
        for host in ["evil.example:7080", "node2", nil] {
            await expect(status(request("GET", path, host: host)), equals: expected)
            await expect(status(request("HEAD", path + "/", host: host)), equals: expected)
        }
    }

    @Test("has no powers as the metrics listener")
    func metricsListener() async {
        var metrics = routes
        metrics.purpose = .metrics
        for path in ["/livez", "/readyz", "/metrics"] {
            let answer = try? await metrics.answer(request("GET", path, host: "anything"))
            expect(answer?.status, equals: (path == "/readyz" ? .unavailable : .ok))
        }
        let others = ["/", "/topology", "/history"].map { request("GET", $0, host: "[::1]") }
        for asked in others + [request(host: "[::1]")] {
            let answer = try? await metrics.answer(asked)
            expect(answer?.status, equals: .notFound)
            expect(
                String(decoding: answer?.body ?? [], as: UTF8.self),
                equals: "{\"error\":\"expected one of /livez, /metrics, /readyz\"}\n")
        }
    }

    @Test("refuses a page of another site, also of another port")
    func origins() async {
        let host = "localhost:7080"
        for origin in ["http://localhost:7080", "HTTP://LOCALHOST:7080", "https://localhost:7080"] {
            await expect(status(request(host: host, origin: origin)), equals: .accepted)
        }
        for origin in [
            "http://localhost:3000", "http://127.0.0.1:7080", "http://localhost", "null", "",
            "http://evil.example", "localhost:7080", "file://localhost:7080",
        ] {
            await expect(status(request(host: host, origin: origin)), equals: .forbidden)
        }
    }

    @Test("gives the console to its own names only, and lets it ask nobody else")
    func console() async throws {
        for path in ["/", "/history"] {
            await expect(status(request("GET", path, host: "evil.example")), equals: .forbidden)
            await expect(status(request("POST", path, host: "[::1]")), equals: .methodNotAllowed)
        }
        let answer = try await routes.answer(request("GET", "/", host: "localhost:7080"))
        let head = String(decoding: answer.encode(hasBody: false), as: UTF8.self)
        expect(head.contains("\r\nContent-Type: text/html; charset=utf-8\r\n"))
        expect(
            head.contains("\r\nContent-Security-Policy: default-src 'none'; connect-src 'self'; "))
        expect(String(decoding: answer.body, as: UTF8.self).hasPrefix("<!doctype html>\n"))
    }

    @Test("takes JSON that is called so, and says what it expects")
    func contentType() async {
        for type in ["application/json", "Application/JSON ; charset=utf-8"] {
            await expect(status(request(host: "[::1]", type: type)), equals: .accepted)
        }
        for type in ["text/plain", "application/x-www-form-urlencoded", "application/jsonx", nil] {
            let refusal = await #expect(throws: HTTPRefusal.self) {
                try await routes.answer(request(host: "[::1]", type: type))
            }
            expect(refusal?.status, equals: .unsupportedMediaType)
            expect(refusal?.reason.hasSuffix("expected application/json"), equals: true)
        }
    }

    @Test("tells a wrong path from a wrong method")
    func paths() async {
        await expect(status(request("GET", "/nothing", host: "[::1]")), equals: .notFound)
        await expect(status(request("POST", "/topology", host: "[::1]")), equals: .methodNotAllowed)
        await expect(status(request("OPTIONS", host: "[::1]")), equals: .methodNotAllowed)
        await expect(status(request("GET", host: "[::1]")), equals: .methodNotAllowed)
    }
}
