import Keyspace
import NodeProtocol
import Primitives
import Sessions
import ShardState

/// Holds back a write that could serve the blocked pops of other event loops until those have confirmed their clients
/// (docs/internals/requests.md). It replaces keepalives as the guard of popped elements; they still end all other waits.
///
/// Invariant: when a write is admitted, each event loop with a blocked or unapplied pop on its shard has answered a round that was sent
/// after the write had arrived. Exempt are the write's own event loop, whose cancellations travel ahead of it, and one that began to wait later.
package struct RollCall: ~Copyable {
    /// What a session has received so far.
    package struct Input {
        /// Requests with a lower reply number.
        let endSequence: UInt64
        /// Unless it is a flow, its next requests have no numbers yet: ``Session/receivedByteCount``. A socket isn't read while it waits.
        let byteCount: Int?

        package init(endSequence: UInt64, byteCount: Int?) {
            (self.endSequence, self.byteCount) = (endSequence, byteCount)
        }
    }

    private typealias Wait = (session: SessionReference, place: WaitingPlace)

    /// A pop that is in the log, and may block once it is applied.
    package struct UnappliedPop {
        let session: SessionReference
        package let shard: ShardIndex
        package let operation: UInt64
        /// As hashed for the queue of blocked clients.
        let keys: SmallArray<UInt64>

        package init(
            of session: SessionReference, on shard: ShardIndex, operation: UInt64,
            keys: SmallArray<UInt64>
        ) {
            (self.session, self.shard, self.operation, self.keys) = (
                session, shard, operation, keys
            )
        }
    }

    /// One event loop's pops on one shard.
    private struct Origin {
        let address: FlowAddress
        /// Ended ones are removed late.
        var waits: [Wait] = []
        var compactedCount = 0
        var unapplied: [UnappliedPop] = []
        var isWanted = false
        var asked: UInt64
        var answered: UInt64
        var unansweredMilliseconds = 0

        /// Takes amortized constant time.
        mutating func isWaiting(_ connections: borrowing Connections) -> Bool {
            while let last = waits.last, !RollCall.lasts(last, connections) { waits.removeLast() }
            while let last = unapplied.last, connections.session(last.session) == nil {
                unapplied.removeLast()
            }
            return !waits.isEmpty || !unapplied.isEmpty
        }
    }

    /// The first round that is sent after a session's input has arrived.
    private struct Pass {
        let session: SessionReference
        let input: Input
        let round: UInt64
    }

    private var origins: [Origin] = []
    private var passes = TypedArray<SessionIndex, Pass?>()
    /// The number of the next round.
    private var round: UInt64 = 1
    package private(set) var hasUnsent = false
    /// The keys of the unapplied pops, sorted. The shards know those of the blocked ones.
    private var unappliedKeys: [UInt64] = []

    /// Whether no write has to be examined.
    package var isEmpty: Bool { @inline(always) get { origins.isEmpty } }

    package var hasUnapplied: Bool { @inline(always) get { !unappliedKeys.isEmpty } }

    package func awaitedKeys(on machine: StateMachine, in database: DatabaseID) -> AwaitedKeys {
        AwaitedKeys(on: machine, in: database, unapplied: unappliedKeys)
    }

    /// A flow's pop has entered the log.
    package mutating func add(_ pop: UnappliedPop, of address: FlowAddress) {
        let index = findOrAddOrigin(address)
        origins[index].unapplied.append(pop)
        // The sort takes linear time for the part that is in order.
        unappliedKeys += pop.keys
        unappliedKeys.sort()
    }

    /// Forgets the pops that have been served or have blocked.
    package mutating func removeUnapplied(where isApplied: (UnappliedPop) -> Bool) {
        var hasRemoved = false
        for index in origins.indices where origins[index].unapplied.first.map(isApplied) == true {
            origins[index].unapplied.removeAll(where: isApplied)
            hasRemoved = true
        }
        if hasRemoved || origins.allSatisfy(\.unapplied.isEmpty) { collectUnappliedKeys() }
    }

    private mutating func collectUnappliedKeys() {
        unappliedKeys.removeAll(keepingCapacity: true)
        for index in origins.indices {
            for pop in origins[index].unapplied { unappliedKeys += pop.keys }
        }
        unappliedKeys.sort()
    }

    /// A flow's pop has blocked.
    package mutating func add(
        _ session: SessionReference, at place: WaitingPlace, of address: FlowAddress,
        _ connections: borrowing Connections
    ) {
        let index = findOrAddOrigin(address)
        if origins[index].waits.count > 2 * origins[index].compactedCount + 16 {
            var kept: [Wait] = []
            for wait in origins[index].waits where Self.lasts(wait, connections) {
                kept.append(wait)
            }
            (origins[index].waits, origins[index].compactedCount) = (kept, kept.count)
        }
        origins[index].waits.append((session, place))
    }

    private mutating func findOrAddOrigin(_ address: FlowAddress) -> Int {
        let known = origins.firstIndex {
            $0.address.origin == address.origin && $0.address.key.group == address.key.group
                && $0.address.incarnation == address.incarnation
        }
        if let known { return known }
        origins.append(Origin(address: address, asked: round - 1, answered: round - 1))
        return origins.count - 1
    }

    /// Whether the session's write to the shard may enter the log. If not, the round that it needs is sent at the end of the turn.
    ///
    /// `sequence` is the write's reply number; `nil` for the write that the session is waiting with.
    package mutating func admits(
        _ sequence: UInt64?, of session: SessionIndex, to group: GroupID, received input: Input,
        _ connections: borrowing Connections
    ) -> Bool {
        var own: ForwardOrigin.Key?
        if case .flow(let address) = connections[session].origin { own = address.origin }
        var needed: UInt64?
        var isConfirmed = true
        for index in origins.indices {
            guard origins[index].address.key.group == group, origins[index].address.origin != own,
                origins[index].isWaiting(connections)
            else { continue }
            let first =
                needed
                ?? firstRound(
                    after: sequence, of: connections.reference(to: session), received: input)
            needed = first
            guard origins[index].answered < first else { continue }
            isConfirmed = false
            if origins[index].asked < first { (origins[index].isWanted, hasUnsent) = (true, true) }
        }
        return isConfirmed
    }

    private mutating func firstRound(
        after sequence: UInt64?, of session: SessionReference, received input: Input
    ) -> UInt64 {
        passes.extend(through: session.index, with: nil)
        // A round that is yet to be sent also covers what has arrived since.
        if let pass = passes[session.index], pass.session == session, pass.round < round,
            sequence ?? 0 < pass.input.endSequence
                || input.byteCount != nil && input.byteCount == pass.input.byteCount
        {
            return pass.round
        }
        passes[session.index] = Pass(session: session, input: input, round: round)
        return round
    }

    package mutating func sendRound(using services: inout LoopServices) {
        for index in origins.indices where origins[index].isWanted {
            origins[index].isWanted = false
            // A reply to a former process would spoil its successor's frame, but its waits have ended.
            guard origins[index].isWaiting(services.connections) else { continue }
            origins[index].asked = round
            services.outbox.sendRollCall(round, to: origins[index].address)
        }
        (round, hasUnsent) = (round + 1, false)
    }

    package mutating func noteAnswer(
        to number: UInt64, of group: GroupID, from origin: ForwardOrigin.Key
    ) {
        for index in origins.indices
        where origins[index].address.origin == origin && origins[index].address.key.group == group {
            guard origins[index].answered < number, number <= origins[index].asked else { continue }
            (origins[index].answered, origins[index].unansweredMilliseconds) = (number, 0)
        }
    }

    /// - Returns: The event loops that have not answered for `limit` milliseconds. The caller cancels their waits.
    mutating func tick(milliseconds: Int, limit: Int, _ services: borrowing LoopServices)
        -> [ForwardOrigin.Key]
    {
        var silent: [ForwardOrigin.Key] = []
        for index in origins.indices.reversed() {
            assert(origins[index].answered <= origins[index].asked && origins[index].asked < round)
            if origins[index].answered < origins[index].asked {
                origins[index].unansweredMilliseconds += milliseconds
            }
            let isSilent = origins[index].unansweredMilliseconds >= limit
            if isSilent, services.settings.fault != .hungNodeServed {
                silent.append(origins[index].address.origin)
            }
            if isSilent || !origins[index].isWaiting(services.connections) {
                origins.remove(at: index)
            }
        }
        return silent
    }

    private static func lasts(_ wait: Wait, _ connections: borrowing Connections) -> Bool {
        guard let session = connections.session(wait.session) else { return false }
        return connections[session].waitingPlace == wait.place
    }
}
