import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// The rounds of a plain `MGET`, `MSET`, `DEL` or their like whose spread keys are in several slots (docs/internals/spread.md).
///
/// The command runs as a transaction of its own, which replaces one subrequest for each slot. Those remain only for what no transaction
/// can do: a sharded stream among the keys, or more than a loan can carry.
///
/// Invariant: it runs slot by slot only after a refusal, which has had no effect.
package struct MultiKeyCommand {
    private static let oneReply = Array("*1\r\n".utf8)

    private let transaction: [UInt8]
    private let mayRunBySlot: Bool
    /// `nil` if the home shard runs the transaction.
    private var read: ValidatedRead?

    package init(_ transaction: [UInt8], read: ValidatedRead?, mayRunBySlot: Bool) {
        (self.transaction, self.read, self.mayRunBySlot) = (transaction, read, mayRunBySlot)
    }

    package static func transaction(of request: borrowing Request, _ row: DispatchTable.Row)
        -> [UInt8]
    {
        let name: TransactionRequest.Name =
            row.kind.isWrite ? row.mayGrow ? .growing : .write : .read
        var bytes: [UInt8] = []
        bytes.reserveCapacity(request.bytes.count + 64)
        bytes.append(name, slot: SpreadRules.homeSlot, watchedCount: 0, queuedCount: 1)
        bytes.append(.command, request.bytes)
        return bytes
    }

    /// Whether a request that has reached the home shard is such a transaction. A client's own has several commands, or no carrier.
    package static func isWrapped(
        in request: borrowing Request, _ row: Int, of session: SessionIndex,
        _ services: borrowing LoopServices
    ) -> Bool {
        services.connections[session].carriesSubrequests
            && services.executor.table.isTransaction(row)
            && TransactionRequest.queued(in: request) == 2..<3
    }

    package var firstRound: ScatterPlan {
        read?.nextReads ?? ScatterPlan(atHome: transaction).reusingCarrier()
    }

    var isValidatedRead: Bool { read != nil }

    /// - Returns: `nil` if ``roundBySlot(_:)`` must follow.
    mutating func step(after replies: SubrequestReplies, _ services: inout LoopServices)
        -> RoundStep?
    {
        let step = read?.step(after: replies, &services) ?? .answer(.same, replies)
        guard case .answer(_, let whole) = step else { return step }
        let own =
            whole.output.starts(with: Self.oneReply)
            ? SubrequestReplies(Array(whole.output[Self.oneReply.count...])) : whole
        guard let text = own.error(isWrite: false) else { return .answer(.same, own) }
        let error = CommandError(text).withoutTransaction
        if mayRunBySlot, error == .loanTooLarge || error.isOfShardedStream { return nil }
        return .fail(error.text)
    }

    func roundBySlot(_ services: borrowing LoopServices) -> ScatterPlan {
        var outer = RequestFrame()
        var inner = RequestFrame()
        guard services.executor.parseKept(transaction.span, into: &outer) != nil else {
            preconditionFailure("a transaction that was kept can't be read")
        }
        let whole = Request(bytes: transaction.span, frame: outer)
        let bytes = whole[whole.count - 1].extracting(droppingFirst: 1)
        guard let row = services.executor.parseKept(bytes, into: &inner) else {
            preconditionFailure("a command that was kept can't be read")
        }
        return ScatterPlan(
            bySlot: Request(bytes: bytes, frame: inner), services.executor.table.rows[row],
            rules: services.cluster.spreadRules)
    }
}

extension CommandError {
    /// Whether a transaction or script has met the name of a sharded stream.
    var isOfShardedStream: Bool { text.firstRange(of: " a sharded stream") != nil }
}
