import Commands
import Keyspace
import NodeProtocol
import Primitives
import RESP
import Topology

/// `WATCH` in a database 0 that has rules. A key's version belongs to the log of the home shard or to that of its owner, and
/// can be compared only with an index of the same log. ``KeyArrivals`` has the other version of a key that has moved.
package enum SpreadWatch {
    private enum Presence: UInt8 {
        case absent = 0
        case atHome = 1
        case atOwner = 2
    }

    /// Answers with an index in 8 bytes and a `Presence`, for each key.
    static func watch(
        _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) {
        // The usual form makes the refusals.
        try machine.read(TransactionRequest.watch, request, &context, &reply)
        reply.dropReply()
        let database = machine.numberedDatabases[0]
        var answer: [UInt8] = []
        for position in 2..<request.count {
            let key = request[position]
            let isPresent = database.keyspace.locate(key, now: context.now).isPresent
            answer.append(
                littleEndian: ownersRecord(of: key, machine)?.atOwner.index ?? context.index)
            answer.append((isPresent ? side(of: key, machine) : .absent).rawValue)
        }
        reply.bulk(answer)
    }

    /// Takes the place of ``TransactionRequest/peek``.
    @inline(never)
    package static func peek(
        _ request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext,
        _ reply: inout ReplyWriter
    ) throws(CommandError) -> Bool {
        if try machine.dryRun(TransactionRequest.peekOnce, request, &context, &reply) {
            return true
        }
        guard let queued = TransactionRequest.queued(in: request) else {
            throw .unreadableTransaction
        }
        for position in 2..<queued.lowerBound {
            guard request[position].count >= TransactionRequest.watchedHeaderByteCount else {
                throw .unreadableTransaction
            }
            guard hasChanged(request[position], machine, &context) else { continue }
            reply.nullArray()
            return true
        }
        return false
    }

    static func hasChanged(
        _ word: Span<UInt8>, _ machine: ReplicatedState, _ context: inout ExecutionContext
    ) -> Bool {
        let key = word.extracting(droppingFirst: TransactionRequest.watchedHeaderByteCount)
        let (index, database) = (
            word.littleEndian(UInt64.self, at: 0), machine.numberedDatabases[0]
        )
        let place = context.locate(key, in: database.keyspace)
        guard place.isPresent else { return word[8] != Presence.absent.rawValue }
        guard word[8] != Presence.absent.rawValue, !database.keyspace.hasChangedUnseen(at: place),
            let version = database.keyspace.storedVersion(at: place)
        else { return true }
        if let record = ownersRecord(of: key, machine) {
            guard version == record.version else { return true }
            guard word[8] == Presence.atOwner.rawValue else {
                return record.origin?.mayHaveChanged(after: index) ?? true
            }
            return machine.fault != .watchIgnoresOwner
                && record.atOwner.mayHaveChanged(after: index)
        }
        // Shards never merge, so a key of the home shard's own slots has always been in its log.
        if word[8] == side(of: key, machine).rawValue
            || machine.isHome && machine.slots.serves(SlotID(key: key))
        {
            return Keyspace.mayHaveChanged(version, after: index, through: context.index + 1)
        }
        let origin = machine.ledger.arrivals.origin(of: key, version: version, last: context.index)
        return origin?.mayHaveChanged(after: index) ?? true
    }

    private static func ownersRecord(of key: Span<UInt8>, _ machine: ReplicatedState) -> KeyLedger
        .Borrowed?
    {
        machine.ledger.record(of: key).flatMap { $0.source == .owner ? $0 : nil }
    }

    private static func side(of key: Span<UInt8>, _ machine: ReplicatedState) -> Presence {
        if let record = machine.ledger.record(of: key) {
            return record.source == .owner ? .atOwner : .atHome
        }
        return if case .spread = machine.spreadRules.placement(of: key) { .atOwner } else {
            .atHome
        }
    }
}
