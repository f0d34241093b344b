import Commands
import Sessions
import Telemetry

/// A ``NodeQuery`` and the merged results of its parts so far.
package struct PendingQuery {
    package enum Origin {
        case client(ReplyTicket)
        /// Another event loop, and its number for the query.
        case loop(Int, number: UInt64)
        case peer(PeerQueries.Asker)
    }

    let query: NodeQuery
    let origin: Origin
    var outstandingCount: Int
    var result = QueryResult.done
    var failure: String?
    /// Whether a part has changed something, or may have.
    var mayBeDone = false

    mutating func add(_ part: QueryResult, failure: String?, mayBeDone: Bool) {
        outstandingCount -= 1
        if let failure { self.failure = failure } else { result.add(part) }
        if mayBeDone { self.mayBeDone = true }
    }

    /// Sends the result to its origin, or returns it for a client.
    mutating func finish(using services: inout LoopServices) -> FinishedQuery? {
        // Once the client with the ID or address is found, silent peers don't matter.
        if case .count(1...) = result, PeerQuery.parts(of: query).first?.seeksOneClient == true {
            failure = nil
        }
        switch origin {
        case .peer(let peer):
            if case .nodeMemory = query, case .report(let report) = result {
                result = .nodeMemory(NodeMemory(report))
            }
            // After a failure, the peer times out too.
            if failure == nil { peer.answer(result, using: &services) }
        case .loop(let loop, let number):
            services.outbox.post(
                .answer(number, result, failure: failure, mayBeDone: mayBeDone), to: loop)
        case .client(let ticket):
            let error = failure.map { mayBeDone ? CommandError.partlyDone.text : $0 }
            return FinishedQuery(query: query, ticket: ticket, result: result, error: error)
        }
        return nil
    }
}

/// A local client's query whose parts are all done.
package struct FinishedQuery {
    package let query: NodeQuery
    package let ticket: ReplyTicket
    package let result: QueryResult
    package let error: String?
}
