import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState
import Telemetry

/// Feeds requests and sessions to the ``LoadProfiler``.
enum LoadSampling {
    /// Records the samples that are due among a session's last `count` requests, with which `bytes` begin.
    @inline(never)
    static func sample(
        _ count: Int, in bytes: Span<UInt8>, of index: SessionIndex, _ services: inout LoopServices
    ) {
        let client = identity(of: services.connections[index])
        var (position, offset) = (0, 0)
        while let sample = services.loadProfiler.nextSample(among: count) {
            guard let client else { continue }
            while position < sample.index, offset < bytes.count {
                offset += firstByteCount(in: bytes.extracting(droppingFirst: offset))
                position += 1
            }
            services.loadProfiler.addRequests(
                sample.weight, user: client.user, address: client.address)
            addFirstKey(
                in: bytes.extracting(droppingFirst: offset), weight: sample.weight, of: index,
                &services)
        }
    }

    /// Continues the scan of the sessions, if one is due.
    static func tick(now: Instant, _ services: inout LoopServices) {
        let sessionCount = services.connections.indices.upperBound.rawValue
        for number in services.loadProfiler.tick(sessionCount: sessionCount, now: now) {
            let index = SessionIndex(number)
            guard services.connections[index].isOpen,
                let client = identity(of: services.connections[index])
            else { continue }
            let byteCount = services.connections[index].bufferByteCount
            services.loadProfiler.addConnection(
                user: client.user, address: client.address, bufferByteCount: byteCount)
        }
    }

    /// `nil` unless the session is a client's connection.
    private static func identity(of session: borrowing Session) -> (user: [UInt8], address: String)?
    {
        guard case .client(_, let remote) = session.origin, session.client?.isInternal == false,
            let user = session.client?.login.user
        else { return nil }
        return (user.bytes, remote.host)
    }

    /// The length of the first request; all of `bytes` if there is no valid one.
    private static func firstByteCount(in bytes: Span<UInt8>) -> Int {
        var frame = RequestFrame()
        switch try? RequestParser(limits: .unlimited).parse(bytes, into: &frame) {
        case .complete(let count), .inline(let count), .empty(let count):
            return min(count, bytes.count)
        case .incomplete, nil: return bytes.count
        }
    }

    /// Records the first key of the first request, if it has one.
    private static func addFirstKey(
        in bytes: Span<UInt8>, weight: Int, of index: SessionIndex, _ services: inout LoopServices
    ) {
        var frame = RequestFrame()
        guard !bytes.isEmpty,
            case .complete(let byteCount)? = try? RequestParser(limits: .unlimited).parse(
                bytes, into: &frame), frame.count > 1
        else { return }
        let request = Request(bytes: bytes.extracting(first: byteCount), frame: frame)
        guard let row = services.executor.table.names.find(request[0]),
            services.executor.table.rows[row].acceptsCount(request.count)
        else { return }
        let positions = services.executor.table.commands[row].keys.positions
        // The usual single key needs no allocation.
        var position = positions.onlyIndex(in: request)
        if position == nil { position = positions.indices(in: request)?.first }
        guard let position, position < request.count else { return }
        let database = services.connections[index].database
        services.loadProfiler.addRequests(weight, key: request[position], in: database)
    }
}
