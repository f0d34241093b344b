import EventLoop
import Glibc
import HTTP
import Primitives
import Settings
import Telemetry

/// One connection of the admin listener, which takes one request and is closed after the answer.
private final class AdminConnection {
    let number: UInt64
    let socket: TCPConnection
    let caller: AdminCaller
    /// The caller's address without its port.
    let host: String
    /// Ends what takes too long.
    let timer: LoopTimer
    var reader = HTTPRequestReader()
    /// Whether the node has the request, and hasn't answered it.
    var isBeingAnswered = false
    var unsent: [UInt8] = []

    init(number: UInt64, socket: TCPConnection, caller: AdminCaller, host: String, timer: LoopTimer)
    {
        self.number = number
        self.socket = socket
        self.caller = caller
        self.host = host
        self.timer = timer
    }
}

/// The admin listener and its connections. Confined to its loop, and closed with that.
///
/// No client can keep others out. When there are too many connections, a new one closes the oldest that has
/// not sent a request; if all have sent one, the oldest.
final class AdminConnections {
    private struct Answer: Sendable {
        var number: UInt64
        var result: Result<HTTPResponse, HTTPRefusal>
    }

    private let loop: Loop
    private let routes: AdminRoutes
    private let tasks: TaskThread?
    private let credentials: () -> NodeCredentials
    private let log: @Sendable (String) -> Void
    private var failures = FailureLog()
    private var listener: TCPListener?
    private var operatorListener: TCPListener?
    private var operatorSocket: OperatorSocket?
    private var answers: Mailbox<Answer>?
    /// The oldest first.
    private var connections: [AdminConnection] = []
    private var lastNumber: UInt64 = 0
    private var unansweredCount = 0

    init(
        loop: Loop, routes: AdminRoutes, tasks: TaskThread?,
        credentials: @escaping () -> NodeCredentials,
        log: @escaping @Sendable (String) -> Void
    ) {
        self.loop = loop
        self.routes = routes
        self.tasks = tasks
        self.credentials = credentials
        self.log = log
    }

    /// - Returns: Where it listens, with the port that the system chose if 0 was asked for.
    func listen(on address: Address) throws(SystemError) -> Address {
        guard let socketAddress = SocketAddress(address) else {
            throw SystemError(code: EINVAL, operation: "listen on \(address)")
        }
        answers = try Mailbox(loop: loop) { [unowned self] in $0.forEach(deliver) }
        let listener = try TCPListener(loop: loop, address: socketAddress) { [unowned self] in
            acceptTCP($0)
        }
        self.listener = listener
        let bound = listener.boundAddress ?? address
        if routes.purpose == .admin { listenForOperators(port: bound.port) }
        return bound
    }

    /// A sandbox may forbid Unix sockets. Passwords still work then.
    private func listenForOperators(port: UInt16) {
        let local = OperatorSocket()
        do throws(SystemError) {
            operatorListener = try TCPListener(loop: loop, socket: local.socket(ofPort: port)) {
                [unowned self] socket, user in
                var caller = AdminCaller()
                caller.address = "uid:\(user.map { "\($0)" } ?? "unknown")"
                caller.isOperator = local.admits(user: user)
                accept(socket, from: caller, host: caller.address)
                socket.resume()
            }
            operatorSocket = local
        } catch {
            log("root and the node's user need a password on the admin port: \(error)")
        }
    }

    // MARK: Requests

    private func acceptTCP(_ socket: TCPConnection) {
        let remote = socket.remoteAddress
        let host = remote?.host ?? "an unknown address"
        var caller = AdminCaller()
        if let remote { caller.address = "\(remote)" }
        caller.operatorSocket = operatorSocket
        accept(socket, from: caller, host: host)
        socket.offerTLS { [unowned self] in offer(to: host) }
        socket.resume()
    }

    private func accept(_ socket: TCPConnection, from caller: AdminCaller, host: String) {
        makeRoom()
        lastNumber += 1
        let connection = AdminConnection(
            number: lastNumber, socket: socket, caller: caller, host: host,
            timer: LoopTimer(loop: loop))
        connections.append(connection)
        socket.onReceive = { [unowned self] _, bytes in receive(bytes, on: connection) }
        socket.onEnd = { [unowned self] _, error in
            if let failure = error?.tlsFailure {
                say("\(listenerName), a client at \(host)", "TLS: \(failure)")
            }
            end(connection)
        }
        connection.timer.start(milliseconds: AdminLimits.requestMilliseconds) { [unowned self] in
            expire(connection)
        }
    }

    /// Probes and the tools on this machine need no TLS.
    private func offer(to host: String) -> TLSOffer {
        let credentials = credentials()
        guard credentials.tls.mode == .required, routes.purpose == .admin,
            HostKind(host) != .loopback
        else {
            return TLSOffer(credentials.context)
        }
        let outcome = AdminOutcome(
            error: "remote connections require TLS: use --tls")
        let answer = AdminRoutes.json(outcome, .forbidden).encode(hasBody: true)
        return TLSOffer(credentials.context, refusal: String(decoding: answer, as: UTF8.self))
    }

