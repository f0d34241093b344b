import Journal
import Primitives
import RESP

@testable import Node
@testable import NodeProtocol
@testable import Sessions
@testable import ShardState

/// What the components of a loop are tested with: no cluster, no disk.
enum ComponentRig {
    static let node = NodeID(7)
    static let now = Moment(
        boot: Instant(nanoseconds: 1_000_000_000), wallMilliseconds: 1_700_000_000_000)

    static func settings(_ adjust: (inout LoopSettings) -> Void = { _ in }) -> LoopSettings {
        var settings = LoopSettings(
            nodeID: node, wal: WALSettings(segmentByteCount: 1 << 16, durability: .sync))
        adjust(&settings)
        return settings
    }

    static func services(_ adjust: (inout LoopSettings) -> Void = { _ in }) -> LoopServices {
        LoopServices(settings(adjust), seed: 1)
    }

    static func later(_ milliseconds: Int) -> Moment {
        Moment(
            boot: now.boot.advanced(milliseconds: milliseconds),
            wallMilliseconds: now.wallMilliseconds + Int64(milliseconds))
    }
}

extension LoopServices {
    /// Opens a client's connection.
    mutating func connect(_ listener: ListenerKind = .cluster) -> SessionIndex {
        connections.open(
            .client(listener, remote: Address(host: "127.0.0.1", port: 5)), now: ComponentRig.now)
    }

    /// Writes a status as the reply of a ticket.
    mutating func answer(_ ticket: ReplyTicket, _ text: String) {
        let reply = connections.beginReply(ticket)
        connections.writer.simple(text)
        endReply(reply)
    }

    /// What the shell is asked to do since the last call.
    mutating func takeEffects() -> [LoopEffect] {
        var taken: [LoopEffect] = []
        outbox.take(into: &taken)
        return taken
    }

    /// The session's unsent output.
    mutating func takeOutput(of session: SessionIndex) -> String {
        var output: [UInt8] = []
        _ = connections.sendOutput(of: session) { bytes in
            output = [UInt8](copying: bytes)
            return bytes.count
        }
        return String(decoding: output, as: UTF8.self)
    }
}

/// Calls `body` with a request of these words.
func withRequest<Result>(
    _ words: String..., body: (borrowing Request) throws -> Result
) rethrows -> Result {
    let bytes = [UInt8](resp(words).utf8)
    var frame = RequestFrame()
    guard case .complete? = try? RequestParser().parse(bytes.span, into: &frame) else {
        preconditionFailure("\(words) is no request")
    }
    return try body(Request(bytes: bytes.span, frame: frame))
}
