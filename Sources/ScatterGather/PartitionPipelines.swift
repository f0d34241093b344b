import Commands
import Primitives
import Sessions
import ShardState

/// What clients have asked of single partitions of sharded streams, and what isn't answered yet.
///
/// Such requests of one client follow each other as in any pipeline, in a session without a socket that stays as long as
/// the client.
package struct PartitionPipelines: Sendable {
    /// A request whose reply is that of a partition.
    package struct Request: Sendable {
        package let ticket: ReplyTicket
        /// The command's row in the ``DispatchTable``.
        package let row: Int
        package let work: PartitionWork
        /// What is to be done if the partition isn't there.
        package let otherwise: @Sendable () -> PartitionStep

        package init(
            ticket: ReplyTicket, row: Int, work: PartitionWork,
            otherwise: @escaping @Sendable () -> PartitionStep
        ) {
            self.ticket = ticket
            self.row = row
            self.work = work
            self.otherwise = otherwise
        }
    }

    private struct Pipeline: Sendable {
        let session: SessionReference
        let client: SessionReference
        /// The oldest first; those before ``first`` are answered.
        var requests: [Request] = []
        var first = 0
    }

    /// So many answered requests are removed at once.
    private static let keptCount = 1024

    /// By the indices of the sessions that carry the requests.
    private var pipelines = SortedMap<Int, Pipeline>()
    /// Those indices by the clients'.
    private var sessions = SortedMap<Int, Int>()

    private func place(of client: SessionReference) -> Int? {
        guard let session = sessions[client.index.rawValue],
            let place = pipelines.index(of: session), pipelines[valueAt: place].client == client
        else { return nil }
        return place
    }

    /// The session that carries the client's requests, if it has one.
    package func session(of client: SessionReference) -> SessionReference? {
        place(of: client).map { pipelines[valueAt: $0].session }
    }

    /// Whether everything is answered that the client has asked.
    package func isIdle(of client: SessionReference) -> Bool {
        place(of: client).map { pipelines[valueAt: $0].requests.isEmpty } ?? true
    }

    package mutating func open(_ session: SessionReference, for client: SessionReference) {
        pipelines[session.index.rawValue] = Pipeline(session: session, client: client)
        sessions[client.index.rawValue] = session.index.rawValue
    }

    package mutating func add(_ request: Request) {
        guard let place = place(of: request.ticket.session) else { return }
        pipelines[valueAt: place].requests.append(request)
    }

    package func carriesRequests(_ session: SessionIndex) -> Bool {
        pipelines[session.rawValue] != nil
    }

    /// The oldest request that `session` carries and that isn't answered; it counts as answered from now on.
    package mutating func takeFirst(in session: SessionIndex) -> Request? {
        guard let place = pipelines.index(of: session.rawValue),
            !pipelines[valueAt: place].requests.isEmpty
        else { return nil }
        let request = pipelines[valueAt: place].requests[pipelines[valueAt: place].first]
        pipelines[valueAt: place].first += 1
        if pipelines[valueAt: place].first == pipelines[valueAt: place].requests.count {
            pipelines[valueAt: place].requests.removeAll(keepingCapacity: true)
            pipelines[valueAt: place].first = 0
        } else if pipelines[valueAt: place].first >= Self.keptCount {
            pipelines[valueAt: place].requests.removeFirst(Self.keptCount)
            pipelines[valueAt: place].first -= Self.keptCount
        }
        return request
    }

    /// The client is gone. What it has asked is still done.
    package mutating func leave(_ client: SessionReference) -> SessionReference? {
        guard let session = session(of: client) else { return nil }
        sessions[client.index.rawValue] = nil
        return closeIfLeft(session.index)
    }

    /// Forgets a session whose client is gone, once everything is answered.
    ///
    /// - Returns: The session, which is to be closed.
    package mutating func closeIfLeft(_ session: SessionIndex) -> SessionReference? {
        guard let pipeline = pipelines[session.rawValue], pipeline.requests.isEmpty,
            sessions[pipeline.client.index.rawValue] != session.rawValue
        else { return nil }
        pipelines[session.rawValue] = nil
        return pipeline.session
    }
}
