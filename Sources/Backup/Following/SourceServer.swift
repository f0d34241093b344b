import Client
import Primitives
import RESP

/// A Redis server that an import follows, or one primary of a Redis Cluster: what is asked of it besides its stream of changes.
final class SourceServer {
    let access: SourceAccess
    /// Of the whole cluster, when the import began; `nil` for a server on its own.
    let leaders: SlotLeaders?
    /// Whether it has databases besides 0.
    private(set) var hasDatabases = false
    /// Whether it is Redis 7.0 or later, which has `PEXPIRETIME` and functions.
    private(set) var tellsDeadlines = false
    /// Who has which slot, as this server itself saw it at the beginning.
    private var firstView: SlotLeaders?
    private var open: SourceConnection?

    /// With this parameter a server refuses all writes: it never has so many replicas.
    private static let refusal = (name: "min-replicas-to-write", value: "1000")

    /// The server, or the primaries of its cluster.
    static func find(_ access: SourceAccess) throws(BackupFailure) -> [SourceServer] {
        let first = SourceServer(access, leaders: nil)
        guard try first.info("cluster")["cluster_enabled"] == "1" else {
            return [try first.checked()]
        }
        guard let leaders = try first.slotLeaders(), leaders.isComplete else {
            throw .refused("not all slots of the source cluster have a primary")
        }
        var servers: [SourceServer] = []
        for address in leaders.addresses {
            var other = access
            other.address = address
            servers.append(try SourceServer(other, leaders: leaders).checked())
        }
        return servers
    }

    private init(_ access: SourceAccess, leaders: SlotLeaders?) {
        self.access = access
        self.leaders = leaders
    }

    /// A replica of this server, with the same credentials.
    func replica(at address: Address) -> SourceServer {
        var other = access
        other.address = address
        return SourceServer(other, leaders: nil)
    }

    private func checked() throws(BackupFailure) -> SourceServer {
        if leaders != nil { firstView = try slotLeaders() }
        try checkRole()
        let probe = Array("martlet import".utf8)
        try use { connection throws(BackupFailure) in
            hasDatabases = try connection.ask(words("SELECT 1")) == .simple("OK")
            try connection.demand("SELECT 0")
            tellsDeadlines =
                try connection.demand("COMMAND INFO pexpiretime").elements?.first?.elements != nil
            // It is needed only later, and may be forbidden or renamed.
            if case .error(let error) = try connection.ask(words("DUMP") + [probe]),
                !error.hasPrefix("MOVED")
            {
                throw connection.failure(error, to: "DUMP")
            }
        }
        return self
    }

    /// Makes sure that the server takes the writes of its clients, and that it sees all slots where they were.
    func checkRole() throws(BackupFailure) {
        guard try info("replication")["role"] == "master" else {
            guard leaders == nil else { throw SourceConnection.slotsHaveMoved }
            if try info("sentinel")["sentinel_masters"] != nil {
                throw .refused(
                    "\(access.address) is a sentinel: name the primary that SENTINEL GET-MASTER-ADDR-BY-NAME returns"
                )
            }
            throw .refused("\(access.address) is a replica: name its primary")
        }
        guard let leaders, let firstView else { return }
        let nodes = try use { connection throws(BackupFailure) in
            try connection.demand("CLUSTER NODES")
        }
        let present = try slotLeaders()
        guard nodes.text?.firstRange(of: "->-") == nil, nodes.text?.firstRange(of: "-<-") == nil,
            (0..<UInt16(SlotID.count)).allSatisfy({
                present?[SlotID($0)] == firstView[SlotID($0)]
                    && (firstView[SlotID($0)] == access.address)
                        == (leaders[SlotID($0)] == access.address)
            })
        else { throw SourceConnection.slotsHaveMoved }
    }

    func has(_ name: [UInt8]) -> Bool {
        leaders.map { $0[SlotID(key: name.span)] == access.address } ?? true
    }

    /// Runs `body` with a connection; after a failure there is another one.
    private func use<Result>(
        _ body: (SourceConnection) throws(BackupFailure) -> Result
    ) throws(BackupFailure) -> Result {
        // The server may have closed one that was idle.
        if let connection = open, (try? connection.demand("PING")) == nil { open = nil }
        let connection = if let open { open } else { try SourceConnection(access) }
        open = nil
        let result = try body(connection)
        open = connection
        return result
    }

    /// An error is a reply too.
    func ask(_ request: String) throws(BackupFailure) -> Reply {
        try use { connection throws(BackupFailure) in try connection.ask(words(request)) }
    }

    func info(_ section: String) throws(BackupFailure) -> SourceInfo {
        try use { connection throws(BackupFailure) in
            SourceInfo(try connection.demand("INFO \(section)"))
        }
    }

    private func slotLeaders() throws(BackupFailure) -> SlotLeaders? {
        let reply = try use { connection throws(BackupFailure) in
            try connection.demand("CLUSTER SLOTS")
        }
        return SlotLeaders(reply, dialled: access.address)
    }

