import Commands
import Keyspace
import Primitives
import RESP
import Sessions
import ShardState

/// The two rounds of a `COPY` to another database, which may be on another shard. The client's node runs them.
///
/// The first reads the value with its deadline at one moment, and the second stores them at a later one.
package struct DatabaseCopy {
    private let source: (key: [UInt8], database: DatabaseID)
    private let target: (key: [UInt8], database: DatabaseID)
    private let replaces: Bool
    private var hasRead = false

    /// `nil` if the request stays in `database`.
    package init?(
        _ request: borrowing Request, in database: DatabaseID, _ cluster: borrowing ClusterView
    ) throws(CommandError) {
        var (number, replaces, index): (Int64?, Bool, Int) = (nil, false, 3)
        while index < request.count {
            if request[index].equalsIgnoringCase("replace") {
                (replaces, index) = (true, index + 1)
            } else if request[index].equalsIgnoringCase("db"), index + 1 < request.count {
                (number, index) = (try request[index + 1].integerArgument(), index + 2)
            } else {
                throw .syntax
            }
        }
        guard let number, number != database.number ?? 0 else { return nil }
        guard 0..<Int64(DatabaseID.wholeCount) ~= number else {
            throw CommandError("ERR DB index is out of range")
        }
        guard !PartitionKey.isOne(request[2]) else { throw .keyOfPartition }
        source = (request.copy(1), database)
        target = (request.copy(2), number == 0 ? cluster.plainDatabaseZero : .whole(Int(number)))
        self.replaces = replaces
    }

    package func firstRound(_ cluster: borrowing ClusterView) -> ScatterPlan {
        let location = Self.location(of: source, cluster)
        var transaction: [UInt8] = []
        transaction.append(.read, slot: location.slot, watchedCount: 0, queuedCount: 2)
        for name in ["DUMP", "PEXPIRETIME"] {
            var command: [UInt8] = []
            command.append(request: [Array(name.utf8), source.key])
            transaction.append(.command, command.span)
        }
        var round = ScatterPlan([], .same)
        round.add(encoded: transaction, at: location)
        return round.reusingCarrier()
    }

    mutating func step(after replies: SubrequestReplies, _ cluster: borrowing ClusterView)
        -> RoundStep
    {
        let reply = ReplyMerger.decode(replies.output).first ?? .null
        guard !hasRead else {
            guard case .error(let text) = reply else { return Self.answer(1) }
            return text.hasPrefix("BUSYKEY") ? Self.answer(0) : .fail(text)
        }
        hasRead = true
        let parts = reply.elements ?? [reply]
        if case .error(let text)? = parts.first { return .fail(text) }
        guard case .bulk(let payload)? = parts.first, let deadline = parts.last?.number else {
            return Self.answer(0)
        }
        let options = (replaces ? ["ABSTTL", "REPLACE"] : ["ABSTTL"]).map { Array($0.utf8) }
        let restore = [
            Array("RESTORE".utf8), target.key, Array("\(max(deadline, 0))".utf8), payload,
        ]
        let location = Self.location(of: target, cluster)
        return .ask(ScatterPlan(restore + options, at: [location], .same).reusingCarrier())
    }

    private static func location(
        of name: (key: [UInt8], database: DatabaseID), _ cluster: borrowing ClusterView
    ) -> KeyLocation {
        let key = name.key
        return KeyLocation(
            slot: cluster.slot(of: key.span, in: name.database), database: name.database)
    }

    private static func answer(_ count: Int) -> RoundStep {
        .answer(.same, SubrequestReplies(Array(":\(count)\r\n".utf8)))
    }
}
