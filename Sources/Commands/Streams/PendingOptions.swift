import Keyspace
import RESP

/// The arguments of `XPENDING` behind the group.
package struct PendingOptions {
    package private(set) var idleTime: Int64 = 0
    package let first: StreamID
    package let last: StreamID
    package let count: Int64
    /// Where the consumer is named whose entries are asked for.
    package private(set) var consumerIndex: Int?

    package init(parsing request: borrowing Request) throws(CommandError) {
        guard 6...9 ~= request.count else { throw .syntax }
        var index = 3
        if request[3].equalsIgnoringCase("idle") {
            idleTime = try request[4].integerArgument()
            guard request.count >= 8 else { throw .syntax }
            index = 5
        }
        count = try request[index + 2].integerArgument()
        first = try StreamID.start(of: request[index])
        last = try StreamID.end(of: request[index + 1])
        if index + 3 < request.count { consumerIndex = index + 3 }
    }
}
