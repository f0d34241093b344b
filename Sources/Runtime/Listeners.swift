import EventLoop
import NodeProtocol
import Primitives

/// A node's listeners, all on loop 0. Confined to it.
final class Listeners {
    let bound: BoundAddresses
    private let all: [TCPListener]
    private let forClients: [TCPListener]
    let packets: UDPSocket
    /// What clients are told of the loops' ports; empty where they have none.
    let advertisedLoopPorts: [UInt16]
    let sentinel = SentinelServer()
    /// `nil` without a Sentinel port.
    let advertisedSentinel: Address?
    /// `nil` without a replica port.
    let advertisedReplica: Address?

    /// Connections are handed to `accept`, with the number of the loop whose port they came by, and packets to `receive`. `fail` is called when nothing can be
    /// accepted for the moment.
    init(
        loop: Loop, configuration: NodeConfiguration, loopCount: Int,
        fail: @escaping (SystemError) -> Void,
        accept: @escaping (consuming AcceptedSocket, ListenerKind?, _ loop: Int?) -> Void,
        receive: @escaping (Span<UInt8>, SocketAddress) -> Void
    ) throws(StartError) {
        // Each new one may close the oldest that has not proven the secret. A few at a time give nodes time to do so.
        let peer = try Self.open(
            "peer", configuration.settings.peerListen, on: loop, acceptCount: 4, fail
        ) { accept($0, nil, nil) }
        // TCP and UDP of the peer listener have the same port.
        let peerAddress = peer.boundAddress ?? configuration.settings.peerListen
        packets = try Self.refusing("peer (UDP)", peerAddress) { () throws(SystemError) in
            guard let address = SocketAddress(peerAddress) else {
                throw SystemError(code: 22, operation: "bind UDP")
            }
            return try UDPSocket(loop: loop, address: address, onReceive: receive)
        }
        var cluster: TCPListener?
        if configuration.opensClusterPort {
            cluster = try Self.open("cluster", configuration.settings.clusterListen, on: loop, fail)
            { accept($0, .cluster, nil) }
        }
        var plain: TCPListener?
        if let address = configuration.settings.plainListen {
            plain = try Self.open("plain", address, on: loop, fail) { accept($0, .plain, nil) }
        }
        var all = [peer, cluster, plain].compactMap { $0 }
        if let port = plain?.boundAddress?.port {
            all += try Self.openOtherHosts(of: configuration, port: port, on: loop, fail) {
                accept($0, .plain, nil)
            }
        }
        if let address = configuration.settings.sentinelListen {
            let bound = try sentinel.start(
                on: address, loop, names: configuration.settings.sentinel.masterNames)
            advertisedSentinel = configuration.sentinelAddress ?? bound
        } else {
            advertisedSentinel = nil
        }
        if let address = configuration.settings.replicaListen {
            let listener = try Self.open("replica", address, on: loop, fail) {
                accept($0, .replica, nil)
            }
            all.append(listener)
            advertisedReplica = configuration.replicaAddress ?? listener.boundAddress
        } else {
            advertisedReplica = nil
        }
        let clusterAddress = cluster?.boundAddress ?? configuration.settings.clusterListen
        let (step, told) = (
            cluster == nil ? 0 : configuration.settings.loopPortStep,
            configuration.advertised.cluster.port
        )
        advertisedLoopPorts = try Self.loopPorts(
            behind: told == 0 ? clusterAddress.port : told, step, count: loopCount)
        let loopPorts = try Self.loopPorts(behind: clusterAddress.port, step, count: loopCount)
        for (number, port) in loopPorts.enumerated() {
            let address = Address(host: configuration.settings.clusterListen.host, port: port)
            all.append(
                try Self.open("event loop (listen.loop-step)", address, on: loop, fail) {
                    accept($0, .loop, number)
                })
        }
        let unix = try Self.openUnixSocket(configuration.settings, on: loop, fail) {
            accept($0, .plain, nil)
        }
        if let unix { all.append(unix) }
        self.all = all
        forClients = all.filter { $0 !== peer }
        bound = BoundAddresses(
            peer: peerAddress, cluster: clusterAddress, plain: plain?.boundAddress,
            loopPorts: loopPorts)
    }

