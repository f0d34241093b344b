import Commands
import NodeProtocol
import Primitives
import PubSub
import RESP
import Sessions
import ShardState

/// `HELLO`, `RESET`, `SELECT` and `LOLWUT`.
enum ConnectionCommands {
    static func hello(
        _ request: borrowing Request, _ index: SessionIndex, now: Moment, _ access: AccessControl,
        _ subscribers: borrowing Subscribers, _ services: inout LoopServices
    ) throws(CommandError) {
        var version = services.connections[index].version
        var name: [UInt8]?
        var given: Login?
        if request.count > 1 {
            guard let number = request.integer(1) else {
                throw CommandError("ERR Protocol version is not an integer or out of range")
            }
            guard let known = UInt8(exactly: number).flatMap(RESPVersion.init(rawValue:)) else {
                throw CommandError("NOPROTO unsupported protocol version")
            }
            version = known
        }
        var position = 2
        while position < request.count {
            let option = request.text(position).uppercased()
            if option == "AUTH", position + 2 < request.count {
                given = try access.login(
                    as: request.copy(position + 1), password: request.copy(position + 2), index,
                    now: now, subscribers, &services)
                position += 3
            } else if option == "SETNAME", position + 1 < request.count {
                name = try ClientCommand.clientName(request[position + 1])
                position += 2
            } else {
                throw CommandError("ERR Syntax error in HELLO option '\(request.text(position))'")
            }
        }
        guard given != nil || services.connections[index].isAuthenticated else {
            throw .helloWithoutAuthentication
        }
        if let given { access.enter(given, index, &services) }
        services.connections[index].version = version
        if let name { services.connections[index].changeClient { $0.name = name } }
        services.connections.writer.version = version
        let zone = services.settings.zone
        services.connections.writer.map(zone.isEmpty ? 7 : 8)
        services.connections.writer.pair("server", "redis")
        services.connections.writer.pair("version", services.redisVersion)
        services.connections.writer.pair("proto", version.rawValue)
        services.connections.writer.pair("id", services.clientID(of: index))
        services.connections.writer.pair(
            "mode", services.connections[index].isStandaloneClient ? "standalone" : "cluster")
        let role = ReportedRole.report(to: index, &services)
        services.connections.writer.pair("role", role.nameInHello)
        services.connections.writer.bulk("modules")
        services.connections.writer.array(0)
        if !zone.isEmpty { services.connections.writer.pair("availability_zone", zone) }
    }

    /// `MODULE LIST`. Libraries look for RedisJSON and RediSearch there before they use documents and indexes.
    static func listModules(_ services: inout LoopServices) {
        guard services.cluster.metadata.featureVersion >= FeatureVersion.json else {
            return services.connections.writer.array(0)
        }
        services.connections.writer.array(CommandCatalog.linked.modules.count)
        for (name, version) in CommandCatalog.linked.modules {
            services.connections.writer.map(4)
            services.connections.writer.pair("name", name)
            services.connections.writer.pair("ver", version)
            services.connections.writer.pair("path", "")
            services.connections.writer.bulk("args")
            services.connections.writer.array(0)
        }
    }

    static func reset(
        _ index: SessionIndex, _ access: AccessControl, _ services: inout LoopServices
    ) {
        services.connections[index].version = .two
        services.connections[index].touchesKeys = true
        services.connections[index].changeClient { $0.reset() }
        if services.connections[index].isStandaloneClient {
            services.connections[index].database = services.cluster.plainDatabaseZero
        }
        services.connections[index].transaction = Transaction()
        services.connections[index].muting.turnOn(next: services.connections[index].replies.next)
        access.logOut(index, &services)
        services.connections.writer.version = .two
        services.connections.writer.simple("RESET")
    }

    static func select(
        _ request: borrowing Request, _ index: SessionIndex, _ services: inout LoopServices
    ) throws(CommandError) {
        guard let number = request.integer(1) else { throw .notInteger }
        if services.connections[index].isStandaloneClient {
            guard 0..<Int64(DatabaseID.wholeCount) ~= number else {
                throw CommandError("ERR DB index is out of range")
            }
            services.connections[index].database =
                number == 0 ? services.cluster.plainDatabaseZero : .whole(Int(number))
        } else {
            guard number == 0 else {
                throw CommandError("ERR SELECT is not allowed in cluster mode")
            }
        }
        services.connections.writer.ok()
    }

    static func lolwut(_ request: borrowing Request, _ services: inout LoopServices)
        throws(CommandError)
    {
        if request.count >= 3, request.text(1).uppercased() == "VERSION" {
            guard request.integer(2) != nil else { throw .notInteger }
        }
        services.connections.writer.verbatim(
            """
                    __
                 .-'  `-.__            a martlet never lands
            __.-'          `-._ __
            `-.___,-.    __,..-'  `'--
                     `\\_/ `
            Martlet ver. \(services.settings.serverVersion), for clients Redis ver. \(services.redisVersion)

            """)
    }
}
