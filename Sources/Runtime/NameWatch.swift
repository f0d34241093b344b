import EventLoop
import Primitives

/// Host names of the settings: whether they lead anywhere. Confined to loop 0.
///
/// A name that is unknown for a moment is normal, as when all containers of a cluster start together.
struct NameWatch {
    private static let intervalMilliseconds = 1000
    private static let patienceMilliseconds = 5000

    private let names: [(setting: String, address: Address)]
    private var nextAt = Instant.zero
    /// What is wrong with the names at present: which one, and why.
    private(set) var problems: [(subject: String, reason: String)] = []

    init(_ configuration: NodeConfiguration) {
        let advertised = configuration.advertised
        var own = [
            ("advertise.peer", advertised.peer), ("advertise.cluster", advertised.cluster),
            ("advertise.plain", advertised.plain), ("advertise.admin", advertised.admin),
        ]
        if let address = configuration.sentinelAddress {
            own.append(("advertise.sentinel", address))
        }
        if let address = configuration.replicaAddress {
            own.append(("advertise.replica", address))
        }
        names = (configuration.settings.cluster.seeds.map { ("cluster.seeds", $0) } + own).filter {
            SocketAddress($0.1) == nil
        }
    }

    /// Looks the names up again where that is due.
    ///
    /// - Returns: Whether that was done.
    mutating func tick(
        _ cache: NameCache, now: Instant, where isFit: @escaping (SocketAddress) -> Bool
    ) -> Bool {
        guard !names.isEmpty, now >= nextAt else { return false }
        nextAt = now.advanced(milliseconds: Self.intervalMilliseconds)
        problems = []
        for (setting, address) in names {
            // The other listeners may use another address family than listen.peer.
            let isPeer = setting == "cluster.seeds" || setting == "advertise.peer"
            cache.find(address, now: now, where: { !isPeer || isFit($0) }, { _ in })
            guard let failure = cache.failure(of: address),
                now.milliseconds(since: failure.since) >= Self.patienceMilliseconds
            else { continue }
            problems.append(
                (
                    "\(setting) has \(address)",
                    "the host name can't be resolved: \(failure.reason)"
                ))
        }
        return true
    }
}
