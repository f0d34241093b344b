import Keyspace
import Primitives
import RESP

/// `BACKUP.…`: what `martlet backup` and `martlet restore` ask for. docs/decisions/0029 says what they take and answer.
package enum BackupCommands {
    package static let rows: [Command] = [
        Command(
            "BACKUP.CLUSTER", "Answers what a backup needs that is in no shard.",
            since: "0.1.0", group: .server, complexity: "O(N) for N parameters.",
            flags: [.admin, .noScript], does: .server(.long), body: .session(.backupCluster)),
        Command(
            "BACKUP.SHARD slot:integer [PREPARE] [HOLD holder:integer milliseconds:integer] [PIN owner:integer version:integer]",
            "Answers how far a slot's shard is: what a backup of it must have.",
            since: "0.1.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            does: .server(.brief), body: .session(.backupShard)),
        Command(
            "BACKUP.READ slot:integer index:integer offset:integer",
            "Answers a part of a snapshot of a slot's shard.",
            since: "0.1.0", group: .server, complexity: "O(1)", flags: [.admin, .noScript],
            does: .server(.brief), permissions: .readsAll, body: .session(.backupRead)),
        Command(
            "BACKUP.RECORD unix-time-milliseconds:integer",
            "Sets the time of the last good backup, for the status and metrics; 0 clears it.",
            since: "0.4.0", group: .server, complexity: "O(1)",
            flags: [.admin, .noScript, .noMulti], featureVersion: FeatureVersion.backupRecords,
            does: .server(.long), body: .session(.backupRecord)),
        Command(
            "BACKUP.WRITE database key:string offset:integer records [LAST | FOREIGN shift:integer | TOKENS unix-time-milliseconds:integer] [NX transfer:integer] [MODE mode receipt:integer]",
            "Gives a key what a snapshot holds of it.",
            since: "0.1.0", group: .server, complexity: "O(N) for N bytes.",
            flags: [.admin, .noScript, .denyOOM, .coordinates], categories: [.write],
            does: .write(.long, .anyKeys, .none), permissions: .writesAny,
            body: .session(.backupWrite),
            wholeBody: .write(write)),
    ]

    /// Stands among the parameters of `BACKUP.CLUSTER` for each user. Its value has the arguments of `ACL SETUSER`, each behind its
    /// length, in hexadecimal digits.
    package static let userParameter = "acl-user"

    /// The database that a word names: `sharded`, or the number of a whole one.
    package static func database(_ word: Span<UInt8>) throws(CommandError) -> DatabaseID {
        if word.equalsIgnoringCase("sharded") { return .sharded }
        guard let number = word.decimalInteger(), 0..<Int64(DatabaseID.wholeCount) ~= number else {
            throw CommandError("ERR the database is neither 'sharded' nor a number up to 15")
        }
        return .whole(Int(number))
    }

    /// A small element takes a few bytes of records, and as long to insert as 128 bytes take to copy.
    private static let mergeWorkOfByte = 8

    /// Parses `MODE mode receipt`, if the request continues at `index`.
    private static func terms(
        in request: borrowing Request, at index: Int, _ context: borrowing ExecutionContext
    ) throws(CommandError) -> RestoreTerms? {
        guard request.count > index else { return nil }
        guard context.featureVersion >= FeatureVersion.queueRestore, request.count == index + 3,
            request[index].equalsIgnoringCase("mode"),
            let mode = RestoreTerms.Mode(
                rawValue: String(decoding: request.copy(index + 1), as: UTF8.self).uppercased())
        else { throw .syntax }
        return RestoreTerms(mode: mode, receipt: try request[index + 2].integerArgument())
    }

    /// The number behind `option`, if that is the request's first one.
    private static func milliseconds(
        after option: StaticString, in request: borrowing Request,
        _ context: borrowing ExecutionContext
    ) throws(CommandError) -> Int64? {
        guard request.count > 6, context.featureVersion >= FeatureVersion.clockCorrections,
            request[5].equalsIgnoringCase(option)
        else { return nil }
        let number = try request[6].integerArgument()
        guard number.magnitude <= ClockCorrection.timeLimit.magnitude else { throw .notInteger }
        return number
    }

    static let write: WriteBody = { keyspace, request, context, reply throws(CommandError) in
        guard try database(request[1]) == context.database else {
            throw CommandError("ERR the key is for another database")
        }
        guard let offset = request[3].decimalInteger().flatMap(Int.init(exactly:)), offset >= 0
        else { throw .notInteger }
        guard offset <= Keyspace.restoredByteLimit - request[4].count else {
            throw CommandError(
                "ERR a key of more than \(Keyspace.restoredByteLimit >> 20) MB can't be restored")
        }
        // It writes no key, and only raises the shard's fencing tokens above those of a backup.
        if let time = try milliseconds(after: "tokens", in: request, context) {
            guard time >= 0, request.count == 7 else { throw .syntax }
            context.shard.lastToken = max(context.shard.lastToken, UInt64(time) * 1000)
            return reply.ok()
        }
        // The last part of another cluster's value.
        let shift = try milliseconds(after: "foreign", in: request, context)
        let isLast = shift != nil || request.count > 5 && request[5].equalsIgnoringCase("last")
        let next = shift != nil ? 7 : isLast ? 6 : 5
        let terms = try terms(in: request, at: next + 2, context)
        var transfer: Int64?
        if request.count > next {
            guard context.featureVersion >= FeatureVersion.conditionalRestore,
                request.count == next + 2 || terms != nil,
                request[next].equalsIgnoringCase("nx")
            else { throw .syntax }
            transfer = try request[next + 1].integerArgument()
        }
        var place = context.locate(request[2], in: keyspace)
        if isLast, terms?.mode.merges == true, [.list, .stream, .hash].contains(place.type) {
            let work =
                (offset + request[4].count) * mergeWorkOfByte
                + (place.type == .stream ? keyspace.copiedByteCount(at: place) : 0)
            try context.willWork(work)
            context.report.work += work
        }
        context.report.work += request[4].count
        let records = [UInt8](copying: request[4])
        var result: RestoreResult?
        do throws(DecodingFailure) {
            if let transfer {
                result = try keyspace.restoreIfAbsent(
                    records, from: offset, isLast: isLast, of: request[2],
                    in: context.slot ?? SlotID(key: request[2]), transfer: transfer,
                    terms: terms, foreignShift: shift, now: place.now,
                    featureVersion: context.featureVersion)
                place = context.locate(request[2], in: keyspace)
            } else if try keyspace.restore(
                records, from: offset, isLast: isLast, of: request[2], at: &place,
                foreignShift: shift, featureVersion: context.featureVersion)
            {
                result = .written
            }
        } catch {
            throw CommandError(
                "ERR the records have no readable \(error.what) at byte \(error.offset)")
        }
        guard let result else {
            throw CommandError("NOPARTS the parts before this one are not here, or not any more")
        }
        if result == .written, isLast, place.type == .stream {
            keyspace.noteRestore(
                of: keyspace.findStream(at: place), now: context.now,
                featureVersion: context.featureVersion)
        }
        // The next one must be greater than those that the backup's cluster has given out.
        context.shard.lastToken = max(context.shard.lastToken, keyspace.greatestToken(at: place))
        if result == .written { reply.ok() } else { reply.bulk(result.rawValue) }
    }
}
