import Commands
import Primitives
import Sessions
import ShardState

/// Commands that every loop of the node, or several shards, do a part of. Each is answered once all parts are done.
package struct Gathers: Sendable {
    private struct Gather {
        let query: NodeQuery
        let requester: Requester
        var outstandingCount: Int
        var result = QueryResult.done
        /// Why a part could not be done.
        var failure: String?
        /// Whether something was done, or may have been.
        var mayBeDone = false
    }

    private enum Requester {
        case client(ReplyTicket)
        /// Another loop, which gathers for a client of its own.
        case loop(Int, number: UInt64)
        case peer(PeerQueries.Asker)
    }

    /// A query of a client of this loop to which all answers have come.
    package struct Finished {
        package let query: NodeQuery
        package let ticket: ReplyTicket
        package let result: QueryResult
        package let failure: String?
        package let mayBeDone: Bool
    }

    private var gathers = SortedMap<UInt64, Gather>()
    private var lastNumber: UInt64 = 0
    /// What this loop has to do for queries and walks, and could not do at once.
    private var unfinished: [UnfinishedPart] = []
    private static let idleSessionLimit = 64
    private var idleSessions: [SessionReference] = []
    /// Commands that are done as subrequests, by numbers.
    private var splits = SortedMap<UInt64, Split>()
    /// The numbers of those whose subrequests a session carries, by the session's index.
    private var splitNumbers: [UInt64] = []
    /// How many commands of each session are done as subrequests, by the session's index.
    private var splitCounts: [Int] = []
    package var pipelines = PartitionPipelines()
    /// By client; one of a client that is gone stays until its session is used again.
    package var coverages = SortedMap<SessionIndex, Coverage>()

    package init() {}

    /// How many queries and parts are still open.
    package var unfinishedCount: Int { gathers.count + unfinished.count }

    // MARK: Queries

    /// Begins a query for a client, and asks the other loops. This loop's part is the caller's.
    ///
    /// - Returns: The query's number.
    package mutating func begin(
        _ query: NodeQuery, for ticket: ReplyTicket, asksOthers: Bool = true,
        using services: inout LoopServices
    ) -> UInt64 {
        lastNumber += 1
        gathers[lastNumber] = Gather(
            query: query, requester: .client(ticket),
            outstandingCount: asksOthers ? services.settings.loopCount : 1)
        if asksOthers { services.outbox.postToOtherLoops(.query(lastNumber, query)) }
        return lastNumber
    }

    /// Begins this loop's part of another loop's query.
    package mutating func begin(_ query: NodeQuery, number: UInt64, of loop: Int) -> UInt64 {
        lastNumber += 1
        gathers[lastNumber] = Gather(
            query: query, requester: .loop(loop, number: number), outstandingCount: 1)
        return lastNumber
    }

    /// Begins the query of another node or a proxy, and asks the other loops.
    package mutating func begin(
        _ query: NodeQuery, for peer: PeerQueries.Asker, using services: inout LoopServices
    ) -> UInt64 {
        lastNumber += 1
        gathers[lastNumber] = Gather(
            query: query, requester: .peer(peer), outstandingCount: services.settings.loopCount)
        services.outbox.postToOtherLoops(.query(lastNumber, query))
        return lastNumber
    }

    /// A shard or a peer has a part of its own in the query.
    package mutating func addPart(to number: UInt64) {
        if let position = gathers.index(of: number) {
            gathers[valueAt: position].outstandingCount += 1
        }
    }

    /// A part that changes something is done.
    package mutating func partDone(
        _ number: UInt64, using services: inout LoopServices
    ) -> Finished? {
        if let position = gathers.index(of: number) { gathers[valueAt: position].mayBeDone = true }
        return finishPart(number, .done, using: &services)
    }

    /// A part was not done, or may not have been.
    package mutating func partFailed(
        _ number: UInt64, _ text: String, mayBeDone: Bool, using services: inout LoopServices
    ) -> Finished? {
        if let position = gathers.index(of: number) {
            gathers[valueAt: position].failure = text
            if mayBeDone { gathers[valueAt: position].mayBeDone = true }
        }
        return finishPart(number, .done, using: &services)
    }

    /// The answer of a part has come.
    ///
    /// - Returns: The query, when that was the last one and the client is one of this loop.
    package mutating func finishPart(
        _ number: UInt64, _ result: QueryResult, using services: inout LoopServices
    ) -> Finished? {
        guard let position = gathers.index(of: number) else { return nil }
        gathers[valueAt: position].outstandingCount -= 1
        gathers[valueAt: position].result.add(result)
        guard gathers[valueAt: position].outstandingCount == 0 else { return nil }
        var gather = gathers[valueAt: position]
        gathers[number] = nil
        // Once the client with the ID is found, silent peers don't matter.
        if case .count(1...) = gather.result,
            PeerQuery.parts(of: gather.query).first?.targetClientID != nil
        {
            gather.failure = nil
        }
        switch gather.requester {
        case .peer(let peer):
            // After a failure, the peer times out too.
            if gather.failure == nil { peer.answer(gather.result, using: &services) }
            return nil
        case .loop(let loop, let original):
            services.outbox.post(
                .answer(
                    original, gather.result, failure: gather.failure, mayBeDone: gather.mayBeDone),
                to: loop)
            return nil
        case .client(let ticket):
            return Finished(
                query: gather.query, ticket: ticket, result: gather.result,
                failure: gather.failure, mayBeDone: gather.mayBeDone)
        }
    }

    // MARK: Parts that have to wait

    package mutating func keep(_ part: UnfinishedPart) { unfinished.append(part) }

    /// The parts to be tried again; those that still can't be done are given back by ``keep(_:)``.
    package mutating func takeUnfinished() -> [UnfinishedPart] {
        var taken: [UnfinishedPart] = []
        swap(&taken, &unfinished)
        return taken
    }

    /// Moves the first part to the end, so that another one comes first in the next turn.
    package mutating func rotateUnfinished() {
        if unfinished.count > 1 { unfinished.append(unfinished.removeFirst()) }
    }

    /// Forgets the walks of a connection that is gone.
    package mutating func removeUnfinished(of connection: NodeConnection) {
        unfinished.removeAll { part in
            if case .scan(let walk) = part.task { walk.connection == connection } else { false }
        }
    }

    package mutating func setFailure(_ text: String, of number: UInt64) {
        gathers[number]?.failure = text
    }

    // MARK: Splits

    package mutating func add(_ split: Split) {
        lastNumber += 1
        splits[lastNumber] = split
        let client = split.ticket.session.index.rawValue
        while splitCounts.count <= client { splitCounts.append(0) }
        splitCounts[client] += 1
        for session in split.sessions {
            let index = session.index.rawValue
            while splitNumbers.count <= index { splitNumbers.append(0) }
            splitNumbers[index] = lastNumber
        }
    }

    /// The command whose subrequests are all done in `session`, in which one was just answered; it is forgotten.
    package mutating func takeDoneSplit(
        in session: SessionIndex, _ connections: borrowing Connections
    ) -> Split? {
        guard session.rawValue < splitNumbers.count else { return nil }
        let number = splitNumbers[session.rawValue]
        guard connections[session].hasNoPendingReplies, connections[session].input.isEmpty,
            let split = splits[number],
            split.sessions.contains(connections.reference(to: session))
        else { return nil }
        remove(number, split)
        return split
    }

    /// Keeps a split's session for the next one, which then needn't open channels to the shards' leaders.
    ///
    /// - Returns: `false` if enough are kept.
    package mutating func keepIdle(_ session: SessionReference) -> Bool {
        guard idleSessions.count < Self.idleSessionLimit else { return false }
        idleSessions.append(session)
        return true
    }

    package mutating func takeIdleSession(_ connections: borrowing Connections) -> SessionIndex? {
        guard let session = idleSessions.popLast() else { return nil }
        return connections.session(session)
    }

    private mutating func remove(_ number: UInt64, _ split: Split) {
        splits[number] = nil
        splitCounts[split.ticket.session.index.rawValue] -= 1
    }

    /// Whether a command of the connection is done as subrequests at present.
    package func hasSplit(of client: SessionReference) -> Bool {
        client.index.rawValue < splitCounts.count && splitCounts[client.index.rawValue] > 0
            && splits.values.contains { $0.ticket.session == client }
    }

    /// Forgets the connection's commands that may wait to be served, and hands them out.
    package mutating func takeWaitingSplits(of client: SessionReference) -> [Split] {
        guard hasSplit(of: client) else { return [] }
        let numbers = splits.keys.filter { number in
            guard let split = splits[number] else { return false }
            return split.ticket.session == client && split.rule.mayWait
        }
        var taken: [Split] = []
        for number in numbers {
            guard let split = splits[number] else { continue }
            remove(number, split)
            taken.append(split)
        }
        return taken
    }
}

/// What a loop has to do for a command over all shards, and can't do yet.
package struct UnfinishedPart: Sendable {
    package var task: Task
    package var since: Instant

    package init(task: Task, since: Instant) {
        self.task = task
        self.since = since
    }

    package enum Task: Sendable {
        /// Count keys for a query.
        case keyCount(UInt64)
        /// Remove every key.
        case flush(UInt64)
        case scan(ScanWalk)
        /// Answer a query about a slot whose shard is busy.
        case query(UInt64, NodeQuery)
    }
}
