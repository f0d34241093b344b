import Client
import EventLoop
import Primitives
import RESP

/// One client of a load: sends a batch, checks every reply, sends the next.
final class LoadConnection {
    private static let refusalPauseMilliseconds = 5
    /// The server itself has synced, and at least one replica.
    private static let confirmations = (1...9).map { [UInt8]("*2\r\n:1\r\n:\($0)\r\n".utf8) }

    private unowned let generator: LoadGenerator
    /// Of all connections of the load, from 0.
    let number: Int
    private(set) var node: LoadNode
    private var dialer: Dialer?
    private var socket: TCPConnection?
    private var isReady = false
    private var batch: RequestBatch
    private var checker: ReplyChecker
    private var answeredCount = 0
    private var sentByteCount = 0
    /// When the batch was sent or, at a fixed rate, when it was due.
    private var sentAt: UInt64 = 0
    private var schedule: SendSchedule?
    private var awaitsDueTime = false
    /// The beginning of a reply whose rest hasn't come.
    private var partial: [UInt8] = []
    /// Whether a reply of this batch asked to try again later.
    private var wasRefused = false
    /// Requests that are answered, and count once the batch's confirmation is; `nil` when none is to come.
    private var unconfirmedCount: Int?
    /// The unanswered AUTH and SELECT requests; the first has been sent.
    private var setup: [(subject: String, request: [UInt8])] = []

    init(generator: LoadGenerator, number: Int, node: LoadNode) {
        self.generator = generator
        self.number = number
        self.node = node
        batch = generator.makeBatch()
        checker = generator.makeChecker()
    }

    /// Connects to its node.
    func connect() throws(BenchFailure) {
        node.connectionCount += 1
        do throws(SystemError) {
            dialer = try Dialer(node.address, access: generator.plan.access, on: generator.loop) {
                [unowned self] result in
                switch result {
                case .success(let socket): adopt(socket)
                case .failure(let error):
                    generator.fail(
                        .unreachable("\(node.address) can't be reached: \(error.reason)"))
                }
            }
        } catch {
            throw .unreachable("\(node.address) can't be reached: \(error.reason)")
        }
    }

    /// Connects to another node, because this one leads no slots any more.
    func move(to node: LoadNode) throws(BenchFailure) {
        close()
        self.node.connectionCount -= 1
        self.node = node
        isReady = false
        partial = []
        try connect()
    }

    func close() {
        dialer = nil
        socket?.close()
        socket = nil
    }

    private func adopt(_ socket: TCPConnection) {
        self.socket = socket
        socket.onReceive = { [unowned self] _, bytes in receive(bytes) }
        socket.onWritable = { [unowned self] _ in sendRest() }
        socket.onEnd = { [unowned self] _, error in
            generator.fail(
                .unreachable("\(node.address) ended a connection: \(error?.reason ?? "closed")")
            )
        }
        socket.resume()
        if let login = generator.plan.access.login {
            var request: [UInt8] = []
            request.append(request: login)
            setup.append(("the password", request))
        }
        if generator.plan.database != 0 {
            var request: [UInt8] = []
            request.append(
                request: ["SELECT", "\(generator.plan.database)"].map { Array($0.utf8) })
            setup.append(("the database", request))
        }
        continueSetup()
    }

    private func continueSetup() {
        guard let bytes = setup.first?.request else { return becomeReady() }
        guard socket?.send(bytes.span) == bytes.count else {
            return generator.fail(.unreachable("\(node.address) is not reading requests"))
        }
    }

    private func becomeReady() {
        isReady = true
        generator.connectionIsReady(self)
    }

    /// Begins to send what the generator's present phase asks for.
    func startPhase() {
        batch = generator.makeBatch()
        checker = generator.makeChecker()
        sendBatch()
    }

    /// Paces all further batches, if the plan has a fixed rate.
    func startSchedule(at start: UInt64) {
        schedule = SendSchedule(generator.plan, connection: number, start: start)
    }

    // MARK: Hot path

    func sendIfDue() {
        if awaitsDueTime { sendBatch() }
    }

