import Primitives

/// What a workload knows of each client.
extension Workload {
    /// An attempt that has come to an end.
    package struct Ending: Sendable {
        /// Its place in the history of its partition.
        package var partition: Int
        package var entry: Int
        package var node: Int
        /// When its reply was there; `nil` if none came.
        package var time: UInt64?
        /// The reply that refused it, or said that its outcome is unknown.
        package var error: [UInt8]?
    }

    struct Attempt {
        var partition: Int
        /// `nil` for a request that prepares the next one, such as `SELECT` or `MULTI`.
        var operation: Operation?
        /// What such a request is answered.
        var preparedReply: Reply?
        /// Whether a single-key read must be sent as it is, outside any script or transaction.
        var isBare = false
        /// The number of the `WATCH` that it sends, or rests on.
        var watchNumber: Int?
        /// Its place in the partition's history while it is under way, and the node that it was sent to.
        var entry: Int?
        var node = 0
        /// How it was sent, if keys are spread.
        var request: SpreadRequest?
    }

    enum Phase {
        case thinking
        case connecting
        case waiting
    }

    struct Client {
        var phase = Phase.thinking
        /// The node that the connection leads to, if there is one.
        var node: Int?
        var reader = ReplyReader()
        /// The database that the connection has selected.
        var database = DatabaseID.sharded
        /// What was sent and not answered yet, in order.
        var sent: [Attempt] = []
        var answeredCount = 0
        /// What is still to be sent in this action.
        var waiting: [Attempt] = []
        /// The rest of a pipeline, sent a while after its beginning, whatever was answered meanwhile.
        var rest: [Attempt] = []
        /// The last entry of the pipeline in the history of each partition.
        var previous = SortedMap<Int, Int>()
        /// Raised when the connection forgets its watched keys, or watches others.
        var watchNumber = 0
        /// Whether a request that prepares the next one was refused; and which node it was sent to, if any.
        var isUnprepared = false
        var redirection: Int?
        /// The node to try next, from the last redirection.
        var target: Int?
        /// When the action is given up.
        var deadline: UInt64 = 0
        /// Wakes with another token are stale.
        var token: UInt64 = 0
        /// The node that led each slot when last heard.
        var route = SortedMap<SlotID, Int>()

        /// The entry of the pipeline's last attempt that must take effect before this one.
        func predecessor(of attempt: Attempt) -> Int? {
            guard let request = attempt.request else { return previous[attempt.partition] }
            return sent.last {
                $0.partition == attempt.partition && $0.request.map(request.follows) == true
            }?.entry
        }

        /// Whether it may still add to a partition's history, or change what is there.
        func uses(_ partition: Int) -> Bool {
            previous.index(of: partition) != nil
                || [sent, waiting, rest].contains { $0.contains { $0.partition == partition } }
        }
    }
}
