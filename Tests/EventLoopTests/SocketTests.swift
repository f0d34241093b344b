import EventLoop
import Expectations
import Glibc
import Primitives
import Testing

@Suite struct SocketTests {
    private func anyPort(_ host: String) throws -> SocketAddress {
        try require(SocketAddress(Address(host: host, port: 0)))
    }

    private func bound(_ listener: TCPListener) throws -> SocketAddress {
        let address = try require(listener.boundAddress)
        return try require(SocketAddress(address))
    }

    /// Sends `payload` to an echo server over `host` and returns what came back.
    private func echo(_ payload: [UInt8], host: String, through clientHost: String) throws
        -> [UInt8]
    {
        var received: [UInt8] = []
        try runLoop { loop in
            let listener = try TCPListener(loop: loop, address: anyPort(host)) { server in
                var backlog: [UInt8] = []
                let flush = { (server: TCPConnection) in
                    while !backlog.isEmpty {
                        let sent = server.send(backlog.span)
                        guard sent > 0 else { return }
                        backlog.removeFirst(sent)
                    }
                }
                server.onReceive = { server, bytes in
                    backlog.append(copying: bytes)
                    flush(server)
                }
                server.onWritable = flush
                server.resume()
            }
            let port = try require(listener.boundAddress).port
            let client = try TCPConnection(loop: loop)
            var unsent = payload
            let push = { (client: TCPConnection) in
                while !unsent.isEmpty {
                    let sent = client.send(unsent.span)
                    guard sent > 0 else { return }
                    unsent.removeFirst(sent)
                }
            }
            client.onWritable = push
            client.onReceive = { client, bytes in
                received.append(copying: bytes)
                if received.count >= payload.count { loop.stop() }
            }
            let address = try require(
                SocketAddress(Address(host: clientHost, port: port)))
            try client.connect(to: address) { error in
                expectNil(error)
                client.resume()
                push(client)
            }
        }
        return received
    }

    @Test(
        "echoes every byte in order, whatever the socket takes at once",
        arguments: [1, 100_000, 8 << 20])
    func echoes(byteCount: Int) throws {
        let payload = (0..<byteCount).map { UInt8(truncatingIfNeeded: $0 &* 31 &+ $0 >> 8) }
        try expect(echo(payload, host: "127.0.0.1", through: "127.0.0.1"), equals: payload)
    }

    @Test("a listener on :: takes v4 connections")
    func dualStack() throws {
        try expect(echo([1, 2, 3], host: "::", through: "127.0.0.1"), equals: [1, 2, 3])
    }