    private func sendBatch() {
        if let schedule {
            awaitsDueTime = RoundMeter.now() < schedule.nextDue
            if awaitsDueTime { return }
        }
        switch generator.fill(&batch, for: self) {
        case .filled: break
        case .nothingLeft: return generator.connectionIsIdle()
        case .nothingHere: return generator.relocate(self)
        case .over: return
        }
        answeredCount = 0
        sentByteCount = 0
        wasRefused = false
        unconfirmedCount = batch.isConfirmed ? 0 : nil
        sentAt = schedule?.nextDue ?? RoundMeter.now()
        schedule?.advance()
        sendRest()
    }

    private func sendRest() {
        let end =
            answeredCount < batch.count ? batch.firstByteCount ?? batch.byteCount : batch.byteCount
        guard isReady, let socket, sentByteCount < end else { return }
        let bytes = batch.bytes
        sentByteCount += socket.send(bytes.span.extracting(sentByteCount..<end))
    }

    private func receive(_ bytes: Span<UInt8>) {
        if partial.isEmpty {
            let used = check(bytes)
            if used < bytes.count {
                partial = [UInt8](copying: bytes.extracting(used..<bytes.count))
            }
        } else {
            var joined = partial
            for index in bytes.indices { joined.append(bytes[index]) }
            partial = []
            let used = check(joined.span)
            partial = Array(joined[used...])
        }
        if unconfirmedCount != nil { sendRest() }
        guard isReady, answeredCount == batch.count, batch.count > 0, unconfirmedCount == nil else {
            return
        }
        guard partial.isEmpty else {
            return generator.fail(.wrongReply("\(node.address) sent more replies than requests"))
        }
        finishBatch()
    }

    /// Checks the replies in `bytes` and counts them; returns how many bytes whole replies took.
    private func check(_ bytes: Span<UInt8>) -> Int {
        guard setup.isEmpty else { return checkSetup(bytes) }
        var (position, good, moved, refused) = (0, 0, 0, 0)
        loop: while answeredCount < batch.count, position < bytes.count {
            let key = batch.keys[answeredCount]
            switch checker.check(bytes, at: position, key: key) {
            case .good(let byteCount):
                position += byteCount
                good += 1
            case .incomplete:
                break loop
            case .other:
                switch checker.explain(bytes, at: position, key: key) {
                case .incomplete:
                    break loop
                case .moved(let byteCount):
                    position += byteCount
                    moved += 1
                case .refused(let byteCount):
                    position += byteCount
                    refused += 1
                    wasRefused = true
                case .wrong(let text):
                    generator.fail(.wrongReply("\(node.address): \(text)"))
                    return bytes.count
                }
            }
            answeredCount += 1
        }
        if let before = unconfirmedCount {
            let byteCount =
                answeredCount == batch.count ? checkConfirmation(bytes.extracting(position...)) : 0
            position += byteCount
            (good, unconfirmedCount) = byteCount > 0 ? (before + good, nil) : (0, before + good)
        }
        generator.count(
            good: good, moved: moved, refused: refused, nanoseconds: RoundMeter.now() - sentAt)
        return position
    }

    /// - Returns: How long the reply to `WAITAOF` is; 0 while it isn't whole, or if it is wrong.
    private func checkConfirmation(_ bytes: Span<UInt8>) -> Int {
        let reply = [UInt8](copying: bytes)
        if Self.confirmations.contains(reply) { return reply.count }
        if !Self.confirmations.contains(where: { $0.starts(with: reply) }) {
            let text = String(decoding: reply, as: UTF8.self)
            generator.fail(
                .wrongReply("\(node.address) answers WAITAOF with \(text.debugDescription)"))
        }
        return 0
    }

    private func finishBatch() {
        guard wasRefused else { return sendBatch() }
        let timer = LoopTimer(loop: generator.loop)
        timer.start(milliseconds: Self.refusalPauseMilliseconds) { [unowned self] in
            timer.close()
            sendBatch()
        }
    }

    // MARK: Start

    private func checkSetup(_ bytes: Span<UInt8>) -> Int {
        let ok = [UInt8]("+OK\r\n".utf8)
        guard bytes.count >= ok.count else { return 0 }
        guard [UInt8](copying: bytes) == ok else {
            let answer = String(decoding: [UInt8](copying: bytes), as: UTF8.self)
            generator.fail(.impossible("\(node.address) refuses \(setup[0].subject): \(answer)"))
            return bytes.count
        }
        setup.removeFirst()
        continueSetup()
        return ok.count
    }
}
