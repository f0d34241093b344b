import Commands
import Primitives
import PubSub
import RESP
import Sessions
import ShardState
import Telemetry

/// Checks requests against a user's ACL permissions, once, on the client's node, and records denials in `ACL LOG`.
enum Permissions {
    /// Why a client may not send a request; the denial is logged.
    static func refusal(
        of request: borrowing Request, row: Int, by permissions: UserPermissions,
        _ index: SessionIndex,
        now: Moment, _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) -> CommandError? {
        guard
            let denial = deny(
                request, row: row, by: permissions, index, now: now, subscribers, &services)
        else { return nil }
        let error =
            permissions.disabled.contains(row: row)
            ? UnknownCommand.error(for: request) : denial.error(for: request, row: row)
        guard case .session(.exec) = services.executor.table.rows[row].kind else { return error }
        return .discardedTransaction(because: error)
    }

    /// Why a request that is still in progress is no longer allowed.
    static func refusal(
        ofKept bytes: [UInt8], by permissions: UserPermissions, _ index: SessionIndex, now: Moment,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) -> CommandError? {
        var frame = RequestFrame()
        guard let row = services.executor.parseKept(bytes.span, into: &frame) else {
            preconditionFailure("a request that was kept can't be read")
        }
        return refusal(
            of: Request(bytes: bytes.span, frame: frame), row: row, by: permissions, index,
            now: now,
            subscribers, &services)
    }

    static func deny(
        _ request: borrowing Request, row: Int, by permissions: UserPermissions,
        _ index: SessionIndex,
        now: Moment, _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) -> Denial? {
        guard
            let denial = permissions.denial(
                of: request, row: row, work: &services.executor.workInTurn)
        else { return nil }
        if services.connections[index].client?.isExporting == true { return nil }
        if permissions.disabled.contains(row: row) { return denial }
        noteDenial(
            AccessLog.Event(
                reason: AccessLog.Reason(denial),
                context: services.connections[index].transaction.isOpen ? .multi : .toplevel,
                object: denial.object(in: request, row: row), user: permissions.user), of: index,
            now: now, subscribers, &services)
        return denial
    }

    static func noteDenial(
        _ event: AccessLog.Event, of index: SessionIndex, now: Moment,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) {
        services.executor.deny(
            event,
            client: ClientList.describe(index, nameByteLimit: 256, now: now, subscribers, services))
        services.executor.workInTurn += workOfDenial
    }

    /// The request of an `EXEC` by the permissions of this moment: an error takes the place of a command that they don't allow any
    /// more, and scripts have them.
    ///
    /// - Throws: Why nothing of it may be done.
    static func reviewed(
        _ transaction: borrowing Request, by permissions: UserPermissions, _ index: SessionIndex,
        now: Moment,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) throws(CommandError) -> [UInt8] {
        let queued = TransactionRequest.queued(in: transaction) ?? 0..<0
        let limit = services.largeWriteByteLimit
        var made: [UInt8] = []
        var frame = RequestFrame()
        made.append(header: "*", Int64(transaction.count))
        for position in 0..<transaction.count {
            let word = transaction[position]
            guard queued.contains(position), let kind = TransactionRequest.Queued(word),
                kind != .reply,
                let row = services.executor.parseKept(word.extracting(1...), into: &frame)
            else {
                made.append(bulk: word)
                continue
            }
            let request = Request(bytes: word.extracting(1...), frame: frame)
            if let error = deny(
                request, row: row, by: permissions, index, now: now, subscribers, &services)?
                .lateError(
                    for: request)
            {
                // The others must not run without their guard.
                guard kind == .command else {
                    throw .discardedTransaction(because: error)
                }
                let reply = Array("-\(error.text)\r\n".utf8)
                if services.cluster.metadata.featureVersion < FeatureVersion.onceWithoutPermissions
                {
                    made.append(.reply, reply.span)
                } else {
                    made.append(denied: word, reply: reply)
                }
            } else if services.executor.table.rows[row].needsPermissions(
                request, at: services.cluster.metadata.featureVersion)
            {
                made.append(.command, ScriptPermissions.adding(permissions, to: request).span)
            } else {
                made.append(bulk: word)
            }
            guard made.count <= limit else { throw .writeTooLarge(limit) }
        }
        return made
    }
}

/// What it takes to describe a client for `ACL LOG`; see ``CommandReport/work``.
private let workOfDenial = 16 << 10