    private func makeRoom() {
        guard connections.count >= AdminLimits.connectionCount else { return }
        say(
            listenerName,
            "\(connections.count) connections are open, and new ones displace the oldest")
        // Many may be accepted at once, before any of them is read.
        let silent = connections.first { !$0.isBeingAnswered && !$0.socket.hasUnread }
        end(silent ?? connections[0])
    }

    private func receive(_ bytes: Span<UInt8>, on connection: AdminConnection) {
        do throws(HTTPRefusal) {
            guard let request = try connection.reader.receive(bytes) else { return }
            try ask(request, for: connection)
        } catch {
            refuse(connection, error)
        }
    }

    private func expire(_ connection: AdminConnection) {
        guard connection.reader.hasBegun else { return end(connection) }
        let milliseconds = AdminLimits.requestMilliseconds
        refuse(
            connection,
            HTTPRefusal(.requestTimeout, "the request wasn't complete within \(milliseconds) ms"))
    }

    /// Asks the node, whose answer comes through the mailbox.
    private func ask(_ request: HTTPRequest, for connection: AdminConnection) throws(HTTPRefusal) {
        guard let answers, unansweredCount < AdminLimits.connectionCount else {
            throw HTTPRefusal(
                .unavailable, "too many pending requests (\(unansweredCount))")
        }
        unansweredCount += 1
        connection.isBeingAnswered = true
        limitAnswer(of: connection)
        Task(executorPreference: tasks) {
            [routes, number = connection.number, caller = connection.caller] in
            let result: Result<HTTPResponse, HTTPRefusal>
            do throws(HTTPRefusal) {
                result = .success(try await routes.answer(request, from: caller))
            } catch {
                result = .failure(error)
            }
            answers.post(Answer(number: number, result: result))
        }
    }

    // MARK: Answers

    private func deliver(_ answer: Answer) {
        unansweredCount -= 1
        guard let connection = connections.first(where: { $0.number == answer.number }) else {
            return
        }
        connection.isBeingAnswered = false
        switch answer.result {
        case .success(let response): send(response, to: connection)
        case .failure(let refusal): refuse(connection, refusal)
        }
    }

    private func refuse(_ connection: AdminConnection, _ refusal: HTTPRefusal) {
        let request = connection.reader.request
        say(
            "\(listenerName), status \(refusal.status.rawValue)",
            "\(HTTPRefusal.quote("\(request.method) \(request.path)")) from \(connection.host): \(refusal.reason)"
        )
        limitAnswer(of: connection)
        send(
            AdminRoutes.json(AdminOutcome(error: refusal.reason), refusal.status), to: connection)
    }

    /// Nothing more is read until the answer has left.
    private func limitAnswer(of connection: AdminConnection) {
        connection.socket.pause()
        connection.timer.start(milliseconds: AdminLimits.answerMilliseconds) { [unowned self] in
            end(connection)
        }
    }

    private func send(_ response: HTTPResponse, to connection: AdminConnection) {
        connection.unsent = response.encode(hasBody: connection.reader.request.method != "HEAD")
        connection.socket.onWritable = { [unowned self] _ in flush(connection) }
        flush(connection)
    }

    private func flush(_ connection: AdminConnection) {
        let unsent = connection.unsent
        let sentCount = connection.socket.send(unsent.span)
        connection.unsent.removeFirst(sentCount)
        guard connection.unsent.isEmpty, !connection.socket.isFlushing else { return }
        finish(connection)
    }

    /// Leaves the client time to read the answer: closing a socket with unread bytes can take it away from
    /// the client (RFC 9112 §9.6).
    private func finish(_ connection: AdminConnection) {
        connection.timer.start(milliseconds: AdminLimits.closeMilliseconds) { [unowned self] in
            end(connection)
        }
        connection.socket.finish()
        var leftByteCount = AdminLimits.discardedByteCount
        connection.socket.onReceive = { socket, bytes in
            leftByteCount -= bytes.count
            if leftByteCount <= 0 { socket.pause() }
        }
    }

    private func end(_ connection: AdminConnection) {
        connection.socket.close()
        connection.timer.close()
        connections.removeAll { $0 === connection }
    }

    private var listenerName: String { "\(routes.purpose.rawValue) listener" }

    private func say(_ subject: String, _ what: String) {
        let now = SystemClock.now().boot
        if let text = failures.text(about: subject, what, now: now) { log(text) }
    }
}

/// Bounds of the admin listener, which anybody who reaches its port can use without a password.
/// `HTTPRequestReader` has those of one request.
enum AdminLimits {
    /// Connections at a time, and requests that the node has not answered yet.
    static let connectionCount = 64
    /// From the connection to the last byte of the request.
    static let requestMilliseconds = 5000
    /// From there to the last byte of the answer.
    static let answerMilliseconds = 30_000
    /// How long a client may take to read the answer and close its end.
    static let closeMilliseconds = 1000
    /// What is still read of a request that was refused.
    static let discardedByteCount = 256 << 10
}
