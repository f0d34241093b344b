import Commands
import RESP

/// The commands of the Sentinel port, by the names that errors use.
enum SentinelCommand: String {
    case auth, hello, info, ping, quit, role
    case subscribe, unsubscribe, psubscribe, punsubscribe
    case clientID = "client|id"
    case getName = "client|getname"
    case setName = "client|setname"
    case setInfo = "client|setinfo"
    case address = "sentinel|get-master-addr-by-name"
    case master = "sentinel|master"
    case masters = "sentinel|masters"
    case replicas = "sentinel|replicas"
    case slaves = "sentinel|slaves"
    case sentinels = "sentinel|sentinels"
    case checkQuorum = "sentinel|ckquorum"
    case failover = "sentinel|failover"
    case myID = "sentinel|myid"
    case help = "sentinel|help"

    /// Looks the command up and checks its arity.
    init(_ request: borrowing Request) throws(CommandError) {
        let name = request.keyword(0)
        let found: SentinelCommand
        if name == "sentinel" || name == "client" {
            guard request.count > 1 else { throw .wrongArgumentCount(name) }
            guard let command = Self(rawValue: name + "|" + request.keyword(1)) else {
                throw UnknownCommand.subcommandError(for: request, container: name)
            }
            found = command
        } else {
            guard !name.utf8.contains(UInt8(ascii: "|")), let command = Self(rawValue: name) else {
                throw UnknownCommand.error(for: request)
            }
            found = command
        }
        guard found.arity.contains(request.count) else { throw .wrongArgumentCount(found.rawValue) }
        self = found
    }

    var needsAuthentication: Bool { ![.auth, .hello, .quit].contains(self) }

    /// In RESP2.
    var isAllowedWhileSubscribed: Bool {
        [.subscribe, .unsubscribe, .psubscribe, .punsubscribe, .ping, .quit].contains(self)
    }

    var takesMasterName: Bool {
        [.address, .master, .replicas, .slaves, .sentinels, .checkQuorum, .failover].contains(self)
    }

    /// Whether a client connects to the master that the reply names.
    var discoversMaster: Bool { [.address, .master, .masters].contains(self) }

    private var arity: ClosedRange<Int> {
        switch self {
        case .role: 1...1
        case .ping: 1...2
        case .hello, .info, .quit, .unsubscribe, .punsubscribe: 1...Int.max
        case .auth, .subscribe, .psubscribe: 2...Int.max
        case .clientID, .getName, .masters, .myID, .help: 2...2
        case .setName, .address, .master, .replicas, .slaves, .sentinels, .checkQuorum, .failover:
            3...3
        case .setInfo: 4...4
        }
    }
}

extension Request {
    /// An argument as lowercase text.
    func keyword(_ index: Int) -> String {
        String(decoding: copy(index), as: UTF8.self).lowercased()
    }
}
