import Client
import EventLoop
import Primitives
import RESP

/// A connection to a Redis server whose methods wait for it. It has a loop of its own, and stays on one thread.
final class SourceConnection {
    /// A server that says nothing for so long is given up, as by Redis's `repl-timeout`.
    static let silenceMilliseconds = 60_000
    private static let connectMilliseconds = 5_000

    let address: Address
    private let loop: Loop
    private var socket: TCPConnection?
    private let timer: LoopTimer
    private var unsent: [UInt8] = []
    /// What has come; the bytes before ``position`` are used.
    private(set) var input: [UInt8] = []
    var position = 0
    /// Why the connection has ended.
    private var end: String?

    /// Connects, and gives the password.
    init(_ access: SourceAccess) throws(BackupFailure) {
        let loop: Loop
        do throws(SystemError) {
            loop = try Loop()
        } catch {
            throw .unavailable(error.description)
        }
        (address, self.loop, timer) = (access.address, loop, LoopTimer(loop: loop))
        try connect(access.server)
        if let login = access.server.login, case .error(let error) = try ask(login) {
            throw failure(error, to: "AUTH")
        }
    }

    deinit { loop.close() }

    private func connect(_ access: ServerAccess) throws(BackupFailure) {
        do throws(SystemError) {
            let dialer = try Dialer(address, access: access, on: loop) { [unowned self] result in
                switch result {
                case .success(let socket): adopt(socket)
                case .failure(let error): ended(error.reason)
                }
            }
            withExtendedLifetime(dialer) { _ = run(milliseconds: Self.connectMilliseconds) }
        } catch {
            end = error.reason
        }
        guard let socket else {
            throw .sourceLost("\(address) can't be reached: \(end ?? "no answer")")
        }
        socket.resume()
    }

    private func adopt(_ socket: TCPConnection) {
        self.socket = socket
        socket.onReceive = { [unowned self] _, bytes in
            input.append(copying: bytes)
            loop.stop()
        }
        socket.onWritable = { [unowned self] _ in flush() }
        socket.onEnd = { [weak self] _, error in
            self?.ended(error?.reason ?? "it has closed the connection")
        }
        loop.stop()
    }

    private func ended(_ reason: String) {
        end = end ?? reason
        loop.stop()
    }

    /// Serves events until something has happened.
    ///
    /// - Returns: Whether that was before the time was over.
    @discardableResult
    private func run(milliseconds: Int) -> Bool {
        var isInTime = true
        timer.start(milliseconds: milliseconds) { [loop] in
            isInTime = false
            loop.stop()
        }
        loop.run()
        timer.stop()
        return isInTime
    }

    /// The request leaves with the next wait, together with others.
    func send(_ words: [[UInt8]]) { unsent.append(request: words) }

    func flush() {
        let bytes = unsent
        unsent.removeFirst(socket?.send(bytes.span) ?? 0)
    }

    /// Waits for more ``input``.
    ///
    /// - Returns: Whether some has come in this time.
    func receive(milliseconds: Int) throws(BackupFailure) -> Bool {
        input.removeFirst(position)
        position = 0
        flush()
        let (count, deadline) = (input.count, ContinuousClock.now + .milliseconds(milliseconds))
        // A loop that has not run for long has an old time, and its timer comes too soon.
        while input.count == count, end == nil, ContinuousClock.now < deadline {
            run(milliseconds: min(milliseconds, 1000))
        }
        if input.count == count, let end {
            throw .sourceLost("the connection to \(address) was lost: \(end)")
        }
        return input.count > count
    }

    func receive() throws(BackupFailure) {
        guard try receive(milliseconds: Self.silenceMilliseconds) else { throw silence }
    }

    var silence: BackupFailure { .sourceLost("\(address) has not responded for a minute") }

    /// The next reply; an error is one too.
    func reply() throws(BackupFailure) -> Reply {
        while true {
            do throws(ReplyDecodingError) {
                let bytes = input
                if let reply = try ReplyDecoder.decode(bytes.span, at: &position) { return reply }
            } catch {
                throw .badImport(
                    "\(address) is not Redis, or replied with a value of more than 512 MB: \(error)"
                )
            }
            try receive()
        }
    }

    func ask(_ words: [[UInt8]]) throws(BackupFailure) -> Reply {
        send(words)
        return try reply()
    }

    /// The reply to a request of words between spaces, unless it is an error.
    @discardableResult
    func demand(_ request: String) throws(BackupFailure) -> Reply {
        let reply = try ask(words(request))
        if case .error(let error) = reply { throw failure(error, to: request) }
        return reply
    }

    /// What an error of the server means for the import.
    func failure(_ error: String, to command: String) -> BackupFailure {
        let word = error.prefix { $0 != " " }
        if ["LOADING", "BUSY", "NOMASTERLINK", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN"].contains(
            word)
        {
            return .sourceLost("\(address) answers: \(error)")
        }
        if word == "MOVED" || word == "ASK" { return Self.slotsHaveMoved }
        if word == "NOAUTH" || word == "WRONGPASS" || command == "AUTH" {
            return .refused(
                "authentication to the source \(address) failed; use --source-password-file or "
                    + "redis://user:password@host:port. It replied: \(error)")
        }
        return .refused("the source \(address) refuses \(command): \(error)")
    }

    static let slotsHaveMoved = BackupFailure.unavailable(
        "the source cluster is resharding or has failed over, which an import can't follow")
}
