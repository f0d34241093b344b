import Glibc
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

    /// Opens the replica port beside the Sentinel port, because StackExchange.Redis reorders commands without it.
    ///
    /// With `advertise.plain`, ports are mapped, so clients could not reach it.
    mutating func addReplicaListener() {
        guard sentinelListen != nil, plainAdvertise == nil, let plainListen else { return }
        let (port, overflows) = plainListen.port.addingReportingOverflow(10_000)
        let others = [clusterListen, peerListen, adminListen, sentinelListen, metricsListen]
        guard !overflows, !others.contains(where: { $0?.port == port }) else { return }
        replicaListen = Address(host: plainListen.host, port: plainListen.port == 0 ? 0 : port)
    }

    /// Lets a node without seeds use wildcard listeners without `advertise.host`.
    mutating func advertiseInterfaceIfAlone() {
        guard cluster.seeds.isEmpty, advertisedHost == nil else { return }
        func fill(_ advertised: inout Address?, _ listener: Address?) {
            guard advertised == nil, let listener, HostKind(listener.host) == .wildcard else {
                return
            }
            advertised = Address(host: firstInterfaceAddress() ?? "127.0.0.1", port: listener.port)
        }
        fill(&clusterAdvertise, clusterListen)
        fill(&plainAdvertise, plainListen)
        fill(&peerAdvertise, peerListen)
        fill(&adminAdvertise, adminListen)
        fill(&replicaAdvertise, replicaListen)
        fill(&sentinelAdvertise, sentinelListen)
    }
}

/// The first IPv4 address of an active interface other than loopback.
private func firstInterfaceAddress() -> String? {
    var list: UnsafeMutablePointer<ifaddrs>?
    guard unsafe getifaddrs(&list) == 0 else { return nil }
    defer { unsafe freeifaddrs(list) }
    var next = unsafe list
    while let entry = unsafe next?.pointee {
        unsafe next = entry.ifa_next
        guard unsafe entry.ifa_flags & UInt32(IFF_UP | IFF_LOOPBACK) == UInt32(IFF_UP),
            let address = unsafe entry.ifa_addr, unsafe address.pointee.sa_family == AF_INET
        else { continue }
        let number = unsafe UnsafeRawPointer(address).load(as: sockaddr_in.self).sin_addr.s_addr
        return [24, 16, 8, 0].map { (shift: UInt32) in String(number.bigEndian >> shift & 0xFF) }
            .joined(separator: ".")
    }
    return nil
}
