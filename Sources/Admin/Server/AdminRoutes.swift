package import ControlPlane
import FoundationEssentials
package import HTTP
import Primitives
import Telemetry

/// Where the admin listener gets its answers from.
package protocol StatusSource: Sendable {
    /// Checks a login, and records a denial in `ACL LOG`.
    func verdict(on login: AdminLogin, from address: String) async throws -> AdminAccess.Verdict
    /// What the node knows of its cluster at this moment.
    func report() async throws -> StatusReport
    func readiness() async throws -> Readiness
    /// What the cluster did in the last ten minutes.
    func history() async throws -> HistoryReport
    /// What the node counts, as a page for Prometheus.
    func metrics() async throws -> String
    /// Asks for a change of the cluster.
    ///
    /// - Returns: Why the request is refused; `nil` when it was sent on.
    func request(_ adminRequest: AdminRequest) async throws -> String?
    /// Starts observing key prefixes. Returns the reason if that is refused.
    func observePrefixes(seconds: Int) async throws -> String?
    var prefixes: PrefixProgress { get }
    /// The latest inventory. It is only kept current while this is called.
    func inventory() throws -> InventoryReport
}

extension StatusSource {
    package func readiness() async throws -> Readiness {
        Readiness(try await report())
    }
    package func observePrefixes(seconds: Int) async throws -> String? {
        "the node is still starting"
    }
    package var prefixes: PrefixProgress { PrefixProgress() }
    package func inventory() throws -> InventoryReport { InventoryReport() }
}

/// What `POST /departures` takes.
package struct DepartureRequest: Codable, Sendable {
    /// The node that is to leave: sixteen hexadecimal digits.
    package var node: String
    /// Who takes its place; absent to forget the node.
    package var successor: String?

    package init(node: String, successor: String? = nil) {
        self.node = node
        self.successor = successor
    }

    /// `nil` when an id is malformed.
    package var adminRequest: AdminRequest? {
        guard let node = NodeID(hexadecimal: node) else { return nil }
        guard let successor else { return .forget(node) }
        return NodeID(hexadecimal: successor).map { .replace(node, by: $0) }
    }
}

/// What `POST /removals` takes.
package struct RemovalRequest: Codable, Sendable {
    /// The node that is to be emptied and to leave: sixteen hexadecimal digits.
    package var node: String
    /// Whether it is to stay after all.
    package var cancel: Bool?

    package init(node: String, cancel: Bool?) {
        self.node = node
        self.cancel = cancel
    }

    /// `nil` when the id is malformed.
    package var adminRequest: AdminRequest? {
        NodeID(hexadecimal: node).map { cancel == true ? .keep($0) : .remove($0) }
    }
}

/// What `POST /recoveries` takes.
package struct RecoveryRequest: Codable, Sendable {
    /// The nodes that are gone for good: sixteen hexadecimal digits each.
    package var lost: [String]

    package init(lost: [String]) {
        self.lost = lost
    }

    private static let mostNodes = 1_000

    /// `nil` when an id is malformed, or there are more than any cluster has.
    package var adminRequest: AdminRequest? {
        let nodes = lost.prefix(Self.mostNodes).compactMap(NodeID.init(hexadecimal:))
        return nodes.count < lost.count ? nil : .recover(without: nodes)
    }
}

/// What `POST /join` takes.
package struct JoinRequest: Codable, Sendable {
    /// The peer address of a member, as `host:port`.
    package var peer: String

    package init(peer: String) { self.peer = peer }

    /// `nil` when the address is malformed.
    package var adminRequest: AdminRequest? { Address(peer).map { .join($0) } }
}

/// The answer to every refused request, and to each `POST`.
package struct AdminOutcome: Codable, Sendable {
    /// Why the request is refused; absent when it was sent on.
    package var error: String?
    /// Present if the request was refused because it had no credentials.
    package var socket: OperatorSocket?
}

