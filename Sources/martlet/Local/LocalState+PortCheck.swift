import CommandLineSupport
import EventLoop
import Primitives

extension LocalState {
    /// Refuses nodes that could not start, before they have directories: their settings and numbers would stay.
    ///
    /// - Parameters:
    ///   - new: The numbers of the nodes that are to come.
    ///   - present: Those of the others that need their ports.
    /// - Throws: ``CommandFailure``, which names the setting or the port.
    func checkPorts(of new: [Int], beside present: [Int]) throws {
        let settings: NodeSettings
        do {
            settings = try NodeSettings.load(
                file: nil, flags: addressFlags + flags, runtimeParameters: runtimeParameterNames())
        } catch {
            throw CommandFailure(.settings, error.description)
        }
        func loopPorts(_ number: Int) -> [Int] {
            portsOfLoops(
                behind: clusterPort(number), step: settings.loopPortStep,
                loopCount: settings.loopCount)
        }
        var used = Set((present + new).flatMap(ports))
        if let port = (present + new).flatMap(loopPorts).first(where: { !used.insert($0).inserted })
        {
            throw CommandFailure(
                .settings,
                "listen.loop-step gives an event loop port \(port), which another node needs; "
                    + (present.isEmpty
                        ? "take 100" : "more nodes need a new cluster, with a step of 100"))
        }
        if let port = try Self.takenPort(
            among: new.flatMap(ports) + new.flatMap(loopPorts), withUDP: new.map(peerPort))
        {
            throw CommandFailure(
                .unavailable,
                "another process listens on port \(port)"
                    + (present.isEmpty
                        ? "; choose another --base-port than \(basePort)"
                        : ", which a new node needs; nothing was added"))
        }
    }

    /// The ports of a node's listeners, without those of its loops.
    private func ports(of number: Int) -> [Int] {
        [clusterPort(number), plainPort(number), adminPort(number), peerPort(number)]
            + [sentinelPort(number), replicaPort(number)].compactMap { $0 }
    }

    /// The first node's addresses as flags, but for those that ``flags`` has.
    private var addressFlags: [String] {
        [
            ("cluster", clusterPort(1)), ("plain", plainPort(1)), ("admin", adminPort(1)),
            ("peer", peerPort(1)),
        ]
        .filter { name, _ in !flags.contains { $0.hasPrefix("--listen.\(name)=") } }
        .map { name, port in "--listen.\(name)=127.0.0.1:\(port)" }
    }

    /// One of `ports` that can't be listened on, if there is one. Those in `withUDP` are for datagrams too.
    private static func takenPort(among ports: [Int], withUDP: [Int]) throws(SystemError) -> Int? {
        let loop = try Loop()
        defer { loop.close() }
        for port in ports {
            guard let number = UInt16(exactly: port),
                let address = SocketAddress(Address(host: "127.0.0.1", port: number)),
                let listener = try? TCPListener(
                    loop: loop, address: address, onConnection: { $0.close() })
            else { return port }
            listener.close()
            guard withUDP.contains(port) else { continue }
            guard let socket = try? UDPSocket(loop: loop, address: address, onReceive: { _, _ in })
            else { return port }
            socket.close()
        }
        return nil
    }
}
