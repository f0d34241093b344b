import Primitives
import RESP
import Sessions
import ShardState
import Telemetry

/// A session that is suspended while a copy of the reads at the start of its input is executed elsewhere.
///
/// Invariant: the input stays in the session, which has no pending replies and executes nothing meanwhile. So the copy can be
/// given up at any time, and the input forwarded.
struct BatchedInput {
    private let session: SessionReference
    /// Where the reads begin among all bytes that the session has received.
    private let start: Int
    private let lastRow: Int

    init(
        suspending index: SessionIndex, before input: Span<UInt8>, lastRow: Int,
        _ services: inout LoopServices
    ) {
        assert(services.connections[index].hasNoPendingReplies, "reads would overtake a request")
        session = services.connections.reference(to: index)
        start = services.connections[index].receivedByteCount - input.count
        self.lastRow = lastRow
        services.connections[index].firstRequest.forget()
        services.connections[index].waitReason = .readIndex
    }

    /// False once the session has closed or moved on.
    func isWaiting(_ services: borrowing LoopServices) -> Bool {
        guard let index = services.connections.session(session) else { return false }
        return services.connections[index].takesRequests
            && services.connections[index].waitReason == .readIndex
            && services.connections[index].usedByteCount == start
    }

    /// Answers the first `count` reads of the waiting session, which are `byteCount` bytes of its input.
    func answer(
        _ count: Int, byteCount: Int, with replies: Span<UInt8>, _ services: inout LoopServices
    ) {
        guard count > 0 else { return }
        let index = session.index
        if services.loadProfiler.count(requests: count) {
            let input = services.connections[index].input
            LoadSampling.sample(count, in: input.span, of: index, &services)
        }
        services.connections[index].input.removeFirst(byteCount)
        services.connections[index].firstRequest.forget()
        let open = services.connections.beginReply(to: Requester(index))
        services.connections.writer.raw(replies)
        services.endReply(open)
        services.connections.requestUsed(by: index)
        services.connections[index].noteCommand(lastRow)
        services.statistics.commands += count
        services.statistics.forwards += count
    }

    /// Resumes the session. Its next `skipCount` inputs are forwarded.
    func resume(skipCount: UInt8, now: Moment, _ services: inout LoopServices) {
        let index = session.index
        services.connections[index].skippedFollowerReadCount = skipCount
        // No reply is pending, so this wait ends with the turn.
        guard services.connections[index].input.isEmpty else {
            return services.connections.suspend(index, until: .replies, now: now)
        }
        services.connections[index].waitReason = nil
        services.connections.resumeInput(of: index, into: &services.outbox)
    }
}