    @Test("a port in use is refused")
    func portInUse() throws {
        try runLoop { loop in
            let first = try TCPListener(loop: loop, address: anyPort("127.0.0.1")) { $0.close() }
            let taken = try bound(first)
            let error = #expect(throws: SystemError.self) {
                try TCPListener(loop: loop, address: taken) { $0.close() }
            }
            expect(error?.reason, equals: "address already in use")
            loop.stop()
        }
    }

    @Test("a refused connection is reported, after connect has returned")
    func refused() throws {
        var error: SystemError?
        try runLoop { loop in
            let listener = try TCPListener(loop: loop, address: anyPort("127.0.0.1")) {
                $0.close()
            }
            let free = try bound(listener)
            listener.close()
            let client = try TCPConnection(loop: loop)
            try client.connect(to: free) {
                error = $0
                loop.stop()
            }
            expectNil(error)
        }
        expect(error?.reason, equals: "connection refused")
    }

    @Test("the end that the peer makes is reported once, one's own is not")
    func end() throws {
        var ends: [String] = []
        try runLoop { loop in
            let listener = try TCPListener(loop: loop, address: anyPort("127.0.0.1")) { server in
                server.onEnd = { _, error in
                    ends.append("server \(error?.reason ?? "end")")
                    loop.stop()
                }
                server.resume()
            }
            let address = try bound(listener)
            let client = try TCPConnection(loop: loop)
            client.onEnd = { _, _ in ends.append("client") }
            try client.connect(to: address) { _ in client.close() }
        }
        expect(ends, equals: ["server end"])
    }

    @Test("a paused connection reads nothing until it is resumed")
    func pause() throws {
        var events: [String] = []
        var kept: [TCPConnection] = []
        try runLoop { loop in
            let listener = try TCPListener(loop: loop, address: anyPort("127.0.0.1")) { server in
                server.onReceive = { server, bytes in
                    events.append("read \(bytes.count)")
                    guard events.count == 1 else { return loop.stop() }
                    server.pause()
                    expect(kept.first?.send([4, 5].span), equals: 2)
                    let timer = LoopTimer(loop: loop)
                    timer.start(milliseconds: 20) {
                        events.append("resume")
                        server.resume()
                    }
                }
                server.resume()
            }
            let address = try bound(listener)
            let client = try TCPConnection(loop: loop)
            kept = [client]
            try client.connect(to: address) { _ in
                expect(client.send([1, 2, 3].span), equals: 3)
            }
        }
        expect(events, equals: ["read 3", "resume", "read 2"])
    }

    @Test("another loop takes over an accepted connection")
    func handOver() throws {
        var received: [UInt8] = []
        try runLoop { loop in
            let other = try OtherLoop { loop, descriptor in
                guard let server = try? TCPConnection(loop: loop, descriptor: descriptor) else {
                    return
                }
                server.onReceive = { server, bytes in _ = server.send(bytes) }
                server.resume()
            }
            let listener = try TCPListener(
                loop: loop, address: anyPort("127.0.0.1"), onSocket: { other.give($0.release()) })
            let address = try bound(listener)
            let client = try TCPConnection(loop: loop)
            client.onReceive = { _, bytes in
                received.append(copying: bytes)
                other.stop()
                loop.stop()
            }
            try client.connect(to: address) { _ in
                client.resume()
                expect(client.send([7, 8, 9].span), equals: 3)
            }
        }
        expect(received, equals: [7, 8, 9])
    }

    @Test("without a file descriptor, connections wait until there is one") func noDescriptor()
        async
    {
        // The limit is the whole process's.
        await #expect(processExitsWith: .success) {
            let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
            var limits = rlimit()
            unsafe getrlimit(resource, &limits)
            let usual = limits.rlim_cur
            let any = SocketAddress(Address(host: "127.0.0.1", port: 0))
            guard let any else { preconditionFailure("no address") }
            var (failures, accepted) = (0, 0)
            let loop = try Loop()
            let listener = try TCPListener(
                loop: loop, address: any,
                onFailure: { _ in
                    failures += 1
                    guard failures == 3 else { return }
                    limits.rlim_cur = usual
                    unsafe setrlimit(resource, &limits)
                },
                onSocket: { _ in
                    accepted += 1
                    if accepted == 5 { loop.stop() }
                })
            guard let bound = listener.boundAddress.flatMap({ SocketAddress($0) }) else {
                preconditionFailure("not bound")
            }
            for _ in 0..<5 { try TCPConnection(loop: loop).connect(to: bound) { _ in } }
            limits.rlim_cur = 3
            unsafe setrlimit(resource, &limits)
            let began = SystemClock.monotonicNanoseconds()
            loop.run()
            precondition(failures == 3 && accepted == 5, "\(failures), \(accepted)")
            // It didn't try without a pause.
            precondition(SystemClock.monotonicNanoseconds() - began > 150_000_000)
        }
    }

    @Test("packets arrive with their sender", arguments: ["127.0.0.1", "::"])
    func datagrams(host: String) throws {
        var packets: [String] = []
        try runLoop { loop in
            let server = try UDPSocket(loop: loop, address: anyPort(host)) { bytes, sender in
                packets.append("\([UInt8](copying: bytes)) from \(sender.address.host)")
                loop.stop()
            }
            let port = try require(server.boundAddress).port
            let client = try UDPSocket(loop: loop, address: anyPort("127.0.0.1")) { _, _ in }
            let target = try require(SocketAddress(Address(host: "127.0.0.1", port: port)))
            client.send([5, 6].span, to: target)
        }
        expect(packets, equals: ["[5, 6] from 127.0.0.1"])
    }

    @Test("finds the addresses of a name, and says when there is none")
    func resolve() throws {
        var outcomes: [String] = []
        try runLoop { loop in
            loop.resolve(Address(host: "localhost", port: 77)) { result in
                let ports = (try? result.get())?.map(\.address.port) ?? []
                outcomes.append(!ports.isEmpty && ports.allSatisfy { $0 == 77 } ? "found" : "no")
                loop.resolve(Address(host: "name.invalid", port: 77)) { result in
                    if case .failure = result { outcomes.append("none") }
                    loop.stop()
                }
            }
        }
        expect(outcomes, equals: ["found", "none"])
    }

    @Test("all who ask for a name get their answer, each with its own port")
    func resolveTogether() throws {
        var ports: [UInt16] = []
        try runLoop { loop in
            for port: UInt16 in 1...20 {
                loop.resolve(Address(host: "localhost", port: port)) { result in
                    ports += Set((try? result.get())?.map(\.address.port) ?? [])
                    if ports.count == 20 { loop.stop() }
                }
            }
        }
        expect(ports, equals: Array(1...20))
    }

    @Test(
        "numeric addresses are recognised and written back",
        arguments: [("127.0.0.1", true), ("::1", true), ("localhost", false), ("1.2.3", false)])
    func numeric(host: String, isNumeric: Bool) {
        let address = Address(host: host, port: 5)
        expect(SocketAddress(address)?.address, equals: (isNumeric ? address : nil))
    }

    @Test("of many connections that end at once only some are closed in each turn")
    func manyEnds() throws {
        let count = 300
        var (openCount, endedCount, endedInTurn, mostInTurn) = (0, 0, 0, 0)
        try runLoop { loop in
            try loop.atEndOfTurn {
                mostInTurn = max(mostInTurn, endedInTurn)
                endedInTurn = 0
                if endedCount == count { loop.stop() }
            }
            var clients: [TCPConnection] = []
            let listener = try TCPListener(loop: loop, address: anyPort("127.0.0.1")) { server in
                server.onEnd = { _, error in
                    expectNil(error)
                    endedCount += 1
                    endedInTurn += 1
                }
                server.resume()
                openCount += 1
                if openCount == count { for client in clients { client.close() } }
            }
            for _ in 0..<count {
                let client = try TCPConnection(loop: loop)
                try client.connect(to: bound(listener)) { expectNil($0) }
                clients.append(client)
            }
        }
        expect(endedCount, equals: count)
        expect(mostInTurn, atMost: 64)
    }
}

