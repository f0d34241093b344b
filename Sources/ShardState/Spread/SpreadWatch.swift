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
        case absentAtHome = 0
        case atHome = 1
        case atOwner = 2
        /// From ``FeatureVersion/removedKeys`` on.
        case absentAtOwner = 3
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
            var (presence, record) = (Presence.absentAtHome, KeyLedger.Borrowed?.none)
            if database.keyspace.locate(key, now: context.now).isPresent {
                (presence, record) = (side(of: key, machine), ownersRecord(of: key, machine))
            } else if machine.featureVersion >= FeatureVersion.removedKeys,
                case .spread = machine.spreadRules.placement(of: key)
            {
                (presence, record) = (.absentAtOwner, machine.ledger.record(of: key))
            }
            answer.append(littleEndian: record?.atOwner.index ?? context.index)
            answer.append(presence.rawValue)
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
        if let presence = Presence(rawValue: word[8]),
            presence == .absentAtHome || presence == .absentAtOwner
        {
            return place.isPresent
                || wasWritten(key, at: place, presence, after: index, on: machine, context)
        }
        guard place.isPresent, !database.keyspace.hasChangedUnseen(at: place),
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

    /// Whether a key that is absent, as it was at `index`, has existed in between.
    private static func wasWritten(
        _ key: Span<UInt8>, at place: borrowing Place, _ presence: Presence, after index: UInt64,
        on machine: ReplicatedState, _ context: borrowing ExecutionContext
    ) -> Bool {
        let (database, last) = (machine.numberedDatabases[0], context.index)
        let record = machine.ledger.record(of: key)
        if presence == .absentAtOwner, let record {
            return record.atOwner.mayHaveChanged(after: index)
                || machine.wasWrittenInLoan(absent: place, record, last: last)
        }
        let isExact = machine.featureVersion >= FeatureVersion.exactWatches
        if isOfOwnLog(key, presence, on: machine)
            || !isExact && presence == .absentAtHome && machine.isHome
        {
            return database.keyspace.mayHaveChanged(at: place, after: index, through: last + 1)
                || context.mayHaveForgotten(place, after: index, in: database.keyspace)
        }
        guard isExact else { return false }
        // The key has moved, and has left a record at its destination if the watch was known.
        if let record, case .spread = machine.spreadRules.placement(of: key) {
            return record.origin?.mayHaveChanged(after: index) != false
                || machine.wasWrittenInLoan(absent: place, record, last: last)
        }
        let origin = database.keyspace.lastVersion(ofAbsent: place).flatMap {
            machine.ledger.arrivals.origin(of: key, version: $0, last: last)
        }
        return origin?.mayHaveChanged(after: index) ?? true
    }

    /// Whether this shard's log has the index of an absent key's watch, and every write of the key since.
    private static func isOfOwnLog(
        _ key: Span<UInt8>, _ presence: Presence, on machine: ReplicatedState
    ) -> Bool {
        guard presence == .absentAtHome else { return machine.slots.serves(SlotID(key: key)) }
        guard machine.isHome, case .spread(let slot) = machine.spreadRules.placement(of: key) else {
            return machine.isHome
        }
        return machine.slots.serves(slot)
    }

    // MARK: The leader's watched keys

    /// Lists the absent keys of a `WATCH` whose answer refers to this shard's log.
    @inline(never)
    static func noteAbsentKeys(
        of request: borrowing Request, on machine: ReplicatedState,
        _ context: borrowing ExecutionContext
    ) {
        let (now, database) = (context.now, context.database)
        let hasRules = machine.checksOwnership && database == SpreadRules.database
        for position in 2..<request.count {
            let key = request[position]
            if hasRules, case .spread(let slot) = machine.spreadRules.placement(of: key),
                !machine.slots.serves(slot)
            {
                continue
            }
            machine.withKeyspace(of: database) { keyspace in
                let place = keyspace.locate(key, now: now)
                if !place.isPresent { keyspace.noteWatch(ofAbsent: key, at: place) }
            }
        }
    }

    /// A copy of an `EXEC` in which the watches that only this leader can vouch for begin at `applied`, its last applied entry.
    ///
    /// - Returns: `nil` if there are none.
    @inline(never)
    package static func renewingWatches(
        of request: borrowing Request, on machine: ReplicatedState, in database: DatabaseID,
        applied: UInt64, now: Int64
    ) -> [UInt8]? {
        var renewed: [UInt8]?
        let hasRules = machine.checksOwnership && database == SpreadRules.database
        for position in 2..<(TransactionRequest.queued(in: request)?.lowerBound ?? 2) {
            let word = request[position]
            guard word.count >= TransactionRequest.watchedHeaderByteCount,
                let presence = Presence(rawValue: word[8]),
                presence == .absentAtHome || presence == .absentAtOwner,
                case let index = word.littleEndian(UInt64.self, at: 0), index < applied
            else { continue }
            let key = word.extracting(droppingFirst: TransactionRequest.watchedHeaderByteCount)
            var isVouchedFor = false
            machine.withKeyspace(of: database) { keyspace in
                guard keyspace.hasForgottenRemovals(after: index, through: applied + 1),
                    !hasRules || isOfOwnLog(key, presence, on: machine)
                else { return }
                let place = keyspace.locate(key, now: now)
                isVouchedFor =
                    !place.isPresent
                    && !keyspace.mayHaveChanged(at: place, after: index, through: applied + 1)
                    && !keyspace.mayHaveForgotten(
                        place, after: index, through: applied + 1, isLogged: false)
            }
            guard isVouchedFor else { continue }
            var (bytes, number) = (renewed.take() ?? [UInt8](copying: request.bytes), [UInt8]())
            number.append(littleEndian: applied)
            let start = Int(request.arguments[position].offset)
            bytes.replaceSubrange(start..<start + number.count, with: number)
            renewed = bytes
        }
        return renewed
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
