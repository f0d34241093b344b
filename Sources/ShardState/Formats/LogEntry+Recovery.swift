import Commands
import Primitives
import RESP

/// What point-in-time recovery needs to know of a shard's entry without applying it.
extension LogEntry {
    /// The shard that it splits off.
    package var child: GroupID? { EntryPayload.split(by: self)?.child }

}

/// Finds the flushes in consecutive entries of a shard, except those in scripts.
package struct FlushFinder {
    package struct Flush {
        package let database: DatabaseID
        package let index: LogIndex
        /// Of the request's first entry: a large transaction is logged in parts.
        package let time: Int64
        /// Whether it is one shard's part of a database with spread keys.
        package let isSpread: Bool
    }

    package private(set) var flushes: [Flush] = []
    private var parts = RequestInParts()
    private var partsBeganAt: Int64 = 0

    package init() {}

    package mutating func read(_ entry: LogEntry, time: Int64) {
        guard entry.kind == .command else { return }
        let payload = entry.payload
        let bytes = payload.span
        var offset = EntryPayload.headerByteCount
        while let command = try? EntryPayload.command(of: bytes, at: &offset) {
            let request = bytes.extracting(command.request)
            switch command.kind {
            case .flushDatabase: break
            case .request, .chainHead, .chained: guard Self.isFlush(request) else { continue }
            case .joined:
                let whole = parts.takeWhole()
                guard Self.isFlush(whole.span) else { continue }
            case .part:
                parts.take(request)
                if parts.byteCount < request.count { partsBeganAt = time }
                continue
            default: continue
            }
            flushes.append(
                Flush(
                    database: command.location.database, index: entry.index,
                    time: command.kind == .joined ? partsBeganAt : time,
                    isSpread: command.location.database.slot.map { $0 != command.location.slot }
                        ?? false))
        }
    }

    private static func isFlush(_ bytes: Span<UInt8>) -> Bool {
        var frame = RequestFrame()
        guard case .complete? = try? RequestParser(limits: .unlimited).parse(bytes, into: &frame)
        else { return false }
        let request = Request(bytes: bytes, frame: frame)
        if CommandTable.standard.command(named: request[0])?.sessionCommand == .flushdb {
            return true
        }
        let name = String(decoding: request.copy(0), as: UTF8.self)
        guard TransactionRequest.Name(rawValue: name) != nil else { return false }
        for position in TransactionRequest.queued(in: request) ?? 0..<0
        where TransactionRequest.Queued(request[position]) == .command {
            if isFlush(request[position].extracting(1...)) { return true }
        }
        return false
    }
}