/// A loop on a thread of its own, to which descriptors are given.
final class OtherLoop: Sendable {
    private let thread: WorkerThread
    private let mailbox: Mailbox<Int32>
    private let handle: LoopHandle

    init(_ body: @escaping @Sendable (Loop, Int32) -> Void) throws {
        let started = Started()
        thread = try WorkerThread(name: "other") {
            guard let loop = try? Loop(),
                let mailbox = try? Mailbox<Int32>(
                    loop: loop, receive: { for descriptor in $0 { body(loop, descriptor) } })
            else { return }
            started.set(mailbox, loop.handle)
            loop.run()
            loop.close()
        }
        (mailbox, handle) = started.wait()
    }

    func give(_ descriptor: Int32) { mailbox.post(descriptor) }

    func stop() {
        handle.post { $0.stop() }
        thread.join()
    }

    /// Sendable: `parts` is only touched under the lock.
    private final class Started: @unchecked Sendable {
        private let lock = Lock()
        private var parts: (Mailbox<Int32>, LoopHandle)?

        func set(_ mailbox: Mailbox<Int32>, _ handle: LoopHandle) {
            lock.withLock {
                parts = (mailbox, handle)
                lock.signal()
            }
        }

        func wait() -> (Mailbox<Int32>, LoopHandle) {
            lock.withLock {
                while true {
                    if let parts { return parts }
                    lock.wait()
                }
            }
        }
    }
}
