/// Gives StackExchange.Redis one address for each node, in either role: its replica port. `PromotedReplicaClients` says why.
///
/// That library doesn't name itself to a sentinel. Its handshake identifies it: `SENTINEL MASTERS`, directly followed by
/// `INFO replication`, a section that no sentinel has.
struct StackExchangeDiscovery {
    private var previous: SentinelCommand?
    private var isLibrary = false

    mutating func note(_ command: SentinelCommand, _ arguments: [[UInt8]]) {
        if previous == .masters, command == .info, arguments == [Array("replication".utf8)] {
            isLibrary = true
        }
        previous = command
    }

    /// `view` as this connection gets it. Without `INFO`, the library could take the master's replica port for a replica.
    func adapt(_ view: SentinelView, for access: SentinelAccess) -> SentinelView {
        guard isLibrary, let address = view.masterReplicaPort, access.allowsInfoOnDataPorts
        else { return view }
        var view = view
        view.master?.address = address
        return view
    }
}
