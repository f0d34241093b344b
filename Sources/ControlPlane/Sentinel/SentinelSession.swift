import Commands
package import NodeProtocol
package import Primitives
import RESP
package import Telemetry

/// One connection to the Sentinel port: request bytes in, reply bytes out.
package struct SentinelSession: ~Copyable {
    /// Below 1 s, the shortest default timeout of the common clients.
    private static let holdMilliseconds = 800
    private static let failoverMilliseconds = 5_000
    private static let argumentLimit = 128
    private static let argumentByteLimit = 1024
    /// Requests wait while this much output is unsent.
    private static let outputPauseByteCount = 64 << 10
    /// Only a subscriber that doesn't read can reach this.
    private static let outputByteLimit = 1 << 20

    private let id: Int
    private let settings: SentinelSettings
    private var parser: RequestParser
    private var access: SentinelAccess
    private var input: [UInt8] = []
    private var writer = ReplyWriter()
    private var subscriptions = SentinelSubscriptions()
    private var name: [UInt8] = []
    private var stackExchange = StackExchangeDiscovery()
    /// When the first request in `input` began to wait for a live master, or a new one.
    private var heldSince: Instant?
    /// While a `SENTINEL FAILOVER` waits: the epoch whose master the shell must have replaced.
    package private(set) var failoverEpoch: UInt64?
    /// Whether requests are waiting: the shell stops reading, and calls ``advance(_:now:)`` again later.
    package private(set) var isBlocked = false
    /// Whether the connection closes once its output is sent.
    package private(set) var isClosing = false

    package init(id: Int, settings: SentinelSettings) {
        self.id = id
        self.settings = settings
        access = SentinelAccess(password: settings.password)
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

    /// Applies the current ACLs. Called before requests are answered or events published.
    package mutating func follow(_ users: UserTable?) {
        if !access.follow(users) || !subscriptions.areAllowed(by: access.permissions) {
            isClosing = true
        }
    }

    package mutating func publish(_ events: [SentinelEvents.Event]) {
        for event in events {
            if writer.buffer.count >= Self.outputByteLimit { isClosing = true }
            guard !isClosing else { return }
            subscriptions.publish(event.message, on: event.channel, into: &writer)
        }
    }

    /// New entries for `ACL LOG`.
    package mutating func takeDenials() -> [AccessLog.Event] { access.takeDenials() }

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
            if !isBlocked { (heldSince, failoverEpoch) = (nil, nil) }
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
        try access.check(command, request)
        guard !takesMessagesOnly || command.isAllowedWhileSubscribed else {
            throw CommandError(
                "ERR Can't execute '\(command.rawValue)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
                    + "PING / QUIT / RESET are allowed in this context")
        }
        var arguments: [[UInt8]] = []
        for index in 1..<request.count { arguments.append(request.copy(index)) }
        if command.takesMasterName,
            !settings.masterNames.contains(where: { $0.utf8.elementsEqual(arguments[1]) })
        {
            guard command == .address else { throw SentinelReplies.noSuchMaster }
            return writer.nullArray()
        }
        if command.discoversMaster, !view.isMasterUp {
            hold(forMilliseconds: Self.holdMilliseconds, now: now)
            if isBlocked { return }
        }
        stackExchange.note(command, arguments)
        try run(command, arguments, stackExchange.adapt(view, for: access), now: now)
    }

    private mutating func hold(forMilliseconds limit: Int, now: Instant) {
        let since = heldSince ?? now
        heldSince = since
        isBlocked = now.milliseconds(since: since) < limit
    }

    /// Replies once the new master is committed.
    private mutating func failOver(_ view: SentinelView, now: Instant) throws(CommandError) {
        guard failoverEpoch != nil || view.hasSuccessor else {
            throw CommandError("NOGOODSLAVE No suitable replica to promote")
        }
        let epoch = failoverEpoch ?? view.epoch
        guard view.epoch == epoch else { return writer.ok() }
        failoverEpoch = epoch
        hold(forMilliseconds: Self.failoverMilliseconds, now: now)
        guard isBlocked else {
            throw CommandError(
                "UNCERTAIN the failover was not confirmed in time, and may still happen")
        }
    }

    private mutating func run(
        _ command: SentinelCommand, _ arguments: [[UInt8]], _ view: SentinelView, now: Instant
    ) throws(CommandError) {
        let replies = SentinelReplies(view: view, names: settings.masterNames)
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
            writer.array(settings.masterNames.count)
            for name in settings.masterNames { writer.bulk(name) }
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
            replies.master(master, named: text(arguments[1]), into: &writer)
        case .masters:
            guard let master = view.master else { return writer.array(0) }
            writer.array(settings.masterNames.count)
            for name in settings.masterNames { replies.master(master, named: name, into: &writer) }
        case .replicas, .slaves: replies.replicas(into: &writer)
        case .failover: try failOver(view, now: now)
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
        try logIn(as: arguments.count == 2 ? arguments[0] : UserName.standard.bytes, password)
        writer.ok()
    }

    private mutating func logIn(as user: [UInt8], _ password: [UInt8]) throws(CommandError) {
        try access.logIn(as: user, password)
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
                try logIn(as: arguments[position + 1], arguments[position + 2])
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
