import Commands
import Primitives
import RESP

/// What `FT.*` commands need beyond their database, because their requests don't name the keys that they use.
extension CommandExecutor {
    /// Refuses a user who may not read, or for `DD` delete, all keys that the index can cover.
    @inline(never)
    func checkIndexAccess(
        _ row: Int, _ request: borrowing Request, by permissions: UserPermissions,
        on machine: ReplicatedState,
        in database: DatabaseID
    ) throws(CommandError) {
        guard let use = table.rows[row].indexUse else { return }
        let prefixes = machine.indexedPrefixes(of: request, use, in: database)
        let deletes = use == .drops && use.needsAllKeys(request)
        guard !permissions.allows(request, row: row, onKeysBeginning: prefixes, deletes: deletes)
        else {
            return
        }
        throw CommandError(
            "NOPERM User does not have the required permissions on all keys with the index's prefixes"
        )
    }

    /// Deletes the keys of an `FT.DROPINDEX … DD` as `DEL` does, with its keyspace events and captured values.
    ///
    /// Nothing suspends the command afterwards: the caller must restore ``ExecutionContext/inlineWork``.
    @inline(never)
    mutating func deleteIndexedKeys(
        of request: borrowing Request, on machine: ReplicatedState,
        _ context: inout ExecutionContext
    ) throws(CommandError) {
        guard let number = context.database.number else { return }
        let keys = try IndexChanges.keysToDelete(
            by: request, in: machine.numberedDatabases[number].keyspace, &context)
        context.inlineWork = .max
        var frame = RequestFrame()
        var discarded = ReplyWriter(isDiscarding: true)
        for start in stride(from: 0, to: keys.count, by: 64) {
            var bytes: [UInt8] = []
            bytes.append(request: [Array("DEL".utf8)] + keys[start...].prefix(64))
            guard let row = parseKept(bytes.span, into: &frame) else {
                preconditionFailure("a DEL can't be read")
            }
            try writeHeard(
                row, Request(bytes: bytes.span, frame: frame), on: machine, &context,
                into: &discarded)
        }
    }
}

extension ReplicatedState {
    /// See ``IndexUse/prefixes(of:in:featureVersion:)``.
    func indexedPrefixes(of request: borrowing Request, _ use: IndexUse, in database: DatabaseID)
        -> [[UInt8]]
    {
        guard let number = database.number else { return [] }
        return use.prefixes(
            of: request, in: numberedDatabases[number].keyspace, featureVersion: featureVersion)
    }
}
