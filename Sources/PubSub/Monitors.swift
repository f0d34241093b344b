import Commands
import Primitives
import RESP
import Sessions
import ShardState

/// The clients of a node that have said `MONITOR`.
package struct Monitors {
    /// Those of this loop.
    fileprivate(set) var clients: [SessionIndex] = []
    /// The other loops that have some.
    fileprivate(set) var loops: [Int] = []

    /// How many of this loop wait for the other loops to know of them.
    fileprivate var comingCount = 0

    fileprivate var buffers = MonitorBuffers()
    fileprivate var polledAt = Instant.zero

    /// Whether this node has some.
    package var areLocal: Bool { !clients.isEmpty || !loops.isEmpty }
    /// Whether this node or a peer has some.
    package var areThere: Bool { areLocal || !buffers.isEmpty }

    /// A request as `MONITOR` shows it, without passwords.
    package static func line(
        of request: borrowing Request, database: Int, address: String, now: Moment
    ) -> [UInt8] {
        let fraction = "\(1_000_000 + now.wallMilliseconds.magnitude % 1000 * 1000)".dropFirst()
        var line = Array(
            "+\(now.wallMilliseconds / 1000).\(fraction) [\(database) \(address)]".utf8)
        let secrets = SlowLog.secretPositions(in: request)
        let redacted = Array("(redacted)".utf8)
        for position in 0..<request.count {
            line.append(contentsOf: " \"".utf8)
            if secrets.contains(position) {
                line.append(contentsOf: redacted)
            } else if position == 0, let count = ScriptPermissions.nameByteCount(in: request[0]) {
                append(escaped: request[0].extracting(..<count), to: &line)
            } else {
                append(escaped: request[position], to: &line)
            }
            line.append(UInt8(ascii: "\""))
        }
        line.append(contentsOf: "\r\n".utf8)
        return line
    }

    private static func append(escaped bytes: Span<UInt8>, to line: inout [UInt8]) {
        for position in bytes.indices {
            let byte = bytes[position]
            if let special = specials.firstIndex(of: byte) {
                line.append(UInt8(ascii: "\\"))
                line.append(letters[special])
            } else if 0x20...0x7E ~= byte {
                line.append(byte)
            } else {
                line.append(contentsOf: "\\x".utf8)
                line.append(digits[Int(byte >> 4)])
                line.append(digits[Int(byte & 15)])
            }
        }
    }

    private static let specials = Array("\\\"\n\r\t\u{7}\u{8}".utf8)
    private static let letters = Array("\\\"nrtab".utf8)
    private static let digits = Array("0123456789abcdef".utf8)
}

extension Subscribers {
    /// All loops know of a new monitor; `nil` if it is gone meanwhile.
    package mutating func startMonitoring(
        _ index: SessionIndex?, using services: inout LoopServices
    ) {
        monitors.comingCount -= 1
        guard let index else { return tellIfNoMonitor(using: &services) }
        clients.extend(through: index, with: Client())
        guard !clients[index].isMonitor else { return }
        clients[index].isMonitor = true
        monitors.clients.append(index)
        recount(index, using: &services)
    }

    mutating func stopMonitoring(_ index: SessionIndex, using services: inout LoopServices) {
        guard clients[index].isMonitor else { return }
        clients[index].isMonitor = false
        monitors.clients.removeAll { $0 == index }
        tellIfNoMonitor(using: &services)
    }

    private func tellIfNoMonitor(using services: inout LoopServices) {
        guard monitors.clients.isEmpty, monitors.comingCount == 0 else { return }
        services.outbox.postToOtherLoops(.lastMonitorGone)
    }

    /// Takes note of whether a loop has monitors, or is about to.
    package mutating func note(
        monitors areThere: Bool, of loop: Int, using services: inout LoopServices
    ) {
        guard loop != services.settings.loopIndex else { return monitors.comingCount += 1 }
        monitors.loops.removeAll { $0 == loop }
        if areThere { monitors.loops.append(loop) }
        noteListeners(using: &services)
    }

    /// Shows a client's command to the monitors of this node, and keeps it for those of peers.
    package mutating func show(command line: [UInt8], using services: inout LoopServices) {
        monitors.buffers.add(line)
        show(line, isRelayed: false, using: &services)
    }

    /// Answers a peer's poll.
    package mutating func takeMonitorLines(
        for poller: UInt64, now: Moment, using services: inout LoopServices
    ) -> [UInt8] {
        let lines = monitors.buffers.take(for: poller, now: now)
        noteListeners(using: &services)
        return lines
    }

    /// Forgets peers that have stopped polling, and returns whether to poll for this loop's monitors on the standalone port.
    package mutating func tickMonitors(now: Instant, using services: inout LoopServices) -> Bool {
        guard now.milliseconds(since: monitors.polledAt) >= MonitorBuffers.pollMilliseconds else {
            return false
        }
        monitors.polledAt = now
        monitors.buffers.removeIdle(now: now)
        noteListeners(using: &services)
        return monitors.clients.contains { services.connections[$0].isStandaloneClient }
    }

    /// Shows a peer's answer to this loop's monitors on the standalone port.
    package mutating func show(ofPeer lines: [UInt8], using services: inout LoopServices) {
        guard !lines.isEmpty else { return }
        for index in monitors.clients where services.connections[index].isStandaloneClient {
            push(lines.span, to: index, using: &services)
        }
    }

    /// Shows the commands that scripts have called on this loop's replicas.
    package mutating func showScriptCalls(now: Moment, using services: inout LoopServices) {
        var (calls, omittedCount) = services.executor.scriptTrace.take()
        if omittedCount > 0 {
            var notice: [UInt8] = []
            notice.append(request: [Array("(\(omittedCount) calls omitted)".utf8)])
            calls.append(
                ScriptTrace.Call(request: notice, database: calls.last?.database ?? .sharded))
        }
        for call in calls {
            let bytes = call.request
            var frame = RequestFrame()
            guard
                case .complete? = try? RequestParser(limits: .unlimited).parse(
                    bytes.span, into: &frame)
            else { continue }
            let line = Monitors.line(
                of: Request(bytes: bytes.span, frame: frame), database: call.database.number ?? 0,
                address: "lua", now: now)
            show(line, isRelayed: false, using: &services)
        }
    }

    /// Shows a line to this loop's monitors, and unless it comes from another loop, to those of the others.
    package mutating func show(_ line: [UInt8], isRelayed: Bool, using services: inout LoopServices)
    {
        services.executor.workInTurn += line.count * (1 + monitors.clients.count)
        for index in monitors.clients { push(line.span, to: index, using: &services) }
        for loop in monitors.loops where !isRelayed {
            services.outbox.post(.monitorLine(line), to: loop)
        }
    }
}
