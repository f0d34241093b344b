import Admin
import CommandLineSupport
import Dispatch
import EventLoop
import FoundationEssentials
import Primitives
import Settings

/// Asks a node's admin listener.
struct AdminClient: Sendable {
    let address: Address
    var tls: TLSClient?
    var user: String?
    var password: String?
    var timeoutSeconds: Double = 5

    /// `GET path`, or `POST path` with a body.
    ///
    /// - Parameters:
    ///   - path: With its slash.
    ///   - body: What to post.
    /// - Returns: The status code and the body.
    /// - Throws: ``CommandFailure`` when there is no answer in time.
    func get(_ path: String, posting body: Data? = nil) async throws -> (status: Int, body: Data) {
        try await withCheckedThrowingContinuation { done in
            // Not on a thread of the tasks: the tests' listeners answer on these.
            DispatchQueue.global().async {
                done.resume(with: Result { try ask(path, posting: body) })
            }
        }
    }

    /// A client for another node of the same cluster.
    ///
    /// It keeps the password only if neither address is on loopback: another machine's loopback port may belong to anybody here, and
    /// a password that was meant for loopback must not cross the network.
    func client(ofPeer peer: Address) -> AdminClient {
        let isRemote = [address, peer].allSatisfy {
            HostKind($0.host) != .loopback && $0.host != "localhost"
        }
        return AdminClient(
            address: peer, tls: tls, user: user, password: isRemote ? password : nil,
            timeoutSeconds: 2)
    }

    /// Tries without credentials, then on the node's operator socket, and last with the password. So the password is sent only to a
    /// listener that demands it. A refused request has no effect, and can be repeated.
    private func ask(_ path: String, posting body: Data?) throws -> (status: Int, body: Data) {
        let first = try AdminSocket(to: address, timeoutSeconds: timeoutSeconds)
        var answer = try send(path, posting: body, on: first, tls: tls)
        guard [401, 503].contains(answer.status),
            let outcome = try? JSONDecoder().decode(AdminOutcome.self, from: answer.body)
        else { return answer }
        if user == nil, first.isLocal, let descriptor = outcome.socket?.connect(port: address.port)
        {
            let local = AdminSocket(descriptor, of: first.address, timeoutSeconds: timeoutSeconds)
            answer = try send(path, posting: body, on: local, tls: nil)
        }
        guard answer.status == 401, let password else { return answer }
        let credentials = Data("\(user ?? "default"):\(password)".utf8).base64EncodedString()
        return try send(
            path, posting: body, on: AdminSocket(to: first.address, timeoutSeconds: timeoutSeconds),
            tls: tls, fields: "Authorization: Basic \(credentials)\r\n")
    }

    private func send(
        _ path: String, posting body: Data?, on socket: borrowing AdminSocket, tls: TLSClient?,
        fields: String = ""
    ) throws -> (status: Int, body: Data) {
        // The name only served to find the address: the listener may not know it (docs/decisions/0021).
        var head = "\(body == nil ? "GET" : "POST") \(path) HTTP/1.1\r\nHost: \(socket.address)\r\n"
        if let body {
            head += "Content-Type: application/json\r\nContent-Length: \(body.count)\r\n"
        }
        head += fields + "Connection: close\r\n\r\n"
        let session = tls.map { TLSSession(connecting: $0, to: address.host) }
        let answer = Data(
            try socket.exchange(Array(head.utf8) + (body ?? Data()), through: session))
        guard let parsed = Self.parse(answer) else {
            throw CommandFailure(
                .unavailable, "\(address) doesn't answer as an admin listener of Martlet does")
        }
        return parsed
    }

    /// The status and the body of a whole answer; `nil` of anything else.
    static func parse(_ answer: Data) -> (status: Int, body: Data)? {
        guard let end = answer.firstRange(of: Data("\r\n\r\n".utf8)) else { return nil }
        let lines = String(decoding: answer[..<end.lowerBound], as: UTF8.self)
            .split(whereSeparator: \.isNewline)
        let first = lines[0].split(separator: " ")
        let lengths = lines.dropFirst().compactMap { line -> Int? in
            let field = line.split(separator: ":", maxSplits: 1)
            guard field.count == 2, field[0].lowercased() == "content-length" else { return nil }
            return Int(field[1].drop { $0 == " " })
        }
        let body = answer[end.upperBound...]
        guard first.count > 1, first[0].hasPrefix("HTTP/"), let status = Int(first[1]),
            lengths == [body.count]
        else { return nil }
        return (status, Data(body))
    }