/// The paths of the admin listener, and of the metrics listener, which has some of them.
package struct AdminRoutes: Sendable {
    package enum Purpose: String, Sendable {
        case admin
        /// Nothing that changes the cluster, or shows more of it than what is wrong.
        case metrics
    }

    /// Called once per request, so that the source that has checked a login also answers.
    package let source: @Sendable () -> any StatusSource
    package let names: ListenerNames
    package var purpose = Purpose.admin

    private static let reading = ["GET", "HEAD"]
    private static let methods = [
        "livez": reading, "readyz": reading, "metrics": reading, "topology": reading,
        "departures": ["POST"], "removals": ["POST"], "recoveries": ["POST"], "history": reading,
        "bootstrap": ["POST"], "join": ["POST"], "prefixes": reading + ["POST"],
        // The console.
        "": reading, "inventory": reading,
    ]
    /// The only paths that need no login. The longest queue's label is the only key name in them.
    private static let metricsPaths = ["livez", "readyz", "metrics"]

    private var methods: [String: [String]] {
        purpose == .admin
            ? Self.methods : Self.methods.filter { Self.metricsPaths.contains($0.key) }
    }

    /// - Throws: ``HTTPRefusal`` when the request may not be served, or the node doesn't answer.
    package func answer(_ request: HTTPRequest, from caller: AdminCaller = AdminCaller())
        async throws(HTTPRefusal) -> HTTPResponse
    {
        let path = request.path.split(separator: "/").joined(separator: "/")
        guard let methods = methods[path] else {
            let paths = self.methods.keys.sorted().map { "/" + $0 }.joined(separator: ", ")
            return Self.json(AdminOutcome(error: "expected one of \(paths)"), .notFound)
        }
        guard methods.contains(request.method) else {
            let allowed = methods.joined(separator: ", ")
            var response = Self.json(
                AdminOutcome(error: "/\(path) takes \(allowed)"), .methodNotAllowed)
            response.allowedMethods = allowed
            return response
        }
        let source = source()
        do {
            // Probes and Prometheus may use any name of the host.
            if !Self.metricsPaths.contains(path) {
                try names.check(request)
                if let challenge = try await challenge(request, from: caller, source) {
                    return challenge
                }
            }
            switch path {
            case "livez": return Self.json(Liveness(), .ok)
            case "readyz":
                let readiness = try await source.readiness()
                return Self.json(readiness, readiness.ready ? .ok : .unavailable)
            case "metrics":
                return HTTPResponse(
                    .ok, contentType: MetricsText.contentType,
                    body: Array(try await source.metrics().utf8))
            case "topology":
                return Self.json(try await source.report(), .ok)
            case "history":
                return Self.json(try await source.history(), .ok)
            case "inventory":
                return Self.json(try source.inventory(), .ok)
            case "":
                return HTTPResponse(
                    .ok, contentType: "text/html; charset=utf-8",
                    securityPolicy: ConsolePage.securityPolicy, body: Array(ConsolePage.text.utf8))
            case "prefixes":
                guard request.method == "POST" else { return Self.json(source.prefixes, .ok) }
                return try await observePrefixes(request, source)
            case "bootstrap":
                return try await change(
                    request, source, [String: String].self, { $0.isEmpty ? .bootstrap : nil },
                    expected: "{}")
            case "join":
                return try await change(
                    request, source, JoinRequest.self, \.adminRequest,
                    expected: "{\"peer\": \"HOST:PORT\"}"
                )
            case "removals":
                return try await change(
                    request, source, RemovalRequest.self, \.adminRequest,
                    expected: "{\"node\": ID, \"cancel\": false}")
            case "recoveries":
                return try await change(
                    request, source, RecoveryRequest.self, \.adminRequest,
                    expected: "{\"lost\": [ID, …]}")
            default:
                return try await change(
                    request, source, DepartureRequest.self, \.adminRequest,
                    expected: "{\"node\": ID, \"successor\": ID}")
            }
        } catch let refusal as HTTPRefusal {
            throw refusal
        } catch {
            throw HTTPRefusal(.unavailable, "the node is not responding")
        }
    }

    /// Checks the request's login.
    ///
    /// - Returns: `nil` if it is admitted, or the answer if it lacks credentials. Every browser and command begins without them, so
    ///   that is not logged.
    /// - Throws: ``HTTPRefusal`` if its credentials are refused.
    private func challenge(
        _ request: HTTPRequest, from caller: AdminCaller, _ source: any StatusSource
    ) async throws -> HTTPResponse? {
        guard !caller.isOperator else { return nil }
        let login = Self.login(of: request)
        let refusal: HTTPRefusal
        switch try await source.verdict(on: login, from: caller.address) {
        case .admitted: return nil
        case .needsLogin:
            refusal = HTTPRefusal(
                .unauthorized,
                "authentication required: log in as an ACL user with \(login.privilege.rawValue)")
        case .wrongPassword:
            refusal = HTTPRefusal(
                .unauthorized, "invalid username-password pair or user is disabled")
        case .notPermitted:
            refusal = HTTPRefusal(
                .forbidden, "this user lacks the permission \(login.privilege.rawValue)")
        case .usersUnknown:
            refusal = HTTPRefusal(
                .unavailable,
                "this node has not loaded the cluster's current users yet. Until then, it admits only "
                    + "security.password, and martlet run on its machine by root or the node's user"
            )
        }
        guard login.password == nil else { throw refusal }
        return Self.json(
            AdminOutcome(error: refusal.reason, socket: caller.operatorSocket), refusal.status)
    }

    /// Reads HTTP Basic credentials (RFC 7617). Anything else counts as none, such as the token of a reverse proxy.
    private static func login(of request: HTTPRequest) -> AdminLogin {
        let privilege: AdminLogin.Privilege = reading.contains(request.method) ? .read : .change
        let words = request.authorization?.split(separator: " ") ?? []
        guard words.count == 2, words[0].lowercased() == "basic",
            let pair = Data(base64Encoded: String(words[1])),
            let colon = pair.firstIndex(of: UInt8(ascii: ":"))
        else { return AdminLogin(for: privilege) }
        return AdminLogin(
            for: privilege, user: Array(pair[..<colon]), password: Array(pair[(colon + 1)...]))
    }

    /// Has the cluster do what the body of a `POST` asks for.
    private func change<Body: Decodable>(
        _ request: HTTPRequest, _ source: any StatusSource, _ type: Body.Type,
        _ adminRequest: (Body) -> AdminRequest?,
        expected: String
    ) async throws -> HTTPResponse {
        let body = try body(of: request, as: type)
        guard let adminRequest = body.flatMap(adminRequest) else {
            let hasIDs = expected.firstRange(of: "ID") != nil
            let error =
                "expected \(expected)" + (hasIDs ? ", with ids of 16 hexadecimal digits" : "")
            return Self.json(AdminOutcome(error: error), .badRequest)
        }
        let error = try await source.request(adminRequest)
        return Self.json(AdminOutcome(error: error), error == nil ? .accepted : .conflict)
    }

    private func observePrefixes(_ request: HTTPRequest, _ source: any StatusSource) async throws
        -> HTTPResponse
    {
        let allowed = PrefixRequest.allowedSeconds
        guard let seconds = try body(of: request, as: PrefixRequest.self)?.seconds,
            allowed.contains(seconds)
        else {
            let error =
                "expected {\"seconds\": N}, from \(allowed.lowerBound) to \(allowed.upperBound)"
            return Self.json(AdminOutcome(error: error), .badRequest)
        }
        let error = try await source.observePrefixes(seconds: seconds)
        return Self.json(AdminOutcome(error: error), error == nil ? .accepted : .conflict)
    }

    /// The body of a `POST`; `nil` if it is malformed.
    private func body<Body: Decodable>(of request: HTTPRequest, as type: Body.Type) throws -> Body?
    {
        // A web form can't send this type, and a page's script would have to ask for permission first.
        let mediaType = request.contentType?.lowercased().prefix { $0 != ";" && $0 != " " }
        guard mediaType == "application/json" else {
            let found = request.contentType.map(HTTPRefusal.quote) ?? "missing"
            throw HTTPRefusal(
                .unsupportedMediaType, "Content-Type is \(found), expected application/json")
        }
        return try? JSONDecoder().decode(type, from: Data(request.body))
    }

    package static func json(_ value: some Encodable, _ status: HTTPStatus) -> HTTPResponse {
        // Reports have no numbers or keys that JSON can't have.
        let text = (try? jsonText(value)) ?? "{}"
        return HTTPResponse(
            status, contentType: "application/json", body: Array((text + "\n").utf8))
    }
}
