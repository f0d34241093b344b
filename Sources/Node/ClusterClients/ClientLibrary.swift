import Sessions

/// The clients that need special treatment, by the name that they give in `CLIENT SETINFO`.
enum ClientLibrary {
    /// Keeps roles per slot range. Reloads its slot map after a redirection, but not after a connection error.
    case goRedis
    /// Also valkey-py. Forgets every node that `CLUSTER SLOTS` omits, including its startup nodes. After `MOVED` to a listed
    /// replica it demotes the range's primary, and then skips that node in `SCAN` and `FLUSHALL`.
    case redisPy
    /// Swaps roles after `MOVED` too.
    case glide
    /// Follows a Sentinel failover through the roles of its replicas: see ``PromotedReplicaClients``.
    case stackExchange
    case other

    init(_ client: ClientState?) {
        let name = client?.libraryName ?? []
        if name.starts(with: "go-redis".utf8) {
            self = .goRedis
        } else if name.starts(with: "redis-py".utf8) || name.starts(with: "valkey-py".utf8) {
            self = .redisPy
        } else if name.starts(with: "Glide".utf8) {
            self = .glide
        } else if name.starts(with: "SE.Redis".utf8) {
            self = .stackExchange
        } else {
            self = .other
        }
    }
}