    /// Asks for a node to leave.
    ///
    /// - Throws: ``CommandFailure`` with the reason when it is refused.
    func request(_ departure: DepartureRequest) async throws {
        try await post(departure, to: "/departures")
    }

    /// Asks for a node to be emptied, or to stay after all.
    ///
    /// - Throws: ``CommandFailure`` with the reason when it is refused.
    func request(_ removal: RemovalRequest) async throws {
        try await post(removal, to: "/removals")
    }

    /// Has the cluster go on without nodes that are gone for good.
    ///
    /// - Throws: ``CommandFailure`` with the reason when it is refused.
    func request(_ recovery: RecoveryRequest) async throws {
        try await post(recovery, to: "/recoveries")
    }

    /// Approves the bootstrap of a new cluster.
    ///
    /// - Throws: ``CommandFailure`` with the reason when it is refused.
    func requestBootstrap() async throws {
        try await post([String: String](), to: "/bootstrap")
    }

    /// Has the node join a cluster.
    ///
    /// - Throws: ``CommandFailure`` with the reason when it is refused.
    func request(_ join: JoinRequest) async throws {
        try await post(join, to: "/join")
    }

    /// Starts an observation of key prefixes.
    ///
    /// - Throws: ``CommandFailure`` with the reason when it is refused.
    func request(_ observation: PrefixRequest) async throws {
        try await post(observation, to: "/prefixes")
    }

    func prefixes() async throws -> PrefixProgress {
        let (status, body) = try await get("/prefixes")
        guard status == 200,
            let progress = try? JSONDecoder().decode(PrefixProgress.self, from: body)
        else { throw failure("/prefixes", status, body) }
        return progress
    }

    private func post(_ request: some Encodable, to path: String) async throws {
        let (status, body) = try await get(path, posting: try JSONEncoder().encode(request))
        guard status != 404 else {
            throw CommandFailure(
                .unavailable,
                "the release that runs at \(address) can't do this: upgrade that node first")
        }
        guard status == 202 else { throw failure(path, status, body) }
    }

    /// What the node knows of its cluster.
    ///
    /// - Throws: ``CommandFailure``, also while the node reads its WAL: no decision may rest on its report then.
    func report() async throws -> StatusReport {
        let report = try await reportEvenIfStarting()
        guard report.starting != true else {
            throw CommandFailure(
                .unavailable, "\(address) is \(report.ownProgress?.text ?? "starting")")
        }
        return report
    }

    func reportEvenIfStarting() async throws -> StatusReport {
        let (status, body) = try await get("/topology")
        guard status == 200 else { throw failure("/topology", status, body) }
        do {
            return try JSONDecoder().decode(StatusReport.self, from: body)
        } catch {
            throw CommandFailure(
                .unavailable,
                "\(address) is no admin listener of Martlet: its /topology is \(error)")
        }
    }

    /// What the cluster did lately; `nil` when the node doesn't tell.
    func history() async -> HistoryReport? {
        guard let answer = try? await get("/history"), answer.status == 200 else { return nil }
        return try? JSONDecoder().decode(HistoryReport.self, from: answer.body)
    }

    private func failure(_ path: String, _ status: Int, _ body: Data) -> CommandFailure {
        let outcome = try? JSONDecoder().decode(AdminOutcome.self, from: body)
        if status == 401, password == nil {
            return CommandFailure(
                .usage,
                "\(address) needs a password: supply it with --password-file or REDISCLI_AUTH, or run this "
                    + "on the node's machine as root or the node's user")
        }
        // Waiting doesn't help against a refused login. Without credentials, 403 is about TLS or the host name.
        if status == 401 || status == 403 && password != nil, let reason = outcome?.error {
            return CommandFailure(.usage, "\(address): \(reason)")
        }
        return CommandFailure(
            .unavailable, outcome?.error ?? "\(address) answered \(path) with status \(status)")
    }
}