    private static func openOtherHosts(
        of configuration: NodeConfiguration, port: UInt16, on loop: Loop,
        _ fail: @escaping (SystemError) -> Void,
        onSocket: @escaping (consuming AcceptedSocket) -> Void
    ) throws(StartError) -> [TCPListener] {
        var listeners: [TCPListener] = []
        for (host, isOptional) in configuration.otherPlainHosts {
            let address = Address(host: host, port: port)
            do throws(StartError) {
                listeners.append(try open("plain", address, on: loop, fail, onSocket: onSocket))
            } catch {
                guard isOptional, case .listenerRefused = error else { throw error }
                configuration.log(.warning, "bind: skipped an optional address: \(error)")
            }
        }
        return listeners
    }

    private static func loopPorts(behind port: UInt16, _ step: Int, count: Int) throws(StartError)
        -> [UInt16]
    {
        let ports = portsOfLoops(behind: Int(port), step: step, loopCount: count)
        if let last = ports.last, last > UInt16.max { throw .noSuchPort(last) }
        return ports.map { UInt16($0) }
    }

    /// Clients can connect, but get no reply until ``admitClients()``.
    func holdClients() { for listener in forClients { listener.suspend() } }

    func admitClients() { for listener in forClients { listener.watch() } }

    /// Accepts no more; what is connected stays, except on the Sentinel port.
    func close() {
        for listener in all { listener.close() }
        sentinel.close()
    }

    /// The addresses that others are told, with the ports that were opened in place of 0.
    func advertised(_ addresses: AdvertisedAddresses) -> AdvertisedAddresses {
        var addresses = addresses
        if addresses.peer.port == 0 { addresses.peer.port = bound.peer.port }
        if addresses.cluster.port == 0 { addresses.cluster.port = bound.cluster.port }
        if addresses.plain.port == 0 { addresses.plain.port = bound.plain?.port ?? 0 }
        return addresses
    }

    static func open(
        _ name: String, _ address: Address, on loop: Loop, acceptCount: Int = 64,
        _ fail: @escaping (SystemError) -> Void,
        onSocket: @escaping (consuming AcceptedSocket) -> Void
    ) throws(StartError) -> TCPListener {
        try refusing(name, address) { () throws(SystemError) in
            let found = try loop.resolveNow(address)
            guard let first = found.first else {
                throw SystemError(code: 99, operation: "look up \(address.host)")
            }
            return try TCPListener(
                loop: loop, address: first, acceptCount: acceptCount, onFailure: fail,
                onSocket: onSocket)
        }
    }

    /// Returns `nil` without `listen.unix`.
    static func openUnixSocket(
        _ settings: NodeSettings, on loop: Loop, _ fail: @escaping (SystemError) -> Void,
        onSocket: @escaping (consuming AcceptedSocket) -> Void
    ) throws(StartError) -> TCPListener? {
        guard let path = settings.unixSocketPath else { return nil }
        let mode = UInt32(String(settings.unixSocketModeDigits), radix: 8) ?? 0
        do throws(SystemError) {
            return try TCPListener(
                loop: loop, path: path, mode: mode, onFailure: fail, onSocket: onSocket)
        } catch {
            throw .socketRefused(path: path, error)
        }
    }

    private static func refusing<Value>(
        _ name: String, _ address: Address, _ open: () throws(SystemError) -> Value
    ) throws(StartError) -> Value {
        do throws(SystemError) {
            return try open()
        } catch {
            guard error.isAddressInUse else {
                throw .listenerRefused(listener: name, address, error)
            }
            throw .portTaken(listener: name, address)
        }
    }
}
