import Commands
package import Primitives
import RESP
import Topology

/// What point-in-time recovery needs to know of a shard's entry without applying it.
extension LogEntry {
    /// The shard that it splits off.
    package var child: GroupID? { EntryPayload.split(by: self)?.child }

    /// Whether it has a flush. Those in scripts, and in transactions that are logged in parts, are not found.
    package var hasFlush: Bool {
        guard kind == .command else { return false }
        let bytes = payload.span
        var offset = EntryPayload.headerByteCount
        while let command = try? EntryPayload.command(of: bytes, at: &offset) {
            if command.kind == .flushDatabase { return true }
            if command.kind == .request, Self.isFlush(bytes.extracting(command.request)) {
                return true
            }
        }
        return false
    }

    private static func isFlush(_ bytes: Span<UInt8>) -> Bool {
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame)
        else { return false }
        let request = Request(bytes: bytes, frame: frame)
        if request[0].equalsIgnoringCase(text: "flushdb") { return true }
        let name = String(decoding: request.copy(0), as: UTF8.self)
        guard TransactionRequest.Name(rawValue: name) != nil else { return false }
        for position in TransactionRequest.queued(in: request) ?? 0..<0
        where TransactionRequest.Queued(request[position]) == .command {
            if isFlush(request[position].extracting(1...)) { return true }
        }
        return false
    }
}
