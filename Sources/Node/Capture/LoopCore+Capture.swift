import Commands
import Primitives
import RESP
import Sessions
import ShardState
import Topology

/// Performs the requests of the ``CaptureCoordinator``.
extension LoopCore {
    /// Returns whether there were any.
    @inline(never)
    mutating func advanceCaptures(now: Moment) -> Bool {
        captures.advance(now: now.boot, replicas, &services)
        return perform(captures.courier.takeWork(), now: now)
    }

    /// Makes a `STREAM.SET` wait for the feature version of its options. Takes a client's if it may change a rule that other shards
    /// need, which only the stream's shard knows.
    @inline(never)
    mutating func screenStreamSet(
        _ request: borrowing Request, row: Int, for requester: Requester, now: Moment
    ) -> Disposition? {
        if services.cluster.metadata.featureVersion < FeatureVersion.streamOptions,
            request.hasStreamOptions
        {
            return waitForFeatureVersion(
                FeatureVersion.streamOptions, of: row, named: "this option of STREAM.SET",
                for: requester, now: now)
        }
        let database = services.connections[requester.session].database
        guard services.connections[requester.session].hasSocket,
            !services.connections[requester.session].transaction.isOpen,
            StateMachine.relayingDatabases.contains(database), request.namesCapture
        else { return nil }
        guard services.connections[requester.session].hasNoPendingReplies else {
            return .wait(.replies)
        }
        let ticket = services.connections.reserveReply(for: requester)
        captures.change(request, in: database, for: ticket, now: now.boot, &services)
        return .acceptedThenWait
    }
}
