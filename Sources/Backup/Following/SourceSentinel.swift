import Client
import Primitives
import RESP

/// A Redis Sentinel that monitors the source of an import.
struct SourceSentinel: Hashable, Sendable {
    /// A replica as a sentinel lists it, which may be down.
    struct Replica {
        var address: Address
        /// False for `replica-priority 0`.
        var isPromotable: Bool
    }

    /// Sentinels announce themselves on this channel of the primary, which passes the messages on to its replicas.
    static let helloChannel = "__sentinel__:hello"
    /// Each sentinel announces itself every 2 s.
    static let listeningTime = Duration.seconds(3)
    /// How much longer a subscriber of ``helloChannel`` gets to announce itself.
    static let lateness = Duration.seconds(10)
    /// Bounds what an import remembers, since any client can publish on the channel.
    private static let countLimit = 256

    let address: Address
    let masterName: String

    /// Parses `ip,port,run id,epoch,master name,master ip,master port,master epoch`.
    init?(hello: [UInt8]) {
        let fields = String(decoding: hello, as: UTF8.self).split(separator: ",")
        guard fields.count == 8, let address = Address(host: fields[0], port: fields[1]) else {
            return nil
        }
        (self.address, masterName) = (address, String(fields[4]))
    }

    func add(to known: inout [SourceSentinel]) {
        if known.count < Self.countLimit, !known.contains(self) { known.append(self) }
    }

    /// Why this sentinel seems to be gone: it can't be reached, or no longer monitors the master.
    ///
    /// - Returns: `nil` if it runs, even if it refuses the login.
    func absence(source: SourceAccess) -> String? {
        do throws(BackupFailure) {
            let reply = try connect(source).ask(words("SENTINEL MASTER \(masterName)"))
            guard case .error(let error) = reply, error.hasPrefix("ERR No such master") else {
                return nil
            }
            return "it no longer monitors \(masterName)"
        } catch {
            guard case .sourceLost(let reason) = error else { return nil }
            return reason
        }
    }

    /// Asks for the replicas of the primary whose `run_id` is `runID`.
    ///
    /// - Throws: If the sentinel doesn't answer, or is replacing that primary or has replaced it.
    func replicas(of runID: Substring?, source: SourceAccess) throws(BackupFailure) -> [Replica] {
        let (master, replicas): (Reply, Reply)
        do throws(BackupFailure) {
            let connection = try connect(source)
            master = try connection.demand("SENTINEL MASTER \(masterName)")
            replicas = try connection.demand("SENTINEL REPLICAS \(masterName)")
        } catch {
            throw .sourceLost(
                "the sentinel \(address) could promote a replica of the source, and can't be asked for them: \(error). "
                    + "Make it reachable, or stop all sentinels")
        }
        let fields = Self.fields(of: master)
        guard fields["flags"]?.firstRange(of: "failover_in_progress") == nil,
            fields["runid"].map({ $0[...] }) == runID
        else {
            throw .sourceLost(
                "the sentinel \(address) is failing \(masterName) over, or names another primary: "
                    + "\(fields["ip"] ?? "?"):\(fields["port"] ?? "?"). If the primary has changed, import that one with --overwrite"
            )
        }
        return (replicas.elements ?? []).map(Self.fields).compactMap { fields in
            Address(host: (fields["ip"] ?? "")[...], port: (fields["port"] ?? "")[...]).map {
                Replica(address: $0, isPromotable: fields["slave-priority"] != "0")
            }
        }
    }

    /// Logs in only if the sentinel demands it: most have no password, and reject one.
    private func connect(_ source: SourceAccess) throws(BackupFailure) -> SourceConnection {
        var access = source
        access.address = address
        access.server = ServerAccess(tls: source.server.tls)
        let connection = try SourceConnection(access)
        guard case .error(let error) = try connection.ask(words("PING")), error.hasPrefix("NOAUTH")
        else { return connection }
        let login = source.sentinelPassword.map { ServerAccess(password: $0) } ?? source.server
        guard let request = login.login, try connection.ask(request) == .simple("OK") else {
            throw .refused("it needs its password in --source-sentinel-password-file")
        }
        return connection
    }

    private static func fields(of reply: Reply) -> [String: String] {
        var (rest, fields) = ((reply.elements ?? [])[...], [String: String]())
        while let name = rest.popFirst()?.text { fields[name] = rest.popFirst()?.text }
        return fields
    }
}

extension Address {
    /// From separate fields of a reply. `nil` for port 0, which marks a replica that accepts no connections, such as an import.
    init?(host: Substring, port: Substring) {
        guard !host.isEmpty, let port = UInt16(port), port != 0 else { return nil }
        self.init(host: String(host), port: port)
    }
}
