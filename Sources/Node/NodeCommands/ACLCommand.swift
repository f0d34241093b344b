import Commands
import NodeProtocol
import Primitives
import RESP
import Sessions
import ShardState

/// `ACL` and its subcommands.
enum ACLCommand {
    static func run(
        _ request: borrowing Request, row: Int, from index: SessionIndex, now: Moment,
        _ access: AccessControl, _ services: inout LoopServices
    ) throws(CommandError) -> ServerAction {
        guard services.connections[index].hasNoPendingReplies else { return .done(.wait(.replies)) }
        let name = services.executor.table.commands[row].name
        if ["cat", "genpass", "log"].contains(name), request.count > 3 {
            throw UnknownCommand.subcommandSyntaxError(for: request, container: "acl")
        }
        switch name {
        case "setuser":
            let rules = (3..<request.count).map { request.copy($0) }
            return access.change(.set(try UserReplies.newName(request.copy(2)), rules: rules))
        case "deluser":
            return access.change(.remove(try removed((2..<request.count).map { request.copy($0) })))
        case "log": return .query(try logQuery(request, index, now: now, services))
        default:
            return .done(
                services.answer(Requester(index)) { services throws(CommandError) in
                    try answer(name, request, index, access, &services)
                })
        }
    }

    private static func removed(_ words: [[UInt8]]) throws(CommandError) -> [UserName] {
        guard !words.contains(UserName.standard.bytes) else {
            throw CommandError("ERR The 'default' user cannot be removed")
        }
        guard words.count <= removedLimit else {
            throw CommandError("ERR \(removedLimit) users can be removed at a time")
        }
        return words.filter { $0.count <= UserName.byteLimit }.map(UserName.init)
    }

    private static func logQuery(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment,
        _ services: borrowing LoopServices
    ) throws(CommandError) -> NodeQuery {
        let isClusterWide =
            services.connections[index].isStandaloneClient
            && services.cluster.allKnow(FeatureVersion.clusterWideControls)
        if request.count > 2, request[2].equalsIgnoringCase(text: "reset") {
            return isClusterWide ? .resetClusterAccessLog : .resetAccessLog
        }
        guard let wanted = request.count > 2 ? request.integer(2) : 10 else { throw .notInteger }
        let count = Int(max(0, wanted))
        return isClusterWide
            ? .clusterAccessLog(count: count, at: now.boot) : .accessLog(count: count, at: now.boot)
    }

    private static func answer(
        _ subcommand: String, _ request: borrowing Request, _ index: SessionIndex,
        _ access: AccessControl, _ services: inout LoopServices
    ) throws(CommandError) {
        let users = access.users.entries
        let named = request.count > 2 ? users[UserName(request.copy(2))] : nil
        switch subcommand {
        case "cat": try UserReplies.categories(request, into: &services.connections.writer)
        case "dryrun":
            guard let named else { throw CommandError("ERR User '\(request.text(2))' not found") }
            try UserReplies.dryRun(request, named.permissions, into: &services.connections.writer)
        case "genpass":
            guard let draw = services.settings.drawSecret else {
                throw CommandError("ERR this node has no source of secrets")
            }
            try UserReplies.makePassword(request, drawing: draw, into: &services.connections.writer)
        case "getuser":
            guard let named else { return services.connections.writer.null() }
            UserReplies.describe(named.user, into: &services.connections.writer)
        case "list", "users":
            services.connections.writer.array(users.count)
            for (name, entry) in users {
                services.connections.writer.bulk(
                    subcommand == "users"
                        ? name.bytes : UserReplies.line(of: entry.user, named: name))
            }
        case "load":
            throw CommandError(
                "ERR This Redis instance is not configured to use an ACL file. The cluster keeps its users: send "
                    + "each line of the file as ACL SETUSER")
        case "save"
        where access.hasDeclaredUsers
            || DeclaredUsersMarker.isSetForAnyNode(in: services.cluster.metadata):
            throw CommandError(
                "ERR Martlet does not write the ACL file or redis.conf, and the next start resets the users that they declare: "
                    + "edit the file. All other users are saved already")
        case "save": services.connections.writer.ok()
        case "whoami":
            services.connections.writer.bulk(
                services.connections[index].client?.login.user.bytes ?? [])
        default: throw UnknownCommand.subcommandError(for: request, container: "acl")
        }
    }
}

private let removedLimit = 1000
