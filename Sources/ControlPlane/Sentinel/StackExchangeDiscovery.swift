import Commands
import NodeProtocol
import Primitives
import RESP

/// Gives StackExchange.Redis one address for each node, in either role: its replica port.
///
/// That library never forgets an endpoint. When a master appears on a new one, it alternates between all that report the role `master`, which
/// reorders its commands. The master's replica port serves it as a master (`PromotedReplicaClients`).
enum StackExchangeDiscovery {
    static func isLibrary(_ name: [UInt8]) -> Bool { name.starts(with: "SE.Redis".utf8) }

    /// `view` as that library gets it. It is unchanged if the library might take the master's replica port for a replica.
    static func adapt(_ view: SentinelView, users: UserTable?) -> SentinelView {
        guard let address = view.masterReplicaPort, let users,
            users.entries.values.allSatisfy(learnsRole)
        else { return view }
        var view = view
        view.master?.address = address
        return view
    }

    /// The sentinel can't know which user will log in on the data port. The library's handshake fails without `ECHO` and `PING`.
    private static func learnsRole(_ entry: UserTable.Entry) -> Bool {
        guard let permissions = entry.permissions, entry.user.words.contains(Array("on".utf8))
        else { return true }
        func allows(_ name: String, _ arguments: String...) -> Bool {
            let words = name.split(separator: "|").map(String.init) + arguments
            var (bytes, work) = ([UInt8](), 0)
            var frame = RequestFrame()
            bytes.append(request: words.map { Array($0.utf8) })
            guard let row = CommandTable.standard.row(named: name.utf8.span),
                case .complete? = try? RequestParser(limits: RequestLimits())
                    .parse(bytes.span, into: &frame)
            else { preconditionFailure("\(name) is no command") }
            let request = Request(bytes: bytes.span, frame: frame)
            return permissions.denial(of: request, row: row, work: &work) == nil
        }
        return allows("client|setinfo", "lib-name", "SE.Redis") && allows("info", "replication")
            || !allows("echo", "text") && !allows("ping")
    }
}
