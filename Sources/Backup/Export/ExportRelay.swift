import Primitives
import RESP

/// The input and output of an export that runs inside a node, which forwards each request to the shard's leader.
package struct ExportRelay: ShardSource {
    private static let ended = BackupFailure.refused("the transfer has ended")

    private let execute: ([UInt8]) -> [UInt8]?
    private let transmit: ([UInt8]) -> Bool

    /// - Parameters:
    ///   - ask: Returns the reply to an encoded request, or `nil` to cancel the export.
    ///   - send: Takes the file's next bytes, or returns `false` to cancel the export.
    package init(ask: @escaping ([UInt8]) -> [UInt8]?, send: @escaping ([UInt8]) -> Bool) {
        (execute, transmit) = (ask, send)
    }

    func send(_ bytes: [UInt8]) throws(BackupFailure) {
        guard transmit(bytes) else { throw Self.ended }
    }

    func ask(_ words: [[UInt8]], slot: SlotID) throws(BackupFailure) -> Reply {
        var (request, position) = ([UInt8](), 0)
        request.append(request: words)
        guard let bytes = execute(request) else { throw Self.ended }
        guard let reply = try? ReplyDecoder.decode(bytes.span, at: &position) else {
            throw .refused("the node's reply is unreadable")
        }
        // The node has already waited for a leader.
        if case .error(let error) = reply, error.hasPrefix("CLUSTERDOWN") { throw .refused(error) }
        return reply
    }

    func askAll(_ requests: [ShardRequest]) throws(BackupFailure) -> [Reply] {
        try requests.map { request throws(BackupFailure) in
            try ask(request.words, slot: request.slot)
        }
    }

    func shardFactsKeepingRoute(of slot: SlotID) throws(BackupFailure) -> ShardFacts {
        try shardFacts(of: slot)
    }

    /// The client's socket sets the pace.
    func pace(_ byteCount: Int) {}
}
