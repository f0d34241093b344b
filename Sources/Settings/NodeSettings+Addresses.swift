package import Primitives

extension NodeSettings {
    /// Where clients reach the cluster listener.
    package var clusterAddress: Address { clusterAdvertise ?? advertised(clusterListen) }
    /// Where clients reach the plain listener; port 0 when there is none.
    package var plainAddress: Address {
        plainAdvertise ?? plainListen.map(advertised) ?? Address(host: clusterAddress.host, port: 0)
    }
    /// Where other nodes reach this one, by TCP and UDP.
    package var peerAddress: Address { peerAdvertise ?? advertised(peerListen) }
    /// Where the admin listener is reached.
    package var adminAddress: Address { adminAdvertise ?? advertised(adminListen) }
    /// Where clients reach the replica port, if there is one.
    package var replicaAddress: Address? {
        replicaListen.map { replicaAdvertise ?? advertised($0) }
    }

    /// Where clients reach the Sentinel port, if there is one.
    package var sentinelAddress: Address? {
        sentinelListen.map { sentinelAdvertise ?? advertised($0) }
    }

    /// How others reach a listener, as long as nothing else is said of it. One on loopback they don't.
    func advertised(_ listener: Address) -> Address {
        guard let advertisedHost, HostKind(listener.host) != .loopback else { return listener }
        return Address(host: advertisedHost, port: listener.port)
    }
}
