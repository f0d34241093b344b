import Commands
import Consensus
import Primitives
import RESP
import Sessions
import ShardState

/// The operator's restrictions on the writes that a leader accepts: a cluster-wide `CLIENT PAUSE`, and `min-replicas-to-write`.
///
/// They reach requests through ``RaftView/holdsWrites``, so they cost nothing while they don't apply.
package struct WriteGate: Equatable, Sendable {
    /// Whether writes, expiry and eviction wait.
    package var isPaused = false
    /// `min-replicas-to-write`.
    package var followerCount = 0
    /// `min-replicas-max-lag`; 0 disables the rule, as in Redis.
    package var lagSeconds = 0
    /// Like Redis's disconnected replicas, their followers stop counting at once.
    package var unreachableNodes: [NodeID] = []

    static let refusal = CommandError.noReplicas.text
    /// How long a follower counts before its first acknowledgment in a term, so that a leadership transfer refuses no write.
    private static let graceMilliseconds = 1000

    /// Whether a leader with these followers must refuse writes.
    func lacksReplicas(_ followers: @autoclosure () -> [FollowerProgress], now: Instant) -> Bool {
        guard followerCount > 0, lagSeconds > 0 else { return false }
        let goodCount = followers().count { follower in
            let limit = follower.match == .zero ? Self.graceMilliseconds : lagSeconds * 1000
            return follower.state != .snapshot && follower.impairment == .none
                && !unreachableNodes.contains(follower.member.node)
                && now.milliseconds(since: follower.lastHeard) <= limit
        }
        return goodCount < followerCount
    }

    /// Whether the gate applies to a request that goes through the log. Messages, the script cache and `no-writes` scripts pass.
    /// Outside a pause, so do scripts without a shebang: as in Redis, their writes fail instead (``ScriptTerms/lacksReplicas``).
    func applies(
        to request: borrowing Request, _ row: Int, on machine: StateMachine,
        _ services: borrowing LoopServices
    ) -> Bool {
        guard services.executor.table.rows[row].kind(onOneShard: true).isWrite,
            services.executor.table.heard[row].message == nil
        else { return false }
        if services.executor.table.isTransaction(row) {
            // Its writes may all be at their owners.
            if TransactionDecision(in: request) != nil { return true }
            var frame = RequestFrame()
            for position in TransactionRequest.queued(in: request) ?? 0..<0 {
                let word = request[position]
                switch TransactionRequest.Queued(word) {
                case .once?: return true
                case .command?: break
                case .condition?, .reply?, .denied?, nil: continue
                }
                guard let queued = services.executor.parseKept(word.extracting(1...), into: &frame)
                else { return true }
                let command = Request(bytes: word.extracting(1...), frame: frame)
                if applies(to: command, queued, on: machine, services) { return true }
            }
            return false
        }
        switch services.executor.table.rows[row].script {
        case .run(let form)?:
            let stopsUndeclared =
                isPaused || machine.featureVersion < FeatureVersion.clusterWideControls
            guard ScriptCall.mayOnlyRead(form, request),
                let call = try? ScriptCall(form, request, in: &machine.scripts),
                !call.flags.isEmpty
            else { return stopsUndeclared }
            return !call.flags.contains(.noWrites)
        // It tells the home shard whether this owner takes writes. A move continues regardless.
        case .keyLoan(.room)?: return !isPaused && KeyLoanRequest(.room, request)?.number == 0
        case .scripts?, .probe?, .keep?, .keyLoan?, .capture?, .durability?: return false
        case .functions?, nil: return true
        }
    }
}