    /// The end of what the server has sent its replicas, or is to send.
    func place() throws(BackupFailure) -> ReplicationPlace {
        try use { connection throws(BackupFailure) in try place(on: connection) }
    }

    private func place(on connection: SourceConnection) throws(BackupFailure) -> ReplicationPlace {
        guard let place = SourceInfo(try connection.demand("INFO replication")).place else {
            throw .badImport("INFO of \(access.address) doesn't say how far its replicas must be")
        }
        return place
    }

    // MARK: Keys and functions

    /// Reads keys as they are now. One that changes meanwhile may be read wrongly, but then its link names it again.
    ///
    /// - Returns: Their values, the keys that must be read again, and the server's place after the read.
    func dump(_ keys: ArraySlice<SourceKey>) throws(BackupFailure) -> (
        values: DumpedKeys, again: [SourceKey], end: ReplicationPlace
    ) {
        try use { connection throws(BackupFailure) in
            var database: UInt64?
            for key in keys {
                if key.database != database { connection.send(words("SELECT \(key.database)")) }
                database = key.database
                connection.send([Array("DUMP".utf8), key.name])
                if !tellsDeadlines { connection.send([Array("TIME".utf8)]) }
                connection.send([Array((tellsDeadlines ? "PEXPIRETIME" : "PTTL").utf8), key.name])
                if !tellsDeadlines { connection.send([Array("TIME".utf8)]) }
            }
            func next() throws(BackupFailure) -> Reply {
                let reply = try connection.reply()
                if case .error(let error) = reply {
                    throw connection.failure(error, to: "to read a key")
                }
                return reply
            }
            var (values, again) = (DumpedKeys(), [SourceKey]())
            database = nil
            for key in keys {
                if key.database != database { _ = try next() }
                database = key.database
                let value = try next()
                let before = tellsDeadlines ? 0 : Self.milliseconds(try next())
                let time = try next().number ?? -1
                let after = tellsDeadlines ? 0 : Self.milliseconds(try next())
                // Else the deadline may be wrong by a millisecond, and would differ from that in a file.
                if time >= 0, before != after { again.append(key) }
                guard case .bulk(let payload) = value, time != -2 else { continue }
                guard values.add(key, payload: payload, deadline: time < 0 ? nil : before &+ time)
                else {
                    throw .badImport("\(access.address) sent an invalid reply to DUMP")
                }
            }
            return (values, again, try place(on: connection))
        }
    }

    /// Of a reply to `TIME`.
    private static func milliseconds(_ reply: Reply) -> Int64 {
        let parts = (reply.elements ?? []).compactMap { $0.text.flatMap { Int64($0) } }
        return parts.count == 2 ? parts[0] &* 1000 &+ parts[1] / 1000 : 0
    }

    /// The texts of its libraries of functions, by name, and its place after the read. Before Redis 7.0 there are none.
    func libraries() throws(BackupFailure) -> (texts: [[UInt8]: [UInt8]], end: ReplicationPlace) {
        guard tellsDeadlines else { return ([:], try place()) }
        let (reply, end) = try use { connection throws(BackupFailure) in
            (try connection.demand("FUNCTION LIST WITHCODE"), try place(on: connection))
        }
        var texts: [[UInt8]: [UInt8]] = [:]
        for fields in (reply.elements ?? []).compactMap(\.elements) {
            func field(_ name: String) -> [UInt8]? {
                guard
                    case .bulk(let bytes)? = fields.drop(while: { $0.text != name }).dropFirst()
                        .first
                else { return nil }
                return bytes
            }
            if let name = field("library_name") { texts[name] = field("library_code") }
        }
        return (texts, end)
    }

    // MARK: Writes

    /// The commands that make the server refuse all writes, and those that undo that. A pause would end, and the writes that had
    /// waited would be confirmed and lost.
    func commandsToRefuseWrites() throws(BackupFailure) -> (commands: [String], undo: [String]) {
        let (name, value) = Self.refusal
        // An import that was killed may have left it set.
        let former = try parameter(name).flatMap { $0 == value ? nil : $0 } ?? "0"
        var (commands, undo) = (["CONFIG SET \(name) \(value)"], ["CONFIG SET \(name) \(former)"])
        // 0 switches the rule off.
        if try parameter("min-replicas-max-lag") == "0" {
            commands.append("CONFIG SET min-replicas-max-lag 10")
            undo.append("CONFIG SET min-replicas-max-lag 0")
        }
        return (commands, undo)
    }

    private func parameter(_ name: String) throws(BackupFailure) -> String? {
        try use { connection throws(BackupFailure) in try connection.demand("CONFIG GET \(name)") }
            .elements?.last?.text
    }

    func run(_ commands: [String]) throws(BackupFailure) {
        try use { connection throws(BackupFailure) in
            for command in commands { try connection.demand(command) }
        }
    }
}
