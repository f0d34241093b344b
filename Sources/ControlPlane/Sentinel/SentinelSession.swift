import Commands
package import Primitives
import RESP

/// One connection to the Sentinel port: request bytes in, reply bytes out.
package struct SentinelSession: ~Copyable {
    /// Below 1 s, the shortest default timeout of the common clients.
    private static let holdMilliseconds = 800
    private static let argumentLimit = 128
    private static let argumentByteLimit = 1024
    /// Requests wait while this much output is unsent.
    private static let outputPauseByteCount = 64 << 10
    /// Only a subscriber that doesn't read can reach this.
    private static let outputByteLimit = 1 << 20

    private let id: Int
    private let settings: SentinelSettings
    private var parser: RequestParser
    private var input: [UInt8] = []
    private var writer = ReplyWriter()
    private var subscriptions = SentinelSubscriptions()
    private var name: [UInt8] = []
    /// When the first request in `input` began to wait for a live master.
    private var heldSince: Instant?
    /// Whether requests are waiting: the shell stops reading, and calls ``advance(_:now:)`` again later.
    package private(set) var isBlocked = false
    /// Whether the connection closes once its output is sent.
    package private(set) var isClosing = false

    package init(id: Int, settings: SentinelSettings) {
        self.id = id
        self.settings = settings
        var limits = RequestLimits()
        limits.argumentCount = Self.argumentLimit
        limits.bulkByteCount = Self.argumentByteLimit
        limits.lineByteCount = Self.argumentByteLimit
        parser = RequestParser(limits: limits, isAuthenticated: settings.password == nil)
    }

    package var hasOutput: Bool { !writer.buffer.isEmpty }

    package mutating func receive(_ bytes: Span<UInt8>) {
        if !isClosing { input.append(copying: bytes) }
    }

    /// Offers the output to `send`, which returns how many bytes it took.
    package mutating func sendOutput(_ send: (Span<UInt8>) -> Int) {
        guard hasOutput else { return }
        let count = send(writer.buffer.span)
        writer.buffer.removeFirst(count)
    }

    /// Answers the received requests in order, as far as possible.
    package mutating func advance(_ view: SentinelView, now: Instant) {
        let bytes = input
        var offset = 0
        isBlocked = false
        do throws(RequestError) {
            while offset < bytes.count, !isClosing {
                isBlocked = writer.buffer.count >= Self.outputPauseByteCount
                if isBlocked { break }
                let count = try answerFirst(in: bytes.span.extracting(offset...), view, now: now)
                if count == 0 || isBlocked { break }
                offset += count
            }
        } catch {
            writer.error("ERR " + error.message)
            isClosing = true
        }
        if offset > 0 { input = Array(bytes[offset...]) }
    }

    package mutating func masterSwitched(from old: Address, to new: Address) {
        if writer.buffer.count >= Self.outputByteLimit { isClosing = true }
        guard !isClosing else { return }
        subscriptions.publish(
            "\(settings.masterName) \(old.host) \(old.port) \(new.host) \(new.port)",
            on: "+switch-master", into: &writer)
    }

    /// - Returns: The length of the first request; 0 if it is incomplete.
    private mutating func answerFirst(in bytes: Span<UInt8>, _ view: SentinelView, now: Instant)
        throws(RequestError) -> Int
    {
        var frame = RequestFrame()
        switch try parser.parse(bytes, into: &frame) {
        case .incomplete: return 0
        case .empty(let count): return count
        case .inline(let count):
            let request = try InlineCommand.request(from: bytes.extracting(..<count))
            _ = try answerFirst(in: request.span, view, now: now)
            return count
        case .complete(let count):
            let request = Request(bytes: bytes.extracting(..<count), frame: frame)
            do throws(CommandError) {
                try dispatch(request, view, now: now)
            } catch {
                writer.error(error.text)
            }
            return count
        }
    }

    private var takesMessagesOnly: Bool { writer.version == .two && !subscriptions.isEmpty }

    private mutating func dispatch(_ request: borrowing Request, _ view: SentinelView, now: Instant)
        throws(CommandError)
    {
        if UnknownCommand.isWebRequest(request[0]) {
            isClosing = true
            return
        }
        let command = try SentinelCommand(request)
        guard parser.isAuthenticated || !command.needsAuthentication else {
            throw CommandError("NOAUTH Authentication required.")
        }
        guard !takesMessagesOnly || command.isAllowedWhileSubscribed else {
            throw CommandError(
                "ERR Can't execute '\(command.rawValue)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
                    + "PING / QUIT / RESET are allowed in this context")
        }
        var arguments: [[UInt8]] = []
        for index in 1..<request.count { arguments.append(request.copy(index)) }
        if command.takesMasterName, arguments[1] != Array(settings.masterName.utf8) {
            guard command == .address else { throw SentinelReplies.noSuchMaster }
            return writer.nullArray()
        }
        if command.discoversMaster, !view.isMasterUp {
            let since = heldSince ?? now
            heldSince = since
            isBlocked = now.milliseconds(since: since) < Self.holdMilliseconds
            if isBlocked { return }
        }
        heldSince = nil
        try run(command, arguments, view)
    }

    private mutating func run(
        _ command: SentinelCommand, _ arguments: [[UInt8]], _ view: SentinelView
    ) throws(CommandError) {
        let replies = SentinelReplies(view: view, name: settings.masterName)
        switch command {
        case .auth: try auth(arguments)
        case .hello: try hello(arguments, view)
        case .info: replies.info(sections: arguments.map { text($0).lowercased() }, into: &writer)
        case .ping: ping(arguments.first)
        case .quit:
            writer.ok()
            isClosing = true
        case .role:
            writer.array(2)
            writer.bulk("sentinel")
            writer.array(1)
            writer.bulk(settings.masterName)
        case .subscribe, .psubscribe:
            try subscriptions.add(arguments, arePatterns: command == .psubscribe, into: &writer)
        case .unsubscribe, .punsubscribe:
            subscriptions.remove(arguments, arePatterns: command == .punsubscribe, into: &writer)
        case .clientID: writer.integer(id)
        case .getName: if name.isEmpty { writer.null() } else { writer.bulk(name) }
        case .setName:
            try setName(arguments[1])
            writer.ok()
        case .setInfo: writer.ok()
        case .address:
            // This reply has no flags. Every client tries the next sentinel after a disconnect, but not after an error or a null.
            guard let master = view.master, !master.isDown else {
                isClosing = true
                return
            }
            writer.array(2)
            writer.bulk(master.address.host)
            writer.bulk("\(master.address.port)")
        case .master:
            guard let master = view.master else { throw SentinelReplies.noSuchMaster }
            replies.master(master, into: &writer)
        case .masters:
            writer.array(view.master == nil ? 0 : 1)
            if let master = view.master { replies.master(master, into: &writer) }
        case .replicas, .slaves: writer.array(0)
        case .sentinels: replies.sentinels(into: &writer)
        case .checkQuorum: replies.quorum(into: &writer)
        case .myID: writer.bulk(view.node.clusterName)
        case .help: SentinelReplies.help(into: &writer)
        }
    }

    private mutating func ping(_ message: [UInt8]?) {
        if takesMessagesOnly {
            writer.array(2)
            writer.bulk("pong")
            writer.bulk(message ?? [])
        } else if let message {
            writer.bulk(message)
        } else {
            writer.simple("PONG")
        }
    }

    private mutating func auth(_ arguments: [[UInt8]]) throws(CommandError) {
        guard arguments.count <= 2, let password = arguments.last else { throw .syntax }
        guard arguments.count == 2 || settings.password != nil else {
            throw CommandError(
                "ERR AUTH <password> called without any password configured for the default user. "
                    + "Are you sure your configuration is correct?")
        }
        try logIn(as: arguments.count == 2 ? text(arguments[0]) : "default", password)
        writer.ok()
    }

    private mutating func logIn(as user: String, _ password: [UInt8]) throws(CommandError) {
        // Digests are compared, so that the time taken reveals nothing about the password.
        let isRight = settings.password.map {
            PasswordDigest(of: $0) == PasswordDigest(of: password)
        }
        guard user == "default", isRight ?? true else {
            throw CommandError("WRONGPASS invalid username-password pair or user is disabled.")
        }
        parser.isAuthenticated = true
    }

    private mutating func hello(_ arguments: [[UInt8]], _ view: SentinelView) throws(CommandError) {
        var version = writer.version
        if let first = arguments.first {
            guard let number = Int64(text(first)) else {
                throw CommandError("ERR Protocol version is not an integer or out of range")
            }
            guard let known = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
                throw CommandError("NOPROTO unsupported protocol version")
            }
            version = known
        }
        var position = 1
        while position < arguments.count {
            let option = text(arguments[position])
            if option.lowercased() == "auth", position + 2 < arguments.count {
                try logIn(as: text(arguments[position + 1]), arguments[position + 2])
                position += 3
            } else if option.lowercased() == "setname", position + 1 < arguments.count {
                try setName(arguments[position + 1])
                position += 2
            } else {
                throw CommandError("ERR Syntax error in HELLO option '\(option)'")
            }
        }
        guard parser.isAuthenticated else { throw .helloWithoutAuthentication }
        writer.version = version
        writer.map(6)
        for word in ["server", "redis", "version", view.redisVersion, "proto"] {
            writer.bulk(word)
        }
        writer.integer(Int(version.rawValue))
        writer.bulk("id")
        writer.integer(id)
        for word in ["mode", "sentinel", "modules"] { writer.bulk(word) }
        writer.array(0)
    }

    private mutating func setName(_ name: [UInt8]) throws(CommandError) {
        guard name.allSatisfy({ 0x21...0x7E ~= $0 }) else {
            throw CommandError(
                "ERR Client names cannot contain spaces, newlines or special characters.")
        }
        self.name = name
    }

    private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
}
